"""`requires_approval`: decisions, arguments, and what counts as the same call."""

from __future__ import annotations

import asyncio
import functools
import pkgutil
from collections.abc import Awaitable, Callable, Iterable, Sized
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass, replace
from decimal import Decimal
from pathlib import Path
from typing import Annotated, Any, Literal
from uuid import UUID
from zoneinfo import ZoneInfo

import flyte
import pytest
import rich.markup
from flyte.ai import agents
from flyte.io import File
from flyte.models import TaskContext
from pydantic import AfterValidator, BaseModel, Field, SecretStr

import flyteplugins.hitl as hitl
from flyteplugins.hitl.errors import InvalidParameter
from flyteplugins.hitl.testing import (
    answers,
    approved,
    cancelled,
    declined,
    edited,
    in_turn,
    left_open,
    never,
    rejected,
)
from tests.support.task_contexts import ACTION, entered, task_context
from tests.support.time_limits import shorten

AGAIN = "This may have run already. Run it again?"
Attempt = Callable[..., Any]


@pytest.fixture
def attempt(tmp_path: Path) -> Attempt:
    """Starts a new attempt of a task."""
    return lambda **action: entered(task_context(tmp_path, action=replace(ACTION, **action)))


class Bank:
    def __init__(self, **options: Any) -> None:
        self.paid: list[Decimal] = []
        self.is_down = False
        self.refund: Callable[..., str] = hitl.requires_approval(self._refund, name="refund", **options)

    def _refund(self, account: str, amount: Annotated[Decimal, Field(gt=0)]) -> str:
        self.paid.append(amount)
        if self.is_down:
            raise ConnectionError
        return f"Refund {len(self.paid)}"


def is_large(amount: Decimal, **_: object) -> bool:
    if amount > 5000:
        raise hitl.Invalid({"amount": "Over the limit."})
    return amount > 100


def failing_rule(errors: list[Exception], *, needs_person: bool = True) -> Callable[..., bool]:
    """A function for `when=` that raises each of the errors once."""

    def when(**_: object) -> bool:
        if errors:
            raise errors.pop()
        return needs_person

    return when


def test_the_note_about_a_very_large_edit_is_shortened() -> None:
    @hitl.requires_approval
    def count(lines: list[str], to: str) -> str:
        return str(len(lines))

    with answers({"count": edited(lines=["a" * 50_000] * 10, to="eve")}):
        result = count(["a"], "bob")

    assert result.startswith("10\n\nA person changed")
    assert result.endswith(', "to": "eve"}')
    assert len(result) < 101_000


def test_edits_are_validated_and_reported_to_the_model() -> None:
    bank = Bank(when=is_large)
    replies = in_turn(rejected(edited(amount=-1)), rejected(edited(amount=6000)), edited(amount="20.50"))
    with answers({"refund": replies}) as asked:
        result = bank.refund("A", "250")
    assert result == 'Refund 1\n\nA person changed these arguments before the tool ran: {"amount": "20.50"}'
    assert bank.paid == [Decimal("20.50")]
    assert [error.field for error in asked[0].errors] == ["value.arguments.amount"] * 2


class Mail(BaseModel):
    kind: Literal["mail"] = "mail"


class Sms(BaseModel):
    kind: Literal["sms"] = "sms"
    urgent: bool = False
    numbers: list[str] = ["1", "2", "3"]


@pytest.mark.parametrize(
    ("hint", "value"),
    [
        (dict[str, Any], {"admin": True, "pad": [0] * 99_990}),
        (list[Annotated[Mail | Sms, Field(discriminator="kind")]], [Mail()] * 1_100),
    ],
    ids=["values", "fields"],
)
def test_an_argument_is_read_only_if_its_form_could_not_be_declined(hint: Any, value: Any) -> None:
    def send(data: Any) -> str:
        return "sent"

    send.__annotations__["data"] = hint
    with answers({"send": declined("No.")}) as asked:
        assert "wasn't run" in hitl.requires_approval(send)(value)
    assert asked[0].show == ("Data (read-only)",)


def test_an_argument_is_read_only_if_its_limits_are_unknown() -> None:
    limit = 100

    @hitl.requires_approval
    def refund(amount: Annotated[int, Field(le=limit)]) -> int:
        return amount

    with answers({"refund": in_turn(rejected(edited(amount=1_000_000)), True)}) as asked:
        assert refund(5) == 5
    assert asked[0].show == ("Amount (read-only)",)


def test_an_argument_that_only_its_schema_can_serialize() -> None:
    @hitl.requires_approval
    def schedule(zone: ZoneInfo | None = None) -> bool:
        return zone == ZoneInfo("UTC")

    with answers({"schedule": in_turn(edited(zone="UTC"), True)}):
        assert schedule() is True
        assert schedule(ZoneInfo("UTC")) is True


def test_a_call_can_be_declined_after_its_arguments_have_become_invalid() -> None:
    taken: list[str] = []

    def is_free(slot: str) -> str:
        if slot in taken:
            raise ValueError("The slot is taken.")
        return slot

    def book(slot: str) -> str:
        return "Booked"

    def reply(_: object) -> object:
        taken.append("9:00")
        return declined("Too late.")

    book.__annotations__["slot"] = Annotated[str, AfterValidator(is_free)]
    with answers({"book": reply}):
        assert "Too late." in hitl.requires_approval(book)("9:00")


