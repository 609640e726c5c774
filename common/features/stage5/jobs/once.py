"""Reads why the gate has refused a run (stage5_ops/automation/open_work/scripts/gate.lua), and adds advice."""

import json
import shlex
from typing import Literal, NamedTuple

from common.domain.errors import AlreadyDone
from common.text.phrases import id_of, phrase, values_of
from dts_client.param_texts import as_text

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
ANY_PARAMS = "-p NAME=VALUE"
"""Takes the place of parameters that are not known, or too long."""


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
    options: str = ANY_PARAMS
    """The options of `dts run` that ask for this work, like `-p day=2027-03-01`."""


def obstacle_of(refusal: AlreadyDone | str) -> Obstacle:
    """Return the details in the gate's message. Raises ValueError if it has none."""
    message = str(refusal)
    job_id, work_id, run, run_name, _note, *piece = map(str, values_of(message))
    options = _options_of(piece[0]) if any(piece) else ANY_PARAMS
    return Obstacle(_STATES[id_of(message)], job_id, work_id, run, run_name, options)


def _options_of(piece_json: str) -> str:
    """Return `-p` for the period, and for each parameter that differs from its default."""
    piece = json.loads(piece_json)
    chosen = piece["chosen"].split()
    options = []
    for name, value in json.loads(piece["params"]).items():
        is_period = bool(value) and value == piece["period"]
        if is_period or name in chosen:
            options += ["-p", f"{name}={as_text(value)}"]
    return shlex.join(options)


def is_refusal(reason: str) -> bool:
    """Return whether this message is from the gate."""
    return id_of(reason) in _STATES


def again_command(job_id: str, options: str = ANY_PARAMS) -> str:
    """Return the command that insists on some work of a job."""
    return " ".join(filter(None, ["dts run", job_id, options, "--again"]))


def schedule_command(schedule_id: str, job_id: str | None) -> str:
    """Return the command that insists on some work of a schedule."""
    return again_command(job_id) if job_id else f"dts schedule run {schedule_id} --again"


def with_advice(reason: str, command: str = "") -> str:
    """Add to a message of the gate how to insist, which is `dts run` unless a `command` is given.

    The parameters of the refused work replace ANY_PARAMS in the command.
    """
    if not is_refusal(reason):
        return reason
    obstacle = obstacle_of(reason)
    command = command or again_command(obstacle.job_id)
    command = command.replace(f" {ANY_PARAMS}", f" {obstacle.options}".rstrip())
    if obstacle.state == "partial":
        english = "{}. To finish that run, use `dts retry {}`. To do all steps again, use `{}`"
        return phrase("once.retry-first", english, reason, obstacle.run_name, command)
    return phrase("once.insist", "{}. To do it again, use `{}`", reason, command)
