"""A late run as it is stored and listed, and a check that is due. Internal."""

import json
from dataclasses import asdict, dataclass
from datetime import UTC, datetime
from typing import Any, Literal, Self

from pydantic.alias_generators import to_camel, to_snake

Cause = Literal["no-scheduler", "waiting", "trouble", "skipped", "missed"]
"""Why a time of a schedule has no run."""


@dataclass(frozen=True, slots=True, order=True)
class Check:
    """An entry of late:watched."""

    kind: str
    """task, workflow, schedule, job, or `missing` for times without a run."""
    id: str
    at: int
    """Its score, in ms."""

    @property
    def name(self) -> str:
        return f"{self.kind}:{self.id}"


@dataclass(frozen=True, slots=True, kw_only=True)
class LateRun:
    """A late task or workflow, or times of a schedule that have no run. Times are ISO 8601 text."""

    kind: Literal["task", "workflow", "schedule"]
    id: str
    job: str | None
    due_at: str
    late_at: str
    noticed_at: str
    open: bool
    """Whether it has not ended. Times without a run are open until the schedule starts a run, or is changed."""
    status: str | None = None
    finished_at: str | None = None
    count: int = 1
    until: str | None = None
    """The last of the times without a run."""
    cause: Cause | None = None

    def document(self) -> dict[str, Any]:
        """Return it as the API shows it."""
        return {to_camel(name): value for name, value in asdict(self).items()}

    @classmethod
    def parse(cls, text: str) -> Self:
        """Read the JSON of `document`. Fields that only a newer version knows are left out."""
        fields = {to_snake(name): value for name, value in json.loads(text).items()}
        return cls(**{name: value for name, value in fields.items() if name in cls.__dataclass_fields__})


def stamp(seconds: float) -> str:
    """Return a time as scripts write it. Such texts sort like their times."""
    moment = datetime.fromtimestamp(round(seconds, 3), UTC)
    return moment.isoformat(timespec="milliseconds").replace("+00:00", "Z")


def seconds_of(text: str) -> float:
    """The reverse of `stamp`. Raises ValueError."""
    return datetime.fromisoformat(text).timestamp()
