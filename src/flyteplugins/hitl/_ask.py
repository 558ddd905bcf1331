"""The functions that ask people, and `requires_approval` for agent tools."""

from __future__ import annotations

import asyncio
import contextvars
import functools
import inspect
import sys
import threading
from collections.abc import Callable, Coroutine, Iterable, Mapping, Sequence
from dataclasses import dataclass
from enum import Enum
from typing import (
    Annotated,
    Any,
    Concatenate,
    Literal,
    ParamSpec,
    Protocol,
    TypeVar,
    cast,
    overload,
)

import flyte
import typing_extensions
from pydantic import Field
from typing_extensions import Unpack

from ._core.concurrency import SyncAsync, background
from ._core.event import AskOptions, Duration, Event, EventOptions, Labels, Notify, wait_or_close
from ._core.types import UNSET, Approval, ReasonRequired, ReasonTo
from ._text import short_repr
from .errors import InvalidParameter, UnsupportedType

T = TypeVar("T")
D = typing_extensions.TypeVar("D", default=bool)
F = TypeVar("F", bound=Callable[..., Any])
P = ParamSpec("P")


class TypedNewEvent(Protocol[P]):
    """`new_event` for type checkers: the type of the answer follows from `data_type`.

    They can't infer it from `Literal["a", "b"]` or `int | None`. Annotate the event instead:
    `event: hitl.Event[int | None] = ...`.
    """

    @overload
    def __call__(self, name: str, data_type: type[T], *args: P.args, **kwargs: P.kwargs) -> Event[T]: ...
    @overload
    def __call__(self, name: str, data_type: Any, *args: P.args, **kwargs: P.kwargs) -> Event[Any]: ...
    @overload
    def aio(
        self, name: str, data_type: type[T], *args: P.args, **kwargs: P.kwargs
    ) -> Coroutine[Any, Any, Event[T]]: ...
    @overload
    def aio(self, name: str, data_type: Any, *args: P.args, **kwargs: P.kwargs) -> Coroutine[Any, Any, Event[Any]]: ...


def _typed(function: Callable[Concatenate[str, Any, P], Coroutine[Any, Any, Event[Any]]]) -> TypedNewEvent[P]:
    return cast(TypedNewEvent[P], SyncAsync(function))


