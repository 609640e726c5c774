"""The lesson of a stage: its steps (beats) in order, each with acts and with claims that are checked.

    Beat("push",
        Do(Push("hello", "echo hi")),
        Claim("runs", fields("hello", status="SUCCESS"), shows="pushed-task-runs"),
        look=(TASKS,),
    )

The texts are in one file per language, under `<beat>.title`, `<beat>.say`, `<beat>.<claim>` and `<beat>.<gap>`.
`dts demo` shows the beats, the tests repeat them, and `dts verify` checks those that do no harm.
"""

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from dts_tools.demo.engine.actions import Action, InjectFault
from dts_tools.demo.engine.probe import Probe

TASKS, QUEUES, AGENTS, PROCESSES, LOGS = "tasks", "queues", "agents", "processes", "logs"
SCHEDULERS, BUS, MANAGERS = "schedulers", "bus", "managers"
"""The panels that a beat can show."""
REAL_PROCESSES = "processes"
"""A value of `needs`: the beat only works if each role has its own process."""

WITHIN = 15.0
"""The time limit for a claim in seconds. It grows on a busy machine."""
IMMEDIATE_TIMEOUT = 0.7
"""The time limit for a claim that would also become true when a lease or a session expires, in seconds."""
A_WHILE = 0.5
"""For how many seconds a claim like "still runs" must stay true."""


@dataclass(frozen=True, slots=True)
class Do:
    """An act that does no harm, such as a push, or the restart of a stopped member."""

    act: Action


@dataclass(frozen=True, slots=True)
class Disrupt:
    """An act that causes a fault."""

    fault: InjectFault


@dataclass(frozen=True, slots=True)
class Claim:
    """A statement about the stage that is checked. `shows` is the guarantee in the ledger that it proves."""

    id: str
    probe: Probe
    shows: str = ""
    closes: str = ""
    """The gap of an earlier stage that this claim closes."""
    within: float = WITHIN
    pause: bool = False
    """Whether a demo waits after it, because the next act ends the state that it shows."""
    lasts: float = 0.0
    """For how many seconds it must stay true. A claim that something does not happen needs this."""
    never: Probe | None = None
    """The claim is false if this probe passes first."""
    waits_for_lease: bool = field(default=False, kw_only=True)
    """Whether it becomes true only when the lease of a lost member ends. A replay skips that wait."""


@dataclass(frozen=True, slots=True)
class Gap:
    """Something that this stage can't do: after `when` has passed, `missing` still fails.

    `id` is its id in the ledger. The stage `closed_by` has `missing` as a claim.
    """

    id: str
    when: Probe
    missing: Probe
    closed_by: int
    patience: float = 0.4
    """For how many seconds `missing` must fail."""
    within: float = WITHIN
    """The time limit for `when`, in seconds."""
    waits_for_lease: bool = field(default=False, kw_only=True)
    """Like that of a claim, for `when`."""


Step = Do | Disrupt | Claim | Gap


@dataclass(frozen=True, slots=True, init=False)
class Beat:
    """A step of the lesson.

    `dts verify` skips it if it is `private`, because it needs servers of its own. A beat that stops or starts members,
    or that has a gap, is always private.
    """

    id: str
    steps: Sequence[Step]
    look: Sequence[str]
    private: bool
    needs: str
    """The kind of server that it needs, or REAL_PROCESSES; '' if it works everywhere."""

    def __init__(
        self,
        id: str,  # noqa: A002
        *steps: Step,
        look: Sequence[str],
        private: bool = False,
        needs: str = "",
    ) -> None:
        hurts = any(
            isinstance(step, Disrupt | Gap) or isinstance(getattr(step, "act", None), InjectFault) for step in steps
        )
        for name, value in (
            ("id", id),
            ("steps", steps),
            ("look", look),
            ("private", private or hurts),
            ("needs", needs),
        ):
            object.__setattr__(self, name, value)

    @property
    def claims(self) -> Sequence[Claim]:
        return [step for step in self.steps if isinstance(step, Claim)]

    @property
    def gaps(self) -> Sequence[Gap]:
        return [step for step in self.steps if isinstance(step, Gap)]

    @property
    def needs_processes(self) -> bool:
        """Whether it works only if each role has its own process."""
        return self.needs == REAL_PROCESSES


@dataclass(frozen=True, slots=True)
class Guarantees:
    """The guarantees and gaps of a stage, by id. Their texts are in the catalogues (`ledger.<id>`)."""

    holds: Sequence[str]
    lacks: Mapping[str, int]
    """Each gap with the stage that closes it."""


@dataclass(frozen=True, slots=True)
class Scenario:
    """The lesson of a stage."""

    beats: Sequence[Beat]
    ledger: Guarantees
    texts: str
    """The package with its texts, in one `<language>.toml` per language."""
    settings: Mapping[str, str] = field(default_factory=dict)
    """Settings (DTS_*) with shorter times than in production."""
    next_commands: Sequence[str] = ()
    """Commands to try after the demo."""

    def __iter__(self) -> Iterator[Beat]:
        return iter(self.beats)

    def playable(self, servers: Collection[str]) -> Sequence[Beat]:
        """Return the beats that work with these kinds of servers."""
        return [beat for beat in self.beats if beat.needs in ("", REAL_PROCESSES, *servers)]

    @property
    def in_process(self) -> Sequence[Beat]:
        """Return the beats that work if everything runs in one process."""
        return [beat for beat in self.playable(("redis",)) if not beat.needs_processes]

    @property
    def harmless(self) -> Sequence[Beat]:
        """Return the beats that do no harm on a system that others use."""
        return [beat for beat in self.beats if not beat.private]

    @property
    def from_afar(self) -> Sequence[Beat]:
        """Return the harmless beats without the claims about processes and log files, for a system elsewhere."""
        return without_claims(self.harmless, lambda probe: probe.nearby)


def without_claims(beats: Sequence[Beat], unfit: Callable[[Probe], bool]) -> Sequence[Beat]:
    """Return the beats without the claims whose probes can't be used."""
    return [
        Beat(
            beat.id,
            *(step for step in beat.steps if not (isinstance(step, Claim) and unfit(step.probe))),
            look=beat.look,
            needs=beat.needs,
        )
        for beat in beats
    ]