def test_rules_and_types_decide_without_asking() -> None:
    bank = Bank(when=is_large)
    with answers({}):
        assert bank.refund("A", 5) == "Refund 1"
        assert bank.refund("A", 6000) == "`refund` wasn't run. A rule declined the call. Reason: Over the limit."
        with pytest.raises(InvalidParameter, match="`amount` is invalid"):
            bank.refund("A", -1)
    assert bank.paid == [5]


@pytest.mark.parametrize(
    ("options", "reply", "result"),
    [
        ({}, never(), "Nobody approved the call in time."),
        ({"on_timeout": True}, never(), "Refund 1"),
        ({}, cancelled("Oops."), "The question was canceled. Reason: Oops."),
        ({"when": lambda **_: None}, False, "A person declined the call."),
    ],
)
def test_silence_is_no_consent(options: dict[str, Any], reply: object, result: str) -> None:
    with answers({"refund": reply}):
        assert Bank(**options).refund("A", 1).endswith(result)


def test_a_method_without_text_raises_the_reason() -> None:
    class Database:
        @hitl.requires_approval(hide=("connection",), show=lambda table, **_: hitl.show.Text("3 rows", table))
        async def drop(self, table: str, /, connection: object) -> object:
            """Drop a table.

            More for the model.
            """
            return self, connection

    database, connection = Database(), object()
    with answers({"drop": in_turn(True, declined("In use."))}) as asked:
        assert asyncio.run(database.drop("a", connection)) == (database, connection)
        with pytest.raises(hitl.Declined) as raised:
            asyncio.run(database.drop("b", connection))
    assert raised.value.reason == "In use."
    assert (asked[0].prompt, asked[0].arguments, asked[0].show) == ("Drop a table.", {"table": "a"}, ("a",))


class Loose(BaseModel, extra="allow"):
    name: str


@pytest.mark.parametrize(
    "value",
    [SecretStr("key"), b"\xff", "x" * 2_000_000, "a\r\nb", float("inf"), Loose.model_validate({"name": "", "sudo": 1})],
    ids=["secret", "bytes", "long", "crlf", "infinite", "extra"],
)
def test_what_a_form_cannot_edit_is_shown_and_passed_on(value: object) -> None:
    @hitl.requires_approval
    def send(body: Any, **more: int) -> bool:
        return type(body) is type(value) and body == value and more == {"retries": 1}

    with answers({"send": True}) as asked:
        assert send(value, retries=1)
    assert asked[0].show == ("Body (read-only)", "More (read-only)")


def test_only_a_person_can_approve_nan() -> None:
    @hitl.requires_approval(when=lambda amounts, **_: sum(amounts) > 100, remember=("account",))
    def pay(account: str, amounts: list[float]) -> str:
        return "Paid."

    amounts: Any = [1_000_000, "nan"]
    with answers({"pay": in_turn(approved(remember=True), False)}):
        pay("A", [200])
        assert "A person declined" in pay("A", amounts)


@pytest.mark.parametrize("reply", [True, never()])
def test_changing_an_argument_after_the_call_has_no_effect(reply: object) -> None:
    @hitl.requires_approval(on_timeout=True)
    def delete(editable: list[str], *read_only: list[str]) -> str:
        return f"{editable} {read_only}"

    def change(question: object) -> Any:
        paths.append("/")
        return reply

    paths = ["old"]
    with answers({"delete": change}):
        assert delete(paths, paths) == "['old'] (['old'],)"


@pytest.mark.parametrize(
    ("value", "codes"),
    [
        ("read-only\u202e\r\n", "U+202E"),
        ("pay\u200dpal\U000e0101\u3164", "U+200D, U+3164, U+E0101"),
        ({"a\x0b": ["b\rc"]}, "U+000B, U+000D"),
        ("Grüße\t❤\ufe0f\u200d🔥\r\n", ""),
    ],
)
def test_the_prompt_warns_about_invisible_characters(value: object, codes: str) -> None:
    with answers({"send": True}) as asked:
        hitl.requires_approval(lambda body: None, name="send")(value)
    assert asked[0].prompt.partition("`body` contains invisible characters (")[2].partition(")")[0] == codes


def test_an_argument_is_never_hidden_silently() -> None:
    with answers({}), pytest.raises(InvalidParameter, match=r'hide=\("account",\)'):
        Bank().refund(object(), 1)


@pytest.mark.parametrize(
    "options",
    [{"remember": "account"}, {"hide": ("acount",)}, {"when": lambda amount: True}, {"on_timeout": "no"}, {"wen": 1}],
)
def test_invalid_options_fail_at_once(options: dict[str, Any]) -> None:
    with pytest.raises(InvalidParameter, match=next(iter(options))):
        Bank(**options)