@_typed
async def new_event(
    name: str,
    data_type: Any,
    scope: Literal["run"] = "run",
    prompt: str = "Please provide a value",
    timeout_seconds: Duration | None = 3600,
    poll_interval_seconds: Duration = 5,
    *,
    initial: Any = UNSET,
    labels: Labels | None = None,
    show: object = None,
    validate: Callable[[Any], object] | None = None,
    on_timeout: Any = UNSET,
    idempotency_key: str | None = None,
    notify: Notify | None = None,
    remind_after: Duration | None = None,
    on_asked: Callable[[Event[Any]], object] | None = None,
) -> Event[Any]:
    """Asks a person a question and returns immediately. Call `event.wait()` to get the answer.

    If a run crashes and asks the same question again, it gets the same request back: the same link, the same deadline,
    and any answer that arrived in the meantime.

    Args:
        name: A descriptive name, shown in logs and on the form.
        data_type: The type of the answer: a scalar (`int`, `float`, `str`, `bool`, `Decimal`, `UUID`, a date or time, a
            URL), a choice (`Literal`, `Enum`, or a set or list of these), a dataclass, pydantic model or `TypedDict`, a
            file (`flyte.io.File`), a list, tuple or dict of these, an `Optional`, or a union with a discriminator. For
            a data frame, pass the frame as `initial`.
        scope: Only `"run"` is supported.
        prompt: The message on the form, in Markdown.
        timeout_seconds: Time to answer, in seconds or as a `timedelta`. `None` means no limit. The deadline is set when
            the question is first asked.
        poll_interval_seconds: Maximum time between store checks, in seconds or as a `timedelta`. You rarely need to
            change it: answers normally arrive within half a second.
        initial: The initial content of the form: a value of the type, or a dict with some of its fields.
        labels: The labels of the two buttons of a `bool`, starting with `True`. For choices, a list of labels in
            the same order, or a dict from choice to label.
        show: What to show with the question, one item or a list: data frames, images, figures, files, dicts and
            lists, models, Markdown text, or the classes of `hitl.show`, such as `hitl.show.Diff`.
        validate: A function, plain or async, that checks each answer before it is accepted. It runs in the workflow
            while you wait for the event, and gets the answer as `wait` would return it. To accept, return `None` or
            `True`. To reject, return `False`, a reason, a list of reasons or a dict from field to reasons, or raise
            `hitl.Invalid`, `ValueError` or `AssertionError`. The form then shows the reasons, and the question stays
            open. `wait` raises any other exception, and the answer is kept. The function may run more than once for
            one answer. It doesn't check the value of `on_timeout`.
        on_timeout: The value that `wait` returns if nobody answers in time, instead of raising `TimeoutError`.
        idempotency_key: Identifies the request if a task asks several questions with the same name. By default, their
            order does. Outside of a task, it lets a later process find the same request.
        notify: Where to send a message with the link: an Apprise URL such as `slack://…`, a `flyte.Secret` that
            contains one, or a list of these. It replaces the `notify` setting, so `[]` sends nothing. Needs
            `flyteplugins-hitl[notify]`. A failed delivery never fails the question.
        remind_after: How long after the message to send one reminder, in seconds or as a `timedelta`.
        on_asked: A function, plain or async, that is called with the event in the background. Once it has returned, a
            restarted task doesn't call it again. If it raises an exception, the question stays open.

    Returns:
        The event.

    Raises:
        InvalidParameter: A parameter is invalid. The message names it and says how to fix it.
        UnsupportedType: `data_type` isn't supported.
        StoreUnavailable: The store can't be reached.
        StoreRefused: The store can't guarantee one outcome per question.

    Example:
        ```python
        event = hitl.new_event("budget", data_type=int, prompt="How many GPU hours?", timeout_seconds=600)
        print(event.form_url)
        hours = event.wait()
        ```
    """
    given = locals()
    # Imported here to keep `import flyteplugins.hitl` fast.
    from ._workflow.requests import ask

    return await ask(**given)


# Asking and waiting in one call


@SyncAsync
async def approve(
    prompt: str,
    *,
    name: str = "approval",
    reason_required: ReasonTo = "nothing",
    labels: tuple[str, str] | None = None,
    **options: Unpack[AskOptions],
) -> Approval:
    """Asks for approval and waits for the decision.

    Args:
        prompt: The message on the form, in Markdown.
        name: The name of the event.
        reason_required: Which decisions need a reason: `nothing`, `reject`, `approve` or `both`.
        labels: The labels of the two buttons, starting with the one that approves.
        **options: See `new_event`.

    Returns:
        The decision and the reason. It is truthy if the person approved.

    Raises:
        EventClosed: Nobody answered. See `Event.wait`.
        InvalidParameter: A parameter is invalid.

    Example:
        ```python
        if hitl.approve("Deploy to production?", reason_required="reject"):
            deploy()
        ```
    """
    if reason_required not in ("nothing", "reject", "approve", "both"):
        raise InvalidParameter(
            f"`reason_required={short_repr(reason_required)}` is not one of `nothing`, `reject`, `approve` and `both`."
        )
    if isinstance(options.get("on_timeout"), bool):
        options["on_timeout"] = Approval(options["on_timeout"], "Nobody answered in time.")
    data_type: Any = Approval
    if reason_required != "nothing":
        data_type = Annotated[Approval, ReasonRequired(reason_required)]
    event = await new_event.aio(name, data_type, prompt=prompt, labels=labels, **options)
    return cast(Approval, await wait_or_close(event))


