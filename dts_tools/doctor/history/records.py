"""The three records of a task: its history in the store, its own journal, and the client's log."""

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from common.domain.status import Status, Verb
from common.features.stage5.rates import Rate
from common.text.timestamps import to_seconds, to_seconds_or_zero

_LATE, _FILES = '"verb":"late"', '"verb":"files"'


@dataclass(frozen=True, slots=True)
class Entry:
    """An entry of a history. `at` is the store's time in seconds since 1970."""

    at: float
    verb: Verb
    before: Status | None
    """None if the task did not exist before."""
    after: Status
    attempt: int
    more: Mapping[str, Any]
    raw: str

    @classmethod
    def parse(cls, raw: str) -> Entry:
        """Read an entry. Raises ValueError if it is invalid."""
        try:
            content = json.loads(raw)
            before = Status(content["from"]) if content["from"] else None
            verb, after, attempt = Verb(content["verb"]), Status(content["to"]), int(content["attempt"])
            return cls(to_seconds(content["at"]), verb, before, after, attempt, content, raw)
        except (ValueError, KeyError, TypeError, AttributeError, RecursionError) as error:
            raise ValueError(f"an entry of its history is invalid: {error!r}") from error

    def __str__(self) -> str:
        return self.raw

    @property
    def flags(self) -> bool:
        """Whether it is the request to cancel a running task, or an open step of the server."""
        return self.verb is Verb.CANCEL and self.before is self.after and self.after in (Status.RUNNING, Status.PENDING)

    @property
    def opens(self) -> bool:
        """Whether it starts an attempt of a server step: one with `forEach`, or with a child run."""
        return self.verb is Verb.RESOLVE and bool(self.more.get("opened"))

    @property
    def boot(self) -> tuple[str, str]:
        """The agent and boot in the entry, or empty texts."""
        return str(self.more.get("agent", "")), str(self.more.get("boot", ""))


@dataclass(frozen=True, slots=True)
class LateMark:
    """The entry of a history that says that the task is late. It is no change, and can come in any status."""

    at: float
    raw: str


@dataclass(frozen=True, slots=True)
class StoredApproval:
    """The rule of a task that needs an approval."""

    within: float
    """After how many seconds a request expires."""
    scheduled_by: tuple[str, ...] = ()
    """Who has written its schedule, or has asked that for runs."""
    written_by: tuple[str, ...] = ()
    """Who wrote the jobs and the workflow of its run."""
    after: int | None = None
    """If its job added the rule or made it stricter while the task waited: the last attempt that needed no approval."""
    role: str = ""
    """The lowest role that may decide now."""


@dataclass(frozen=True, slots=True)
class Group:
    """The step that a task is one machine, shard or item of. A limit of 0 is none."""

    step: str
    created: float
    at_once: int = 0
    stop_after: int = 0
    waves: tuple[int, ...] = ()
    """With a list in `atOnce`: the number of the first task after each wave. `at_once` is for the remaining tasks."""

    def turn_of(self, task_id: str) -> tuple[int, int]:
        """Return how many of the first tasks must succeed before this one, and how many may then run together."""
        first = 0
        for end in self.waves:
            if int(task_id.rpartition(".")[2]) < end:
                return first, end - first
            first = end
        return first, self.at_once


