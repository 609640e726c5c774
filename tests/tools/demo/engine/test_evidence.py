"""A claim is about what happened at its moment, however slow the audience or the machine is."""

import threading
from collections.abc import Mapping
from itertools import chain, repeat

import pytest

from common.contracts import MemberInfo
from common.rpc.client import Providers
from dts_tools.demo.engine.actions import InjectFault, Push, Release
from dts_tools.demo.engine.api_actions import SubmitInBackground
from dts_tools.demo.engine.in_process import InProcessWorld
from dts_tools.demo.engine.player import ClaimFailed
from dts_tools.demo.engine.probe import Probe
from dts_tools.demo.engine.scenario import Beat, Claim, Disrupt, Do, Gap, Scenario
from dts_tools.demo.engine.worlds import IN_PROCESS, private_world
from dts_tools.demo.probes.members import member
from dts_tools.demo.probes.tasks import fields
from dts_tools.lab.stages import stage
from stage4_api.scenario import SCENARIO
from tests.tools.demo.engine.conftest import SHARING_A_PROCESS
from tests.tools.demo.engine.recording import RecordingAudience, player

pytestmark = pytest.mark.long


def _sees(*values: bool) -> Probe:
    """Return a probe that sees these values, and then always the last one."""
    seen = chain(values, repeat(values[-1]))
    return Probe(lambda _: next(seen), True, lambda _: "")


def test_what_is_true_too_briefly_too_late_or_unseen_does_not_count(inside: InProcessWorld) -> None:
    away = Disrupt(InjectFault("stop", "redis"))
    for steps in (
        [Claim("briefly", _sees(True, True, False), lasts=30)],
        [Claim("late", _sees(False, False, True), never=_sees(True))],
        [away, Gap("unseen", member("redis", "stopped"), fields("a", status="SUCCESS"), closed_by=2, patience=0)],
    ):
        with pytest.raises(ClaimFailed):
            player(inside, RecordingAudience()).play_beat(Beat("beat", *steps, look=()))


def test_a_held_task_runs_until_it_is_released(inside: InProcessWorld) -> None:
    beat = Beat(
        "held",
        Do(Push("a", "echo hi", held=True)),
        Claim("waits", fields("a", status="RUNNING"), lasts=0.3),
        Do(Release("a")),
        Claim("ends", fields("a", status="SUCCESS", result="hi\n")),
        look=(),
    )
    assert [one.held for one in player(inside, RecordingAudience()).play_beat(beat)] == [True, True]


@pytest.mark.timed
def test_a_task_still_runs_when_its_agent_is_stopped_after_a_pause(inside: InProcessWorld, scenario: Scenario) -> None:
    push, running, *rest = scenario.beats[-1].steps
    paused = Claim("paused", fields("goodbye", status="RUNNING"), lasts=2)
    outcomes = player(inside, RecordingAudience()).play_beat(Beat("last", push, running, paused, *rest, look=()))
    assert all(one.held for one in outcomes)


def test_processes_of_a_system_elsewhere_are_not_claimed_to_be_gone() -> None:
    near, far = (
        {f"{beat.id}.{claim.id}" for beat in beats for claim in beat.claims}
        for beats in (SCENARIO.harmless, SCENARIO.from_afar)
    )
    assert near - far == {"cancel.gone"}


def test_half_of_a_load_comes_after_the_fault() -> None:
    before, _, after = SubmitInBackground("t", "true", 3).around(InjectFault("kill", "leader"))
    assert [getattr(step.act, "tasks", ()) for step in (before, after)] == [["t-1"], ["t-2", "t-3"]]


@pytest.mark.timed
def test_stage_4_waits_for_an_api_that_finds_task_managers_late(monkeypatch: pytest.MonkeyPatch) -> None:
    changed = Providers._update_addresses
    with private_world(stage("4"), IN_PROCESS, {**SCENARIO.settings, **SHARING_A_PROCESS}) as world:
        assert isinstance(world, InProcessWorld)
        world.fault("stop", "api-1")

        def late(providers: Providers, members: Mapping[str, MemberInfo]) -> None:
            threading.Event().wait(2)
            changed(providers, members)

        # Only the API starts again, so the agents still find new task-managers at once.
        monkeypatch.setattr(Providers, "_update_addresses", late)
        world.fault("start", "api-1")
        beats = [beat for beat in SCENARIO.beats if beat.id in ("door", "gate")]
        assert all(one.held for one in player(world, RecordingAudience()).play(beats))
