"""A value arrives equal and with its own class, or is refused with advice."""

from __future__ import annotations

import functools
import io
import json
import random
import struct
from dataclasses import InitVar, dataclass, field, make_dataclass
from datetime import UTC, date, datetime, time, timedelta, timezone
from decimal import Decimal
from enum import Enum, Flag, IntEnum, IntFlag, StrEnum
from ipaddress import IPv4Address, IPv6Address
from pathlib import Path
from typing import (
    TYPE_CHECKING,
    Annotated,
    Any,
    Literal,
    NewType,
    NotRequired,
    Self,
    TypedDict,
    TypeVar,
    Unpack,
)
from uuid import UUID
from zoneinfo import ZoneInfo

import pydantic
import pytest
from pydantic import BaseModel, Field, HttpUrl, RootModel, SecretStr

from dts_client.arguments import encode_arguments
from dts_client.encoding import decode, encode
from dts_client.errors import InvalidTask
from dts_client.fields import task_document
from dts_client.marks import plain
from dts_client.outcomes import Refused, arguments, returned
from tests.client.typed_values.orders import Order, Point, RushOrder, State

if TYPE_CHECKING:
    pass

T = TypeVar("T")
BERLIN = ZoneInfo("Europe/Berlin")
ONE_HOUR_EAST = struct.pack(">4s32x3l2x4s", b"TZif", 1, 4, 3600, b"CET")
ORDER = Order(UUID(int=7), Decimal("1.10"))
Colour, Level = StrEnum("Colour", "RED BLUE"), IntEnum("Level", "LOW HIGH")
Right, Mode = Flag("Right", "READ WRITE"), IntFlag("Mode", "R W")
Paid = NewType("Paid", Order)
Many = list[T] | None


class Basket(TypedDict):
    order: NotRequired[Order]


@dataclass(slots=True)
class Box[T]:
    content: T


@dataclass
class StateBox(Box[State]):
    next: Self | None = None


@dataclass
class Price:
    cents: int
    rate: InitVar[int]
    text: str = field(init=False, default="")

    def __post_init__(self, rate: int) -> None:
        self.cents *= rate
        self.text = f"{self.cents} ct"


@dataclass
class Hidden:
    def __post_init__(self) -> None:
        self.extra = 1


@pydantic.dataclasses.dataclass
class Checked:
    state: State


class Card(BaseModel):
    kind: Literal["card"] = "card"


class Cash(BaseModel):
    kind: Literal["cash"] = "cash"


class Page[T](BaseModel):
    items: list[T]


class Customer(BaseModel, extra="allow"):
    name: Annotated[str, pydantic.AfterValidator(lambda name: f"Dr. {name}")] = Field(alias="fullName")
    pays: Card | Cash = Field(default=Card(), discriminator="kind")
    site: HttpUrl | None = Field(default=None, exclude=True)
    password: SecretStr | None = None
    _visits: int = 0


class Swapped(BaseModel):
    a: int = Field(alias="b")
    b: int = Field(alias="a")


class Tagged(BaseModel):
    cls: list[str]
    count: int = 0

    def model_post_init(self, _: object) -> None:
        self.cls.append("new")
        self.count += 1


class PrivatelyTagged(Tagged):
    _seen: int = 0