@dataclass(frozen=True, slots=True)
class StoredTask:
    """The state of a task according to its hash."""

    status: Status
    attempt: int
    retries: int = 0
    request_id: str = ""
    agent: str = ""
    boot: str = ""
    due_at: str = ""
    waiting: str = ""
    """Why it waits, according to the leader; '' if unknown."""
    waits_for: str = ""
    """A task that it needs and that has not ended."""
    needs: tuple[str, ...] = ()
    linked: bool = False
    """Whether other tasks may need it."""
    limits: Mapping[str, int] = field(default_factory=dict)
    """Key -> how many tasks with this key can be with agents."""
    waits_at_least: float | None = None
    """With `onAgentLost: wait`: for how many seconds an attempt may run on any agent. Otherwise None."""
    wait_until: float = 0.0
    """With `onAgentLost: wait`: the bound of its last attempt, in seconds since 1970. Otherwise 0."""
    workflow: str = ""
    started_by: str = ""
    """Who started the run of a job that it belongs to."""
    approval: StoredApproval | None = None
    delivery: tuple[str, str] | None = None
    """If a webhook started it: the job, and the digest of the delivery."""
    max_lost: int = 0
    """Its own `maxLost`; 0 without one."""
    of_job: bool = field(default=False, kw_only=True)
    """Whether it is a task of a job, or descends from one."""
    late_after: float = 0.0
    late_at: float = 0.0
    """When it is late unless it has ended, in seconds since 1970; 0 if never."""
    job: str = ""
    revision: int = 0
    """The revision of its job that it runs."""
    trusted: bool = False
    input: str = ""
    """From which needed tasks it gets results (common.features.stage5.trust)."""
    created: float = 0.0
    """Its `createdAt`. For an item, that is the time of its workflow, and earlier than its history."""
    allows_failure: bool = False
    cause: str = ""
    """Why it was skipped; "ok" if its failure was allowed."""
    is_step: bool = False
    """Whether a task-manager resolves it."""
    on_server: bool = False
    """Whether it is a server step: one with `forEach`, or with a child run."""
    child: str = ""
    """The child run that it waits for."""
    phase: str = ""
    group: Group | None = None
    held: bool = False
    """Whether it waits for a slot in its group."""
    item_of: str = ""
    reached: str = ""
    """With `onEach: {reached: STEP}`: the task of STEP for the same machine."""
    follows: str = ""
    """The end of a run that has started it."""
    when: str = ""
    project: str = ""
    """It is empty for the project `default`."""
    ancestry: str = ""
    """Its path in a family of tasks that submit each other."""
    submitted_by: str = ""
    submitted_in: str = ""
    """The attempt of `submitted_by`. A step may lack it, because its workflow has it."""
    trusted_attempts: int = 0
    """How many attempts it had before an operator's files made it untrusted."""
    behind: str = field(default="", kw_only=True)
    """If runs must not overlap: the run that it waits for."""
    in_line_since: str = field(default="", kw_only=True)
    """If it is a whole run that must not overlap with others: since when it takes turns."""
    undoes_since: str = field(default="", kw_only=True)
    """For a rollback: when it has followed a retry."""
    undoes: str = field(default="", kw_only=True)
    """The steps in its `undoes`, with blanks between them."""
    progress_info: str = field(default="", kw_only=True)
    """Which attempt has stored its progress, and when, as JSON."""
    rates: Mapping[str, Rate] = field(default_factory=dict, kw_only=True)


@dataclass(frozen=True, slots=True)
class JournalLine:
    """A line of a journal: "start", "end", "overlap", "daemon", "checkpoint", "afresh", "called" or "answered"."""

    what: str
    task_id: str
    attempt: int
    pid: int = 0
    at: float = 0.0
    """Seconds since its machine was started."""
    wall: float = 0.0
    """Seconds since 1970; 0 if unknown."""
    host: str = ""

    def __str__(self) -> str:
        return f"journal: {self.what} {self.task_id} {self.attempt} {self.pid} {self.at:.2f} {self.wall:.2f}"


@dataclass(frozen=True, slots=True)
class ClientCall:
    """A line of a client's log: a request and its outcome."""

    op: str
    """submit or cancel."""
    outcome: str
    """ok, fail (it had no effect) or unknown."""
    task_id: str = ""
    """'' without an answer."""
    request_id: str = ""
    answer: str = ""
    """As in the client library: OK, SAME, REQUESTED …"""
    at: float = 0.0
    """When the request was sent, in seconds since 1970."""
    until: float = 0.0
    """When the answer arrived."""

    def __str__(self) -> str:
        content = f"{self.op} {self.request_id or self.task_id} {self.outcome} {self.answer}"
        return f"client: {content.strip()} {self.task_id} {self.at:.2f} {self.until:.2f}"


@dataclass(frozen=True, slots=True)
class TaskRecords:
    """All records of a task. `stored` is None if the task does not exist in the store."""

    task_id: str
    stored: StoredTask | None
    entries: Sequence[Entry] = ()
    unreadable: str = ""
    """Why its hash or history is invalid; '' if both are valid."""
    lines: Sequence[JournalLine] = ()
    """The lines of its journal, in order."""
    calls: Sequence[ClientCall] = field(default_factory=tuple)
    late_marks: Sequence[LateMark] = ()

    @property
    def created(self) -> float:
        """When it was submitted; 0 without a history. It tells apart tasks that had the same id at different times."""
        return self.entries[0].at if self.entries else 0.0

    @property
    def starts(self) -> list[JournalLine]:
        """The starts in its journal."""
        return [line for line in self.lines if line.what == "start"]

    def granted(self, attempt: int, verb: Verb) -> Entry | None:
        """Return the entry that assigned (ASSIGN) or started (START) the attempt."""
        return next((entry for entry in self.entries if (entry.verb, entry.attempt) == (verb, attempt)), None)


def entries_of(texts: Sequence[str] | Exception) -> list[Entry]:
    """Read the entries of a history, except late marks and new files. Raises ValueError if one is invalid."""
    if isinstance(texts, Exception):
        raise ValueError("its key is not a list")  # noqa: TRY004
    return [Entry.parse(text) for text in texts if _LATE not in text and _FILES not in text]


def late_marks_of(texts: Sequence[str] | Exception) -> list[LateMark]:
    """Read the late marks of a history. Raises ValueError if one is invalid."""
    found = [] if isinstance(texts, Exception) else [text for text in texts if _LATE in text]
    return [LateMark(to_seconds_or_zero(json.loads(text).get("at")), text) for text in found]
