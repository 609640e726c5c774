"""An application with typed functions. It runs on Python 3.9 without dts."""

from __future__ import annotations

import sys
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from decimal import Decimal
from enum import Enum
from typing import TYPE_CHECKING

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


def loaded() -> list[str]:
    return [name for name in sys.modules if name.endswith((".encoding", ".hints"))]