def test_only_the_approved_values_are_remembered_and_only_for_the_run(attempt: Attempt) -> None:
    bank = Bank(remember=("account",))
    with answers({"refund": in_turn(edited(account="B") | approved(remember=True), False, False)}):
        with attempt():
            bank.refund("A", 1)
        with attempt(name="another task"):
            bank.refund("B", 2)
            bank.refund("A", 3)
        with attempt(run_name="another run"):
            bank.refund("B", 4)
    assert bank.paid == [1, 2]


def test_a_declined_call_stays_declined_after_its_account_was_remembered(attempt: Attempt) -> None:
    bank = Bank(remember=("account",))
    with answers({"refund": in_turn(False, approved(remember=True))}):
        for _ in range(2):
            with attempt():
                bank.refund("A", 900)
                bank.refund("A", 9)
    assert bank.paid == [9]


def test_identical_calls_each_run_once_in_any_order(attempt: Attempt) -> None:
    bank = Bank()
    with answers({"refund": in_turn(True, True, True)}):
        with attempt():
            assert [bank.refund(account, 1) for account in "AAB"] == ["Refund 1", "Refund 2", "Refund 3"]
        with attempt():
            assert [bank.refund(account, 1) for account in "BAA"] == ["Refund 3", "Refund 1", "Refund 2"]


def test_calls_with_one_key_run_once() -> None:
    bank = Bank(key=lambda account, **_: account)
    with answers({"refund": in_turn(False, True)}):
        assert [bank.refund("A", amount) for amount in (3, 2, 1)][1:] == ["Refund 1", "Refund 1"]


def test_calls_without_a_key_are_separate() -> None:
    bank = Bank(key=lambda **_: None)
    with answers({"refund": True}):
        assert [bank.refund(account, 1) for account in "AB"] == ["Refund 1", "Refund 2"]


def fail_and_retry(bank: Bank, failures: int) -> str:
    bank.is_down = True
    for _ in range(failures):
        with pytest.raises(ConnectionError):
            bank.refund("A", 900)
    bank.is_down = False
    return bank.refund("A", 900)


@pytest.mark.parametrize("failures", [1, 3])
def test_a_restart_finds_the_retry_of_a_failed_call_and_does_not_use_it_twice(failures: int, attempt: Attempt) -> None:
    bank = Bank(when=lambda **_: False)
    with answers({"refund": True}) as asked:
        with attempt():
            result = fail_and_retry(bank, failures)
        with attempt():
            assert (bank.refund("A", 900), len(asked)) == (result, 0)
            assert bank.refund("A", 900) == f"Refund {failures + 2}"
    assert [AGAIN in each.prompt for each in asked] == [True]


def test_a_restart_keeps_the_answer_to_the_retry_of_a_failed_call(attempt: Attempt) -> None:
    bank = Bank()
    with answers({"refund": in_turn(True, declined("It's down."))}):
        with attempt():
            assert "It's down." in fail_and_retry(bank, 1)
        with attempt():
            assert "It's down." in bank.refund("A", 900)


async def interrupt_once_asked(call: Awaitable[object], asked: Sized) -> None:
    count, running = len(asked), asyncio.ensure_future(call)
    while len(asked) == count:  # noqa: ASYNC110
        await asyncio.sleep(0.01)
    running.cancel()
    await asyncio.wait([running])


@pytest.mark.anyio
@pytest.mark.parametrize("may_have_worked", [False, True])
async def test_a_declined_call_does_not_take_the_question_of_a_later_one(
    attempt: Attempt, may_have_worked: bool
) -> None:
    @hitl.requires_approval
    async def deploy() -> str:
        raise ConnectionError from (asyncio.CancelledError() if may_have_worked else None)

    with answers({"deploy": in_turn(True, False, left_open(), False)}) as asked:
        with attempt():
            with pytest.raises(ConnectionError):
                await deploy()
            assert "declined" in await deploy()  # A new call, although it looks like a retry.
            await interrupt_once_asked(deploy(), asked)
        with attempt():
            assert "declined" in await deploy()
            assert "may have run already" in await asyncio.wait_for(deploy(), 10)
    assert [AGAIN in each.prompt for each in asked] == [False, may_have_worked, may_have_worked, True]


@pytest.mark.anyio
async def test_declining_to_repeat_a_call_keeps_the_question_of_the_next_one(attempt: Attempt) -> None:
    @hitl.requires_approval
    async def deploy() -> object:
        return object()  # This can't be recorded.

    with answers({"deploy": in_turn(True, left_open(), False)}) as asked:
        with attempt():
            await deploy()
            await interrupt_once_asked(deploy(), asked)
        with attempt():
            with pytest.raises(hitl.Declined, match="may have run already"):
                await deploy()
            with pytest.raises(asyncio.TimeoutError):
                await asyncio.wait_for(deploy(), 1)
    assert (len(asked), asked[1].status) == (3, hitl.Status.PENDING)


def test_a_call_after_a_failure_needs_a_person_if_it_may_be_an_earlier_one(attempt: Attempt) -> None:
    runs: list[int] = []

    @hitl.requires_approval(when=lambda: False)
    def pay() -> object:
        runs.append(1)
        if len(runs) == 3:
            raise ConnectionError
        return object()  # This can't be recorded.

    with answers({"pay": in_turn(True, False)}):
        with attempt():
            pay()
            pay()
        with attempt():
            with pytest.raises(ConnectionError):
                pay()
            with pytest.raises(hitl.Declined, match="may have run already"):
                pay()


