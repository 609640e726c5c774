"""The limit that keeps the runs of one hanging line from taking all slots of their machine."""

import hashlib
from collections.abc import Mapping, Sequence
from typing import Any

from common.features.queries.overview import AGENT_LABEL
from common.features.schedules.schedule import Schedule

PREFIX = "dts.schedule."
"""A schedule skips its times while a limit with such a key has no free slot (job_schedules.lua)."""
LONGEST_KEY = 63


def fewest_slots(agents: Sequence[Mapping[str, Any]], labels: Mapping[str, str]) -> int:
    """Return the slots of the smallest live agent with these labels; 0 if there is none."""
    live = (agent for agent in agents if agent.get("slots"))
    labelled = ((agent["slots"], {AGENT_LABEL: agent["agent"], **(agent.get("labels") or {})}) for agent in live)
    return min((int(slots) for slots, own in labelled if labels.items() <= own.items()), default=0)


def new_limit(schedule_id: str, runs: int) -> dict[str, int]:
    """Return the `limits` for so many runs at once; none for 0."""
    key = PREFIX + schedule_id
    if len(key) > LONGEST_KEY:
        key = key[: LONGEST_KEY - 8] + hashlib.sha256(key.encode()).hexdigest()[:8]
    return {key: runs} if runs else {}


def with_limit(schedule: Schedule, limits: Mapping[str, int]) -> Schedule:
    """Return the schedule with those of the `limits` that have the PREFIX."""
    fields = schedule.as_request()
    fields["task"]["limits"] = {key: runs for key, runs in limits.items() if key.startswith(PREFIX)}
    return Schedule.of(fields)
