"""Finds the runs of a job that came after a run."""

from collections.abc import Iterator

from common.features.workflows.store import StoredWorkflow
from common.store.tasks import TaskStore
from stage5_ops.base.runs import Run
from stage5_ops.history.runs.reader import RunReader


def newer_runs(store: TaskStore, run: StoredWorkflow) -> Iterator[Run]:
    """Yield the later runs of this run's job, newest first. Raises Unavailable."""
    cursor = ""
    while run.job_id:
        page = RunReader(store, [run.project]).page(run.job_id, 50, cursor)
        for other in page.runs:
            if other.ref.id == run.workflow_id:
                return
            yield other
        if not (cursor := page.cursor):
            return
