"""Reads why the store has refused a run of a job with `once` (stage5_ops/automation/open_work/scripts/once.lua)."""

from typing import Literal, NamedTuple, cast

from common.domain.errors import AlreadyDone
from common.text.phrases import id_of, values_of

State = Literal["done", "running", "closed", "unknown", "forgotten"]


class Obstacle(NamedTuple):
    """The work that a start has met."""

    state: State
    job_id: str
    work_id: str
    run: str
    """The run that has done it or is doing it, like `task:ID`; otherwise ''."""
    run_name: str
    """The name of that run, like pay#4."""


def obstacle_of(error: AlreadyDone) -> Obstacle:
    """Return the details in the error's message. Raises ValueError if it has none."""
    message = str(error)
    job_id, work_id, run, run_name, _note = map(str, values_of(message))
    return Obstacle(cast(State, id_of(message).removeprefix("once.")), job_id, work_id, run, run_name)
