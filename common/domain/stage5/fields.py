"""The types of the fields `job`, `params` and `lateAfter`. Internal."""

from typing import Annotated, Any

from pydantic import Field, StringConstraints

from common.domain.fields import MAX_DELAY

JobName = Annotated[str, StringConstraints(pattern=r"^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$")]
Params = Annotated[dict[str, Any], Field(max_length=100)]
"""Values by the names of the job's parameters. The job checks them."""
LateAfter = Annotated[float, Field(gt=0, le=MAX_DELAY, allow_inf_nan=False)]
"""Seconds after which a run that was due and has not ended is late."""
LATE_AFTER = "a run that has not ended so many seconds after it was due is reported as late (stage 5)"
"""The description of `lateAfter`."""


def shortest(*spans: float | None) -> float | None:
    """Return the `lateAfter` that applies to a run for which several are set, like its job's and its schedule's."""
    return min(filter(None, spans), default=None)
