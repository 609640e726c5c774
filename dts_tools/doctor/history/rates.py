"""Checks that attempts start no faster than their rates allow: I51.

Deleted tasks can hide a violation, but never cause one. Starts on both sides of a restore are not compared, and starts
before a step of the store's clock are left out.
"""

import math
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from redis import Redis

from common.domain.status import Verb
from common.features.stage5.rates import Rate
from common.redis_client.connect import redis_errors
from common.store.keys import Keys
from dts_tools.doctor.history.holds import HoldPeriod, restores_before
from dts_tools.doctor.history.invariants import I51, Violation
from dts_tools.doctor.history.records import TaskRecords

TOLERANCE = 40
"""A start that is up to so many ms late counts as punctual, as in rates.lua."""
ROUNDING = 0.5
"""The ms by which sums of intervals may differ from those of the store."""


@dataclass(frozen=True, slots=True)
class _Start:
    at: float
    key: str
    rate: Rate
    task_id: str
    raw: str


def read_rates_reset(redis: Redis, keys: Keys) -> float:
    """Return the time of the latest start that the store's clock has gone back behind, or 0. Raises Unavailable."""
    with redis_errors():
        return float(redis.hget(keys.clock, "ratesReset") or 0) / 1000


class RateCheck:
    """Checks the starts after the time `since`. Keeps nothing about tasks without rates."""

    def __init__(self, since: float, holds: Sequence[HoldPeriod]) -> None:
        self._since = since
        self._holds = holds
        self._starts: list[_Start] = []
        self._previous: dict[tuple[str, int], tuple[float, str]] = {}
        """Key and number of restores -> the earliest time (ms) that its last start can count for, and that entry."""

    def note(self, life: TaskRecords) -> None:
        """Remember when the attempts of this task started."""
        if life.stored is None:
            return
        for key, rate in life.stored.rates.items():
            for entry in life.entries:
                if entry.verb is Verb.START and entry.at > self._since:
                    self._starts.append(_Start(entry.at, key, rate, life.task_id, entry.raw))

    def violations(self, before: float = math.inf) -> Iterator[Violation]:
        """Yield each start `before` a time that came too early, and forget that period."""
        starts = [start for start in self._starts if start.at < before]
        self._starts = [start for start in self._starts if start.at >= before]
        # Histories don't have the order within a millisecond. If any order is allowed, the slowest rate first is.
        for start in sorted(starts, key=lambda start: (start.at, -start.rate.interval)):
            yield from self._count(start)

    def _count(self, start: _Start) -> Iterator[Violation]:
        series = (start.key, restores_before(start.at, self._holds))
        previous_time, previous_entry = self._previous.get(series, (-math.inf, ""))
        now = round(start.at * 1000)
        due = previous_time + start.rate.interval * 1000
        counted = max(due, now - TOLERANCE)
        if due > now + ROUNDING:
            seen = f"it started {(due - now) / 1000:.3f} s earlier than its rate for {start.key!r} allows"
            yield Violation(I51, start.task_id, seen, (previous_entry, start.raw))
            counted = now - TOLERANCE
        self._previous[series] = (counted, start.raw)
