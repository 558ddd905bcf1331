"""Forms: from a Python type to a form, and from a submitted form back to a value.

`spec` turns the type of a question into a JSON Schema, which is stored with the question. From that schema alone,
`form` builds the form and reads the answer. Each kind of field is a class, registered here.

Functions that parse or check an answer raise `InvalidValue`, which lists everything that is wrong with it.
"""

from __future__ import annotations

from .choices import ApprovalType, BoolType, ChoicesType, ChoiceType, OptionalType, ToolCallType, UnionType
from .containers import ConstType, ListType, MapType, ObjectType, ReviewType, TupleType
from .dates import DatetimeType, DateType, NaiveDatetimeType, TimedeltaType, TimeType
from .field_type import register
from .files import FilesType, FileType
from .frames import FrameType
from .scalars import DecimalType, EmailType, FloatType, IntType, JsonType, SecretType, StrType, UrlType, UuidType

# The first type that matches a schema wins, so specific types come before general ones.
register(ApprovalType, ToolCallType, ReviewType, FrameType, FileType)
register(ConstType, ChoiceType, ChoicesType, OptionalType, UnionType)
register(DecimalType, DateType, TimeType, DatetimeType, NaiveDatetimeType, TimedeltaType)
register(UuidType, UrlType, EmailType, SecretType, StrType)
register(IntType, FloatType, BoolType)
register(TupleType, FilesType, ListType, ObjectType, MapType)
register(JsonType)
