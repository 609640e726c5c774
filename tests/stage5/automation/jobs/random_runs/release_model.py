"""Says which commands a release may run, and which version each machine must have. It never reads the store."""

from dataclasses import dataclass, field
from typing import NamedTuple

from common.domain.status import Status
from tests.stage5.automation.jobs.random_runs.release_jobs import HANDLERS, Shape


class World(NamedTuple):
    """What a run takes when it begins."""

    machines: frozenset[str]
    """Those with the label."""
    off: frozenset[str]
    revision: int
    """That of the job `install`."""
    is_outdated: bool = False
    """That job has a newer revision."""


@dataclass(eq=False)
class Round:
    """A run from its start, or from its retry after an end, to its next end."""

    is_retry: bool = False
    had_turn: bool = False
    gave_up_in_line: bool = False
    disturbed: bool = False
    """Somebody has cancelled, rejected or retried a part of it."""
    retried_steps: set[str] = field(default_factory=set)
    """Those that somebody has named in a retry."""
    begun: set[str] = field(default_factory=set)
    work_has_failed: bool = False
    """A step has failed that is no handler."""


@dataclass(eq=False)
class Release:
    id: str
    number: int
    version: int
    revision_at_creation: int
    touched_in_line: bool = False
    """It had an ended task at its first turn. It may then keep the revision of its creation, with a warning."""
    round: Round = field(default_factory=Round)
    worlds: list[World] = field(default_factory=list)
    """The world at its turn. It has several if it was retried before any command had begun."""
    begun: set[str] = field(default_factory=set)
    revision: int = 0
    staged: set[str] = field(default_factory=set)
    """The parts of `staging` that have succeeded."""
    approved: bool = False
    unapproved: set[str] = field(default_factory=set)
    """The tasks that somebody has retried since its last approval."""
    added: set[str] = field(default_factory=set)
    """The machines of `dts retry --machine`."""
    to_undo: set[str] = field(default_factory=set)
    """The machines that it has changed, and has not rolled back."""
    undo_tried: set[str] = field(default_factory=set)
    installed: set[str] = field(default_factory=set)
    """The machines on which its last command was a successful deploy."""
    downgraded: set[str] = field(default_factory=set)


class Command(NamedTuple):
    release: Release
    step: str
    part: str
    task_ids: set[str]
    """Its own id, and that of the step around it."""
    machine: str
    job: str
    revision: int


