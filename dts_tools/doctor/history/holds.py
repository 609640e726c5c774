"""Checks that a restored system starts nothing until it is resumed: I19."""

import json
import math
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from redis import Redis

from common.domain.status import Verb
from common.features.queries.hold import read_hold
from common.redis_client.connect import redis_errors
from common.store.keys import Keys
from common.text.timestamps import to_seconds
from dts_tools.doctor.history.invariants import I19, Violation
from dts_tools.doctor.history.records import TaskRecords


@dataclass(frozen=True, slots=True)
class HoldPeriod:
    """The times of a backup, of its restore and of the resume, in seconds since 1970."""

    backup_at: float
    since: float
    resumed_at: float = math.inf

    def covers(self, at: float) -> bool:
        """Return whether the system was on hold at this time."""
        # Entries from before the backup are later than `since` if the old store's clock was ahead.
        return max(self.backup_at, self.since) < at < self.resumed_at


def read_holds(redis: Redis, keys: Keys) -> list[HoldPeriod]:
    """Return all holds, oldest first. Raises Unavailable."""
    # First, so that a resume between the two requests does not hide it.
    current = read_hold(redis, keys)
    with redis_errors():
        ended = [json.loads(text) for text in redis.lrange(keys.past_holds, 0, -1)]
    holds = [HoldPeriod(*(_seconds(hold[name]) for name in ("backupAt", "since", "resumedAt"))) for hold in ended]
    if current and all(hold["since"] != current.since for hold in ended):
        holds.append(HoldPeriod(_seconds(current.backup_at), _seconds(current.since)))
    return holds


def restores_before(at: float, holds: Sequence[HoldPeriod]) -> int:
    """Return how often the data had been restored at this time."""
    return sum(hold.since <= at for hold in holds)


def check_held_task(life: TaskRecords, holds: Sequence[HoldPeriod]) -> Iterator[Violation]:
    """Yield each assignment during a hold."""
    for hold in holds:
        for entry in life.entries:
            if entry.verb is Verb.ASSIGN and hold.covers(entry.at):
                yield Violation(I19, life.task_id, f"attempt {entry.attempt} was assigned during a hold", (entry.raw,))


def check_held_schedule(
    history: Sequence[Mapping[str, Any]], schedule_id: str, holds: Sequence[HoldPeriod]
) -> Iterator[Violation]:
    """Yield each time that was fired during a hold. People may ask for runs, whose tasks then wait."""
    for hold in holds:
        for entry in history:
            asked = entry.get("manual") or entry.get("backfill")
            if entry.get("outcome") == "fired" and not asked and hold.covers(_seconds(entry["at"])):
                yield Violation(I19, "", f"schedule {schedule_id} was fired during a hold", (json.dumps(entry),))


def _seconds(stamp: str) -> float:
    return to_seconds(stamp) if stamp else 0.0
