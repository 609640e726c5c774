"""What the rules of notifications share: the ids of scheduled runs, and the form of a message."""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from hashlib import sha256
from typing import Any, Self

from common.features.notifications.receivers import Notify
from common.features.schedules.runs import MANUAL
from dts_client.run_names import RunName

RUN = re.compile(r"(.+)\.(\d{8}T\d{6}Z)(?:\.run)?(\..+)?")
"""The id of a schedule's run, or of a task of such a workflow."""
TEST = "test"
"""The type of a notification that only tests its receiver. It is tried once."""
REMINDER = "schedule.failing"
"""The type of the daily message about the jobs that still fail."""


@dataclass(frozen=True, slots=True)
class FailureStreak:
    """Failures in a row, and whether they were reported, as earlier releases have stored them."""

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
    """Return the receiver without `after`, unless a schedule has started the run."""
    scheduled = RUN.fullmatch(run_id) and not run_id.endswith(MANUAL)
    return receiver if scheduled else receiver.model_copy(update={"after": 1})


def source_of(body: Mapping[str, Any]) -> str:
    """Return the job that a message is about, or else its schedule, or else its outermost run.

    Returns '' for an event that must not wait behind the other messages of its job, or is about several jobs.
    """
    kind, _, event = body["type"].partition(".")
    if event not in ("failed", "recovered", "succeeded", "warning", "late", "missed"):
        return ""
    data = body.get("data", {})
    if name := RunName.parse(data.get("run", "")):
        return name.job_id
    run_id = data.get("firstAncestor") or data.get("workflow") or data.get(f"{kind}Id", "")
    return str(data.get("job") or RUN.sub(r"\1", run_id))


def digest(text: str) -> str:
    """Return 48 bits that identify a text."""
    return sha256(text.encode(errors="replace")).hexdigest()[:12]


def webhook_body(kind: str, event: str, at: str, data: Mapping[str, Any]) -> dict[str, Any]:
    """Return what a webhook says: its type, like task.failed, and the details that are known."""
    return {
        "type": f"{kind}.{event}" if event else kind,
        "timestamp": at,
        "data": {name: value for name, value in data.items() if value not in ("", None)},
    }