@SyncAsync
async def choose(
    prompt: str, options: Sequence[T] | Mapping[str, T] | type[T], *, name: str = "choice", **more: Unpack[AskOptions]
) -> T:
    """Asks a person to pick one option and waits for the choice.

    Args:
        prompt: The message on the form, in Markdown.
        options: The options: a list, an `Enum`, or a dict from label to value.
        name: The name of the event.
        **more: See `new_event`. `validate` and `on_timeout` use the options, not their labels.

    Returns:
        The chosen option: the same object that you passed in.

    Raises:
        EventClosed: Nobody answered. See `Event.wait`.
        InvalidParameter: A parameter is invalid.

    Example:
        ```python
        label = hitl.choose("What is this?", ["cat", "dog", "neither"])
        ```
    """
    by_label = _by_label(options)
    data_type: Any = Literal[tuple(by_label)]
    event = await new_event.aio(name, data_type, prompt=prompt, **_translate_labels(more, by_label, several=False))
    return cast(T, by_label[await wait_or_close(event)])


@SyncAsync
async def choose_several(
    prompt: str,
    options: Sequence[T] | Mapping[str, T] | type[T],
    *,
    name: str = "choices",
    at_least: int = 0,
    at_most: int | None = None,
    **more: Unpack[AskOptions],
) -> list[T]:
    """Asks a person to pick any number of options and waits for the choice.

    Args:
        prompt: The message on the form, in Markdown.
        options: The options: a list, an `Enum`, or a dict from label to value.
        name: The name of the event.
        at_least: The minimum number of options to pick.
        at_most: The maximum number of options to pick. `None` means all of them.
        **more: See `new_event`. `validate` and `on_timeout` use the options, not their labels.

    Returns:
        The chosen options, in the order in which you passed them.

    Raises:
        EventClosed: Nobody answered. See `Event.wait`.
        InvalidParameter: A parameter is invalid.
    """
    by_label = _by_label(options)
    most = len(by_label) if at_most is None else min(at_most, len(by_label))
    if not 0 <= at_least <= most:
        raise InvalidParameter(
            f"`at_least={at_least}` and `at_most={at_most}` leave nothing to choose. Change one of them."
        )
    choice: Any = Literal[tuple(by_label)]
    data_type: Any = Annotated[list[choice], Field(min_length=at_least, max_length=most)]
    event = await new_event.aio(name, data_type, prompt=prompt, **_translate_labels(more, by_label, several=True))
    return [by_label[label] for label in await wait_or_close(event)]


@SyncAsync
async def edit(value: T, prompt: str, *, name: str = "edit", data_type: Any = None, **options: Unpack[AskOptions]) -> T:
    """Asks a person to correct a value and waits for the result.

    Args:
        value: The value. It isn't modified.
        prompt: The message on the form, in Markdown.
        name: The name of the event.
        data_type: The type to ask for, if it can't be inferred from the value, such as `list[Invoice]`.
        **options: See `new_event`.

    Returns:
        The corrected value. To see what changed, use `new_event(..., initial=value)` and `response()`.

    Raises:
        EventClosed: Nobody answered. See `Event.wait`.
        InvalidParameter: A parameter is invalid, or the value can't be edited.

    Example:
        ```python
        invoice = hitl.edit(invoice, "Please correct any mistakes.")
        ```
    """
    # Imported here to keep `import flyteplugins.hitl` fast.
    from ._forms.python_values import infer_type

    try:
        event = await new_event.aio(
            name, infer_type(value) if data_type is None else data_type, prompt=prompt, initial=value, **options
        )
    except UnsupportedType as error:
        if data_type is not None:
            raise
        raise UnsupportedType(f"{error.detail} Or set the type with `data_type=`.") from None
    return cast(T, await wait_or_close(event))


