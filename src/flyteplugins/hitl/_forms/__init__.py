"""Forms: from a Python type to a form, and from a submitted form back to a value.

In the workflow, `python_types` turns the type of a question into a JSON Schema, which is stored with the question.
`answer_spec` holds that schema and the author's values, and converts the answer to a Python value. `editor` keeps what
nobody edited. `tool_arguments` builds such a spec from the signature of a tool. `stable` makes values look the same
after a restart. `naive_datetimes` adapts the schema to values without a time zone.

In the app, `form` builds the form and reads the answer, from the schema alone. Each kind of field is a `FieldType` in
`scalars`, `choices`, `containers`, `files` or `frames`, and is registered here. They share the checks in `validation`.

Functions that parse or check an answer raise `InvalidValue`, which lists everything that is wrong with it.
"""

from __future__ import annotations

from . import choices, containers, files, frames, scalars
from .field_type import register

# The first type that matches a schema wins, so specific types come before general ones.
register(containers.ConstType, choices.ChoiceType, choices.ChoicesType, choices.OptionalType, choices.UnionType)
register(scalars.DateType, scalars.TimeType, scalars.DatetimeType, scalars.NaiveDatetimeType, scalars.TimedeltaType)
register(scalars.DecimalType, scalars.UuidType, scalars.UrlType, scalars.EmailType, scalars.SecretType)
register(scalars.StrType, scalars.IntType, scalars.FloatType, choices.BoolType)
register(containers.TupleType, files.FilesType, containers.ListType, containers.ObjectType, containers.MapType)
register(scalars.JsonType)
# JSON matches every schema, so these are only used if a schema names them.
register(choices.ApprovalType, choices.ToolCallType, containers.ReviewType, frames.FrameType, files.FileType)
