"""A run: a task or a workflow, perhaps of a job, perhaps archived.

Quick commands import this, so it loads neither pydantic nor redis. stage5_ops.history.runs.reader reads runs.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Annotated, Any, Literal, Self, TypedDict

from common.domain.status import Status
from common.features.stage5.jobs.approval_reports import waits_for_approval
from common.features.stage5.jobs.parameter_values import Value
from common.features.stage5.manual_waits import ManualWait, seconds_worked
from common.features.workflows.dependencies import WorkflowTaskState
from dts_client.json_types import ApiField
from dts_client.run_names import RunId
from dts_client.status import RunWarning, warning_documents, warnings_of
from stage5_ops.base.scheduled_ids import without_times

if TYPE_CHECKING:
    from common.store.keys import Keys

Kind = Literal["task", "workflow"]
KINDS: tuple[Kind, ...] = ("task", "workflow")


class BriefRunDocument(RunId, TypedDict):
    """A run in the list of jobs."""

    jobId: Annotated[str | None, ApiField(default=None)]
    number: Annotated[int | None, ApiField(default=None)]
    status: Status
    waitsForApproval: Annotated[bool, ApiField(default=False)]
    createdAt: str | None
    startedAt: str | None
    finishedAt: str | None
    manualWaits: list[ManualWait]
    retried: Annotated[bool, ApiField(default=False)]
    fromStep: Annotated[bool, ApiField(default=False)]
    """Whether it ran again from a step, so that its duration is not that of the whole job."""
    deleted: bool
    late: Annotated[bool, ApiField(default=False)]
    warnings: list[dict[str, str]]


class RunDocument(BriefRunDocument):
    """A run in the list of its job's runs."""

    reason: str | None
    exitCode: int | None
    revision: int | None
    params: Mapping[str, Value]
    startedBy: str | None


@dataclass(frozen=True, slots=True, order=True)
class RunRef:
    """Names a run. A task and a workflow can have the same id."""

    kind: Kind
    id: str

    @classmethod
    def find(cls, document: Mapping[str, Any]) -> Self | None:
        """Return the run that a JSON object names, if any. Of a task and its workflow, that is the workflow."""
        if workflow_id := document.get("workflowId"):
            return cls("workflow", workflow_id)
        return cls("task", task_id) if (task_id := document.get("taskId")) else None

    @classmethod
    def of(cls, document: Mapping[str, Any]) -> Self:
        """Like `find`, but raises KeyError."""
        return cls.find(document) or cls("task", document["taskId"])

    @classmethod
    def parse(cls, member: str) -> Self:
        """The reverse of `member`."""
        kind, _, run_id = member.partition(":")
        return cls("task" if kind == "task" else "workflow", run_id)

    def document(self) -> RunId:
        return {"taskId": self.id} if self.kind == "task" else {"workflowId": self.id}

    @property
    def member(self) -> str:
        """Its name in indexes, like `job:<id>:runs`, and in the archive."""
        return f"{self.kind}:{self.id}"

    def key(self, keys: Keys) -> str:
        """Return the key of its hash."""
        return keys.task(self.id) if self.kind == "task" else keys.workflow(self.id)

    @property
    def page(self) -> str:
        """Its path in the console."""
        return f"/{self.kind}s/{self.id}"

    @property
    def api_path(self) -> str:
        return f"/api/v1/{self.kind}s/{self.id}"

    @property
    def show_command(self) -> str:
        return f"dts get {self.id}"

    @property
    def cancel_command(self) -> str:
        return f"dts cancel {self.id}"


