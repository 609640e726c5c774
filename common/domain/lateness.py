"""The field `lateAfter` of tasks, workflows, schedules and jobs. stage5_ops/late_runs acts on it. Internal."""

from typing import Annotated

from pydantic import Field

from common.domain.fields import MAX_DELAY

LateAfter = Annotated[float, Field(gt=0, le=MAX_DELAY, allow_inf_nan=False)]
"""Seconds after which a run that was due and has not ended is late."""
LATE_AFTER = "a run that has not ended so many seconds after it was due is reported as late (stage 5)"
"""The description of the field."""


def shortest(*spans: float | None) -> float | None:
    """Return the `lateAfter` that applies to a run for which several are set, like its job's and its schedule's."""
    return min(filter(None, spans), default=None)
