"""Adds what stage 5 knows about failed and retried runs to answers. A learner can skip it.

A job is a stored definition of work, and a run is a task or workflow that was started from it.
A retry check is the server's report on what a retry of a run would do.
"""

from collections.abc import Mapping, Sequence
from typing import Any

from common.domain.errors import DtsError
from common.domain.status import Status
from common.features.queries.documents import with_warnings
from common.features.stage5.jobs.answers import RetryCheck
from common.service import stage5
from stage4_api.api.handling.routes import Context


class RetryNotes:
    """Collects the warnings for the answer to a retry. Create it before the retry, and then call `after_retry`.

    For example, run A of a backup job failed, and run B did the same work. A retry of A warns that B has done it.
    That is checked beforehand, because a short run may succeed at once, and then the check finds nothing.
    """

    def __init__(self, context: Context, ids: Sequence[str], *, workflows: bool = False) -> None:
        """Read the warnings about retrying these runs.

        `workflows` means that the ids are those of workflows, not of tasks.
        """
        self._context = context
        self._workflows = workflows
        checks = _fetch_retry_checks(context, ids, workflows=workflows)
        self._warnings = {check["id"]: check["warnings"] for check in checks}

    def why_refused(self, run_id: str) -> str:
        """Return which other run has done the work of a run whose retry was refused for that reason, or ''."""
        warnings = self._warnings.get(run_id)
        return f"{warnings[0]}. To insist, retry it alone" if warnings else ""

    def after_retry(self, ids: Sequence[str]) -> dict[str, dict[str, Any]]:
        """Return extra fields for the reply about each retried run, by its id.

        There are two fields. `warning` says why the run can't start now. `warnings` is a list, with entries like
        "… has done this work". It is the list from before the retry, or the current one if that was empty.
        """
        notes: dict[str, dict[str, Any]] = {run_id: with_warnings({}, self._warnings.get(run_id, [])) for run_id in ids}
        # A run that gets no check now, for example because this call fails, keeps the notes from above.
        for check in _fetch_retry_checks(self._context, ids, workflows=self._workflows):
            obstacle = {"warning": check["obstacle"]} if check["obstacle"] else {}
            warnings_before_retry = self._warnings.get(check["id"])
            notes[check["id"]] = with_warnings(obstacle, warnings_before_retry or check["warnings"])
        return notes


def with_done_by(context: Context, run: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return `run`, the JSON of a task or workflow. If it failed but needs no retry, add the field `job.doneBy`.

    For example, run A of a backup job failed, and run B then did the same work. A's `doneBy` names B.
    """
    is_failed_job_run = run["status"] == Status.FAILED and run.get("job")
    if not is_failed_job_run:
        return run
    run_id = run.get("workflowId") or run["taskId"]
    for check in _fetch_retry_checks(context, [run_id], workflows="workflowId" in run):
        if check["doneBy"]:
            return {**run, "job": {**run["job"], "doneBy": check["doneBy"]}}
    return run


def _fetch_retry_checks(context: Context, ids: Sequence[str], *, workflows: bool) -> list[RetryCheck]:
    """Return for these runs what would block a retry, its warnings, and which other run has done the same work."""
    if not ids:
        return []
    operations = stage5.operations(context.service)
    try:
        return operations.check_workflows(ids) if workflows else operations.check_tasks(ids)
    except DtsError:
        # Runners may not ask. A check only adds notes, so its failure must not fail the request.
        return []
