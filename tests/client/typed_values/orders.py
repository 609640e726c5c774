"""An application with typed functions. It runs on Python 3.9 without dts."""

from __future__ import annotations

import sys
from dataclasses import dataclass, field
from datetime import date, datetime, timedelta
from decimal import Decimal
from enum import Enum
from typing import TYPE_CHECKING, Any, Literal, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Sequence
    from uuid import UUID


class State(Enum):
    OPEN = 1
    PAID = 2


@dataclass(frozen=True)
class Order:
    id: UUID
    total: Decimal
    state: State = State.OPEN
    parts: Sequence[Order] = field(default_factory=list)


class RushOrder(Order):
    pass


async def pay(order: Order | None, *, at: datetime) -> tuple[Order, datetime]:
    assert order
    return Order(order.id, order.total * 2, State.PAID, [order]), at + timedelta(days=1)


def rush(order: Order) -> Order:
    return RushOrder(order.id, order.total)


def unannotated(order: Order) -> object:
    return order


def same(*values: object) -> object:
    return values


class Mode(str, Enum):  # noqa: UP042
    DRY = "dry"
    LIVE = "live"


class Point(NamedTuple):
    x: int
    mode: Mode


@dataclass
class Eur:
    cents: int


@dataclass
class Usd:
    cents: int


def report(day: date, mode: Mode, amount: Decimal = Decimal(0), n: int = 50) -> list[object]:
    return [day.year, mode is Mode.DRY, str(amount.normalize()), n]


def modes() -> list[Mode]:
    return list(Mode)


def point(mode: Mode) -> Point:
    return Point(int(mode is Mode.DRY), mode)


def shown(points: tuple[Point, ...]) -> str:
    return repr(points)


def price() -> Eur:
    return Eur(1)


def charge(amount: Usd) -> int:
    return amount.cents


def loaded(a: float, b: Sequence[int] | None, *c: dict[str, Any], d: Literal["time"]) -> list[str]:  # noqa: ARG001
    return [name for name in sys.modules if name.endswith((".encoding", ".hints"))]
