"""The arguments and the result of a tool: which arguments a person sees and can edit, and how they become JSON."""

from __future__ import annotations

import contextlib
import copy
import dataclasses
import inspect
import json
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from decimal import Decimal
from types import GenericAlias, SimpleNamespace, UnionType
from typing import Annotated, Any, Union, get_args, get_origin, get_type_hints

from pydantic import BaseModel, BeforeValidator, JsonValue, TypeAdapter, ValidationError
from pydantic.errors import PydanticUserError
from pydantic.fields import FieldInfo
from pydantic_core import PydanticSerializationError, to_json
from typing_extensions import TypedDict

from .._core.settings import Settings
from .._core.types import KIND, LABELS
from .._text import type_of
from ..errors import InvalidParameter
from .answer_spec import PydanticSpec, spec_for
from .choices import ToolCallType
from .containers import members_of
from .form import Rows, check_sendable
from .python_types import flyte_reference, map_arguments, to_pydantic_type
from .python_values import as_python, infer_type
from .scalars import HIDDEN

_INJECTED = {
    "agents": {"RunContextWrapper"},
    "langchain_core": {"BaseCallbackManager", "BaseRunManager", "InjectedToolArg", "RunnableConfig"},
    "langgraph": {"ToolRuntime"},
    "pydantic_ai": {"RunContext"},
}
"""The classes that mark an argument as the framework's own, by package. Names, so that none has to be imported."""

_MAX_RESULT_BYTES = 10_000_000


class Parameters:
    """The signature of a tool."""

    def __init__(self, function: Callable[..., Any]) -> None:
        self.signature = inspect.signature(function)
        self._parameters = self.signature.parameters
        self._returns = _resolve_hint(self.signature.return_annotation, function) or Any
        self._hints: dict[str, Any] = {}
        """Without `*args` and `**kwargs`. An edit of those could replace other arguments."""
        self._read_only: set[str] = set()
        """The arguments whose hints can't be evaluated. Edits to them couldn't be validated."""
        for name, each in self._parameters.items():
            if each.kind not in (each.VAR_POSITIONAL, each.VAR_KEYWORD):
                hint = _resolve_hint(each.annotation, function)
                if hint is None:
                    self._read_only.add(name)
                hint = Any if hint is None else _argument_type(hint)
                if each.default is None and hint is not Any:
                    hint = Union[hint, None]  # noqa: UP007  # Not every hint supports `|`.
                self._hints[name] = Annotated[hint, each.default] if isinstance(each.default, FieldInfo) else hint

    @property
    def returns_text(self) -> bool:
        return any(part is str for part in _parts(self._returns))

    def visible(self, arguments: Mapping[str, Any], hide: Sequence[str]) -> dict[str, Any]:
        """Copies the arguments that the model chooses, so that nothing can change them while a person decides."""
        visible = {}
        for number, (name, value) in enumerate(arguments.items()):
            is_self = number == 0 and (name == "self" or (name == "cls" and isinstance(value, type)))
            is_injected = any(map(_is_injected, (type(value), *_parts(self._hints.get(name)))))
            if is_self or is_injected or name in hide or (name not in self._hints and not value):
                continue
            try:
                to_stable_json(value)
            except (ValueError, RecursionError):
                raise InvalidParameter(
                    f"The argument `{name}` is {type_of(value)}, which can't be shown. If your own code passes it, add "
                    f'`hide=("{name}",)` to `requires_approval`.'
                ) from None
            visible[name] = value
            if value is not self._parameters[name].default:
                with contextlib.suppress(Exception):  # A private attribute may hold a lock or a connection.
                    visible[name] = copy.deepcopy(value)
        return visible

    def coerce(self, name: str, value: Any) -> Any:
        """Converts an argument to its type. Some frameworks pass the model's JSON as it is."""
        hint = self._hints.get(name, Any)
        if value is self._parameters[name].default:
            return value
        try:
            adapter: TypeAdapter[Any] = TypeAdapter(to_pydantic_type(hint))
            with contextlib.suppress(ValidationError):
                if type(adapter.validate_python(value, strict=True)) is type(value):
                    return value
            return adapter.validate_python(value)
        except PydanticUserError:
            return value  # Pydantic doesn't know this type.
        except ValidationError as error:
            problem = error.errors(include_input=False)[0]
            path = ".".join(map(str, (name, *problem["loc"])))
            raise InvalidParameter(f"The argument `{path}` is invalid: {problem['msg']}. Pass another value.") from None

    def spec(self, arguments: Mapping[str, Any], remember: Sequence[str]) -> PydanticSpec[Any]:
        """Specifies the answer to a call, with a field for each argument that a form can show and send back exactly."""
        fields: dict[str, Any] = {}
        spec = _spec(fields, arguments, remember)
        for name in (each for each in arguments if each in self._hints and each not in self._read_only):
            with contextlib.suppress(Exception):  # The author's types may raise anything.
                hint = infer_type(arguments[name]) if self._hints[name] is Any else self._hints[name]
                spec = _spec({**fields, name: hint}, arguments, remember)
                fields[name] = hint
        return spec

    def dump_result(self, result: Any) -> str | None:
        """Returns a result as JSON, or `None` if it wouldn't come back as the same value."""
        with contextlib.suppress(Exception):  # The author's types may raise anything.
            to_stable_json(result)  # Rejects iterators, which pydantic would use up.
            content = TypeAdapter(to_pydantic_type(self._returns)).dump_json(result, by_alias=True, warnings=False)
            if len(content) <= _MAX_RESULT_BYTES and self.load_result(content.decode()) == result:
                return content.decode()
        return None

    def load_result(self, text: str) -> Any:
        return TypeAdapter(to_pydantic_type(self._returns)).validate_json(text)


