"""Decides of which failures and successes in a row somebody is notified."""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Self

from common.domain.status import Status
from common.features.notifications.receivers import Notify
from common.features.schedules.runs import MANUAL

RUN = re.compile(r"(.+)\.(\d{8}T\d{6}Z)(?:\.run)?(\..+)?")
"""The id of a schedule's run, or of a task of such a workflow."""
TEST = "test"
"""The type of a notification that only tests its receiver. It is tried once."""


@dataclass(frozen=True, slots=True)
class FailureStreak:
    """The failures in a row of a task, a workflow or a schedule's runs, and whether they were reported."""

    failures: int = 0
    reported: bool = False

    def __str__(self) -> str:
        return f"{self.failures}{' reported' if self.reported else ''}" if self.failures else ""

    @classmethod
    def parse(cls, text: str | None) -> Self:
        """Read what `str` returns; anything else is an empty row."""
        count, _, reported = (text or "").partition(" ")
        return cls(int(count), bool(reported)) if count.isdecimal() and len(count) < 10 else cls()


def for_run(receiver: Notify, run_id: str) -> Notify:
    """Return the receiver without `after`, unless a schedule has started the run. Internal."""
    scheduled = RUN.fullmatch(run_id) and not run_id.endswith(MANUAL)
    return receiver if scheduled else receiver.model_copy(update={"after": 1})


def update_streak(row: FailureStreak, status: Status, notify: Notify) -> tuple[FailureStreak, str]:
    """Return the row after one more end, and the event to report: 'failed', 'recovered', 'succeeded' or ''.

    A row of failures is reported once. A success that is reported as 'recovered' is not reported again. Cancelled runs
    are neither failures nor successes.
    """
    if status is Status.FAILED:
        failures = row.failures + 1
        due = not row.reported and failures >= notify.after
        return FailureStreak(failures, row.reported or due), "failed" if due and "failed" in notify.on else ""
    if status is Status.SUCCESS:
        events = ("recovered", "succeeded") if row.reported else ("succeeded",)
        return FailureStreak(), next((event for event in events if event in notify.on), "")
    return row, ""


def webhook_body(kind: str, event: str, at: str, data: Mapping[str, Any]) -> dict[str, Any]:
    """Return what a webhook says: its type, like task.failed, and the details that are known."""
    return {
        "type": f"{kind}.{event}" if event else kind,
        "timestamp": at,
        "data": {name: value for name, value in data.items() if value not in ("", None)},
    }
