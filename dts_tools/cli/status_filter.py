"""The option --status, which takes a status as dts prints it."""

import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

import click

from common.domain.status import Status
from common.features.stage5.jobs.approval_reports import waits_for_approval


@dataclass(frozen=True, slots=True)
class ShownStatus:
    """A status for people: the stored ones that it can stand for, and what else must be true of a run."""

    stored: tuple[Status, ...]
    conditions: tuple[Callable[[Mapping[str, Any]], object], ...] = ()


_LATE = ShownStatus(tuple(Status), (lambda run: run.get("late"),))
_WORDS = {
    **{status.lower(): ShownStatus((status,)) for status in Status},
    "skipped": ShownStatus((Status.CANCELLED,), (lambda run: run.get("reason") == "SKIPPED",)),
    "approval": ShownStatus((Status.PENDING, Status.RUNNING), (waits_for_approval,)),
    "warnings": ShownStatus((Status.SUCCESS,), (lambda run: run.get("warnings"),)),
    "late": _LATE,
    # A retry replaces a run's status, so this finds the failures that were repaired.
    "retried": ShownStatus(tuple(Status), (lambda run: (run.get("job") or run).get("retried"),)),
}
_SPELLINGS = {
    "succeeded": "success",
    "failure": "failed",
    "canceled": "cancelled",
    "queued": "pending",
    **dict.fromkeys(("waiting", "waiting for approval", "waits for approval"), "approval"),
    **dict.fromkeys(("with warnings", "success with warnings", "succeeded with warnings"), "warnings"),
}


def has_status(run: Mapping[str, Any], wanted: Sequence[ShownStatus]) -> bool:
    """Return whether a task, workflow or run has one of these statuses; True if there are none."""
    return not wanted or any(
        run["status"] in status.stored and all(holds(run) for holds in status.conditions) for status in wanted
    )


def stored_statuses(wanted: Sequence[ShownStatus]) -> tuple[Status, ...]:
    """Return the statuses to ask a server for; none means all."""
    if any(status.stored == tuple(Status) for status in wanted):
        return ()
    return tuple(dict.fromkeys(stored for status in wanted for stored in status.stored))


def _parse(text: str) -> ShownStatus:
    words = re.sub(r"[\s()_-]+", " ", text.lower()).strip()
    word = words.removesuffix(" late")
    if word in ("stuck", "missed", "paused"):
        raise click.BadParameter(f"only jobs and schedules are {word}: see `dts job list` and `dts schedule list`.")
    status = _WORDS.get(_SPELLINGS.get(word, word))
    if status is None:
        raise click.BadParameter(f"{text!r} is not one of {', '.join(_WORDS)}.")
    return status if word == words else replace(status, conditions=status.conditions + _LATE.conditions)


status_option = click.option(
    "-s",
    "--status",
    "statuses",
    metavar="STATUS",
    multiple=True,
    callback=lambda _ctx, _param, texts: tuple(map(_parse, texts)),
    shell_complete=lambda _ctx, _param, begun: [word for word in _WORDS if word.startswith(begun.lower())],
    help=f"Only those with this status: {', '.join(_WORDS)} (repeatable).",
)
