"""Format 6: the records of open work have all that releases before 0.23.0 left out.

These are the rules and the index of jobs and schedules, the ends of runs, and the days of workflows.
"""

from collections.abc import Callable, Sequence

from common.domain.batches import batches
from common.store.scripts import Scripts
from common.store.tasks import TaskStore
from common.transports.redis.client import redis_errors
from stage5_ops.automation.jobs.store import JobStore
from stage5_ops.automation.open_work.keys import DATED, SCHEDULES
from stage5_ops.automation.open_work.store import OpenWorkStore
from stage5_ops.migrations.store.step_days import note_step_days

BATCH = 50


def migrate(store: TaskStore, progress: Callable[[str], object]) -> None:
    """Complete the records."""
    scripts = Scripts(store.redis, store.keys, "stage5_ops.migrations.scripts")

    def call_for_all(names: Sequence[str], what: str, script: str, *first_args: str) -> None:
        for number, batch in enumerate(batches(names, BATCH)):
            progress(f"{number * BATCH:,} of {len(names):,} {what}")
            scripts.call(script, "", [], [*first_args, *batch])

    call_for_all(_definition_ids(store), "jobs and schedules", "note_definitions")
    note_step_days(store, progress)
    with redis_errors():
        unfinished = [str(entry) for entry in store.redis.zrange(f"{store.keys.namespace}works:unfinished", 0, -1)]
    call_for_all(unfinished, "unfinished runs", "record_ends", "entries")
    call_for_all(OpenWorkStore(store).job_ids(all_reasons=True), "jobs with open work", "record_ends", "jobs")


def _definition_ids(store: TaskStore) -> list[str]:
    """Return the ids of all jobs and schedules, also of deleted ones that the index still lists."""
    space = store.keys.namespace
    with redis_errors():
        listed = [*store.redis.hkeys(space + DATED), *store.redis.hkeys(space + SCHEDULES)]
    return sorted({*map(str, listed), *JobStore(store).ids(), *store.schedule_ids()})