class ReleaseModel:
    """Each method is an event. It raises AssertionError if dts must not let that happen."""

    def __init__(self, shape: Shape, world: World) -> None:
        self.shape = shape
        self.world = world
        self.open: list[Release] = []
        self.versions: dict[str, int] = {}
        """By machine, the version of the release that has last changed it."""

    def is_staged(self, release: Release) -> bool:
        parts = self.shape.parts if self.shape.names_job("staging") else ["install"]
        return not self.shape.staging or release.staged == set(parts)

    def pass_turn(self) -> None:
        waiting = sorted((run for run in self.open if not run.round.had_turn), key=lambda run: run.number)
        if self.shape.one_at_a_time:
            waiting = waiting[:1] if len(waiting) == len(self.open) else []
        for release in waiting:
            release.round.had_turn = True
            if not release.begun:
                release.worlds.append(self.world)
                if release.touched_in_line:
                    release.worlds.append(self.world._replace(revision=release.revision_at_creation, is_outdated=True))

    def retried(self, release: Release, step: str, task_ids: set[str]) -> None:
        if release in self.open:
            release.round.disturbed = True
            release.round.gave_up_in_line = False
        else:
            release.round = Round(is_retry=True)
            self.open.append(release)
        release.round.retried_steps.add(step)
        release.unapproved |= task_ids

    def asks(self, release: Release, step: str) -> None:
        assert not release.round.gave_up_in_line, "a run that never got its turn asks for an approval"
        assert release.round.had_turn, "a run asks for an approval before its turn"
        follows = step == "undo" and "deploy" in release.round.begun and not release.round.disturbed
        assert not follows, "a rollback asks for an approval of its own"

    def begins(self, command: Command) -> None:
        release = command.release
        assert not release.round.gave_up_in_line, "a run that never got its turn runs a command"
        assert release.round.had_turn, "a run does not wait for its turn"
        if command.job == "install":
            assert release.revision in (0, command.revision), "one run uses two revisions of a job"
            release.revision = command.revision
            release.worlds = [world for world in release.worlds if world.revision == command.revision]
            assert release.worlds, "a run does not use the revision of its beginning"
        if command.step in HANDLERS:
            self._check_handler(command)
        elif self.shape.approval and (command.step, self.shape.approval) != ("staging", "deploy"):
            assert release.approved, "nobody has approved the run"
            assert not release.unapproved & command.task_ids, "nobody has approved the retry"
        if command.step == "deploy":
            release.to_undo.add(command.machine)
            release.undo_tried.discard(command.machine)
        release.begun.add(command.step)
        release.round.begun.add(command.step)

    def _check_handler(self, command: Command) -> None:
        release = command.release
        place = self.shape.place(command.step)
        if command.step == "undo" and self.shape.undoes:
            assert release.begun.intersection(self.shape.undoes), "a rollback runs although its steps never began"
        elif place != "single":
            assert self._guarded_work_began(command), "a handler with onEach runs although its work never began"
        if place == "reached":
            assert command.machine in release.to_undo, "a rollback runs on a machine that was not reached"
        if command.step == "undo" and release.round.is_retry and "undo" not in release.round.retried_steps:
            assert release.round.begun.difference(HANDLERS), "a rollback runs after a retry in which nothing began"

    def _guarded_work_began(self, handler: Command) -> bool:
        release = handler.release
        if handler.step == "tidy" or self.shape.undo_needs_all:
            return bool(release.begun.difference(HANDLERS))
        # Without onEach, `staging` and `deploy` look exactly like a deploy and its check.
        stopped_in_staging = "staging" in release.begun and not self.is_staged(release)
        return "deploy" in release.begun or (self.shape.deploy != "each" and stopped_in_staging)

    def ends(self, command: Command, status: Status) -> None:
        release = command.release
        machine = command.machine
        if command.step == "staging" and status is Status.SUCCESS:
            release.staged.add(command.part)
        if command.step == "undo":
            release.undo_tried.add(machine)
            if status is Status.SUCCESS:
                release.to_undo.discard(machine)
        changes_version = command.step in ("deploy", "undo") and command.part == "install"
        if changes_version and self.shape.place(command.step) in ("each", "reached"):
            if self.versions.get(machine, 0) > release.version:
                release.downgraded.add(machine)
            self.versions[machine] = release.version
            release.installed.discard(machine)
            if command.step == "deploy" and status is Status.SUCCESS:
                release.installed.add(machine)

    def run_ends(self, release: Release, status: Status, warnings: list[str]) -> None:
        self.open.remove(release)
        if release.revision and all(world.is_outdated for world in release.worlds):
            assert _names(warnings, "older-revision", "deploy"), "a run begins with an older revision without a warning"
        for machine in release.downgraded:
            assert _names(warnings, "newer-run", machine), "a machine gets an older version without a warning"
        if status is Status.SUCCESS:
            assert "deploy" in release.begun, "a run succeeds without its work"
            if self.shape.deploy == "each":
                self._check_machines(release, warnings)
        elif release.round.work_has_failed and not release.round.disturbed:
            self._check_failure(release)

    def _check_machines(self, release: Release, warnings: list[str]) -> None:
        known = {machine for world in release.worlds for machine in world.machines} | release.added
        done = release.installed
        worlds = [world for world in release.worlds if (world.machines - world.off) | release.added == done]
        assert worlds, "a green run has not installed on the machines of its beginning"
        left_out = {machine for machine in known if _names(warnings, "agent-left-out", machine)}
        assert any(world.machines - done == left_out for world in worlds), "the warnings of left-out machines are wrong"

    def _check_failure(self, release: Release) -> None:
        begun = release.round.begun
        undo = self.shape.undo
        if undo == "reached" and "deploy" in begun and not release.to_undo - (self.world.machines - self.world.off):
            assert release.to_undo <= release.undo_tried, "a machine is not rolled back"
        named = {"staging", "deploy"} if self.shape.undo_needs_all else {"deploy"}
        named = set(self.shape.undoes) or named
        if (undo == "each" or self.shape.undoes) and undo != "reached" and named & begun and not release.round.is_retry:
            assert "undo" in begun, "a failed canary or deploy is not rolled back"
        may_run = release.round.had_turn and (release.approved or self.shape.approval != "job")
        is_alarm = undo == "single" and not self.shape.undoes
        if is_alarm and may_run and not (release.round.is_retry or release.round.gave_up_in_line):
            assert "undo" in begun, "an alarm does not run after a first failure"


def _names(warnings: list[str], kind: str, machine: str) -> bool:
    return any(text.startswith(kind) and machine in text for text in warnings)
