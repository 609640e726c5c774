"""Plays a scenario on a system: carries out its acts, and checks its claims."""

import math
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Protocol

from common.clock import Clock
from common.domain.errors import DtsError
from dts_tools.demo.engine.actions import Action
from dts_tools.demo.engine.observer import Observer
from dts_tools.demo.engine.probe import Probe
from dts_tools.demo.engine.repair import Repair, has_recovered
from dts_tools.demo.engine.scenario import IMMEDIATE_TIMEOUT, Beat, Claim, Disrupt, Do, Gap, Step
from dts_tools.demo.engine.slow_machine import wait_until
from dts_tools.demo.engine.snapshot import SystemSnapshot
from dts_tools.demo.engine.worlds import World
from dts_tools.lab.cluster.manual_faults import ManualFaults
from dts_tools.lab.until import WaitTimeout, until

DISTURBED = 5.0
"""The time limit for the other claims of a beat after one was excused, in seconds."""
RECOVERY = 30.0
"""How long to wait for the system after a repair, in seconds."""
TERMS = ("old", "new", "term")
"""The names of the values in a claim's text that are leaders' terms."""


@dataclass(frozen=True, slots=True)
class ClaimOutcome:
    """The result of a claim or gap."""

    beat: Beat
    step: Claim | Gap
    held: bool
    expected: Any
    seen: Any
    command: str
    seconds: float
    picture: SystemSnapshot
    about: Mapping[str, object] = field(default_factory=dict)
    """Values for its text."""

    @property
    def values(self) -> Mapping[str, object]:
        """The same with terms counted from 1, as a demo shows them."""
        return {
            name: self.picture.term(value) if name in TERMS and isinstance(value, int) and value else value
            for name, value in self.about.items()
        }

    @property
    def pauses(self) -> bool:
        """Whether a demo waits now."""
        return self.held and isinstance(self.step, Claim) and self.step.pause


class ClaimFailed(DtsError):
    """A claim is false. `outcome` has the details."""

    def __init__(self, outcome: ClaimOutcome) -> None:
        super().__init__(
            f"{outcome.beat.id}.{outcome.step.id}: expected {outcome.expected!r}, seen {outcome.seen!r} "
            f"after {outcome.seconds:.1f} s; {outcome.command}"
        )
        self.outcome = outcome


class ScenarioListener(Protocol):
    """Gets the progress of a scenario. Called by the player's thread."""

    def opened(self, beat: Beat) -> None: ...

    def doing(self, command: str, *, hurts: bool) -> None: ...

    def awaiting(self, beat: Beat, step: Claim | Gap) -> None: ...

    def saw(self, picture: SystemSnapshot) -> None: ...

    def judged(self, outcome: ClaimOutcome) -> None:
        """May wait for a key if the outcome `pauses`."""
        ...

    def closed(self, beat: Beat) -> None:
        """Called after a beat without false claims. May wait for a key."""
        ...

    def interrupted(self) -> None:
        """Called after a manual fault in the middle of a beat, before it is undone. May wait for a key."""
        ...

    def mended(self, members: Sequence[str]) -> None:
        """Called after members that somebody had killed, frozen or started by hand were restored."""
        ...

    def excused(self, outcome: ClaimOutcome) -> None:
        """Called instead of `judged` for a claim that is false after somebody changed the system by hand."""
        ...


class QuietListener:
    """A ScenarioListener that ignores everything. A subclass overrides the methods that it needs."""

    def opened(self, beat: Beat) -> None: ...

    def doing(self, command: str, *, hurts: bool) -> None: ...

    def awaiting(self, beat: Beat, step: Claim | Gap) -> None: ...

    def saw(self, picture: SystemSnapshot) -> None: ...

    def judged(self, outcome: ClaimOutcome) -> None: ...

    def closed(self, beat: Beat) -> None: ...

    def interrupted(self) -> None: ...

    def mended(self, members: Sequence[str]) -> None: ...

    def excused(self, outcome: ClaimOutcome) -> None: ...


