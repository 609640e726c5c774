"""The requests and answers between a joined agent and its server; see stage5_ops/agents/gateway/README.md.

Both sides use this module, so it imports neither Flask nor Redis. Every request is a POST of one JSON object. Unknown
fields are ignored. conversion.py converts between these models and the domain's types; errors.py has the refusals.
"""

import operator
from dataclasses import dataclass
from hashlib import sha256
from typing import Annotated, Any, Literal, Self, TypeVar

from pydantic import AfterValidator, BaseModel, ConfigDict, Field, StringConstraints, model_validator
from pydantic.alias_generators import to_camel

from common.domain.messages import ONLY_SUBTASKS
from common.domain.output import LAST_POSITION
from common.domain.parsing.names import TaskId, TypeName
from common.domain.progress import MAX_SECONDS_LEFT
from common.domain.result import LARGEST_VALUE, Reason
from common.domain.status import Status
from common.domain.task_limits import LARGEST_OUTPUT, LONGEST_WARNING, MOST_WARNINGS
from common.features.stage5.trust import REFUSE
from common.text.decoding import UNSAFE
from dts_client.checkpoints import LONGEST
from dts_client.task_rules import LONGEST_RETRY_AFTER
from stage5_ops.base.failing_services import FailingService
from stage5_ops.base.gaps import LONGEST_REPORT

PREFIX = "/agent/v1/"
LONGEST_WAIT = 25.0
"""The longest wait of a poll, in seconds. Many proxies cut connections that are silent for 30."""
MAX_BATCH = 200
"""The most attempts, ends or chunks in one list of a request."""
MAX_SLOTS = 10_000
MAX_HELD = 3 * MAX_SLOTS
"""The most attempts in each list of a heartbeat."""
MAX_BODY = 2 * 1_048_576
"""The largest body of `lease`, `renew`, `output` and `report`, in bytes."""
SMALL_BODY = 65_536
"""The largest body of all other requests."""
MAX_TEXT = 8192
"""The most characters in `error` and `result` of an end."""
MAX_DISK = 2**53
"""In bytes. Some network file systems report more."""
MAX_DISK_PATH = 500
NEEDS_PAGE = 50
"""How many needed tasks one answer describes."""
STOPPING = "it is stopping"
"""The `unready` of a stopping agent. The console raises no alarm.

It is a code of the protocol: released agents send exactly this, so it must not be reworded.
"""
WHILE_STOPPING = (STOPPING, ONLY_SUBTASKS)
"""Each `unready` that a stopping agent has."""
DRAINED = "drained-"
"""How the server begins the versions of desired states with `drain`. Agents need not know."""
WATCHED = "-watched"
"""How the server ends the versions of desired states with `watched`."""


def credential_hash(credential: str) -> str:
    """Return what the server stores of a credential: its SHA-256, in lower-case hex."""
    return sha256(credential.encode()).hexdigest()


def _one_line(text: str) -> str:
    return UNSAFE.sub(" ", text)


def _line(longest: int) -> tuple[StringConstraints, AfterValidator]:
    return StringConstraints(max_length=longest), AfterValidator(_one_line)


Word = Annotated[str, StringConstraints(pattern=r"^[A-Za-z0-9_][A-Za-z0-9._+$@:-]{0,63}$")]
Boot = Annotated[str, StringConstraints(pattern=r"^[A-Za-z0-9][A-Za-z0-9._-]{7,63}$")]
Count = Annotated[int, Field(ge=0, lt=2**53)]
Seconds = Annotated[float, Field(ge=0, le=1e10)]
Share = Annotated[float, Field(ge=0, le=1)]
Offset = Annotated[int, Field(ge=0, le=2 * LARGEST_OUTPUT)]


class Model(BaseModel):
    """A JSON object of the protocol. Read it with `model_validate_json`, write it with `encode`."""

    model_config = ConfigDict(
        strict=True,
        frozen=True,
        alias_generator=to_camel,
        validate_by_name=True,
        serialize_by_alias=True,
        allow_inf_nan=False,
        defer_build=True,
        hide_input_in_errors=True,
    )

    def encode(self) -> bytes:
        """Return it as JSON."""
        return self.model_dump_json().encode()


class AttemptId(Model):
    """An attempt of a task."""

    task_id: TaskId
    attempt: int = Field(ge=1, lt=2**31)