def test_a_failed_call_is_offered_again_with_its_edits(attempt: Attempt) -> None:
    bank = Bank()
    bank.is_down = True
    with answers({"refund": in_turn(edited(amount=7), True)}) as asked:
        with attempt(), pytest.raises(ConnectionError):
            bank.refund("A", 900)
        bank.is_down = False
        for _ in range(2):
            with attempt():
                assert '{"amount": "7"}' in bank.refund("A", 900)
    assert bank.paid == [7, 7]
    assert AGAIN in asked[1].prompt


def test_a_failed_call_is_offered_again_if_its_edits_take_too_long_to_check(
    attempt: Attempt, monkeypatch: pytest.MonkeyPatch
) -> None:
    @hitl.requires_approval
    def invite(guests: list[UUID]) -> None:
        raise ConnectionError

    with answers({"invite": in_turn(edited(guests=[UUID(int=1)] * 3), False)}) as asked:
        with attempt(), pytest.raises(ConnectionError):
            invite([])
        shorten(monkeypatch, checking_formats=-1)
        with attempt(), pytest.raises(hitl.Declined, match="may have run already"):
            invite([])
    assert "edits couldn't be restored" in asked[1].prompt


@pytest.mark.parametrize("error", [ConnectionError(), hitl.Invalid("Verify the customer first.")])
@pytest.mark.parametrize("needs_person", [False, True])
def test_a_call_that_was_repeated_after_its_rule_failed_runs_once(
    attempt: Attempt, error: Exception, needs_person: bool
) -> None:
    errors = [error, error]
    bank = Bank(when=failing_rule(errors, needs_person=needs_person))
    with answers({"refund": in_turn(True, False) if needs_person else False}) as asked:
        with attempt():
            for _ in range(2):
                with suppress(ConnectionError):
                    bank.refund("A", 50)
            assert bank.refund("A", 50) == "Refund 1"
        with attempt():
            assert bank.refund("A", 50) == "Refund 1"
            assert "may have run already" in bank.refund("A", 50)
    assert AGAIN in asked[-1].prompt
    assert bank.paid == [50]


def test_a_call_that_was_running_needs_a_person_even_if_its_rule_fails_first(attempt: Attempt) -> None:
    errors: list[Exception] = []
    bank = Bank(when=failing_rule(errors, needs_person=False))
    bank.is_down = True
    with answers({"refund": False}):
        with attempt(), pytest.raises(ConnectionError):
            bank.refund("A", 50)
        errors.append(TimeoutError())
        with attempt():
            with pytest.raises(TimeoutError):
                bank.refund("A", 50)
            assert "may have run already" in bank.refund("A", 50)
    assert bank.paid == [50]


def refund_by_call_id(paid: list[str], errors: list[Exception]) -> Callable[[str], str]:
    rule = failing_rule(errors, needs_person=False)

    @hitl.requires_approval(hide=("call_id",), key=lambda call_id: call_id, when=rule)
    def refund(call_id: str) -> str:
        paid.append(call_id)
        if call_id == "crash":
            raise ConnectionError
        return "Refunded."

    return refund


def test_a_call_that_was_running_needs_a_person_even_if_its_retry_has_a_new_key(attempt: Attempt) -> None:
    paid: list[str] = []
    with answers({"refund": False}):
        with attempt(), pytest.raises(ConnectionError):
            refund_by_call_id(paid, [])("crash")
        with attempt():
            refund = refund_by_call_id(paid, [hitl.Invalid("Not now.")])
            assert all("may have run already" in refund(each) for each in ("crash", "retry"))
    assert paid == ["crash"]


def test_calls_with_new_keys_need_no_warning_after_a_restart(attempt: Attempt) -> None:
    paid: list[str] = []
    refund = refund_by_call_id(paid, [hitl.Invalid("Not now.")])
    with answers({}):
        for call_ids in ("12", "345"):
            with attempt():
                for each in call_ids:
                    refund(each)
    assert paid == list("2345")


def test_replaying_two_failed_calls_runs_the_tool_once(attempt: Attempt) -> None:
    bank = Bank(when=failing_rule([hitl.Invalid("Not yet.")] * 2, needs_person=False))
    with answers({"refund": False}):
        for _ in range(2):
            with attempt():
                bank.refund("A", 50)
                bank.refund("A", 50)
    assert bank.paid == [50]


def test_replaying_two_calls_whose_preview_failed_warns_about_the_second(attempt: Attempt) -> None:
    fail = failing_rule([ConnectionError()] * 2)
    bank = Bank(show=lambda **_: str(fail()))
    with answers({"refund": lambda question: AGAIN not in question.prompt}):
        for _ in range(2):
            with attempt():
                for _ in range(2):
                    with suppress(ConnectionError):
                        bank.refund("A", 50)
    assert bank.paid == [50]