def _by_label(options: Any) -> dict[str, Any]:
    from ._forms.python_values import as_python

    options = as_python(options)
    if hasattr(options, "tolist") and not isinstance(options, type):
        options = options.tolist()  # A column of a data frame.
    elif type(options).__module__.startswith("polars.series"):
        options = options.to_list()
    if isinstance(options, type) and issubclass(options, Enum):
        by_label = {_label(member): member for member in options}
    elif isinstance(options, Mapping):
        by_label = dict(options)
    elif isinstance(options, Sequence) and not isinstance(options, str):
        by_label = {_label(option): option for option in options}
        if len(by_label) != len(options) and any(" at 0x" in str(option) for option in options):
            # Labels leave out memory addresses, which may be all that tells the options apart.
            by_label = {f"{_label(option)} ({number})": option for number, option in enumerate(options, 1)}
        if len(by_label) != len(options):
            raise InvalidParameter("`options` has two options with the same label. Pass a dict from label to value.")
    else:
        raise InvalidParameter(f"`options={short_repr(options)}` isn't a list, dict or Enum.")
    for label in cast("Mapping[object, Any]", by_label):
        if not isinstance(label, str) or not label.strip():
            raise InvalidParameter(f"`options` has the label {short_repr(label)}. Labels must be non-empty text.")
    if not by_label:
        raise InvalidParameter("`options` is empty. Pass at least one option.")
    return by_label


def _label(option: Any) -> str:
    from ._forms.stable import stable_text

    if isinstance(option, Enum):
        return option.value if isinstance(option.value, str) else option.name
    return stable_text(option)


def _translate_labels(options: AskOptions, by_label: Mapping[str, Any], *, several: bool) -> AskOptions:
    """Adapts `on_timeout` and `validate`, which use values, to a form that only knows labels."""
    from ._workflow.requests import validate_callback

    options = _with_fallback_label(options, by_label, several=several)
    if (validate := validate_callback("validate", options.get("validate"), "the answer")) is None:
        return options

    def validate_labels(answer: Any) -> object:
        return validate([by_label[label] for label in answer] if several else by_label[answer])

    return {**options, "validate": validate_labels}


def _with_fallback_label(options: AskOptions, by_label: Mapping[str, Any], *, several: bool) -> AskOptions:
    """Replaces the value of `on_timeout` with its label."""
    fallback: Any = options.get("on_timeout", UNSET)
    if fallback is UNSET or (several and fallback is None):
        return options
    values: list[Any] = list(fallback) if several else [fallback]
    by_identity = {id(option): label for label, option in reversed([*by_label.items()])}  # `0 == False`
    labels = [
        by_identity.get(id(value)) or next((label for label, option in by_label.items() if option == value), None)
        for value in values
    ]
    if None in labels:
        raise InvalidParameter(f"`on_timeout={short_repr(fallback)}` isn't one of the `options`.")
    return {**options, "on_timeout": labels if several else labels[0]}


# Reviews


class TypedReview(Protocol[P]):
    """`review` for type checkers: the type of the decisions follows from `data_type`."""

    @overload
    def __call__(
        self, items: Iterable[Any], prompt: str = ..., data_type: type[D] = ..., *args: P.args, **kwargs: P.kwargs
    ) -> list[D]: ...
    @overload
    def __call__(
        self, items: Iterable[Any], prompt: str = ..., data_type: Any = ..., *args: P.args, **kwargs: P.kwargs
    ) -> list[Any]: ...
    @overload
    def aio(
        self, items: Iterable[Any], prompt: str = ..., data_type: type[D] = ..., *args: P.args, **kwargs: P.kwargs
    ) -> Coroutine[Any, Any, list[D]]: ...
    @overload
    def aio(
        self, items: Iterable[Any], prompt: str = ..., data_type: Any = ..., *args: P.args, **kwargs: P.kwargs
    ) -> Coroutine[Any, Any, list[Any]]: ...


class TypedNewReview(Protocol[P]):
    """`new_review` for type checkers: the type of the decisions follows from `data_type`."""

    @overload
    def __call__(
        self, items: Iterable[Any], prompt: str = ..., data_type: type[D] = ..., *args: P.args, **kwargs: P.kwargs
    ) -> Event[list[D]]: ...
    @overload
    def __call__(
        self, items: Iterable[Any], prompt: str = ..., data_type: Any = ..., *args: P.args, **kwargs: P.kwargs
    ) -> Event[list[Any]]: ...
    @overload
    def aio(
        self, items: Iterable[Any], prompt: str = ..., data_type: type[D] = ..., *args: P.args, **kwargs: P.kwargs
    ) -> Coroutine[Any, Any, Event[list[D]]]: ...
    @overload
    def aio(
        self, items: Iterable[Any], prompt: str = ..., data_type: Any = ..., *args: P.args, **kwargs: P.kwargs
    ) -> Coroutine[Any, Any, Event[list[Any]]]: ...