@pytest.fixture
def _in_job(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PARAM_DAY", "2027-01-03")


def call(function: Any, *args: Any, **kwargs: Any) -> Any:
    """Return the arguments as the function would get them."""
    sent = encode_arguments(function, args, kwargs) or {"args": args, "kwargs": kwargs}
    return arguments("f", function, json.loads(json.dumps(sent, allow_nan=False)), [])


def arrived(value: Any, annotation: Any) -> Any:
    def function(value: Any) -> None: ...

    function.__annotations__["value"] = annotation
    return call(function, value)[0][0]


def sample(chance: random.Random, depth: int) -> tuple[Any, str]:
    """Return a value and its annotation."""
    zone = chance.choice([None, UTC, BERLIN, timezone(timedelta(seconds=-12_345))])
    # The clocks change in these nights.
    night = datetime(2026, *chance.choice([(3, 29), (10, 25)]), tzinfo=zone)
    at = (night + timedelta(hours=chance.uniform(1, 4))).replace(fold=chance.randrange(2))
    leaf = chance.choice([
        at, at.date(), at.timetz(), timedelta(chance.randint(-10**8, 10**8), 5, chance.randrange(10**6)),
        UUID(int=chance.getrandbits(128)), Decimal(chance.randrange(1000)).scaleb(chance.randint(-40, 40)),
        chance.randbytes(chance.randrange(9)), Path("é/../a b"), "$dts", chance.random(), 10**30, True,
        State.PAID, Colour.BLUE, Level.LOW, Right(chance.randrange(4)), Mode(chance.randrange(9)), IPv4Address(7),
    ])  # fmt: skip
    name = "Path" if isinstance(leaf, Path) else type(leaf).__name__
    if not depth:
        return leaf, name
    value, inner = sample(chance, depth - 1)
    return chance.choice([
        ([value, None], f"list[{inner} | None]"),
        ({leaf: value}, f"dict[{name}, {inner}]"),
        ({"$dts": "uuid", "value": value}, f"dict[str, {inner} | str]"),
        (Box(value), f"Box[{inner}]"),
        (Box((leaf, value)), f"Box[tuple[{name}, {inner}]]"),
        (Box((value, value)), f"Box[tuple[{inner}, ...]]"),
        ({frozenset([leaf])}, f"set[frozenset[{name}]]"),
        (value, f"Annotated[{inner}, 'any text']"),
    ])  # fmt: skip


@pytest.mark.parametrize("seed", range(3))
def test_random_values_arrive_as_they_were_sent(seed: int) -> None:
    chance = random.Random(seed)
    for _ in range(150):
        value, annotation = sample(chance, chance.randrange(5))
        for form in (annotation, eval(annotation, {**globals(), "date": date, "time": time})):
            assert repr(arrived(value, form)) == repr(value), annotation


@pytest.mark.parametrize(
    ("value", "annotation"),
    [
        (ORDER, "Optional['Order']"),
        (ORDER, "Paid"),
        (ORDER, "orders.Unknown | Order | Price"),
        ([ORDER], "Many[Order]"),
        ({"order": ORDER}, "Basket"),
        (StateBox(State.OPEN, StateBox(State.PAID)), "StateBox"),
        (Price(2, rate=100), "Price"),
        (Checked(State.PAID), "Checked"),
        (State.OPEN, "Level | State | int"),
        (State.OPEN, "Literal[State.OPEN]"),
        (Page[State](items=[State.OPEN]), "Page[State]"),
        (Page[State](items=[State.OPEN]), Page[State]),
        (RootModel[list[State]]([State.OPEN]), "RootModel[list[State]]"),
        (Swapped(a=1, b=2), "Swapped"),
        (Tagged(cls=[]), Tagged),
        (PrivatelyTagged(cls=[]), PrivatelyTagged),
        (IPv4Address(7), pydantic.IPvAnyAddress),
        (IPv6Address(7), IPv4Address | IPv6Address),
        (Box(Point._make([1, None])), Box[Point]),
    ],
)
def test_each_form_of_annotation_is_understood(value: Any, annotation: Any) -> None:
    found = arrived(value, annotation)
    assert (type(found), found) == (type(value), value)


def test_a_model_is_not_validated_twice_and_keeps_what_was_set() -> None:
    sent = Customer(fullName="Ann", pays=Cash(), site="https://example.com", since=date(2020, 1, 1))
    found = arrived(sent, Customer)
    assert (found, found.name, found.site) == (sent, "Dr. Ann", HttpUrl("https://example.com"))
    assert found.model_dump(exclude_unset=True) == {"name": "Dr. Ann", "pays": {}, "since": date(2020, 1, 1)}


def test_a_choice_arrives_as_text_if_the_function_takes_text() -> None:
    assert repr(arrived(Colour.RED, str)) == "'red'"


@pytest.mark.parametrize(
    ("value", "annotation", "expected"),
    [
        (["2027-01-03", None], "list[date | None]", [date(2027, 1, 3), None]),
        ("2027-01-03", "date | str", "2027-01-03"),
        (["1", "paid", 2], "list[State]", [State.OPEN, State.PAID, State.PAID]),
        ({"red": (1, "2")}, "dict[Colour, tuple[float, Decimal]]", {Colour.RED: (1, Decimal(2))}),
        ([1.1], "set[Decimal]", {Decimal("1.1")}),
        ("red", "Literal[Colour.RED]", Colour.RED),
        ("red", "Annotated[Colour, 1]", Colour.RED),
        (["red"], "Many[Colour]", [Colour.RED]),
        ("red", "T | State", "red"),
        ("a@example.com", "pydantic.EmailStr", "a@example.com"),
    ],
)
@pytest.mark.usefixtures("_in_job")
def test_a_plain_value_gets_its_annotated_type(value: Any, annotation: str, expected: Any, capsys: Any) -> None:
    for form in (annotation, eval(annotation)):
        assert repr(arrived(value, form)) == repr(expected)
    assert not capsys.readouterr().err


@pytest.mark.parametrize(
    ("value", "kind"),
    [("false", bool), ("s3://a/", Path), ("2027-01-03", date), ("green", Colour), ({}, Order), ("a", list[str])],
)
def test_outside_a_job_another_type_arrives_with_a_warning(value: Any, kind: type, capsys: Any) -> None:
    assert arrived(value, kind) == value
    assert f"its type is {type(value).__name__}, but its annotation is {kind.__name__}" in capsys.readouterr().err


@pytest.mark.usefixtures("_in_job")
def test_a_function_does_not_start_with_a_text_that_its_enum_lacks() -> None:
    with pytest.raises(Refused, match=r"is str, but its annotation is Colour, .* 'red', 'blue'"):
        arrived("green", Colour)


@pytest.mark.usefixtures("_in_job")
def test_no_argument_gets_the_type_of_its_neighbour_behind_a_decorator() -> None:
    def save(session: str, price: Decimal, name: str = "") -> None: ...

    assert call(functools.cache(save), "1", "2") == (["1", "2"], {})
    assert call(functools.cache(save), price="1") == ([], {"price": Decimal(1)})


@pytest.mark.parametrize(
    ("value", "annotation", "is_mistake"),
    [
        ({"fullName": "Ann"}, Customer, True),
        ({"total": Decimal(1)}, "Order | None", True),
        ([ORDER, {}], list[Order], True),
        ({"a": 1, "b": {}}, dict[str, Order], True),
        ({}, Order | dict, False),
        ({"order": ORDER}, Basket, False),
        ({}, "NotImported", False),
        ([ORDER], list[Order], False),
    ],
)
def test_a_run_is_warned_of_a_dict_for_a_model(value: Any, annotation: Any, is_mistake: bool) -> None:
    def function(order: Any) -> None: ...

    function.__annotations__["order"] = annotation
    of_run: list[str] = []
    # A decorator may convert the dict.
    for called in (function, functools.cache(function)):
        arguments("f", called, encode_arguments(called, [value], {}) or {"args": [value], "kwargs": {}}, of_run)
    assert len(of_run) == is_mistake


@pytest.mark.parametrize(
    ("value", "fields"),
    [
        (Box(1), {"content": 1}),
        (Box([Box(1)]), {"content": [{"$dts": "object", "value": {"content": 1}}]}),
        (Card(kind="card"), {"kind": "card"}),
        (Card(), {"kind": "card", "$unset": ["kind"]}),
    ],
)
def test_a_returned_object_has_the_keys_that_it_had_in_0_13(value: Any, fields: dict[str, Any]) -> None:
    assert json.loads(returned("f", value, 1000)["returned"]) == {"$dts": "object", "value": fields}


def test_a_result_of_0_15_with_the_name_of_its_class_is_still_read() -> None:
    assert decode({"$dts": "object", "value": {"content": 1, "$unset": ["$class:Box"]}}, Box) == Box(1)
    card = decode({"$dts": "object", "value": {"kind": "card", "$unset": ["$class:Card"]}}, Card)
    assert card.model_dump(exclude_unset=True) == {"kind": "card"}


def test_a_time_in_the_nameless_zone_of_tzlocal_keeps_its_offset() -> None:
    zone = ZoneInfo.from_file(io.BytesIO(ONE_HOUR_EAST), key="local")
    at = datetime(2027, 1, 3, 9, tzinfo=zone)
    assert arrived(at, datetime).isoformat() == "2027-01-03T09:00:00+01:00"
    assert task_document({"start_at": at}) == {"startAt": "2027-01-03T08:00:00Z"}


def every_kind(first: State, /, second: Order, *others: Level, only: Right, **named: Colour) -> None: ...
def unpacked(**named: Unpack[Basket]) -> None: ...


def test_each_kind_of_parameter_has_its_own_annotation_also_behind_a_decorator() -> None:
    args, kwargs = [State.OPEN, ORDER, Level.LOW, Level.HIGH], {"only": Right.READ, "first": Colour.RED}
    assert repr(call(functools.cache(every_kind), *args, **kwargs)) == repr((args, kwargs))
    assert call(unpacked, order=ORDER) == ([], {"order": ORDER})


def test_a_partial_is_encoded_once_however_often_its_task_is_converted() -> None:
    task = task_document({"content": functools.partial(every_kind, State.OPEN), "args": [ORDER]})
    assert task["encoded"] == [0, 1]
    assert task_document(task) == task


def visited() -> Customer:
    customer = Customer(fullName="Ann")
    customer._visits = 3
    return customer


@pytest.mark.parametrize(
    ("value", "annotation", "error"),
    [
        (ORDER, Any, "Annotate its class"),
        ([ORDER], "list[orders.Order]", r"args\[0\]\[0\]: its annotation orders.Order .* TYPE_CHECKING"),
        (RushOrder(ORDER.id, ORDER.total), Order, "Order instead of RushOrder"),
        (ORDER, Order | RushOrder, "could be Order or RushOrder"),
        (Point._make([1, None]), Any, "a plain value instead of Point"),
        (State.OPEN, int, "another class"),
        (Hidden(), Hidden, "attribute extra of Hidden would be lost"),
        (visited(), Customer, "private attributes"),
        (Customer(fullName="Ann", password="hunter2"), Customer, r"\.password: a SecretStr .* `secrets`$"),
        (type("Day", (date,), {})(2026, 1, 1), date, "no type Day"),
    ],
)
def test_a_value_that_would_change_is_refused(value: Any, annotation: Any, error: str) -> None:
    with pytest.raises(InvalidTask, match=error):
        arrived(value, annotation)


@pytest.mark.parametrize(
    ("value", "later", "error"),
    [
        (Box(1), make_dataclass("Box", ["item"]), "Box has no field content"),
        (Box(1), make_dataclass("Box", ["content", "size"]), "lacks the field size"),
        (Card(), pydantic.create_model("Card"), "Card has no field kind"),
        (Card(), Cash, "not one of the values"),
        (State.PAID, Enum("State", "NEW OPEN PAID"), "State has no member PAID"),
        (Right(3), Flag("Right", "ADMIN READ WRITE"), r"Right has no member READ\|WRITE"),
    ],
)
def test_a_class_that_has_changed_gives_an_error(value: Any, later: Any, error: str) -> None:
    with pytest.raises(ValueError, match=error):
        decode(encode(value), later)


def test_a_renamed_class_with_a_new_default_takes_older_values() -> None:
    later = make_dataclass("Crate", ["content", ("tags", list, field(default_factory=list))])
    assert decode(encode(Box(1)), later) == later(1, [])


def test_plain_values_have_no_marks() -> None:
    at = datetime(2026, 10, 25, 2, 30, tzinfo=BERLIN, fold=1)
    values = [at, {1: State.PAID}, Card(), timedelta(seconds=-1.5), {"$dts": "path", "value": "a"}]
    assert plain(encode(values)) == ["2026-10-25T02:30:00+01:00", {"1": 2}, {"kind": "card"}, -1.5, values[-1]]


@pytest.mark.parametrize("kind", ["uuid", "decimal", "datetime", "timedelta", "bytes", "enum", "object", "dict"])
def test_a_malformed_mark_gives_an_error_and_can_still_be_shown(kind: str) -> None:
    for inner in (None, "?", ["x"]):
        mark = {"$dts": kind, "value": inner}
        assert plain(mark) in (mark, inner)
        with pytest.raises(ValueError, match=f"the encoded {kind}"):
            decode(mark, Order)


def test_behind_a_decorator_that_adds_an_argument_the_advice_is_a_keyword() -> None:
    def save(session: str, state: State) -> None: ...

    decorated = functools.wraps(save)(lambda *args, **kwargs: save("session", *args, **kwargs))
    with pytest.raises(InvalidTask, match="by keyword"):
        encode_arguments(decorated, [State.PAID], {})
    assert encode_arguments(decorated, [], {"state": State.PAID})["encoded"] == ["state"]