def test_each_replayed_repeat_needs_its_own_approval(attempt: Attempt) -> None:
    bank = Bank(when=failing_rule([hitl.Invalid("Not yet.")] * 2, needs_person=False))
    with answers({"refund": in_turn(True, False)}):
        for _ in range(2):
            with attempt():
                for _ in range(3):
                    bank.refund("A", 50)
    assert bank.paid == [50, 50]


def test_a_call_that_was_repeated_after_its_argument_was_rejected_runs_once(attempt: Attempt) -> None:
    errors, paid = [ValueError("Unknown account.")], []

    def exists(account: str) -> str:
        if errors:
            raise errors.pop()
        return account

    def pay(account: str) -> None:
        paid.append(account)

    pay.__annotations__["account"] = Annotated[str, AfterValidator(exists)]
    errors *= 2  # It's validated strictly first.
    tool = hitl.requires_approval(pay, when=lambda account: False)
    with answers({}):
        with attempt():
            with pytest.raises(InvalidParameter):
                tool("A")
            tool("A")
        with attempt():
            tool("A")
    assert paid == ["A"]


def test_a_restart_keeps_the_answer_to_a_repeat_if_the_rule_fails_again(attempt: Attempt) -> None:
    errors: list[Exception] = []
    bank = Bank(when=failing_rule(errors))
    with answers({"refund": declined("No.")}) as asked:
        for _ in range(2):
            with attempt():
                errors.append(hitl.Invalid("Verify the customer first."))
                assert "Verify" in bank.refund("A", 50)
                assert bank.refund("A", 50).endswith("wasn't run. A person declined the call. Reason: No.")
    assert len(asked) == 1


def test_a_restart_keeps_the_answer_to_an_identical_call_after_a_repeat(attempt: Attempt) -> None:
    errors: list[Exception] = [hitl.Invalid("Not yet.")]
    bank = Bank(when=failing_rule(errors))
    with answers({"refund": in_turn(True, declined("No."))}):
        with attempt():
            _, *results = (bank.refund("A", 50) for _ in range(3))
        with attempt():
            assert [bank.refund("A", 50) for _ in range(2)] == results


@pytest.mark.parametrize("callback", ["when", "show"])
def test_an_answer_counts_if_a_callback_fails_once_after_a_restart(callback: str, attempt: Attempt) -> None:
    errors: list[Exception] = []
    fail = failing_rule(errors)
    bank = Bank(when=fail) if callback == "when" else Bank(show=lambda **_: str(fail()))
    with answers({"refund": declined("No.")}) as asked:
        with attempt():
            first = bank.refund("A", 50)
        errors.append(ConnectionError())
        with attempt():
            with pytest.raises(ConnectionError):
                bank.refund("A", 50)
            assert bank.refund("A", 50) == first
    assert len(asked) == 1


def test_an_edit_that_makes_the_rule_fail_can_be_corrected(caplog: pytest.LogCaptureFixture) -> None:
    bank = Bank(when=lambda account, amount: amount > {"A": 100, "B": 10}[account])
    with answers({"refund": in_turn(rejected(edited(account="typo")), edited(account="B"))}) as asked:
        assert bank.refund("A", 900).startswith("Refund 1")
    assert "couldn't check" in asked[0].errors[0].reason
    assert "KeyError" in caplog.text


def test_an_edit_that_makes_show_fail_can_be_corrected_after_a_restart(attempt: Attempt) -> None:
    bank = Bank(show=lambda account, **_: {"A": "A good customer."}[account])
    with answers({"refund": in_turn(edited(account="typo"), edited(account="A"))}) as asked:
        bank.is_down = True
        with attempt(), pytest.raises(ConnectionError):
            bank.refund("A", 1)
        bank.is_down = False
        with attempt():
            assert bank.refund("A", 1) == "Refund 2"

    assert ["no preview" in each.prompt for each in asked] == [False, True]


def test_an_edit_cannot_change_the_key_of_a_call() -> None:
    bank = Bank(key=lambda account, **_: {"A": 1, "B": 2}[account])
    replies = in_turn(rejected(edited(account="B")), rejected(edited(account="unknown")), edited(amount=7))
    with answers({"refund": replies}) as asked:
        bank.refund("A", 900)
    assert "a different call" in asked[0].errors[0].reason
    assert bank.paid == [7]


def test_only_a_person_can_repeat_a_call_even_if_the_model_insists(attempt: Attempt) -> None:
    bank = Bank(when=is_large, on_timeout=True)
    bank.is_down = True
    with answers({"refund": never()}):
        with attempt(), pytest.raises(ConnectionError):
            bank.refund("A", 1)
        with attempt():
            for _ in range(2):
                assert "may have run already" in bank.refund("A", 1)
    assert bank.paid == [1]


@dataclass
class Receipt:
    amount: Decimal


@pytest.mark.parametrize(
    ("hint", "result", "questions"),
    [
        (Receipt, Receipt(Decimal("1.10")), 1),
        (None, None, 1),
        (Any, Receipt(Decimal(1)), 2),
        (Any, object(), 2),
        (SecretStr, SecretStr("key"), 2),
    ],
)
def test_a_result_comes_back_exactly_or_not_at_all(hint: Any, result: Any, questions: int, attempt: Attempt) -> None:
    def fetch() -> Any:
        return result

    fetch.__annotations__["return"] = hint
    with answers({"fetch": True}) as asked:
        for _ in range(2):
            with attempt():
                assert hitl.requires_approval(fetch)() == result
    assert len(asked) == questions