def _typed_review(
    function: Callable[Concatenate[Iterable[Any], str, Any, P], Coroutine[Any, Any, list[Any]]],
) -> TypedReview[P]:
    return cast(TypedReview[P], SyncAsync(function))


def _with_signature_of(
    review: TypedReview[P],
) -> Callable[[Callable[..., Coroutine[Any, Any, Any]]], TypedNewReview[P]]:
    """Declares that a function takes the parameters of `review`, so that they are written only once."""

    def decorate(function: Callable[..., Coroutine[Any, Any, Any]]) -> TypedNewReview[P]:
        signature = inspect.signature(review).replace(return_annotation="Event[list[Any]]")
        function.__signature__ = signature  # type: ignore[attr-defined]
        return cast(TypedNewReview[P], SyncAsync(function))

    return decorate


@_typed_review
async def review(
    items: Iterable[Any],
    prompt: str = "Please decide on each item.",
    data_type: Any = bool,
    *,
    name: str = "review",
    initial: Iterable[Any] | Callable[[Any], Any] | None = None,
    labels: Labels | None = None,
    allow_partial: bool = False,
    key: Callable[[Any], Any] | None = None,
    show: object = None,
    validate: Callable[[list[Any]], object] | None = None,
    timeout_seconds: Duration | None = 3600,
    poll_interval_seconds: Duration = 5,
    on_timeout: Any = UNSET,
    idempotency_key: str | None = None,
    notify: Notify | None = None,
    remind_after: Duration | None = None,
    on_asked: Callable[[Event[Any]], object] | None = None,
) -> list[Any]:
    """Asks a person for a decision on each item, in one request, and waits for all of them.

    The reviewer goes through the items one by one. Each decision is saved as it is made, so nothing is lost if the
    browser or the app closes. The workflow gets the list when the reviewer submits it.

    Args:
        items: The items, up to 10,000: text, numbers, dicts, dataclasses, pydantic models, or the rows of a pandas or
            polars data frame. Text is shown as written. An empty list returns `[]` without asking anyone.
        prompt: The message on the page, in Markdown.
        data_type: The type of one decision, `bool` by default. Supports every type that `new_event` supports, except
            secrets and files.
        name: A descriptive name, shown in logs and on the page.
        initial: Suggested decisions: a list with one per item (`None` for no suggestion), or a function of the item.
        labels: The labels of the choices. See `new_event`.
        allow_partial: Whether the reviewer may leave items undecided. They are `None` in the list. At the deadline, the
            workflow then gets the decisions made so far, if there are any.
        key: A function of the item that groups similar items, for the button “Apply to similar items”. By default,
            equal items are similar.
        show: What to show next to the items. See `new_event`.
        validate: A function that checks the whole list in the workflow before it is accepted. See `new_event`.
        timeout_seconds: Time for the whole review, in seconds or as a `timedelta`. `None` means no limit.
        poll_interval_seconds: Maximum time between store checks, in seconds or as a `timedelta`.
        on_timeout: The list to return if nobody submits in time, instead of raising `TimeoutError`.
        idempotency_key: See `new_event`.
        notify: See `new_event`.
        remind_after: See `new_event`.
        on_asked: See `new_event`.

    Returns:
        The decisions, in the order of the items.

    Raises:
        InvalidParameter: A parameter is invalid. The message names it, such as `items[3]`.
        EventTimedOut: Nobody submitted before the deadline. It is a `TimeoutError`.
        EventCancelled: The event was canceled.
        EventReplaced: A later attempt of the task asked something different under the same name.

    Example:
        ```python
        labels = hitl.review(captions, "Does the caption fit?", data_type=Literal["good", "bad"])
        ```
    """
    given = locals()
    from ._workflow.requests import ask_for_review, validate_items

    given["items"] = validate_items(items)
    return await wait_or_close(await ask_for_review(**given)) if len(given["items"]) else []