class JoinRequest(Model):
    """Enrolls an agent; the only request without a credential."""

    token: str = Field(max_length=1000, repr=False)
    agent: str = Field(max_length=200)
    credential_hash: str = Field(pattern=r"^[0-9a-f]{64}$")


class JoinAnswer(Model):
    """Who the agent is from now on."""

    agent: str
    labels: dict[str, str]


class Proof(Model):
    """How the processes of an attempt or a boot were ended; see common.domain.result.TerminationProof."""

    by: Annotated[str, *_line(40)]
    certain: bool = True
    signals: list[tuple[Word, Count]] = Field(default=[], max_length=100)
    seconds: Seconds | None = None
    after_kill: Seconds | None = None


class EndedBoot(Model):
    """An earlier boot of this agent, none of whose processes runs any more."""

    boot: Boot
    how: Literal["fence", "recovery", "reboot", "agent"] = "fence"
    proof: Proof | None = None
    """What the fence saw. If it is not `certain`, the boot does not count as ended."""


class AgentInfo(Model):
    """What an agent says about itself. Its id and labels are not among it."""

    slots: int = Field(ge=1, le=MAX_SLOTS)
    types: list[TypeName] = Field(min_length=1, max_length=100)
    fields: list[Word] = Field(default=[], max_length=200)
    users: list[Word] = Field(default=[], max_length=256)
    grace: float | None = Field(default=None, ge=0, le=300)
    weight: float = Field(default=1.0, ge=0.001, le=1000)
    host: Annotated[str, *_line(255)] = ""
    pid: Count = 0
    version: Annotated[str, *_line(64)] = ""
    untrusted: Word = REFUSE
    """The server treats a value that it does not know like `refuse`."""


class LeaseRequest(Model):
    """Takes the lease. The same boot may take it again after it has expired."""

    boot: Boot
    info: AgentInfo
    ended: list[EndedBoot] = Field(default=[], max_length=50)
    """The newest comes last."""
    spooled: list[TaskId] = Field(default=[], max_length=MAX_HELD, fail_fast=True)
    """The tasks whose results earlier boots left on disk, and that this boot is about to report."""
    lapsed: bool = False
    """Whether the boot before has ended because it lost its lease, and not by a crash."""
    unready: Annotated[str, *_line(1000)] = ""


class LeaseAnswer(Model):
    """Who the agent is, how long its lease lasts, and how often to renew it, in seconds."""

    agent: str
    labels: dict[str, str]
    seconds: float
    renew_every: float
    output_every: float
    """For how long output may wait at the agent, unless it is `watched`."""
    servers: list[str]
    """The URLs of all servers that have one."""


class Beat(Model):
    """A heartbeat; see common.domain.messages.Heartbeat."""

    number: Count
    running: int = Field(ge=0, le=MAX_HELD)
    free: int = Field(ge=0, le=MAX_SLOTS)
    waiting: list[AttemptId] = Field(max_length=MAX_HELD, fail_fast=True)
    held: list[AttemptId] = Field(max_length=MAX_HELD, fail_fast=True)
    cpu: Share = 0.0
    own: float = Field(default=0.0, ge=0, le=100_000)
    memory: Share = 0.0
    disk_free: int = Field(default=0, ge=0, le=MAX_DISK)
    disk_size: int = Field(default=0, ge=0, le=MAX_DISK)
    disk_path: Annotated[str, *_line(MAX_DISK_PATH)] = ""
    idle: Seconds = 0.0
    draining: bool = False


class RenewRequest(Model):
    """Extends the lease. `unready` says why the agent must get no tasks."""

    boot: Boot
    unready: Annotated[str, *_line(1000)] = ""
    heartbeat: Beat | None = None
    failing: list[FailingService] = Field(default=[], max_length=50)


class RenewAnswer(Model):
    """The lease was extended."""

    seconds: float
    renew_every: float
    output_every: float
    servers: list[str]


class ReleaseRequest(Model):
    """Ends the lease, after all tasks have ended and were reported."""

    boot: Boot
    ended: list[EndedBoot] = Field(default=[], max_length=50, exclude_if=operator.not_)
    """Only from a revoked agent: its boots of which no process is left. Their tasks are released at once."""


class ReleaseAnswer(Model):
    """The boot does not hold the lease any more."""