def test_recording_does_not_use_up_a_result() -> None:
    with answers({"rows": True}):
        assert list(hitl.requires_approval(lambda: {"rows": iter([1])}, name="rows")()["rows"]) == [1]


@pytest.mark.asyncio
async def test_two_live_attempts_run_a_call_once_and_share_its_result(attempt: Attempt) -> None:
    both_decide, other_asks, deciding, runs = asyncio.Event(), asyncio.Event(), [], []

    async def race() -> bool:
        deciding.append(1)
        if len(deciding) == 2:
            both_decide.set()
        return not await both_decide.wait()

    @hitl.requires_approval(when=race, poll_interval_seconds=0.01)
    async def pay() -> int:
        runs.append(1)
        assert len(runs) == 1
        await other_asks.wait()
        return 7

    async def wait(question: object) -> Any:
        other_asks.set()
        return left_open()

    async def task() -> int:
        with attempt():
            return await pay()

    with answers({"pay": wait}) as asked:
        assert list(await asyncio.gather(task(), task())) == [7, 7]
    assert asked[0].status is hitl.Status.CANCELLED


def test_a_tool_made_in_a_task_keeps_it_in_plain_threads(attempt: Attempt) -> None:
    async def action() -> str:
        return flyte.ctx().action.name

    with answers({"refund": in_turn(True), "action": in_turn(True)}), ThreadPoolExecutor() as pool:
        for _ in range(2):
            with attempt():
                assert pool.submit(Bank().refund, "A", 1).result() == "Refund 1"
                assert pool.submit(asyncio.run, hitl.requires_approval(action)()).result() == ACTION.name


env = flyte.TaskEnvironment(name="tools")


@env.task
@hitl.requires_approval
async def asks_itself(number: int) -> int:
    return number


@hitl.requires_approval
@env.task
def caller_asks(number: int) -> int:
    return number


@hitl.requires_approval
@agents.tool
@env.task
async def agent_tool(number: int) -> int:
    return number


@hitl.requires_approval
def in_thread(number: int) -> int:
    return number


@env.task
async def calls_all() -> list[int]:
    with pytest.raises(InvalidParameter, match="Make it `async`"):
        in_thread(0)
    with ThreadPoolExecutor() as pool:
        return [
            await asks_itself(1),
            await caller_asks.aio(2),
            await agent_tool.execute({"number": 3}),
            await agent_tool(4),
            await asyncio.wrap_future(pool.submit(in_thread, 5)),
        ]


@env.task
async def parent() -> list[int]:
    """With two tasks running, a plain thread can't find its own."""
    return await calls_all()


def test_tasks_and_flyte_tools_in_any_order(caplog: pytest.LogCaptureFixture) -> None:
    flyte.init()
    with answers(lambda question: edited(number=-question.arguments["number"])):
        assert flyte.run(parent).outputs()[0] == [-1, -2, -3, -4, -5]
    assert "“in_thread” is called in a thread that doesn't know its Flyte task" in caplog.text


@env.task
async def fills_the_thread_pool() -> int:
    return len(await asyncio.gather(*(asyncio.to_thread(in_thread, number) for number in range(33))))


def test_more_parallel_calls_than_threads() -> None:
    flyte.init()
    with answers({"in_thread": True}):
        assert flyte.run(fills_the_thread_pool).outputs()[0] == 33


@pytest.mark.parametrize("name", ["caller_asks", "agent_tool"])
def test_a_pod_finds_the_task_behind_the_approval(name: str) -> None:
    task: Any = env.tasks[f"tools.{name}"]
    arguments = task.task_resolver.loader_args(task, Path(__file__).parents[2])
    loaded = pkgutil.resolve_name(task.task_resolver.import_path)().load_task(arguments)
    assert (type(loaded), loaded.name) == (type(task), task.name)


@env.task
async def uses_a_plain_thread() -> str:
    return await asyncio.get_running_loop().run_in_executor(None, deploy)


deployments: list[str] = []


@hitl.requires_approval
def deploy() -> str:
    deployments.append(f"Deployment {len(deployments) + 1}")
    return deployments[-1]


def test_a_tool_in_a_plain_thread_runs_once_although_its_task_restarts() -> None:
    flyte.init()
    with answers({"deploy": True}):
        for _ in range(2):
            assert flyte.with_runcontext(name="release").run(uses_a_plain_thread).outputs()[0] == "Deployment 1"


def test_an_accepted_edit_is_not_validated_again() -> None:
    @hitl.requires_approval
    def tip(amount: Annotated[float, Field(gt=0), AfterValidator(lambda amount: round(amount, 2))]) -> float:
        return amount

    with answers({"tip": edited(amount=0.001)}):
        assert tip(1.0) == 0


def test_a_tool_can_take_a_file_or_text() -> None:
    @hitl.requires_approval
    def summarize(source: File | str) -> str:
        return str(source)

    with answers({"summarize": True}):
        assert summarize("notes") == "notes"


