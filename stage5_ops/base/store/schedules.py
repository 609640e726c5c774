"""Reads some fields of schedules. Internal."""

from collections.abc import Iterable

from common.features.schedules.store import StoredSchedule
from common.store.tasks import TaskStore
from common.transports.redis.client import redis_errors
from common.transports.redis.fields import Field
from stage5_ops.base.store.field_reads import read_fields


def schedule_ids(store: TaskStore) -> list[str]:
    """Return the ids of all schedules, sorted. Raises Unavailable."""
    with redis_errors():
        return sorted(map(str, store.redis.zrange(store.keys.schedules, 0, -1)))


def read_schedules(
    store: TaskStore, schedule_ids: Iterable[str], *fields: Field[object], strict: bool = True
) -> list[StoredSchedule]:
    """Return these fields of each schedule, in one round trip. See `read_fields` for `strict` and the errors."""
    keys = map(store.keys.schedule, schedule_ids)
    return [*map(StoredSchedule, read_fields(store.redis, keys, fields, strict=strict))]
