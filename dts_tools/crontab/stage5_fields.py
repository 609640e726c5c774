"""The fields of stage 5 with which an imported line runs as in cron: once, despite outages, and on time."""

from collections.abc import Mapping
from typing import Any

from common.features.schedules.schedule import Schedule

AS_IN_CRON: Mapping[str, Any] = {"startByNext": True, "task": {"onAgentLost": "wait", "maxLost": 1}}


def with_fields_of(schedule: Schedule, other: Mapping[str, Any], user: str = "") -> Schedule:
    """Return the schedule with these fields as the `other` document has them, and a user. Raises InvalidSchedule."""
    fields = schedule.as_request()
    task = other.get("task") or {}
    fields["task"] |= {"maxLost": task.get("maxLost")} | ({"user": user} if user else {})
    fields["task"]["onAgentLost"] = "wait" if task.get("onAgentLost") == "wait" else "requeue"
    return Schedule.of(fields | {"startByNext": other.get("startByNext", False)})
