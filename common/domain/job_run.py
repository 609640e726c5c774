"""What a task or workflow records if it is a run of a job. Jobs themselves are in stage5_ops/jobs. Internal."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Self, TypeVar

from pydantic import BaseModel

M = TypeVar("M", bound=BaseModel)
_ATTRIBUTE = "job_run"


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
    """If a task needs an approval: its rule and, once stored, how it stands (common.domain.approval)."""

    def document(self) -> dict[str, Any]:
        return {
            "jobId": self.job_id,
            "revision": self.revision,
            "params": dict(self.params),
            "startedBy": self.started_by,
            **({"approval": dict(self.approval)} if self.approval else {}),
        }

    @classmethod
    def of(cls, document: Mapping[str, Any]) -> Self:
        """Read what `document` returned."""
        job_id, revision, params = document["jobId"], document["revision"], document["params"]
        return cls(job_id, revision, params, document["startedBy"], approval=document.get("approval"))


def with_job(request: M, run: JobRun) -> M:
    """Return a copy of a task or workflow that the store records as this run.

    The mark is not a field of the model, so no request can set it, and it is never serialized.
    """
    return request.model_copy(update={_ATTRIBUTE: run})


def job_of(request: BaseModel) -> JobRun | None:
    """Return what `with_job` has set."""
    return request.__dict__.get(_ATTRIBUTE)