@_with_signature_of(review)
async def new_review(*arguments: Any, **options: Any) -> Event[list[Any]]:
    """Asks a person for a decision on each item, in one request, and returns immediately.

    Call `event.wait()` to get the decisions. It takes the same parameters as `review`. `items` can't be empty.
    """
    from ._workflow.requests import ask_for_review

    given = inspect.signature(review).bind(*arguments, **options)
    given.apply_defaults()
    return await ask_for_review(**given.arguments)


# Agent tools


class ToolOptions(EventOptions, total=False):
    """The options of `requires_approval`."""

    when: Callable[..., object]
    remember: Sequence[str]
    hide: Sequence[str]
    key: Callable[..., object]
    name: str
    prompt: str


@overload
def requires_approval(tool: F, /, **options: Unpack[ToolOptions]) -> F: ...
@overload
def requires_approval(**options: Unpack[ToolOptions]) -> Callable[[F], F]: ...
def requires_approval(tool: Any = None, /, **options: Unpack[ToolOptions]) -> Any:
    """Asks a person before each call to a tool. They can run it, edit its arguments first, or decline it.

    If a restarted task makes the same call again, it gets the recorded result, and the tool doesn't run twice.

    Args:
        tool: A function or method, plain or async, a Flyte task, or a tool of `flyte.ai.agents`.
        **options: The options below, and those that `approve` passes on to `new_event`, except `validate`. Callbacks
            get all of the tool's arguments as keywords.

    Other Parameters:
        when (Callable): A function of the arguments, plain or async. If it returns `False`, the tool runs without
            asking. If it raises `hitl.Invalid`, the arguments are rejected, even if a person has edited them.
        remember (Sequence[str]): Names of arguments. The form offers not to ask again in this run for the same values.
        hide (Sequence[str]): Names of arguments that your own code passes, such as a connection. They aren't shown or
            recorded. `self` and the run contexts of frameworks are always hidden.
        key (Callable): A function of the arguments. Within a task, calls with the same key only run once.
        name (str): The name of the event. Defaults to the name of the function.
        prompt (str): The message on the form, in Markdown. Defaults to the first paragraph of the docstring.
        show (object): What to show next to the form, or a function of the arguments that returns it.
        on_timeout (bool): Whether the tool runs if nobody answers in time. By default, the call is declined.
        idempotency_key (str): Outside of a task, lets a later process find this process's calls.

    Returns:
        A tool with the same name, signature and docstring. If it returns `str`, a declined call returns the reason.

    Raises:
        InvalidParameter: An option is invalid. Also raised by a call whose arguments don't match their types.
        Declined: Raised by a declined call, unless the tool returns `str`.

    Example:
        ```python
        @hitl.requires_approval(when=lambda amount, **_: amount > 100, remember=("account",))
        async def issue_refund(account: str, amount: Decimal) -> str:
            return f"Refunded {amount} to {account}."
        ```
    """
    # A module outlives the task that happens to import it.
    is_in_task = bool(flyte.ctx()) and sys._getframe(1).f_code.co_name != "<module>"  # noqa: SLF001
    task_context = contextvars.copy_context() if is_in_task else None

    def guard(function: Callable[..., Any], run: Callable[..., Any]) -> Any:
        return _wrap_tool(Tool.of(function, options), run, task_context)

    def decorate(tool: Any) -> Any:
        if inspect.isfunction(tool) or inspect.ismethod(tool):
            return guard(tool, tool)
        from ._flyte.tools import guard_flyte_tool

        return guard_flyte_tool(tool, guard)

    return decorate if tool is None else decorate(tool)