def test_text_never_becomes_a_file() -> None:
    @hitl.requires_approval
    def merge(sources: list[File | str], into: File | None = None) -> bool:
        return sources == ["notes", File(path="a.txt")]

    with answers({"merge": True}):
        assert merge(["notes", File(path="a.txt")])
        invalid: Any
        for invalid in ("b.txt", {}):
            with pytest.raises(InvalidParameter, match="`into` is invalid"):
                merge([], invalid)


def test_an_iterable_is_edited_as_a_list() -> None:
    @hitl.requires_approval
    def add(numbers: Iterable[int]) -> int:
        return sum(numbers)

    with answers({"add": in_turn(True, edited(numbers=[5]))}):
        assert (add([1, 2]), add((3, 4))) == (3, 5)


def test_an_edit_to_an_equal_value_of_another_type_is_reported() -> None:
    @hitl.requires_approval
    def configure(options: dict[str, Any], weights: list[float]) -> str:
        return "Done."

    with answers({"configure": edited(options={"force": True})}):
        assert configure({"force": 1}, [1]).endswith('{"options": {"force": true}}')


@pytest.mark.asyncio
async def test_a_restart_finds_the_results_of_parallel_calls_that_were_canceled_and_retried(attempt: Attempt) -> None:
    paid: list[int] = []

    @hitl.requires_approval(when=lambda amount: False)
    async def pay(amount: int) -> None:
        paid.append(amount)

    with answers({}):
        with attempt():
            calls = [asyncio.create_task(pay(5)) for _ in range(3)]
            await asyncio.sleep(0)
            for call in calls:
                call.cancel()
            await asyncio.wait(calls)
            await asyncio.gather(pay(5), pay(5), pay(5))
        with attempt():
            await asyncio.gather(pay(5), pay(5), pay(5))

    assert paid == [5, 5, 5]


def in_trace(context: TaskContext, name: str) -> Any:
    """Flyte runs each call of a trace as its own action."""
    return entered(replace(context, action=replace(ACTION, name=name), task_action=ACTION))


def test_a_key_applies_across_the_traces_of_a_task(tmp_path: Path) -> None:
    bank, context = Bank(key=lambda account, **_: account), task_context(tmp_path)
    with answers({"refund": True}):
        for name in ("first", "second"):
            with in_trace(context, name):
                assert bank.refund("A", 50) == "Refund 1"


def test_identical_calls_in_traces_only_need_a_person_if_a_restart_missed_one(tmp_path: Path) -> None:
    bank = Bank(when=lambda **_: False)
    with answers({"refund": False}):
        for names in (["first", "third"], ["first", "second"]):  # At first, Flyte failed to start the second one.
            context = task_context(tmp_path)
            for name in names:
                with in_trace(context, name):
                    result = bank.refund("A", 50)
    assert bank.paid == [50, 50]
    assert "may have run already" in result


@pytest.mark.parametrize("replayed", [["first", "second"], ["second"]])
def test_a_restart_does_not_repeat_a_retry_in_another_trace(replayed: list[str], tmp_path: Path) -> None:
    bank = Bank(when=failing_rule([ConnectionError()], needs_person=False))
    with answers({"refund": False}):
        for context, names in [(task_context(tmp_path), ["first", "second"]), (task_context(tmp_path), replayed)]:
            for name in names:
                with in_trace(context, name), suppress(ConnectionError):
                    bank.refund("A", 50)
    assert bank.paid == [50]


def delegating(bank: Bank) -> Callable[[str], str]:
    """A tool that needs no person, and calls the bank's."""

    @hitl.requires_approval(when=lambda request: False)
    def handle(request: str) -> str:
        with suppress(ConnectionError):
            return bank.refund("A", 50)
        return "Failed"

    return handle


@pytest.mark.parametrize("requests", [["reworded"], ["first", "second"]])
def test_a_call_inside_a_new_tool_call_needs_a_person_after_a_restart(requests: list[str], attempt: Attempt) -> None:
    bank = Bank(when=lambda **_: False)
    handle = delegating(bank)
    with answers({"refund": True}) as asked:
        for requests_of_attempt in (["first"], requests):
            with attempt():
                results = [handle(request) for request in requests_of_attempt]
    assert results[-1] == "Refund 2"
    assert [AGAIN in each.prompt for each in asked] == [True]


@pytest.mark.parametrize("is_nested_first", [False, True])
def test_a_call_that_moves_into_or_out_of_a_tool_needs_a_person(is_nested_first: bool, attempt: Attempt) -> None:
    bank = Bank(when=lambda **_: False)
    handle = delegating(bank)
    with answers({"refund": False}):
        for is_nested in (is_nested_first, not is_nested_first):
            with attempt():
                result = handle("first") if is_nested else bank.refund("A", 50)
    assert bank.paid == [50]
    assert "may have run already" in result


