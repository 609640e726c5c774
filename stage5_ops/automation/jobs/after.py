"""The field `after` of a job."""

from typing import Any, Literal

from pydantic import BaseModel, Field, field_validator

from common.domain.parsing.validation import DOCUMENT_CONFIG, checking
from common.features.stage5.fields import JobName
from common.features.stage5.flows.references import Reference, reference_in


class After(BaseModel):
    """Starts this job once for each run of another one."""

    model_config = DOCUMENT_CONFIG

    job: JobName = Field(description="the job that it follows")
    when: Literal["success", "failure", "always"] = Field("success", description="how that job's run must end")
    params: dict[str, Any] = Field(
        default_factory=dict, description="constants, or {from: PARAMETER} and {task: STEP, at: POINTER} of that run"
    )

    @field_validator("params")
    @classmethod
    def _well_formed(cls, params: dict[str, Any]) -> dict[str, Any]:
        for name, value in params.items():
            with checking(name):
                reference_in(value)
        return params

    @property
    def references(self) -> dict[str, Reference]:
        """Those of its `params` that are not constants."""
        return {name: found for name, value in self.params.items() if (found := reference_in(value))}
