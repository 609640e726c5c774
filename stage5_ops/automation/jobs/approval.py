"""The field `approval` of a job, and what each task of a run records of it."""

from collections.abc import Mapping, Sequence
from typing import Annotated, Any, Literal

from pydantic import BaseModel, BeforeValidator, Field, field_validator

from common.domain.parsing.validation import DOCUMENT_CONFIG
from common.text.durations import parse_duration
from common.text.phrases import Phrase, phrase

LONGEST = 30 * 86_400
"""The longest wait, in seconds."""
Scope = Literal["task", "shards", "workflow"]
"""Which tasks one decision is for."""


class Approval(BaseModel):
    """A second person must approve each run before it starts."""

    model_config = DOCUMENT_CONFIG

    role: Literal["operator", "admin"] = Field("operator", description="the lowest role that may approve")
    within: str = Field("24h", max_length=50, description="how long a run waits for that, like 4h; then it fails")

    @field_validator("within", mode="before")
    @classmethod
    def _a_duration(cls, within: Any) -> Any:
        # A bare number is refused: who writes `within: 4` means hours, and nobody could approve in four seconds.
        if not (isinstance(within, str) and 1 <= (parse_duration(within) or 0) <= LONGEST):
            raise ValueError(phrase("approval.within", "must be a duration from 1s to 30d, like 30m or 4h"))
        return within

    def rule(self, scope: Scope) -> dict[str, Any]:
        """Return it as a task stores it, with `within` in seconds."""
        return {"role": self.role, "within": parse_duration(self.within), "scope": scope}


def _switched(value: Any) -> Any:
    if isinstance(value, bool):
        return {} if value else None
    if value is None or isinstance(value, dict | Approval):
        return value
    raise ValueError(Phrase("write true, or its fields, like {role: admin, within: 4h}", "job.approval-fields"))


ApprovalField = Annotated[Approval | None, BeforeValidator(_switched, json_schema_input_type=Approval | bool | None)]
"""`true` stands for an approval with the defaults."""


def strictest(approvals: Sequence[Approval]) -> Approval:
    """Return the first one with the highest role."""
    return max(approvals, key=lambda one: one.role == "admin")


def combined(inner: Mapping[str, Any] | None, outer: Mapping[str, Any] | None) -> Mapping[str, Any] | None:
    """Return the rule of a task that has its own and is part of something with one. Its own can't lower the role."""
    return {**inner, "role": "admin"} if inner and outer and outer["role"] == "admin" else inner or outer