@dataclass(frozen=True, slots=True)
class Run:
    """The state of a run. Times are timestamps. A field is empty if the run has no value for it, or it was not read."""

    ref: RunRef
    status: Status
    created_at: str = ""
    started_at: str = ""
    finished_at: str = ""
    manual_waits: Sequence[ManualWait] = field(default=(), kw_only=True)
    retried: bool = field(default=False, kw_only=True)
    had_failed: bool = field(default=False, kw_only=True, compare=False)
    """Whether it was retried after a failure. It is not sent."""
    from_step: bool = field(default=False, kw_only=True)
    deleted: bool = False
    """Its retention is over. Only its status and its end are left."""
    late: bool = False
    warnings: tuple[RunWarning, ...] = field(default=(), kw_only=True)
    reason: str = ""
    """For a workflow, this and `exit_code` are those of a task that failed."""
    exit_code: int | None = None
    job_id: str = ""
    number: int = field(default=0, kw_only=True)
    """Counts the runs of its job from 1."""
    name: str = field(default="", kw_only=True)
    waits_for_approval: bool = field(default=False, kw_only=True)
    revision: int = 0
    params: Mapping[str, Value] = field(default_factory=dict)
    started_by: str = ""
    tasks: Mapping[str, WorkflowTaskState] = field(default_factory=dict)
    """Its tasks by their ids, from `RunReader.get`. They are not sent."""

    @property
    def title(self) -> str:
        """What people call it: `release #42`, or else its name, schedule or id."""
        if self.job_id and self.number:
            return f"{self.job_id} #{self.number}"
        return without_times(self.name or self.ref.id)

    @property
    def short_id(self) -> str:
        """What people type in commands: `release#42`, or else its id."""
        return f"{self.job_id}#{self.number}" if self.job_id and self.number else self.ref.id

    @property
    def seconds(self) -> float | None:
        """The time from its start to its end, without the waits for people."""
        return seconds_worked(self.manual_waits, self.started_at, self.finished_at)

    @classmethod
    def of(cls, document: Mapping[str, Any]) -> Self:
        """Read what `brief` or `document` returned, or the document of a task or workflow."""
        job = document.get("job") or document
        return cls(
            RunRef.of(document),
            Status(document["status"]),
            created_at=document.get("createdAt") or "",
            started_at=document.get("startedAt") or "",
            finished_at=document.get("finishedAt") or "",
            manual_waits=tuple(document.get("manualWaits", ())),
            retried=bool(job.get("retried")),
            from_step=bool(job.get("fromStep") or job.get("rerunOf")),
            deleted=bool(document.get("deleted")),
            late=bool(document.get("late")),
            warnings=warnings_of(document),
            reason=document.get("reason") or "",
            exit_code=document.get("exitCode"),
            job_id=job.get("jobId") or "",
            number=job.get("number") or 0,
            name=document.get("name") or "",
            waits_for_approval=waits_for_approval(document),
            revision=job.get("revision") or 0,
            params=job.get("params") or {},
            started_by=job.get("startedBy") or "",
        )

    def brief(self) -> BriefRunDocument:
        """Return it as REST and RPC send it in the list of jobs."""
        return {
            **self.ref.document(),
            "jobId": self.job_id or None,
            "number": self.number or None,
            "status": self.status,
            "waitsForApproval": self.waits_for_approval,
            "createdAt": self.created_at or None,
            "startedAt": self.started_at or None,
            "finishedAt": self.finished_at or None,
            "manualWaits": list(self.manual_waits),
            "retried": self.retried,
            "fromStep": self.from_step,
            "deleted": self.deleted,
            "late": self.late,
            "warnings": warning_documents(self.warnings),
        }

    def document(self) -> RunDocument:
        """Return it as REST and RPC send it for one job."""
        return {
            **self.brief(),
            "reason": self.reason or None,
            "exitCode": self.exit_code,
            "revision": self.revision or None,
            "params": self.params,
            "startedBy": self.started_by or None,
        }


def shown_state(run: Run | Mapping[str, Any]) -> str:
    """Return the state that people see: the status, APPROVAL (waits for one) or WARNINGS (a success with some).

    It also takes the document of a run, task, workflow or step.
    """
    if isinstance(run, Run):
        status, waits, warned = run.status, run.waits_for_approval, bool(run.warnings)
    else:
        status, waits, warned = run["status"], waits_for_approval(run), bool(run.get("warnings"))
    if waits:
        return "APPROVAL"
    return "WARNINGS" if warned and status == Status.SUCCESS else str(status)
