"""Forms: from a Python type to a form, and from a submitted form back to a value.

In the workflow, `python_types` turns the type of a question into a JSON Schema, which is stored with the question.
`answer_spec` holds that schema and the author's values, and converts the answer to a Python value. `tool_arguments`
builds such a spec from the signature of a tool.

In the app, `form` builds the form and reads the answer, from the schema alone. Each kind of field is a `FieldType` in
`scalars`, `choices`, `containers`, `files` or `frames`, and is registered here. They share the checks in `validation`.

Functions that parse or check an answer raise `InvalidValue`, which lists everything that is wrong with it.
"""

from __future__ import annotations

from .choices import ApprovalType, BoolType, ChoicesType, ChoiceType, OptionalType, ToolCallType, UnionType
from .containers import ConstType, ListType, MapType, ObjectType, ReviewType, TupleType
from .field_type import register
from .files import FilesType, FileType
from .frames import FrameType
from .scalars import (
    DatetimeType,
    DateType,
    DecimalType,
    EmailType,
    FloatType,
    IntType,
    JsonType,
    NaiveDatetimeType,
    SecretType,
    StrType,
    TimedeltaType,
    TimeType,
    UrlType,
    UuidType,
)

# The first type that matches a schema wins, so specific types come before general ones.
register(ConstType, ChoiceType, ChoicesType, OptionalType, UnionType)
register(DecimalType, DateType, TimeType, DatetimeType, NaiveDatetimeType, TimedeltaType)
register(UuidType, UrlType, EmailType, SecretType, StrType)
register(IntType, FloatType, BoolType)
register(TupleType, FilesType, ListType, ObjectType, MapType)
register(JsonType)
# JSON matches every schema, so these are only used if a schema names them.
register(ApprovalType, ToolCallType, ReviewType, FrameType, FileType)
