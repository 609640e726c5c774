"""Warns of the runs that continue or are dropped when a schedule is paused or deleted, or a job deleted."""

from collections.abc import Mapping, Sequence
from textwrap import wrap
from typing import Any

from common.text.phrases import phrase

WIDTH = 180
"""How many characters of ids a warning has. The console cuts off longer messages."""


def schedule_stop_warnings(before: Mapping[str, Any] | None, after: Mapping[str, Any] | None = None) -> list[str]:
    """Return the warnings for a schedule, given its documents from before the change and, if known, after it."""
    if before is None:
        return []
    after = after or {**before, "waiting": []}
    warnings = unfinished_warnings(before["scheduleId"], after["running"])
    if after["waiting"]:
        warnings.append(how_to_drop(after))
    if dropped := sorted(set(before["waiting"]).difference(after["waiting"], after["running"])):
        english = "this drops the runs that wait for their turn: {} in all, from {} on"
        warnings.append(phrase("schedule.drops", english, len(dropped), dropped[0]))
    return warnings


def unfinished_warnings(name: str, run_ids: Sequence[str]) -> list[str]:
    """Return a warning with the command that cancels these runs of a schedule or job; none if there are no runs."""
    if not run_ids:
        return []
    named = wrap(" ".join(run_ids), WIDTH, break_long_words=False, break_on_hyphens=False)[0]
    english = "unfinished runs of {} continue, with their retries. To stop them: `dts cancel {}`"
    warning = phrase("schedule.goes-on", english, name, named)
    if others := len(run_ids) - len(named.split()):
        warning = phrase("schedule.more-go-on", "{}. `dts list -s pending -s running` shows {} more", warning, others)
    return [warning]


def how_to_drop(schedule: Mapping[str, Any]) -> str:
    """Return the commands that drop the waiting runs of a schedule. Only a new pause does that."""
    verbs = ("resume", "pause") if schedule["paused"] is True else ("pause", "resume")
    commands = " && ".join(f"dts schedule {verb} {schedule['scheduleId']}" for verb in verbs)
    english = "waiting runs ({}) can only be dropped together: `{}`"
    return phrase("schedule.how-to-drop", english, len(schedule["waiting"]), commands)
