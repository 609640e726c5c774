"""The field `after` of a job."""

import re
from typing import Annotated, Any, Literal, Self

from pydantic import BaseModel, Field, field_validator, model_validator

from common.domain.parsing.validation import DOCUMENT_CONFIG, checking
from common.features.schedules.timetable import ID
from common.features.stage5.fields import JobName
from common.features.stage5.flows.references import Reference, reference_in
from common.text.phrases import phrase

MOST_LEADERS = 50
Leaders = JobName | Annotated[list[JobName], Field(min_length=1, max_length=MOST_LEADERS)]


class After(BaseModel):
    """Starts this job when others have done a period, or after each run of one job."""

    model_config = DOCUMENT_CONFIG

    job: Leaders = Field(description="the job that it follows, or a list of jobs")
    when: Literal["success", "failure", "always"] = Field("success", description="how that job's run must end")
    params: dict[str, Any] = Field(
        default_factory=dict, description="constants, or {from: PARAMETER} and {task: STEP, at: POINTER} of that run"
    )

    @field_validator("job", mode="before")
    @classmethod
    def _names(cls, given: Any) -> Any:
        """A text like `a, b` stands for a list, and a list of one name for that name."""
        names = re.split(r"\s*,\s*", given.strip()) if isinstance(given, str) else given
        are_names = isinstance(names, list) and all(isinstance(name, str) and re.fullmatch(ID, name) for name in names)
        if not (are_names and 0 < len(names) <= MOST_LEADERS):
            english = "name 1 to {} jobs that it follows, like `after: orders` or `after: [orders, payments]`"
            raise ValueError(phrase("job.after-fields", english, MOST_LEADERS))
        distinct = list(dict.fromkeys(names))
        return distinct if distinct[1:] else distinct[0]

    @model_validator(mode="after")
    def _several_have_no_run(self) -> Self:
        has_step_values = any(link.task for reference in self.references.values() for link in reference.chain)
        if self.jobs[1:] and (self.when != "success" or has_step_values):
            english = (
                "a job with several inputs starts when all have succeeded, so it can't have `when`, "
                "or a value from a step. Remove that, or name only one job"
            )
            raise ValueError(phrase("job.after-several", english))
        return self

    @field_validator("params")
    @classmethod
    def _well_formed(cls, params: dict[str, Any]) -> dict[str, Any]:
        for name, value in params.items():
            with checking(name):
                reference_in(value)
        return params

    @property
    def jobs(self) -> list[str]:
        """The jobs that it follows."""
        return [self.job] if isinstance(self.job, str) else self.job

    @property
    def references(self) -> dict[str, Reference]:
        """Those of its `params` that are not constants."""
        return {name: found for name, value in self.params.items() if (found := reference_in(value))}
