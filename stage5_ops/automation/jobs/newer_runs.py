"""Finds the runs of a job that came after a run, whose retry could replace their release. Internal."""

from collections.abc import Iterator, Sequence

from common.domain.stage5.run_warnings import NEWER_RUN, encode_warnings, newer_run
from common.domain.status import Status
from common.store.tasks import TaskStore
from common.store.workflows import StoredWorkflow
from stage5_ops.automation.jobs.child_retry import with_child_runs
from stage5_ops.automation.jobs.store import JobStore
from stage5_ops.base.runs import Run
from stage5_ops.base.store.tasks import StoredTask, read_tasks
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


def warn_of_newer_runs(store: TaskStore, task_ids: Sequence[str]) -> None:
    """Give the rollouts of these retried tasks a warning if a newer run has succeeded. Raises Unavailable."""
    run_ids = {task.workflow_id for task in read_tasks(store, task_ids, StoredTask.workflow_id, strict=False)}
    for run in store.workflows(sorted(run_ids - {""})):
        # The newer runs of a child run's job may be those of the next machines.
        if not run or run.parent or not any(part.each for part, _ in with_child_runs(store, run)):
            continue
        if name := next((other.short_id for other in newer_runs(store, run) if other.status is Status.SUCCESS), ""):
            # Older processes can show only the `message`.
            line = encode_warnings([{"kind": NEWER_RUN, "newer": name, "message": newer_run(name)}])
            JobStore(store).warn_run(run.workflow_id, line)
