"""Checks the harmless claims of a scenario on a running system."""

from collections import Counter
from dataclasses import replace

from common.clock import SystemClock
from common.domain.errors import Unavailable
from common.domain.status import Status
from dts_tools.demo.engine.observer import ROLES, AttachedSystem
from dts_tools.demo.engine.player import ClaimFailed, ClaimOutcome, Player, QuietListener
from dts_tools.demo.engine.probe import SystemSize
from dts_tools.demo.engine.scenario import Beat, Claim, Scenario, without_claims
from dts_tools.demo.engine.snapshot import RegistrySnapshot, SystemSnapshot
from dts_tools.demo.terminal.reporters import BROKEN, HELD, UNKNOWN, ClaimResult, ResultReporter, Totals
from dts_tools.output.exit_codes import ExitCode


class Verifier(QuietListener):
    """Checks all harmless beats as a listener of the player. It continues after a false claim."""

    def __init__(
        self, there: AttachedSystem, scenario: Scenario, sheet: ResultReporter, prefix: str, patience: float
    ) -> None:
        self._there, self._sheet, self._prefix = there, sheet, prefix
        # On another machine, "its process is gone" would always look true.
        self._beats = scenario.harmless if there.world.home else scenario.from_afar
        if there.world.tap and not there.world.tap.counts_messages:
            self._beats = without_claims(self._beats, lambda probe: probe.counts_messages)
        self._patience = patience
        self._checks: list[ClaimResult] = []

    def run(self) -> ExitCode:
        """Return OK, FAILED if a claim is false, or USAGE if one could not be checked."""
        player = Player(self._there.world, self._there.observer, SystemClock(), self, patience=self._patience)
        size = _size_of(self._there.observer.look())
        for beat in self._beats:
            if not self._play(player, _resize(beat, size)):
                # The same reason would apply to all other claims.
                break
        total = self._total()
        self._sheet.total(total)
        return ExitCode.FAILED if total.broken else ExitCode.USAGE if total.unknown else ExitCode.OK

    def _play(self, player: Player, beat: Beat) -> bool:
        """Return whether to continue."""
        try:
            player.play_beat(beat)
        except ClaimFailed as broken:
            checked = self._judge(broken.outcome)
            self._write(checked)
            return checked.verdict == BROKEN
        except Unavailable as error:
            self._write(ClaimResult(beat, beat.claims[0], UNKNOWN, why=str(error)))
            return False
        return True

    def opened(self, beat: Beat) -> None:
        self._sheet.beat(beat)

    def doing(self, command: str, *, hurts: bool) -> None:
        self._sheet.asked(command)

    def judged(self, outcome: ClaimOutcome) -> None:
        if outcome.held:
            self._write(ClaimResult(outcome.beat, outcome.step, HELD, outcome))

    def _write(self, checked: ClaimResult) -> None:
        self._checks.append(checked)
        self._sheet.checked(checked)

    def _judge(self, outcome: ClaimOutcome) -> ClaimResult:
        """Report a claim that is false, or that could not be checked because no task can run."""
        why = _why_no_task_can_run(outcome.picture)
        return ClaimResult(outcome.beat, outcome.step, UNKNOWN if why else BROKEN, outcome, why)

    def _total(self) -> Totals:
        picture = self._there.observer.look()
        keys = self._there.names.keys
        return Totals(
            place=self._there.place,
            claims=sum(len(beat.claims) for beat in self._beats),
            held=sum(check.verdict == HELD for check in self._checks),
            broken=sum(check.verdict == BROKEN for check in self._checks),
            prefix=self._prefix,
            tasks=[task for task in picture.tasks if task.startswith(self._prefix)],
            waiting=self._ours(picture, keys.tasks_queue),
            letters=self._ours(picture, keys.dead_letters(keys.tasks_queue)),
        )

    def _ours(self, picture: SystemSnapshot, queue: str) -> int:
        return sum(self._prefix in message for message in picture.queues[queue].head) if queue in picture.queues else 0


def _size_of(picture: SystemSnapshot) -> SystemSize:
    """Count the processes that `dts up` started, or those that are registered if they are more.

    A dead or frozen process counts, so that a claim shows its absence. One that was stopped on purpose does not.
    """
    started = Counter(member.role for member in picture.members if member.role in ROLES and member.state != "stopped")
    registry = picture.registry or RegistrySnapshot()
    registered = {"agent": registry.agents, "scheduler": registry.schedulers, "manager": registry.managers}
    roles = {role: max(1, started[role], len(members)) for role, members in registered.items()}
    return SystemSize(roles, max(1, started.total(), len(registry.measured)))


def _resize(beat: Beat, size: SystemSize) -> Beat:
    """Return the beat with claims that expect a system of this size."""
    steps = list(beat.steps)
    for index, step in enumerate(steps):
        if isinstance(step, Claim) and step.probe.resized:
            steps[index] = replace(step, probe=step.probe.resized(size))
    return Beat(beat.id, *steps, look=beat.look, needs=beat.needs)


def _why_no_task_can_run(picture: SystemSnapshot) -> str:
    """Return why no task can run now, for example because there is no agent; '' if tasks can run."""
    if picture.away:
        return picture.away
    held = [lease for lease in picture.leases.values() if lease.fields]
    if not held:
        return "no agent holds a lease any more"
    slots = sum(int(lease.fields.get("slots") or 0) for lease in held)
    if picture.counts.get(Status.RUNNING, 0) >= slots:
        return f"all {slots} slots are used by other tasks"
    return ""
