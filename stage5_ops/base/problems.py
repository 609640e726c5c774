"""A problem: a lasting condition that needs a person. stage5_ops.system.problems finds and reports them.

`dts status` imports this, so it loads neither pydantic nor redis.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import Annotated, NotRequired, Self, TypedDict

from common.features.stage5.teams.projects import DEFAULT_PROJECT, PROJECT_ID
from dts_client.json_types import ApiField
from dts_client.run_names import RunId
from stage5_ops.base.runs import RunRef

LONGEST_SILENCE = 365 * 86_400


class ProblemKind(StrEnum):
    """Causes come before their effects. Each value is a heading in docs/troubleshooting.md."""

    STORE_DOWN = "store-down"
    SERVER_DOWN = "server-down"
    ON_HOLD = "on-hold"
    NO_LEADER = "no-leader"
    STORE_UNSAFE = "store-unsafe"
    REDUNDANCY_LOST = "redundancy-lost"
    SETTING_DIFFERS = "setting-differs"
    SETTING_MISSING = "setting-missing"
    CLOCK_JUMPED = "clock-jumped"
    DISK_FULL = "disk-full"
    MEMORY_FULL = "memory-full"
    OVERLOADED = "overloaded"
    SERVICE_FAILING = "service-failing"
    AGENT_LOST = "agent-lost"
    AGENT_UNREADY = "agent-unready"
    NO_AGENT_FITS = "no-agent-fits"
    AGENT_FULL = "agent-full"
    QUEUE_STALLED = "queue-stalled"
    STEPS_STUCK = "steps-stuck"
    SECRET_UNUSABLE = "secret-unusable"  # noqa: S105
    SCHEDULE_BROKEN = "schedule-broken"
    SCHEDULE_STUCK = "schedule-stuck"
    FOLLOWER_STUCK = "follower-stuck"
    RUN_LATE = "run-late"
    ARCHIVE_FAILING = "archive-failing"
    ARCHIVE_BEHIND = "archive-behind"
    FILES_LOST = "files-lost"
    NOTIFICATIONS_FAILING = "notifications-failing"
    HOOK_FAILING = "hook-failing"
    CERTIFICATE_EXPIRES = "certificate-expires"
    TOKEN_EXPIRES = "token-expires"  # noqa: S105
    CALENDAR_EXPIRES = "calendar-expires"
    RESULTS_WITHHELD = "results-withheld"
    PARAMETER_EMPTY = "parameter-empty"
    DAY_SKIPPED = "day-skipped"
    CHECK_FAILING = "check-failing"

    @classmethod
    def _missing_(cls, value: object) -> Self:
        """Accept a kind of a later version, so that its problems can be shown. It does not become a member."""
        kind = str.__new__(cls, value)
        kind._name_ = kind._value_ = str(value)
        return kind


AGENT_KINDS = (
    ProblemKind.AGENT_LOST,
    ProblemKind.AGENT_UNREADY,
    ProblemKind.AGENT_FULL,
    ProblemKind.NO_AGENT_FITS,
    ProblemKind.DISK_FULL,
)
"""The kinds whose subject can be an agent."""


class ProblemDocument(TypedDict):
    """A Problem in REST, RPC and notifications."""

    problemId: str
    kind: Annotated[str, ApiField(description="a section of `dts docs troubleshooting`; later versions may add kinds")]
    subject: Annotated[str, ApiField(description="like an agent or a schedule; empty for the whole system")]
    summary: str
    advice: str
    since: str | None
    page: Annotated[str | None, ApiField(description="a path in the console")]
    runs: list[RunId]
    schedules: list[str]
    jobs: list[str]
    silencedUntil: str | None
    project: NotRequired[Annotated[str | None, ApiField(description="null for a problem of the server")]]


@dataclass(frozen=True, slots=True)
class Problem:
    """One cause, with the work that it holds up. Its texts are phrases, and its times are timestamps."""

    kind: ProblemKind
    subject: str
    """What has the problem, like an agent or a schedule; '' for the whole system. It stays the same to the end."""
    summary: str
    advice: str
    since: str = ""
    """If the finder leaves it out, the problem began when it was first found."""
    page: str = ""
    """The path in the console that shows more."""
    runs: Sequence[RunRef] = ()
    """The oldest of the runs that it holds up, with at least one of each job and schedule."""
    schedules: Sequence[str] = ()
    jobs: Sequence[str] = ()
    silenced_until: str = ""
    project: str = ""
    """Whose problem it is; '' for the server's. A project's problem names nothing of another project."""

    @property
    def id(self) -> str:
        return full_id(self.project, self.local_id)

    @property
    def local_id(self) -> str:
        """Its id within its project."""
        return f"{self.kind}:{self.subject}" if self.subject else self.kind.value

    def document(self) -> ProblemDocument:
        return {
            "problemId": self.id,
            "kind": self.kind.value,
            "subject": self.subject,
            "summary": self.summary,
            "advice": self.advice,
            "since": self.since or None,
            "page": self.page or None,
            "runs": [run.document() for run in self.runs],
            "schedules": list(self.schedules),
            "jobs": list(self.jobs),
            "silencedUntil": self.silenced_until or None,
            "project": self.project or None,
        }

    @classmethod
    def of(cls, document: ProblemDocument) -> Self:
        return cls(
            ProblemKind(document["kind"]),
            document["subject"],
            document["summary"],
            document["advice"],
            since=document["since"] or "",
            page=document["page"] or "",
            runs=tuple(map(RunRef.of, document["runs"])),
            schedules=tuple(document["schedules"]),
            jobs=tuple(document["jobs"]),
            silenced_until=document["silencedUntil"] or "",
            project=document.get("project") or "",
        )


def full_id(project: str, local_id: str) -> str:
    """Return an id like billing/agent-lost:db1. Those of the server and of `default` name no project."""
    return local_id if project in ("", DEFAULT_PROJECT) else f"{project}/{local_id}"


def split_id(problem_id: str) -> tuple[str, str]:
    """Return the project that an id names, or '', and the rest of the id."""
    project, slash, rest = problem_id.partition("/")
    return (project, rest) if slash and PROJECT_ID.fullmatch(project) else ("", problem_id)


class SilenceDocument(TypedDict):
    """A silence that has not ended. Its problem need not exist."""

    problemId: str
    silencedUntil: str


class ProblemListDocument(TypedDict):
    """A ProblemList in REST, RPC and the overview."""

    problems: list[ProblemDocument]
    checkedAt: str | None
    hasReceiver: Annotated[bool, ApiField(description="whether the server or the project has a receiver for problems")]
    silences: NotRequired[list[SilenceDocument]]
    withoutReceiver: NotRequired[
        Annotated[
            list[str], ApiField(default=[], description="the caller's projects whose problems are sent to nobody")
        ]
    ]


@dataclass(frozen=True, slots=True)
class ProblemList:
    """All problems, causes first."""

    problems: Sequence[Problem]
    checked_at: str
    """'' if no task-manager has ever checked. Then `has_receiver` is unknown."""
    has_receiver: bool
    """Whether the team's chat or a receiver in DTS_NOTIFY_URL gets problems."""
    silences: Sequence[SilenceDocument] = ()
    without_receiver: Sequence[str] = ()
    """In the list of some projects, those whose problems are sent to nobody."""

    def document(self) -> ProblemListDocument:
        problems = [problem.document() for problem in self.problems]
        document: ProblemListDocument = {
            "problems": problems,
            "checkedAt": self.checked_at or None,
            "hasReceiver": self.has_receiver,
            "silences": list(self.silences),
        }
        if self.without_receiver:
            document["withoutReceiver"] = list(self.without_receiver)
        return document

    @classmethod
    def of(cls, document: ProblemListDocument) -> Self:
        problems, silences = list(map(Problem.of, document["problems"])), document.get("silences", ())
        unheard = document.get("withoutReceiver", ())
        return cls(problems, document["checkedAt"] or "", document["hasReceiver"], silences, unheard)


def why_not_silenced(problem_id: str) -> str:
    """Return the error for an id that names no problem, and none that can be silenced before it begins."""
    kind = split_id(problem_id)[1].partition(":")[0]
    if kind == ProblemKind.STORE_DOWN:
        return "store-down can't be silenced, because silences are kept in the store"
    if kind not in list(ProblemKind):
        return f"{kind[:200]!r} is not a kind of problem; write an id like agent-lost:db1. `dts status` lists the ids"
    return (
        f"there is no problem {problem_id[:200]!r}; `dts status` lists the ids. To silence one before it begins, name "
        "an existing agent, schedule, job or secret, like agent-lost:db1. See `dts docs troubleshooting#silences`"
    )