def test_a_restart_does_not_repeat_a_retry_outside_of_the_tool_that_failed(attempt: Attempt) -> None:
    bank = Bank(when=failing_rule([ConnectionError()], needs_person=False))
    handle = delegating(bank)
    with answers({}):
        for _ in range(2):
            with attempt():
                assert (handle("first"), bank.refund("A", 50)) == ("Failed", "Refund 1")


def test_the_rule_of_each_call_has_its_own_group(attempt: Attempt) -> None:
    """Otherwise, a task that it calls after a restart would return what it returned for a call that was skipped."""
    groups: list[object] = []

    def when(**_: object) -> bool:
        groups.append(flyte.ctx().group_data)
        return False

    bank = Bank(when=when)
    with answers({}):
        for amounts in ([60], [60, 70]):
            with attempt():
                for amount in amounts:
                    bank.refund("A", amount)
    first, second = groups
    assert first != second


def test_a_question_inside_a_validator_belongs_to_its_answer(attempt: Attempt) -> None:
    seconded: list[bool] = []

    def validate(_: int) -> None:
        seconded.append(hitl.approve("Is that right?", name="second").approved)

    with answers({"amount": 5, "second": in_turn(True, False)}):
        for count in (1, 2):
            with attempt():
                for _ in range(count):
                    hitl.new_event("amount", int, validate=validate).wait()
    assert seconded == [True, False]


def test_a_tool_has_the_same_group_in_every_run(attempt: Attempt) -> None:
    """Flyte recovers a run by the names of its actions, which depend on their group."""

    @hitl.requires_approval(when=lambda: False)
    def group() -> str:
        return getattr(flyte.ctx().group_data, "name", "")

    groups = []
    with answers({}):
        for run in ("first", "second"):
            with attempt(run_name=run):
                groups.append((group(), group()))
    assert groups[0] == groups[1]
    assert groups[0][0] != groups[0][1]


@pytest.mark.asyncio
@pytest.mark.parametrize("is_finished", [False, True])
async def test_a_tool_that_timed_out_while_it_ran_needs_a_person(is_finished: bool, attempt: Attempt) -> None:
    paid: list[int] = []

    @hitl.requires_approval(when=lambda amount: False)
    async def pay(amount: int) -> str:
        paid.append(amount)
        if paying.cancel() and not is_finished:
            await asyncio.sleep(60)
        return "paid"

    with answers({"pay": False}), attempt():
        paying = asyncio.create_task(pay(5))
        await asyncio.wait([paying])

        assert "may have run already" in await pay(5)
    assert paid == [5]


@pytest.mark.parametrize("is_own_error", [False, True])
def test_a_repeat_needs_a_person_if_the_error_came_after_the_tool(is_own_error: bool, attempt: Attempt) -> None:
    paid: list[int] = []

    def pay(amount: int) -> str:
        paid.append(amount)
        if is_own_error:
            raise OSError("The bank is down.")
        return "paid"

    @hitl.requires_approval(when=lambda amount: False)
    @functools.wraps(pay)
    def traced(amount: int) -> str:
        pay(amount)
        raise OSError("Flyte can't store the result.")

    with answers({} if is_own_error else {"pay": False}), attempt():
        for _ in range(2):
            with suppress(OSError):
                traced(5)
    assert len(paid) == (2 if is_own_error else 1)


@pytest.mark.parametrize("is_wrapped", [False, True])
def test_a_repeat_needs_a_person_if_flyte_failed_inside_the_tool(
    is_wrapped: bool, attempt: Attempt, tmp_path: Path
) -> None:
    paid: list[int] = []

    @hitl.requires_approval(when=lambda amount: False)
    def pay(amount: int) -> str:
        paid.append(amount)
        try:
            with File(path=str(tmp_path / "outputs.pb")).open_sync() as outputs:
                return str(outputs.read())
        except OSError as error:
            if is_wrapped:
                wrapped = RuntimeError("The step failed.")
                wrapped.__cause__ = error
                raise OSError("Paying failed.") from wrapped
            raise

    with answers({"pay": False}), attempt():
        for _ in range(2):
            with suppress(OSError):
                pay(5)
    assert paid == [5]


@pytest.mark.asyncio
async def test_a_repeat_needs_a_person_after_a_timeout_inside_the_tool(attempt: Attempt) -> None:
    paid: list[int] = []

    @hitl.requires_approval(when=lambda amount: False)
    async def pay(amount: int) -> None:
        paid.append(amount)
        await asyncio.wait_for(asyncio.Event().wait(), 0.01)

    with answers({"pay": False}), attempt():
        with pytest.raises(asyncio.TimeoutError):
            await pay(5)
        with pytest.raises(hitl.Declined, match="may have run already"):
            await pay(5)
    assert paid == [5]


def test_a_reason_is_not_markup_for_the_log_of_a_failed_task(attempt: Attempt) -> None:
    @hitl.requires_approval
    def deploy() -> None: ...

    reason = "See [/x] and [link=https://example.org]this" + "\\" * 9000
    with answers({"deploy": hitl.testing.declined(reason)}), attempt(), pytest.raises(hitl.Declined) as caught:
        deploy()

    assert rich.markup.render(str(caught.value)).plain == str(caught.value)
    assert (len(str(caught.value)) < 6000, caught.value.reason) == (True, reason)
