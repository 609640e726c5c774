"""Finds the definitions and runs that name bundles. All functions raise Unavailable.

Definitions are searched as text, so a damaged one, or one of a newer version, also keeps its bundles.
"""

import re
from collections.abc import Callable, Iterator
from itertools import islice

from common.features.schedules.store import StoredSchedule
from common.redis_client.connect import redis_errors
from common.redis_client.fields import Field
from common.store import SCRIPT_BATCH_SIZE
from common.store.scripts import Scripts
from common.store.tasks import TaskStore
from dts_client.bundle_format import ID
from stage5_ops.base.job_keys import JobKeys
from stage5_ops.base.store.jobs import JobHash, field_of_jobs
from stage5_ops.base.store.tasks import StoredTask

_ids_in = re.compile(ID).findall


def named_in_store(store: TaskStore) -> Iterator[list[str]]:
    """Yield the bundles that revisions, schedules and tasks in Redis name, a little at a time.

    Definitions come first, because a run can outlive the definition that has just started it.
    """
    keys = store.keys
    with redis_errors():
        yield from _named_by_jobs(store)
        for source in (
            (keys.schedules, keys.schedule, StoredSchedule.spec_json),
            (keys.all_tasks, keys.task, StoredTask.files),
        ):
            yield from (_ids_in(" ".join(batch.values())) for batch in _field_of_each(store, *source))


def named_with_prefix(store: TaskStore, prefix: str) -> Iterator[list[str]]:
    """Yield the bundles of the revisions and schedules whose ids begin with a prefix, a little at a time."""
    with redis_errors():
        yield from _named_by_jobs(store, f"{prefix}*")
        for batch in _field_of_each(store, store.keys.schedules, store.keys.schedule, StoredSchedule.spec_json):
            yield _ids_in(" ".join(spec for name, spec in batch.items() if name.startswith(prefix)))


def definitions_with(store: TaskStore, bundle_ids: set[str]) -> tuple[list[str], list[str]]:
    """Return the jobs whose current revision names one of the bundles, and the schedules that do."""

    def naming(specs: dict[str, str]) -> list[str]:
        return sorted(name for name, spec in specs.items() if bundle_ids.intersection(_ids_in(spec)))

    with redis_errors():
        batches = _field_of_each(store, store.keys.schedules, store.keys.schedule, StoredSchedule.spec_json)
        schedules = {name: spec for batch in batches for name, spec in batch.items()}
    return naming(field_of_jobs(store, JobHash.spec_json)), naming(schedules)


def _named_by_jobs(store: TaskStore, pattern: str | None = None) -> Iterator[list[str]]:
    jobs = JobKeys(store.keys)
    for job_id in store.redis.sscan_iter(jobs.all, pattern, SCRIPT_BATCH_SIZE):
        yield _ids_in(str(store.redis.hget(jobs.job(job_id), JobHash.spec_json.name)))
        yield [found for _, text in store.redis.hscan_iter(jobs.revisions(job_id)) for found in _ids_in(text)]


def _field_of_each(
    store: TaskStore, index: str, key: Callable[[str], str], field: Field[str]
) -> Iterator[dict[str, str]]:
    """Yield batches of an index's members, with a field of each. Unlike a range, a scan skips no member that stays."""
    members = store.redis.zscan_iter(index, count=SCRIPT_BATCH_SIZE)
    scripts = Scripts(store.redis, store.keys, f"{__package__}.scripts")
    while names := [name for name, _ in islice(members, SCRIPT_BATCH_SIZE)]:
        yield dict(zip(names, scripts.call("read_field", "", list(map(key, names)), [field.name]), strict=True))
