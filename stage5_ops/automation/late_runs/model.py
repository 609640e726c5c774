"""A late run as it is stored and listed, and a check that is due."""

from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass
from typing import Any, Literal, Self, cast

from pydantic.alias_generators import to_camel, to_snake

from common.features.stage5.teams.projects import DEFAULT_PROJECT
from common.text.timestamps import from_seconds
from stage5_ops.base.overview import LateDocument, LateName
from stage5_ops.base.runs import KINDS, Kind, RunRef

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

    @property
    def run(self) -> RunRef | None:
        return RunRef(self.kind, self.id) if self.kind in KINDS else None


@dataclass(frozen=True, slots=True, kw_only=True)
class LateRun:
    """A late task or workflow, or times of a schedule that have no run. Times are ISO 8601 text."""

    kind: Literal[Kind, "schedule"]
    id: str
    job: str | None
    due_at: str
    late_at: str
    noticed_at: str
    open: bool
    """Whether it has not ended. Times without a run are open until the schedule starts a run, or is changed."""
    status: str | None = None
    has_warnings: bool = False
    waits_for_approval: bool = False
    number: int | None = None
    finished_at: str | None = None
    count: int = 1
    until: str | None = None
    """The last of the times without a run."""
    cause: Cause | None = None
    project: str = DEFAULT_PROJECT

    @property
    def page(self) -> str:
        """Its path in the console."""
        return f"/schedules/{self.id}" if self.kind == "schedule" else RunRef(self.kind, self.id).page

    def document(self) -> dict[str, Any]:
        """Return it as the API shows it."""
        return {to_camel(name): value for name, value in asdict(self).items()}

    @classmethod
    def of(cls, document: Mapping[str, Any]) -> Self:
        """Read what `document` returned. Fields that only a newer version knows are left out."""
        fields = {to_snake(name): value for name, value in document.items()}
        return cls(**{name: value for name, value in fields.items() if name in cls.__dataclass_fields__})


@dataclass(frozen=True, slots=True)
class LateList:
    """Late runs. `open` counts those that have not ended, also beyond the list."""

    runs: Sequence[LateRun]
    open: int

    def document(self) -> LateDocument:
        return {"runs": [cast(LateName, run.document()) for run in self.runs], "open": self.open}

    @classmethod
    def of(cls, document: Mapping[str, Any]) -> Self:
        return cls(list(map(LateRun.of, document["runs"])), document["open"])


def stamp(seconds: float) -> str:
    """Return the timestamp of the nearest millisecond."""
    return from_seconds(round(seconds, 3))
