"""Decides which calls may share a worker in a sandbox (docs/reuse.md).

A call can read all that the later calls of its worker get, and can change their results. So they must all come from the
same submitter. Whoever starts a job chooses only its values, so its runs are kept apart from that person's own code.
"""

from hashlib import blake2b

from common.features.stage5.teams.stored_run import StoredRun
from common.features.workflows.store import StoredWorkflow
from stage5_ops.base.store.tasks import StoredTask


def reuse_group(task: StoredTask, run: StoredTask | StoredWorkflow) -> str:
    """Return a text that is equal for the tasks of one submitter. `run` is the outermost workflow, or the task."""
    parts = (task.project, task.trusted, _submitter(task, run), _code(run), _code(task))
    return blake2b(repr(parts).encode(), digest_size=12).hexdigest()


def _submitter(task: StoredTask, run: StoredTask | StoredWorkflow) -> tuple[str, ...]:
    if run.source:
        return "source", run.source
    if run.job_id:
        # The server has started it: for a schedule, a webhook, or the end of another run.
        return "starter", run.job_started_by
    # It was stored without a token, or by an earlier release.
    return "run", run.workflow_id or task.task_id, run.created_at


def _code(run: StoredRun) -> tuple[str, int]:
    """A job never gets a number of a revision twice, not even after it was deleted."""
    return run.job_id, run.job_revision
