"""Reads some fields of schedules."""

from collections.abc import Iterable
from contextlib import suppress

from common.features.operations.declarations import Document
from common.features.schedules.store import StoredSchedule
from common.redis_client.connect import redis_errors
from common.redis_client.fields import Field
from common.store.reasons import decode_entry
from common.store.tasks import TaskStore
from common.text.timestamps import to_seconds_or_zero
from stage5_ops.base.store.field_reads import read_fields

PAUSE_FIELDS = (StoredSchedule.paused, StoredSchedule.paused_until)
"""The fields that `has_own_pause` and `StoredSchedule.pause_at` read."""


def schedule_ids(store: TaskStore) -> list[str]:
    """Return the ids of all schedules, sorted. Raises Unavailable."""
    with redis_errors():
        return sorted(map(str, store.redis.zrange(store.keys.schedules, 0, -1)))


def read_histories(store: TaskStore, schedule_ids: Iterable[str], limit: int) -> list[list[Document]]:
    """Return the newest entries of each schedule's history, oldest first, in one round trip. Raises Unavailable."""
    with redis_errors(), store.redis.pipeline(transaction=False) as pipe:
        for schedule_id in schedule_ids:
            pipe.lrange(store.keys.schedule_history(schedule_id), -limit, -1)
        return [list(map(decode_entry, entries)) for entries in pipe.execute()]


def read_schedules(
    store: TaskStore, schedule_ids: Iterable[str], *fields: Field[object], strict: bool = True
) -> list[StoredSchedule]:
    """Return these fields of each schedule, in one round trip. See `read_fields` for `strict` and the errors."""
    keys = map(store.keys.schedule, schedule_ids)
    return [*map(StoredSchedule, read_fields(store.redis, keys, fields, strict=strict))]


def is_paused(paused: bool | str | None, now: float) -> bool:
    """Return whether a schedule is paused now. Its field `paused` keeps the end of a pause after that has passed."""
    return to_seconds_or_zero(paused) > now if isinstance(paused, str) else bool(paused)


def has_own_pause(schedule: StoredSchedule, now: float) -> bool:
    """Return whether the schedule itself is paused now. A damaged schedule must not break a list."""
    with suppress(ValueError):
        return is_paused(schedule.pause_at(now), now)
    return False