class _ToolCallSpec(PydanticSpec[Any]):
    def from_json(self, value: JsonValue, rows: Rows | None = None) -> Any:
        decision = members_of(value)
        if decision.get("approved") is False:  # The arguments may have become invalid, and nothing will use them.
            return {name: part for name, part in decision.items() if name != "arguments"}
        return super().from_json(value, rows)


def _spec(fields: Mapping[str, Any], arguments: Mapping[str, Any], remember: Sequence[str]) -> PydanticSpec[Any]:
    settings = Settings.from_environment()
    typed_dict: Any = TypedDict
    shown = typed_dict("Arguments", {name: to_pydantic_type(hint) for name, hint in fields.items()})
    members = {"arguments": shown, "approved": bool, "reason": str, **({"remember": bool} if remember else {})}
    blank = spec_for(typed_dict("ToolCall", members, total=False), max_characters=settings.max_characters)
    proposed = {"arguments": {name: arguments[name] for name in fields}}
    spec = blank.with_initial(proposed)
    initial: Any = spec.initial and spec.initial.json
    decision = {"approved": False, "reason": "No", **({"remember": False} if remember else {})}
    check_sendable(spec.form(), initial | decision, settings.max_body_bytes, must_be_sure=True)
    if spec.form().takes_secrets or spec.form().takes_files or blank.from_json(initial) != proposed:
        raise ValueError("the form can't show all of an argument")
    spec.schema.update({KIND: ToolCallType.name, LABELS: ["Run", "Decline"], "required": ["approved"]})
    properties = spec.schema["properties"]
    properties["arguments"]["default"], properties["reason"]["default"] = initial["arguments"], ""
    if remember:
        same = " and ".join(name.replace("_", " ") for name in remember)
        properties["remember"].update(title=f"Don’t ask again in this run for the same {same}", default=False)
    return _ToolCallSpec(**vars(spec))