class PollRequest(Model):
    """Waits up to `wait` seconds while the desired state has this `version`, or asks for nothing new."""

    boot: Boot
    version: str = Field(default="", max_length=64)
    wait: float = Field(default=0.0, ge=0, le=LONGEST_WAIT)


class PollAnswer(Model):
    """The whole desired state of a boot."""

    version: str
    assigned: list[AttemptId]
    """Attempts that have not started, oldest first."""
    cancel: list[AttemptId]
    """Attempts that were cancelled, or don't belong to this boot any more."""
    drain: bool
    watched: bool = False
    """Whether somebody reads the log of one of its attempts, so that output should be sent at once."""


class Log(Model):
    """Bytes of output: as text, or in Base64."""

    log: str = ""
    log_base64: str | None = None


class ReportedProgress(Model):
    """See common.domain.progress.ProgressUpdate."""

    number: int = Field(ge=1, lt=2**31)
    text: str = Field(default="", max_length=LONGEST, pattern=r"^[^\n\x00]*$")
    seconds_left: int | None = Field(default=None, ge=0, le=MAX_SECONDS_LEFT)
    flaw: str = Field(default="", max_length=64)
    has_artifacts: bool | None = None
    started_over: bool = False


class Chunk(AttemptId, Log):
    """A part of an attempt's log, from byte `offset` on."""

    boot: Boot
    """The boot that ran the attempt; it can be an earlier one."""
    offset: Offset = 0
    progress: ReportedProgress | None = None


class TailChunk(Chunk):
    """Output for the live tail, from this `position` in all printed bytes on. `offset` is the length of the head."""

    position: int = Field(ge=0, le=LAST_POSITION)


class OutputRequest(Model):
    """Appends output of running attempts."""

    chunks: list[Chunk] = Field(max_length=MAX_BATCH)
    tails: list[TailChunk] = Field(default=[], max_length=MAX_BATCH)


class Stored(Model):
    """What became of a chunk."""

    answer: str
    """OK; GAP: it begins after `length`; FULL: the task's limit is reached; FENCED: it does not run in that boot."""
    length: int
    """How many bytes of the attempt's log are stored."""


class OutputAnswer(Model):
    """One answer for each chunk, in their order."""

    chunks: list[Stored]


class EndWarning(Model):
    """Something that an attempt has lost."""

    kind: Word
    message: Annotated[str, *_line(LONGEST_WARNING)]


class EndException(Model):
    """What a function raised."""

    type: str = Field(max_length=MAX_TEXT)
    message: str = Field(max_length=MAX_TEXT)
    traceback: str = Field(max_length=MAX_TEXT)


class EndRetryAfter(Model):
    """The earliest time of the next attempt: a wait, or a date in seconds since 1970."""

    seconds: float | None = Field(default=None, ge=0, le=LONGEST_RETRY_AFTER)
    at: Seconds | None = None


class End(Chunk):
    """The result of an attempt, with the rest of its output."""

    status: Literal["SUCCESS", "FAILED", "CANCELLED"]
    reason: Reason | None = None
    exit_code: int | None = Field(default=None, gt=-(2**32), lt=2**32)
    error: str = Field(default="", max_length=MAX_TEXT)
    result: str = Field(default="", max_length=MAX_TEXT)
    output_bytes: Count = 0
    returned_json: str = Field(default="", max_length=LARGEST_VALUE)
    gaps_json: str = Field(default="", max_length=LONGEST_REPORT)
    exception: EndException | None = None
    retryable: bool = True
    retry_after: EndRetryAfter | None = None
    has_artifacts: bool = False
    warnings: list[EndWarning] = Field(default_factory=list, max_length=MOST_WARNINGS)
    background_ended: Count = 0
    proof: Proof | None = None
    seconds: Seconds = 0.0

    @model_validator(mode="after")
    def _possible(self) -> Self:
        if self.reason in (Reason.EXPIRED, Reason.SKIPPED):
            raise ValueError(f"reason: {self.reason} is for tasks that never started")
        if self.status == Status.SUCCESS and self.reason:
            raise ValueError("reason: must be null for SUCCESS")
        return self


