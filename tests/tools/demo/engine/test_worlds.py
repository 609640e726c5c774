"""The private system of a scenario leaves nothing behind."""

from contextlib import closing, nullcontext
from pathlib import Path

import pytest

from dts_tools.demo.engine.actions import InjectFault, Push
from dts_tools.demo.engine.in_process import InProcessWorld
from dts_tools.demo.engine.scenario import Beat, Claim, Disrupt, Do, Scenario
from dts_tools.demo.engine.task_processes import task_processes
from dts_tools.demo.engine.worlds import IN_PROCESS, AttachedWorld, private_world
from dts_tools.demo.probes.members import process
from dts_tools.lab.errors import NoSuchMember, NoSuchStage, WrongState
from dts_tools.lab.stages import SERVERS_ONLY, StageSpec
from tests.tools.demo.engine.conftest import LONG_LEASES
from tests.tools.demo.engine.recording import RecordingAudience, player

pytestmark = pytest.mark.long

HANG = Beat("hang", Do(Push("hang", "sleep 600")), Claim("runs", process("hang", 1, lives=True)), look=())


# With other servers, the same code removes the cluster.
@pytest.mark.parametrize("profile", [IN_PROCESS, "embedded"], indirect=True)
@pytest.mark.parametrize("victim", ["agent-1", "nobody"], ids=["killed at work", "an error at work"])
def test_nothing_is_left_after_the_block(
    spec: StageSpec, scenario: Scenario, profile: str, victim: str, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))
    with (
        pytest.raises(NoSuchMember) if victim == "nobody" else nullcontext(),
        private_world(spec, profile, {**scenario.settings, **LONG_LEASES}) as world,
    ):
        player(world, RecordingAudience()).play([HANG, Beat("kill", Disrupt(InjectFault("kill", victim)), look=())])
    assert list(tmp_path.iterdir()) == []
    assert task_processes(tmp_path) == []


def test_a_running_member_can_not_be_started_and_a_dead_one_not_killed(inside: InProcessWorld) -> None:
    with pytest.raises(WrongState, match="running"):
        inside.fault("start", "agent-1")
    inside.fault("kill", "agent-1")
    with pytest.raises(WrongState, match="dead"):
        inside.fault("kill", "agent-1")
    with pytest.raises(WrongState, match="only kill, stop, start"):
        inside.fault("melt", "agent-1")


def test_members_of_another_system_can_not_be_stopped(inside: InProcessWorld) -> None:
    with pytest.raises(WrongState, match="not ours"):
        AttachedWorld(inside.redis, "").fault("kill", "agent-1")


def test_a_stage_that_can_not_run_in_one_process_is_refused(spec: StageSpec) -> None:
    unfit = StageSpec(spec.number, spec.title, spec.members)
    with pytest.raises(NoSuchStage, match="one process"):
        InProcessWorld(unfit, {})
    with closing(InProcessWorld(SERVERS_ONLY, {})) as world:
        assert world.members()[0].name == "redis"
