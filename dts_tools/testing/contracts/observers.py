"""Observers of a registry: the events of a watch, the terms of a leader, and the current members."""

import threading
import time
from collections.abc import Callable, Mapping
from typing import Any

from common.contracts import MemberInfo, Registry
from common.domain.errors import Unavailable
from common.domain.term import Term

GROUP = "live-agents"
ELECTION = "scheduler"


def agent(boot: str, **more: Any) -> MemberInfo:
    return {"boot": boot, **more}


def boots(registry: Registry) -> dict[str, Any]:
    """Return the boot of each member. Short sessions have short time limits, so a late answer fails like an assert."""
    try:
        return {member: info.get("boot") for member, info in registry.members(GROUP).items()}
    except Unavailable as error:
        raise AssertionError(str(error)) from error


def sees(registry: Registry, **expected: str) -> Callable[[], bool]:
    """Return whether these are the current members with their boots."""
    return lambda: boots(registry) == {member.replace("_", "-"): boot for member, boot in expected.items()}


class WatchRecorder:
    """Records the calls of a watch."""

    def __init__(self) -> None:
        self.told: list[dict[str, Any]] = []

    def __call__(self, members: Mapping[str, MemberInfo]) -> None:
        self.told.append({member: info.get("boot") for member, info in members.items()})


class TermRecorder:
    """A `lead` function that records its terms, and leads until it is told to stop or the term is lost."""

    def __init__(self) -> None:
        self.terms: list[Term] = []
        self.began: list[float] = []
        self.acted: list[float] = []
        """When each ended term was last used."""
        self.enough = threading.Event()
        self.now = 0

    def __call__(self, term: Term) -> None:
        self.began.append(time.monotonic())
        self.terms.append(term)
        self.now += 1
        self.acted.append(act(term, self.enough))
        self.now -= 1

    @property
    def leads(self) -> bool:
        return bool(self.now) and not self.terms[-1].lost.is_set()

    @property
    def epochs(self) -> list[int]:
        return [term.epoch for term in self.terms]


def act(term: Term, enough: threading.Event) -> float:
    """Use a term until it is lost or `enough` is set. Returns when it was last used."""
    acted = 0.0
    while True:
        now = time.monotonic()
        # Take the time before using the term, because the process may be frozen in between.
        if term.lost.is_set() or enough.is_set():
            return acted
        acted = now
        term.lost.wait(0.005)
