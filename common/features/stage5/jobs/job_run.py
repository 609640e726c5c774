"""What a task or workflow records if it is a run of a job."""

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Self, cast

from pydantic import BaseModel

from common.features.stage5.jobs.approval import decode_approval
from common.features.stage5.trust import Trust
from common.text.formatting import compact_json
from dts_client.task_rules import UNTYPED_JOB

if TYPE_CHECKING:
    from common.features.stage5.jobs.answers import ApprovalDocument, JobRunDocument, RerunOf

RUN_VARIABLES = ("TASK_RUN", "TASK_RUN_URL", "TASK_AFTER_RUN", "TASK_AFTER_RUN_URL", UNTYPED_JOB)
GRANTED_VARIABLES = "runVariables"
"""The field of a grant that has their values, as JSON. It is never stored."""


@dataclass(frozen=True, slots=True)
class JobRun:
    """The job of a run, and how it was started. Only the server sets it."""

    job_id: str
    revision: int
    params: Mapping[str, Any]
    """The value of each parameter, with defaults filled in and `today` converted to a date."""
    started_by: str
    request: str = field(default="", compare=False)
    """A digest of the request if it may be repeated. Stored, but not shown."""
    approval: Mapping[str, Any] | None = None
    """If a task needs an approval: its rule and, once stored, its state (common.features.stage5.jobs.approval)."""
    definition: str = field(default="", compare=False)
    """The job as JSON, if the run is a step with late values or with `once` (common.features.stage5.flows.steps)."""
    cause: tuple[str, ...] = field(default=(), compare=False)
    """For a new child run or follower: fields and values that name its cause (ends.lua)."""
    agent_labels: Mapping[str, Mapping[str, str]] = field(default_factory=dict, compare=False)
    """For the admission: the labels that each parameter demands of its agents. Not stored."""
    number: int = field(default=0, compare=False)
    """Counts the job's runs from 1; the store sets it. A step has that of its run. 0 for runs from before 0.7.0."""
    commit: str = field(default="", compare=False)
    """The git commit of its revision, if that has one; the store sets it."""
    retried: bool = field(default=False, compare=False, kw_only=True)
    """Whether somebody has retried the run, or one of its steps; the store sets it."""
    rerun_of: RerunOf | None = field(default=None, compare=False, kw_only=True)

    def document(self) -> JobRunDocument:
        return {
            "jobId": self.job_id,
            "number": self.number or None,
            "revision": self.revision,
            **({"commit": self.commit} if self.commit else {}),
            "params": dict(self.params),
            "startedBy": self.started_by,
            **({"retried": True} if self.retried else {}),
            **({"rerunOf": self.rerun_of} if self.rerun_of else {}),
            **({"approval": cast("ApprovalDocument", dict(self.approval))} if self.approval else {}),
        }

    @classmethod
    def of(cls, document: Mapping[str, Any]) -> Self:
        """Read what `document` returned."""
        job_id, revision, params = document["jobId"], document["revision"], document["params"]
        approval, number = document.get("approval"), document.get("number") or 0
        commit = document.get("commit") or ""
        return cls(
            job_id,
            revision,
            params,
            document["startedBy"],
            approval=approval,
            number=number,
            commit=commit,
            retried=bool(document.get("retried")),
            rerun_of=document.get("rerunOf"),
        )


class MayBeRun(BaseModel):
    """A task or workflow that the server can mark as the run of a job, and as trusted. Copies keep the marks.

    A mark is not a field, so no request can set it, and it is never serialized. As a private attribute of pydantic,
    it would make the validation of every task a third slower.
    """

    @property
    def job_run(self) -> JobRun | None:
        """The run as which the store records it."""
        return vars(self).get("_job_run")

    def as_run(self, run: JobRun | None) -> Self:
        """Return a copy with this mark. With None, return it as it is."""
        return self._marked("_job_run", run)

    @property
    def trust(self) -> Trust | None:
        """What the store records of it. Without this mark, it is trusted if its caller is."""
        return vars(self).get("_trust")

    @property
    def start_fields(self) -> Mapping[str, str]:
        """Further fields of its hash, which StoredRun declares."""
        return cast(Mapping[str, str], vars(self).get("_start_fields", {}))

    def with_start_field(self, name: str, value: str) -> Self:
        """Return a copy that has this field too. Without a value, return it as it is."""
        return self._marked("_start_fields", {**self.start_fields, name: value} if value else None)

    @property
    def is_by_task(self) -> bool:
        """Whether a task submits it. Its digest then omits the files, so a parent with new ones finds it again."""
        return bool(self.trust and self.trust.submitter)

    def _inherits_priority(self, name: str | None) -> bool:
        """Digests omit an inherited priority, so that they match those from before it was inherited."""
        return bool(self.trust and self.trust.submitter and name in self.trust.submitter.inherit_priority)

    def _own_env(self, name: str | None, env: dict[str, str]) -> dict[str, str]:
        """Return `env` without the inherited variables, which digests omit too."""
        submitter = self.trust and self.trust.submitter
        return dict(submitter.own_env.get(name or "", env)) if submitter else env

    def with_trust(self, trust: Trust | None) -> Self:
        """Return a copy with this mark. With None, return it as it is."""
        return self._marked("_trust", trust)

    def in_project(self, project: str) -> Self:
        """Return a copy with this `project`. Only submissions and workflows have that field."""
        return self.model_copy(update={"project": project})

    def _marked(self, name: str, mark: object) -> Self:
        if mark is None:
            return self
        marked = self.model_copy()
        vars(marked)[name] = mark
        return marked


def start_fields(run: MayBeRun) -> list[str]:
    """Return the fields and values that `with_start_field` has added."""
    return [text for pair in run.start_fields.items() for text in pair]


def warning_fields(fields: Sequence[str], lines: str) -> list[str]:
    """Return the field and value that add warnings to those among the `fields` and values of a new run."""
    known = dict(zip(fields[::2], fields[1::2], strict=True)).get("warnings", "") if lines else ""
    return ["warnings", known + lines] if lines else []


def encode_job(run: JobRun) -> list[str]:
    """Return the fields and values with which a task or workflow records its job."""
    flat = ["job", run.job_id, "jobRevision", str(run.revision), *run.cause, "jobParams", compact_json(run.params)]
    if run.approval:
        flat += ["approval", compact_json(run.approval), "unapproved", "1", "linked", "1", "stage5", "1"]
    if run.rerun_of:
        flat += ["rerunOf", compact_json(run.rerun_of)]
    return [*flat, "jobStartedBy", run.started_by, *(("jobRequest", run.request) if run.request else ())]


def decode_job(fields: Mapping[str, str]) -> JobRun:
    """Read what `encode_job` wrote. Raises KeyError, ValueError and TypeError."""
    params = dict(json.loads(fields["jobParams"]))
    approval = decode_approval(fields["approval"], fields["status"]) if "approval" in fields else None
    revision, number = int(fields["jobRevision"]), int(fields.get("jobNumber") or 0)
    started_by, commit = fields["jobStartedBy"], fields.get("jobCommit", "")
    return JobRun(
        fields["job"],
        revision,
        params,
        started_by,
        approval=approval,
        number=number,
        commit=commit,
        retried="retriedBy" in fields,
        rerun_of=json.loads(fields["rerunOf"]) if fields.get("rerunOf") else None,
    )