class StartRequest(Model):
    """Asks the start gate."""

    boot: Boot
    attempts: list[AttemptId] = Field(max_length=MAX_BATCH)
    confirm: bool = False
    """Whether they run already. The answers then come without tasks and secrets."""
    ends: list[End] = Field(default_factory=list, max_length=MAX_BATCH)
    """Results to store first, as in a ReportRequest."""

    @model_validator(mode="after")
    def _possible(self) -> Self:
        # Otherwise a short request could ask for 200 copies of a large task.
        if len(set(self.attempts)) < len(self.attempts):
            raise ValueError("attempts: names an attempt twice")
        if self.confirm and self.ends:
            raise ValueError("ends: must be empty with confirm")
        return self


class Grant(Model):
    """Whether an attempt may start."""

    answer: str
    """A value of common.domain.status.Answer. OK and SAME come with the task."""
    task: dict[str, Any] | None = None
    secret_values: dict[str, str] | None = Field(default=None, repr=False)
    """The values of the task's secrets, by their names."""


class Needed(Model):
    """How a needed task ended."""

    task_id: str
    name: str
    status: Status | None
    """None if the task was deleted."""
    exit_code: int | None
    returned_json: str
    has_output: bool
    large_value: bool = False
    masked: bool = False
    is_http_call: bool = False
    output_flaw: str = ""


class NeededOutputAnswer(Log):
    """Up to 1 MiB of a needed task's output."""

    complete: bool
    lost: int
    """In the last part: how many bytes were cut from the middle."""


class WholeNeeded(Needed):
    """How a needed task ended, with all that further requests would say about it."""

    output: NeededOutputAnswer | None = None
    """Its complete output, if it has any."""
    artifacts_attempt: int | None = None
    """The attempt whose files to fetch, if it has left any."""


class SharedNeeds(Model):
    """All needed tasks of the granted tasks with these ids."""

    task_ids: list[str]
    needs: list[WholeNeeded]


class StartAnswer(Model):
    """The answers of the start gate."""

    grants: list[Grant]
    """One for each attempt, in their order."""
    ends: list[str] | None = None
    """As in a ReportAnswer. None with `confirm`."""
    needed: list[SharedNeeds] = Field(default_factory=list)
    """For a task that is not listed, the agent asks with NEEDS."""


class ReportRequest(Model):
    """Stores results, and returns attempts that have not started."""

    boot: Boot
    """The boot that reports, and to which `returned` were assigned."""
    ends: list[End] = Field(default=[], max_length=MAX_BATCH)
    returned: list[AttemptId] = Field(default=[], max_length=MAX_BATCH)


class ReportAnswer(Model):
    """A value of common.domain.status.Answer for each. Every answer is final: don't report it again."""

    ends: list[str]
    returned: list[str]


class NeedsRequest(AttemptId):
    """Asks how the tasks ended that a running attempt needs."""

    boot: Boot
    first: Count = 0
    """The index in the task's `needs` at which the answer begins."""


class NeedsAnswer(Model):
    """Up to NEEDS_PAGE needed tasks."""

    needs: list[Needed]
    next: int | None
    """`first` of the next request; None after the last."""


class NeededOutputRequest(AttemptId):
    """Asks for the output of a task that a running attempt needs, from byte `offset` on."""

    boot: Boot
    need: TaskId
    offset: Offset = 0


Q = TypeVar("Q", bound=Model)
A = TypeVar("A", bound=Model)


@dataclass(frozen=True)
class Call[Q: Model, A: Model]:
    """One kind of request. All can be repeated safely."""

    name: str
    request: type[Q]
    answer: type[A]
    largest: int = SMALL_BODY

    @property
    def path(self) -> str:
        return PREFIX + self.name


JOIN = Call("join", JoinRequest, JoinAnswer)
LEASE = Call("lease", LeaseRequest, LeaseAnswer, MAX_BODY)
RENEW = Call("renew", RenewRequest, RenewAnswer, MAX_BODY)
RELEASE = Call("release", ReleaseRequest, ReleaseAnswer)
POLL = Call("poll", PollRequest, PollAnswer)
START = Call("start", StartRequest, StartAnswer)
OUTPUT = Call("output", OutputRequest, OutputAnswer, MAX_BODY)
REPORT = Call("report", ReportRequest, ReportAnswer, MAX_BODY)
NEEDS = Call("needs", NeedsRequest, NeedsAnswer)
NEEDED_OUTPUT = Call("needs/output", NeededOutputRequest, NeededOutputAnswer)
