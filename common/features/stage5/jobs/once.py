"""Reads why the gate has refused a run (stage5_ops/automation/open_work/scripts/gate.lua), and adds advice."""

from typing import Literal, NamedTuple

from common.domain.errors import AlreadyDone
from common.text.phrases import id_of, phrase, values_of

State = Literal["done", "running", "partial", "closed", "unknown", "forgotten", "input"]
"""`partial`: a failed workflow has done some of its steps. `unknown` and `forgotten`: the work may be done.
`input`: a job that it follows has not done this period.
"""

_STATES: dict[str, State] = {
    "once.done": "done",
    "once.outdated": "done",
    "once.input": "input",
    "once.running": "running",
    "once.partial": "partial",
    "once.closed": "closed",
    "once.interrupted": "unknown",
    "once.other": "unknown",
    "once.unknown": "unknown",
    "once.forgotten": "forgotten",
}


class Obstacle(NamedTuple):
    """The work that a start has met."""

    state: State
    job_id: str
    """The job, or the schedule without a job."""
    work_id: str
    run: str
    """The run that has done it or is doing it, like `task:ID`; otherwise ''."""
    run_name: str
    """The name of that run, like pay#4."""


def obstacle_of(refusal: AlreadyDone | str) -> Obstacle:
    """Return the details in the gate's message. Raises ValueError if it has none."""
    message = str(refusal)
    job_id, work_id, run, run_name, _note = map(str, values_of(message))
    return Obstacle(_STATES[id_of(message)], job_id, work_id, run, run_name)


def is_refusal(reason: str) -> bool:
    """Return whether this message is from the gate."""
    return id_of(reason) in _STATES


def again_command(job_id: str) -> str:
    """Return the command that insists on some work of a job."""
    return f"dts run {job_id} -p NAME=VALUE --again"


def schedule_command(schedule_id: str, job_id: str | None) -> str:
    """Return the command that insists on some work of a schedule."""
    return again_command(job_id) if job_id else f"dts schedule run {schedule_id} --again"


def with_advice(reason: str, command: str = "") -> str:
    """Add to a message of the gate how to insist, which is `dts run` unless a `command` is given."""
    if not is_refusal(reason):
        return reason
    obstacle = obstacle_of(reason)
    command = command or again_command(obstacle.job_id)
    if obstacle.state == "partial":
        english = "{}. To finish that run, use `dts retry {}`. To do all steps again, use `{}`"
        return phrase("once.retry-first", english, reason, obstacle.run_name, command)
    return phrase("once.insist", "{}. To do it again, use `{}`", reason, command)