class Player:
    """Plays beats one after the other in the calling thread."""

    def __init__(
        self, world: World, observer: Observer, clock: Clock, audience: ScenarioListener, *, patience: float = math.inf
    ) -> None:
        """`patience` is an upper limit in seconds for each claim."""
        self._world, self._observer, self._clock, self._audience = world, observer, clock, audience
        self._patience = patience
        self._names = observer.names
        self._repair = Repair(world, None)
        self._disturbed = False
        self._excused = False
        self.skip_wait_for_leases: Callable[[float], float] = lambda _: 0.0
        """Skips at most so many seconds towards the end of lost members' leases, and returns how many."""

    def allow(self, manual: ManualFaults) -> None:
        """Pause at each of these faults, then undo it and continue. Call it before `play`."""
        self._repair = Repair(self._world, manual)

    def play(self, beats: Sequence[Beat]) -> list[ClaimOutcome]:
        """Play all beats. Raises ClaimFailed at the first false claim, and DtsError if an act fails."""
        return [outcome for beat in beats for outcome in self.play_beat(beat)]

    def play_beat(self, beat: Beat) -> list[ClaimOutcome]:
        """Play one beat. Raises the same errors as `play`."""
        self._excused = False
        # The page allows faults before the first step too.
        self._restore({})
        self._audience.opened(beat)
        outcomes = [outcome for step in beat.steps if (outcome := self._step(beat, step))]
        before = self._repair.states()
        self._audience.closed(beat)
        self._restore(before)
        return outcomes

    def _restore(self, before: Mapping[str, str]) -> None:
        """Restore members that somebody changed by hand, because the next steps need them."""
        if changed := self._repair.restore(before):
            self._disturbed = True
            self._excused = False
            self._audience.mended(changed)
            self._await(has_recovered, RECOVERY)

    def _pause_for_manual_faults(self) -> None:
        while self._repair.is_due:
            before = self._repair.states()
            self._audience.interrupted()
            self._restore(before)

    def _step(self, beat: Beat, step: Step) -> ClaimOutcome | None:
        self._pause_for_manual_faults()
        if isinstance(step, Do):
            if command := step.act.command(self._names):
                self._audience.doing(command, hurts=False)
            self._perform(step.act)
            return None
        if isinstance(step, Disrupt):
            before = self._repair.states()
            self._audience.doing(step.fault.command(self._names), hurts=True)
            self._restore(before)
            self._perform(step.fault)
            return None
        outcome = self._check(beat, step)
        if self._disturbed and not outcome.held:
            self._excused = True
            self._audience.excused(outcome)
            return outcome
        before = self._repair.states() if outcome.pauses else {}
        self._audience.judged(outcome)
        if not outcome.held:
            raise ClaimFailed(outcome)
        if before:
            self._restore(before)
        return outcome

    def _perform(self, act: Action) -> None:
        """Carry out an act, and repeat it if a manual fault made it fail."""
        self._pause_for_manual_faults()
        try:
            act.perform(self._world, self._names)
        except DtsError, WaitTimeout:
            if self._repair.is_due:
                self._perform(act)
            elif not self._disturbed:
                raise

    def _check(self, beat: Beat, step: Claim | Gap) -> ClaimOutcome:
        """Check a claim or gap, and begin again after each manual fault."""
        while True:
            self._audience.awaiting(beat, step)
            outcome = self._claim(beat, step) if isinstance(step, Claim) else self._gap(beat, step)
            if not self._repair.is_due:
                return outcome
            self._pause_for_manual_faults()

    def _claim(self, beat: Beat, claim: Claim) -> ClaimOutcome:
        begun = self._clock.monotonic()
        probe, never = claim.probe, claim.never
        held, picture = self._await(
            lambda now: probe.passes(now) or bool(never and never.passes(now)),
            self._skip_wait(claim),
            exact=claim.within <= IMMEDIATE_TIMEOUT,
        )
        held = held and probe.passes(picture)
        if held and claim.lasts:
            held, picture = self._stays_true(probe, picture, claim.lasts)
        return self._outcome(beat, claim, claim.probe, picture, begun, held=held)

    def _skip_wait(self, step: Claim | Gap) -> float:
        """Skip the wait for a lease, if the step has one. Returns what is left of its time limit, in seconds."""
        skipped = self.skip_wait_for_leases(step.within) if step.waits_for_lease else 0.0
        return step.within - skipped

    def _stays_true(self, probe: Probe, first: SystemSnapshot, seconds: float) -> tuple[bool, SystemSnapshot]:
        def is_complete(picture: SystemSnapshot) -> bool:
            # If Redis or the registry misses one look, that proves nothing.
            lacks_registry = first.registry and not picture.registry
            return probe.readable(picture) and not lacks_registry

        ended, last = self._await(lambda now: is_complete(now) and not probe.passes(now), seconds, exact=True)
        return not ended, last if is_complete(last) else first

    def _gap(self, beat: Beat, gap: Gap) -> ClaimOutcome:
        begun = self._clock.monotonic()
        held, picture = self._await(gap.when.passes, self._skip_wait(gap))
        if not held:
            return self._outcome(beat, gap, gap.when, picture, begun, held=False)
        closed, picture = self._await(gap.missing.passes, gap.patience, exact=True)
        return self._outcome(beat, gap, gap.missing, picture, begun, held=not closed and gap.missing.readable(picture))

    def _await(
        self, passes: Callable[[SystemSnapshot], bool], within: float, *, exact: bool = False
    ) -> tuple[bool, SystemSnapshot]:
        """Wait until a picture passes. A manual fault also ends the wait, and makes the result meaningless.

        `within` grows on a busy machine, unless it is `exact` because it is part of what is claimed.
        """
        picture = SystemSnapshot(self._names)
        if self._excused:
            within = min(within, DISTURBED)

        def holds() -> bool:
            nonlocal picture
            picture = self._observer.look()
            self._audience.saw(picture)
            return self._repair.is_due or passes(picture)

        wait = until if exact else wait_until
        try:
            wait(holds, min(within, self._patience))
        except WaitTimeout:
            return False, picture
        return True, picture

    def _outcome(
        self, beat: Beat, step: Claim | Gap, probe: Probe, picture: SystemSnapshot, begun: float, *, held: bool
    ) -> ClaimOutcome:
        return ClaimOutcome(
            beat,
            step,
            held,
            probe.expect,
            probe.seen(picture),
            probe.ask(self._names),
            self._clock.monotonic() - begun,
            picture,
            probe.about(picture),
        )
