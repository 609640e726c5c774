"""The demo of each stage is correct on real servers, including the listed gaps.

../replays/ plays the demos on fakeredis. `make docs` plays them in the profile `embedded` to record them, and
`.ci/run` fails if one of those fails.
"""

from collections.abc import Callable

import pytest

from dts_tools.demo.engine.player import ClaimFailed
from dts_tools.demo.engine.scenario import Claim, Gap
from dts_tools.demo.engine.worlds import private_world
from dts_tools.lab.stages import StageSpec, load_stages
from tests.support.shared_stage import stage_on_shared_servers
from tests.tools.demo.engine.recording import RecordingAudience, player

pytestmark = [pytest.mark.long, pytest.mark.timed]

HURTS_NO_SERVER = "4"
# tests/tools/demo/terminal/test_demo.py plays stage 1 on its server, which is the same in both profiles.
WITH_OWN_SERVERS = [
    number for number, spec in load_stages().items() if spec.scenario and number not in ("1", HURTS_NO_SERVER)
]


@pytest.mark.parametrize("profile", ["real"], indirect=True)
@pytest.mark.parametrize("number", WITH_OWN_SERVERS)
def test_all_claims_are_true_and_all_gaps_exist(number: str, profile: str) -> None:
    _check_lesson(load_stages()[number], profile)


def test_all_claims_of_a_lesson_that_hurts_no_server_are_true_on_shared_ones(
    plain_topics: Callable[[str], str],
) -> None:
    with stage_on_shared_servers(plain_topics, HURTS_NO_SERVER, plain=True) as spec:
        _check_lesson(spec, "real")


def _check_lesson(spec: StageSpec, profile: str) -> None:
    assert spec.scenario
    scenario = spec.scenario()
    listener = RecordingAudience()
    with private_world(spec, profile, scenario.settings) as world:
        beats = scenario.playable({member.role for member in world.members()})
        try:
            player(world, listener).play(beats)
        except ClaimFailed as error:
            # The logs are deleted with the system.
            error.add_note("\n".join(f"{one.name}: {line}" for one in world.members() for line in world.said(one.name)))
            raise
    found = [outcome.step for outcome in listener.outcomes if outcome.held]
    shown = {step.shows for step in found if isinstance(step, Claim)} - {""}
    gaping = {step.id: step.closed_by for step in found if isinstance(step, Gap)}
    assert shown == set(scenario.ledger.holds)
    assert gaping == dict(scenario.ledger.lacks)
