"""Payloads as the types that handlers name."""

# The annotations here are text. test_late_annotations.py has those that are evaluated late.
from __future__ import annotations

import enum
from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import UTC, date, datetime
from decimal import Decimal
from typing import TYPE_CHECKING, Any, Literal, TypedDict
from uuid import UUID, uuid4

import pydantic
import pytest
from conftest import Node, executor_with

import belfry

if TYPE_CHECKING:
    from collections import OrderedDict as OnlyForTypeCheckers


class Currency(enum.Enum):
    EUR = "eur"


@dataclass(frozen=True)
class Line:
    sku: UUID
    price: Decimal
    count: int = 1


@dataclass
class Order:
    lines: list[Line]
    due: datetime
    currency: Currency
    kind: Literal["sale", "refund"] = "sale"
    shipped: date | None = None
    by_shelf: dict[int, tuple[Line, ...]] = field(default_factory=dict)


class Invoice(pydantic.BaseModel):
    model_config = pydantic.ConfigDict(strict=True)
    customer_id: int = pydantic.Field(alias="customerId", gt=0)
    due: datetime


class Plain(TypedDict):
    customer: int


@dataclass(frozen=True)
class Refund(Line):
    reason: str = ""


@dataclass(frozen=True)
class SameAsLine(Line): ...


@dataclass
class Envelope[Item]:
    first: Item
    others: list[Item]


DUE = datetime(2027, 1, 31, 9, tzinfo=UTC)
LINE = Line(uuid4(), Decimal("19.90"))
ORDER = Order([LINE], DUE, Currency.EUR, "refund", date(2027, 2, 1), {7: (LINE, LINE)})
INVOICE = Invoice(customerId=7, due=DUE)


def received(kind: object, payload: object) -> tuple[list[Any], belfry.Trial]:
    seen: list[Any] = []

    def work(_: belfry.Run, order: Any) -> None:
        seen.append(order)

    work.__annotations__["order"] = kind
    return seen, executor_with(work).trial("work", payload)


@pytest.mark.parametrize(
    ("kind", "value"),
    [
        (Order, ORDER),
        (Invoice, INVOICE),
        (list[Invoice], [INVOICE]),
        (Order | Invoice, INVOICE),
        (dict[str, Line | None], {"a": LINE, "b": None}),
        (Line | Refund, Refund(LINE.sku, LINE.price)),
        (Refund | Line, LINE),
        (Envelope[Line], Envelope(LINE, [LINE])),
        (UUID, LINE.sku),
        (datetime, DUE),
        (Plain, {"customer": 7}),
        # Plain JSON is not looked into.
        (dict[str, int], {"customer": "seven"}),
    ],
)
def test_a_handler_gets_the_value_that_was_sent(kind: object, value: object) -> None:
    seen, trial = received(kind, value)
    assert seen == [value], trial.message


def test_payloads_of_other_programs_are_read() -> None:
    line = {"sku": str(LINE.sku), "price": 19.9, "of_newer_code": True}
    seen, _ = received(Order, {"lines": [line], "due": "2027-01-31T09:00:00Z", "currency": "eur"})
    assert seen == [Order([LINE], DUE, Currency.EUR)]
    assert received(Decimal, b"1234567890123456.78")[0] == [Decimal("1234567890123456.78")]


def test_a_model_that_would_arrive_changed_is_not_sent() -> None:
    class Login(pydantic.BaseModel):
        password: pydantic.SecretStr

    with pytest.raises(ValueError, match=r"payload: Login\.password changes when converted to JSON"):
        belfry.Run.trial(Login(password=pydantic.SecretStr("correct horse")))


@pytest.mark.parametrize(
    ("kind", "is_input"),
    [(Plain, True), (dict[str, int] | None, True), (Mapping[str, int], True), (belfry.Run | Line, False), (Any, False)],
)
def test_the_annotation_of_a_single_parameter_says_what_it_gets(
    kind: object, is_input: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    def work(it: Any) -> None:
        print(type(it).__name__)

    work.__annotations__["it"] = "DefinedBelowTheHandler"
    executor = executor_with(work)
    monkeypatch.setitem(globals(), "DefinedBelowTheHandler", kind)
    assert executor.trial("work", {"customer": 7}).output == ("dict\n" if is_input else "Run\n")


@pytest.mark.parametrize(
    ("kind", "payload", "words"),
    [
        (Line, {"price": "1"}, "the payload lacks the field 'sku'"),
        (Line | SameAsLine, LINE, "the payload fits Line and SameAsLine alike"),
        (Line, [1], "the payload is of the type list, not dict"),
        (list[Line], [{"sku": "7", "price": "1"}], "the payload[0].sku is not a valid UUID"),
        (Line, {"sku": str(LINE.sku), "price": "1,5"}, "the payload.price is not a valid Decimal"),
        (Line, {"sku": str(LINE.sku), "price": 1, "count": "2"}, "the payload.count is of the type str, not int"),
        (Order, {"lines": [], "due": "2027-01-01", "currency": "eur", "kind": "x"}, "one of 'sale', 'refund'"),
        (Invoice, {"customerId": 0, "due": "2027-01-31T09:00:00Z"}, "customerId: Input should be greater than 0"),
    ],
)
def test_a_payload_that_does_not_fit_names_its_field(kind: object, payload: object, words: str) -> None:
    seen, trial = received(kind, payload)
    assert (seen, trial.result) == ([], "failed for good")
    assert words in trial.message
    assert "the parameter 'order' of the handler 'work'" in trial.message


def test_a_handler_may_take_its_input_alone_and_a_client_sends_it(node: Node) -> None:
    seen = []

    def work(order: Order) -> None:
        seen.append(order)

    client = belfry.Client()
    client.ensure("typed", handler="typed", payload=ORDER)
    with executor_with(work, "typed"):
        assert client.trigger("typed").wait(60).succeeded
    assert seen == [ORDER]


def test_an_annotation_that_cannot_be_converted_is_reported(caplog: pytest.LogCaptureFixture) -> None:
    def unresolved(_: belfry.Run, order: OnlyForTypeCheckers[str, int]) -> None:
        print(order)

    def beside_unresolved(_: OnlyForTypeCheckers[str, int], order: Line) -> None:
        print(order.price)

    assert executor_with(beside_unresolved).trial("work", LINE).output == "19.90\n"
    assert received(Plain, {"customer": 7})[0] == [{"customer": 7}]
    assert not caplog.messages
    assert executor_with(unresolved).trial("work", {"a": 1}).output.endswith("{'a': 1}\n")
    assert received(Node, {"a": 1})[0] == [{"a": 1}]
    fixes = [message.split("to have it converted, ")[1] for message in caplog.messages]
    assert fixes == ["import its type at run time", "use a dataclass or a model"]
