"""Finds out what has become of a follower after a run.

Only the follower's run names the other one, which may have been archived before the follower starts. So the runs of
the follower are searched.
"""

import json
from collections.abc import Iterator
from functools import cache

from common.domain.status import Status
from common.features.stage5.teams.scope import scope
from common.features.stage5.teams.stored_run import StoredRun
from common.features.workflows.store import StoredWorkflow
from common.store.tasks import TaskStore
from common.text.timestamps import to_seconds
from stage5_ops.automation.followers.documents import Follower, FollowerStart, State
from stage5_ops.automation.jobs.console.operations import cursor_before
from stage5_ops.automation.jobs.documents import SkippedStart
from stage5_ops.automation.jobs.flows.follower_store import FollowerStore
from stage5_ops.automation.jobs.flows.followers import PAUSED
from stage5_ops.automation.jobs.store import StoredJob
from stage5_ops.automation.open_work.updates import Updates
from stage5_ops.base.runs import Run
from stage5_ops.base.store.pauses import read_paused_times
from stage5_ops.base.store.tasks import StoredTask
from stage5_ops.history.runs.reader import RunReader

FEW = 12
MANY = 200
USUAL_DELAY = 10
"""Nearly all followers start within so many seconds."""
FIELDS = (
    *(StoredRun.due_start, StoredRun.first_due_start, StoredRun.followed_name, StoredRun.waiting_followers),
    *(StoredRun.left_out_followers, StoredTask.workflow_id, StoredWorkflow.parent),
)
_NEEDED_STATUS = {"success": Status.SUCCESS, "failure": Status.FAILED}


def follower_of(job: StoredJob, leader: str) -> Follower:
    """Return the link from a job to one of those in its `after`."""
    return Follower(jobId=job.job_id, after=leader, when=job.summary["after"]["when"])


def _state_of_skip(skip: SkippedStart) -> tuple[State, str]:
    if "otherRun" in skip:
        return "once", skip["otherRun"]
    return "paused" if skip["reason"] == PAUSED else "skipped", ""


class Starts:
    """The starts of one follower. It reads each page of runs once, so use it for one call. Raises Unavailable."""

    def __init__(self, store: TaskStore, job: StoredJob, leader: str) -> None:
        self._job = job
        self._link = follower_of(job, leader)
        self._without_run: State = "inputs" if Updates(store).rule(job.job_id).inputs else "unknown"
        self._due = FollowerStore(store, "")
        (self._paused,) = read_paused_times(store, [job.job_id])
        self._reader = RunReader(store, scope())
        self._by_cause = cache(self._read_page)

    def after(self, followed: Run, stored: StoredRun) -> FollowerStart:
        """`stored` has the FIELDS of the followed run."""
        cause = f"{self._job.job_id} {followed.ref.member} {followed.created_at}"
        state, reason = self._state(followed, stored, cause)
        run = next(self._runs(followed, cause), None) if state in ("paused", "skipped", "inputs", "unknown") else None
        return FollowerStart(
            **self._link,
            followed=followed.brief(),
            state="started" if run else state,
            reason=reason,
            run=run.brief() if run else None,
        )

    def _state(self, followed: Run, stored: StoredRun, cause: str) -> tuple[State, str]:
        """Return the state and its reason, provided that the follower has no run."""
        is_step = followed.ref.kind == "task" and StoredTask(stored.fields).workflow_id
        if is_step or StoredWorkflow(dict(stored.fields)).parent:
            return "step", ""
        if self._job.job_id in stored.left_out_followers.split():
            return "left-out", ""
        if self._job.job_id in stored.waiting_followers.split():
            if not followed.status.final:
                return "later", ""
            if followed.status is not _NEEDED_STATUS.get(self._link["when"], followed.status):
                return "unmatched", ""
        if (trouble := self._due.trouble(cause)) is not None:
            return "stuck" if trouble else "due", trouble
        skip = json.loads(self._job.last_skip_json or "{}")
        if skip.get("after") == followed.ref.id:
            return _state_of_skip(skip)
        was_paused = followed.finished_at and self._paused.end_of(to_seconds(followed.finished_at))
        return "paused" if was_paused else self._without_run, ""

    def _runs(self, followed: Run, cause: str) -> Iterator[Run]:
        cursors = [""]
        if followed.finished_at:
            cursors.append(cursor_before(to_seconds(followed.finished_at) + USUAL_DELAY))
        for limit in (FEW, MANY):
            for cursor in cursors:
                runs, oldest = self._by_cause(limit, cursor)
                if cause in runs:
                    yield runs[cause]
                if not cursor and oldest < followed.created_at:
                    return

    def _read_page(self, limit: int, cursor: str) -> tuple[dict[str, Run], str]:
        """Return runs by the members of after:due that started them, and the oldest creation; '' on the last page."""
        page = self._reader.page(self._job.job_id, limit, cursor)
        stored = self._reader.fields([run.ref for run in page.runs], StoredRun.due_start)
        runs = {found.due_start: run for found, run in zip(stored, page.runs, strict=True)}
        return runs, page.runs[-1].created_at if page.cursor and page.runs else ""
