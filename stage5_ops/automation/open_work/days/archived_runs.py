"""Finds the runs of some work that have left Redis."""

from collections.abc import Collection
from contextlib import suppress

from common.features.stage5.teams.stored_run import StoredRun
from common.redis_client.fields import text_field
from common.store.tasks import TaskStore
from stage5_ops.automation.open_work.days.store import WorkOfRun
from stage5_ops.base.runs import RunRef
from stage5_ops.history.archive.handle import source_of
from stage5_ops.history.archive.reading.source import ArchiveUnavailable
from stage5_ops.history.runs.reader import RunReader

MOST_RUNS = 200
"""How many of a job's newest archived runs it looks at."""
_WORK = text_field("work")


def archived_runs_of(store: TaskStore, job_id: str, work_ids: Collection[str], since: float) -> list[WorkOfRun]:
    """Like DayStore.runs_of, for the archive. Returns none while that is unavailable. Raises Unavailable."""
    source = source_of(store)
    if not (work_ids and source and source.border() >= since * 1000):
        return []
    with suppress(ArchiveUnavailable):
        rows = source.ask(lambda database: database.runs_of_jobs([job_id], MOST_RUNS))[job_id]
        refs = [RunRef.parse(row.run) for row in rows if row.created_ms >= since * 1000]
        runs = RunReader(store).fields(refs, _WORK, StoredRun.job_number)
        return [
            {"work": work, "run": ref.member, "number": run.job_number, "createdAt": run.created_at}
            for ref, run in zip(refs, runs, strict=True)
            if (work := run.fields.get(_WORK.name)) in work_ids
        ]
    return []
