"""What is read of runs, in Redis and in the archive alike."""

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Literal

from common.domain.status import Status
from common.features.queries.search import IndexEntry
from common.features.stage5.run_warnings import decode_warnings
from common.features.workflows.dependencies import workflow_warnings
from common.text.timestamps import to_ms_or_zero
from stage5_ops.base.runs import Run, RunRef
from stage5_ops.base.store.tasks import StoredTask


@dataclass(frozen=True, slots=True)
class RunQuery:
    """Which runs of each job to read."""

    detail: Literal["ended", "open", "brief", "whole"]
    """The newest one that has ended; those that have not; all, without how they were started; or all, with that."""
    count: int
    after: tuple[str, str] = ("", "")
    """The time (ms) and the member of a cursor."""


@dataclass(frozen=True, slots=True)
class RunPage:
    """Runs of a job, newest first, and the next cursor ('' after the last one)."""

    runs: Sequence[Run]
    cursor: str
    trouble: str = ""
    """Why the job's own schedule can't start runs."""
    moved: Mapping[str, Sequence[int]] = field(default_factory=dict)
    """The position and the creation (ms) of each run that was created before the clock went back."""
    missed: str = ""
    """The last time of the job's own schedule, if it was missed."""

    @property
    def still_missed(self) -> bool:
        """Whether none of the runs is newer than a missed time."""
        ran = (to_ms_or_zero(run.created_at or run.finished_at) for run in self.runs)
        return bool(self.missed) and to_ms_or_zero(self.missed) > max(ran, default=0)

    def place(self, member: str, created_ms: int) -> IndexEntry:
        """Return the position of a run in the index of the job."""
        position, created = self.moved.get(member, (0, None))
        return IndexEntry(int(position) if created == created_ms else created_ms, member)

    def place_of(self, run: Run) -> IndexEntry:
        return self.place(run.ref.member, to_ms_or_zero(run.created_at))


def decode_run(ref: RunRef, status: Status, fields: Mapping[str, Any]) -> Run:
    """Return a run, given fields with the names of its hash, and those that read_runs.lua adds."""
    run = StoredTask(fields)
    own = run.warnings_json if ref.kind == "workflow" or status is Status.SUCCESS else ""
    of_tasks = [(name, decode_warnings(text)) for name, text in fields.get("warnedTasks", ())]
    return Run(
        ref,
        status,
        created_at=run.created_at,
        started_at=run.started_at,
        finished_at=run.finished_at if status.final else "",
        manual_waits=run.manual_waits,
        retried=run.retried,
        had_failed=run.had_failed,
        from_step=run.is_rerun,
        deleted="deleted" in fields,
        late=bool(fields.get(StoredTask.late.name)),
        warnings=workflow_warnings(own, of_tasks) if own or of_tasks else (),
        reason=run.reason,
        exit_code=run.exit_code,
        job_id=run.job_id,
        number=run.job_number,
        name=run.name,
        waits_for_approval=bool(fields.get("waitsForApproval")),
        revision=run.job_revision,
        params=json.loads(run.job_params_json) if run.job_params_json else {},
        started_by=run.job_started_by,
    )