def to_stable_json(value: Any, *, secrets: bool = False) -> Any:
    """Converts a value to JSON that is the same in every process, or raises `ValueError`.

    Unlike pydantic, it sorts sets, and ignores serializers, which may leave fields out.
    """
    value = as_python(value)
    for registered in get_args(to_pydantic_type(type(value)))[1:]:
        value = registered.to_answer(value)
    if hasattr(type(value), "get_secret_value"):
        return to_stable_json(value.get_secret_value(), secrets=True) if secrets else HIDDEN
    if isinstance(value, BaseModel):
        value = dict(BaseModel.__iter__(value))
    elif dataclasses.is_dataclass(type(value)):
        value = {each.name: getattr(value, each.name) for each in dataclasses.fields(value)}
    if isinstance(value, Mapping):
        return {str(key): to_stable_json(part, secrets=secrets) for key, part in value.items()}
    if isinstance(value, (list, tuple, set, frozenset)):
        parts = [to_stable_json(part, secrets=secrets) for part in value]
        return parts if isinstance(value, Sequence) else sorted(parts, key=json.dumps)
    if isinstance(value, Iterator):
        raise ValueError("an iterator can only be read once")
    try:
        return json.loads(to_json(repr(value) if isinstance(value, bytes) else value, inf_nan_mode="strings"))
    except PydanticSerializationError:
        with contextlib.suppress(PydanticUserError):  # Only their schema turns types such as `ZoneInfo` into text.
            if isinstance(text := TypeAdapter(type(value)).dump_python(value, mode="json"), str):
                return text
        raise


def is_edited(before: Any, after: Any) -> bool:
    """Whether two values differ as JSON, in which `1` equals `1.0`, but not `true`."""

    def number(text: str) -> tuple[Decimal]:
        return (Decimal(text),)

    texts = (json.dumps(to_stable_json(each)) for each in (before, after))
    one, other = (json.loads(text, parse_int=number, parse_float=number) for text in texts)
    return bool(one != other)


def strings_in(value: Any) -> Iterator[str]:
    """Yields all keys and strings of a JSON value."""
    if isinstance(value, str):
        yield value
    elif isinstance(value, (dict, list, tuple)):
        for part in value.items() if isinstance(value, dict) else value:
            yield from strings_in(part)


def _resolve_hint(annotation: Any, function: Callable[..., Any]) -> Any:
    """Evaluates a single type hint. Returns `None` if it uses a local name, or one that only type checkers import."""
    holder = SimpleNamespace(__annotations__={"hint": Any if annotation is inspect.Parameter.empty else annotation})
    try:
        return get_type_hints(holder, getattr(inspect.unwrap(function), "__globals__", {}), include_extras=True)["hint"]
    except NameError:
        return None


def _argument_type(hint: Any) -> Any:
    """Replaces the types that pydantic can't convert an argument to."""
    cls = get_origin(hint) or hint
    if cls is Iterable:  # Pydantic would return an iterator, which can't be both shown and passed on.
        hint = GenericAlias(list, get_args(hint) or (Any,))
    elif isinstance(cls, type) and flyte_reference(cls) in ("File", "Dir"):
        return Annotated[hint, BeforeValidator(_require_path)]
    return map_arguments(hint, _argument_type)


def _require_path(value: Any) -> Any:
    # Flyte's own validator crashes without one, even if another type of a union matches.
    if not isinstance(value, BaseModel) and not (isinstance(value, dict) and isinstance(value.get("path"), str)):
        raise ValueError("expected an object with a `path`")
    return value


def _parts(hint: Any) -> Iterator[Any]:
    """Yields the members of unions, and the metadata of `Annotated`."""
    if get_origin(hint) in (Annotated, Union, UnionType):
        for each in get_args(hint):
            yield from _parts(each)
    else:
        yield get_origin(hint) or hint


def _is_injected(marker: Any) -> bool:
    classes = (marker if isinstance(marker, type) else type(marker)).__mro__
    return any(each.__name__ in _INJECTED.get(each.__module__.partition(".")[0], ()) for each in classes)
