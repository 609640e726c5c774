"""The banks of assignment 2. An executor uses only `book`, `Refused` and `NoAnswer`. Don't change this file."""

from collections.abc import Callable
from dataclasses import dataclass, field
from threading import Lock


class Refused(Exception):
    """The bank has not booked the amount, and never will under this key."""


class NoAnswer(Exception):
    """The request or its answer was lost. The amount may have been booked."""


def book(key: str, account: str, amount: int) -> None:
    """Add `amount` to an account; a negative one is taken from it. Raises Refused or NoAnswer. Thread-safe.

    The banks remember each key. A call with a known key changes nothing, and gets the answer of the first call.
    """
    world.network(account, lambda: world.book(key, account, amount))


@dataclass
class World:
    """The accounts, and the network that leads to them. Each test sets up its own."""

    balances: dict[str, int] = field(default_factory=dict)
    closed: set[str] = field(default_factory=set)
    network: Callable[[str, Callable[[], None]], None] = lambda _account, deliver: deliver()
    bookings: list[tuple[str, str, int]] = field(default_factory=list)
    _refusals: dict[str, str] = field(default_factory=dict)
    """For each known key, why it was refused; empty if it was booked."""
    _lock: Lock = field(default_factory=Lock)

    def book(self, key: str, account: str, amount: int) -> None:
        with self._lock:
            if key not in self._refusals:
                self._refusals[key] = self._refusal(account, amount)
                if not self._refusals[key]:
                    self.balances[account] += amount
                    self.bookings.append((key, account, amount))
            if self._refusals[key]:
                raise Refused(self._refusals[key])

    def _refusal(self, account: str, amount: int) -> str:
        if account in self.closed or account not in self.balances:
            return f"{account} has no open account"
        if self.balances[account] + amount < 0:
            return f"{account} has too little money"
        return ""


world = World()
