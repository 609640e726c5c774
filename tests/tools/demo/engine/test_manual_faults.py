"""A demo survives the faults that people cause in the middle of a step, but does not hide a crash."""

from collections.abc import Sequence
from pathlib import Path

import pytest

from dts_tools.demo.engine.actions import Push
from dts_tools.demo.engine.in_process import InProcessWorld
from dts_tools.demo.engine.player import ClaimFailed, ClaimOutcome
from dts_tools.demo.engine.repair import manual_faults_of
from dts_tools.demo.engine.scenario import Beat, Claim, Do, Gap, Step
from dts_tools.demo.engine.worlds import World
from dts_tools.demo.probes.members import member
from dts_tools.demo.probes.tasks import fields
from dts_tools.lab.cluster.manual_faults import ManualFaults
from tests.tools.demo.engine.recording import RecordingAudience, player

pytestmark = pytest.mark.long

RUNS = Claim("runs", member("agent-1", "running"), within=0.1)


class Instructor(RecordingAudience):
    """Causes faults, like "kill agent-1", while the first claim is checked."""

    def __init__(self, world: World, *faults: str) -> None:
        super().__init__()
        self.world = world
        self.faults = list(faults)

    def cause(self, fault: str) -> None:
        kind, name = fault.split()
        state = next(found.state for found in self.world.members() if found.name == name)
        with manual_faults_of(self.world).recording(name, state):
            self.world.fault(kind, name)

    def play(self, *steps: Step) -> list[str]:
        playing = player(self.world, self)
        playing.allow(manual_faults_of(self.world))
        playing.play([Beat("beat", *steps, look=())])
        return [call for call in self.heard if not call.startswith(("opened", "doing", "closed"))]

    def awaiting(self, beat: Beat, step: Claim | Gap) -> None:
        while self.faults:
            self.cause(self.faults.pop(0))

    def interrupted(self) -> None:
        self.heard.append("paused")

    def mended(self, members: Sequence[str]) -> None:
        self.heard.append(f"mended {' '.join(members)}")

    def excused(self, outcome: ClaimOutcome) -> None:
        self.heard.append(f"excused {outcome.step.id}")


def test_a_claim_is_checked_again_after_the_repair(inside: InProcessWorld) -> None:
    instructor = Instructor(inside, "stop agent-1", "stop redis")
    assert instructor.play(RUNS) == ["paused", "mended agent-1 redis", "held runs"]


def test_a_fault_that_is_over_already_still_excuses_a_claim(inside: InProcessWorld) -> None:
    instructor = Instructor(inside, "stop agent-1", "start agent-1")
    spoiled = Claim("spoiled", fields("hello", attempt="1"), within=0.1)
    assert instructor.play(spoiled, RUNS) == ["paused", "mended agent-1", "excused spoiled", "held runs"]


def test_a_fault_before_the_first_step_is_repaired_without_a_pause(inside: InProcessWorld) -> None:
    instructor = Instructor(inside)
    instructor.cause("stop redis")
    ran = Claim("ran", fields("hello", status="SUCCESS"))
    assert instructor.play(Do(Push("hello", "echo hi")), ran) == ["mended redis", "held ran"]


def test_a_crash_that_nobody_caused_is_a_false_claim(inside: InProcessWorld) -> None:
    inside.fault("kill", "agent-1")
    with pytest.raises(ClaimFailed):
        Instructor(inside).play(RUNS)


def test_nothing_is_recorded_outside_a_demo(tmp_path: Path) -> None:
    with ManualFaults(tmp_path).recording("agent-1", "running"):
        assert not list(tmp_path.iterdir())