@dataclass(frozen=True, kw_only=True)
class Tool:
    """A function that needs approval, with the options of `requires_approval`."""

    function: Callable[..., Any]
    name: str
    prompt: str
    event_options: Mapping[str, Any]
    when: Callable[..., object] | None = None
    key: Callable[..., object] | None = None
    remember: Sequence[str] = ()
    hide: Sequence[str] = ()

    @classmethod
    def of(cls, function: Callable[..., Any], options: Mapping[str, Any]) -> Tool:
        for option in options.keys() - ToolOptions.__optional_keys__:
            raise InvalidParameter(f"`requires_approval` has no option `{option}`. Check its spelling.")
        defaults = inspect.signature(new_event).parameters
        for_event = {option: options.get(option, defaults[option].default) for option in EventOptions.__optional_keys__}
        for_event["on_timeout"] = options.get("on_timeout", False)
        own = {option: value for option, value in options.items() if option not in for_event}
        own.setdefault("name", function.__name__)
        own.setdefault("prompt", (inspect.getdoc(function) or "Run this tool?").partition("\n\n")[0])
        return cls(function=function, event_options=for_event, **own)

    def __post_init__(self) -> None:
        if inspect.isgeneratorfunction(self.function) or inspect.isasyncgenfunction(self.function):
            raise InvalidParameter(f"`{self.name}` is a generator, so it has no result to record. Return a list.")
        if not isinstance(self.event_options["on_timeout"], bool):
            raise InvalidParameter("`on_timeout` must be True to run the tool, or False to decline the call.")
        names = list(inspect.signature(self.function).parameters)
        for option, given in (("remember", self.remember), ("hide", self.hide)):
            if not isinstance(given, (tuple, list)) or not set(given) <= set(names):
                raise InvalidParameter(f"`{option}={short_repr(given)}` must be a tuple with some of {names}.")
        for option, function in (("when", self.when), ("key", self.key)):
            try:
                if function is not None:
                    inspect.signature(function).bind(**dict.fromkeys(names))
            except TypeError as error:
                raise InvalidParameter(
                    f"`{option}` can't be called with the arguments {names}: {error}. Pass a function that names "
                    "those it needs, and takes the others as `**_`."
                ) from None


@SyncAsync
async def _block_on(step: Callable[..., Any], *args: Any) -> Any:
    """Runs a step on our own loop. It needs threads, and waiting tools may have used up Flyte's thread pool."""
    return await asyncio.wrap_future(background.submit(functools.partial(step, *args), contextvars.copy_context()))


def _wrap_tool(tool: Tool, run: Callable[..., Any], task_context: contextvars.Context | None) -> Callable[..., Any]:
    """Wraps a tool. It still runs in the caller's thread, or on the caller's event loop."""

    @functools.wraps(tool.function)
    def blocking(*args: Any, **kwargs: Any) -> Any:
        from ._flyte.context import context_of_only_task
        from ._workflow.tool_calls import ToolCall

        if not bool(flyte.ctx()) and (found := task_context or context_of_only_task()):
            return found.copy().run(blocking, *args, **kwargs)
        if threading.current_thread().name == "flyte_syncify":
            raise InvalidParameter(
                f"`{tool.name}` would block Flyte's event loop while it waits. Make it `async`, or call it with "
                "`await asyncio.to_thread(...)`."
            )
        call = ToolCall(tool, args, kwargs)
        approved = _block_on(call.start)
        if approved is None:
            return call.result
        with call.running():
            return _block_on(call.finish, run(*approved.args, **approved.kwargs))

    @functools.wraps(tool.function)
    async def awaited(*args: Any, **kwargs: Any) -> Any:
        from ._flyte.context import context_of_only_task
        from ._workflow.tool_calls import ToolCall

        if not bool(flyte.ctx()) and (found := task_context or context_of_only_task()):
            return await found.copy().run(asyncio.create_task, awaited(*args, **kwargs))
        call = ToolCall(tool, args, kwargs)
        approved = await call.start()
        if approved is None:
            return call.result
        with call.running():
            return await call.finish(await run(*approved.args, **approved.kwargs))

    return awaited if inspect.iscoroutinefunction(tool.function) else blocking
