"""An agent counts as live if its registration and its lease have the same boot."""

import logging

import pytest

from common.contracts import MemberInfo
from common.domain.errors import Unavailable
from stage2_zk.scheduler.live_agents import REGISTRY_POLL_INTERVAL
from tests.stage2.conftest import LeaderHarness


def test_a_registered_agent_with_a_lease_is_live(harness: LeaderHarness) -> None:
    harness.agent("agent-1", slots=7, labels={"zone": "a"}, types=["SHELL", "SQL"])
    harness.look()
    (agent,) = harness.live.agents()
    assert (agent.agent, agent.boot, agent.slots) == ("agent-1", "b", 7)
    assert agent.labels == {"zone": "a", "dts.agent": "agent-1"}
    assert agent.types == {"SHELL", "SQL"}


def test_one_of_both_is_not_enough(harness: LeaderHarness) -> None:
    harness.registry.put("registered", {"boot": "b", "slots": 1})
    assert harness.leases.take("leased", "b", 60, {})
    harness.agent("other-boot")
    harness.registry.put("other-boot", {"boot": "next", "slots": 1})
    assert harness.look() == []


def test_a_change_that_the_watch_missed_is_found_by_a_regular_scan(harness: LeaderHarness) -> None:
    assert harness.look() == []
    assert harness.leases.take("agent-1", "b", 60, {})
    harness.registry.put("agent-1", {"boot": "b", "slots": 1}, tell=False)
    harness.clock.ahead += REGISTRY_POLL_INTERVAL
    assert harness.look() == ["agent-1"]


def test_invalid_data_in_the_registry_hides_no_agents_and_is_logged_once(
    harness: LeaderHarness, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level(logging.WARNING)
    garbage: dict[str, MemberInfo] = {
        "empty": {},
        "odd": {"boot": "b", "slots": "many"},
        "worse": {"boot": "b", "slots": 1, "labels": 5},
    }
    for name, info in garbage.items():
        assert harness.leases.take(name, "b", 60, {})
        harness.registry.put(name, info)
    harness.agent("agent-1")
    assert harness.look() == ["agent-1"]
    assert harness.look() == ["agent-1"]
    assert len(caplog.records) == 3


def test_after_closing_nothing_is_watched(harness: LeaderHarness) -> None:
    harness.look()
    assert len(harness.registry.watches) == 1
    harness.live.close()
    assert harness.registry.watches == []


def test_while_the_store_is_unavailable_each_call_fails(
    harness: LeaderHarness, monkeypatch: pytest.MonkeyPatch
) -> None:
    def away(_: object) -> None:
        raise Unavailable("away")

    monkeypatch.setattr(harness.live, "_read_leases", away)
    for _ in range(2):
        with pytest.raises(Unavailable):
            harness.live.step()
