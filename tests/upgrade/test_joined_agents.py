"""A scheduler of release 0.3.0 would take the tasks of joined agents right after an outage, and give them none."""

import pytest

from dts_tools.lab.until import until
from tests.stage5.agents.joined.by_hand import AgentByHand
from tests.stage5.roles import WITHIN, Roles
from tests.upgrade.conftest import SourceOf

pytestmark = pytest.mark.long


def test_a_joined_agent_waits_for_the_upgrade_and_then_no_old_process_starts(
    system: Roles, source_of: SourceOf
) -> None:
    old = source_of("0.3.0")
    system.start("manager-1", "api-1")
    system.start("scheduler-1", source=old)
    agent = AgentByHand(system, "db1")
    refused = agent.lease()
    assert refused["status"] == 503
    assert "of an earlier stage or release: scheduler scheduler-1. Replace them." in refused["detail"]

    system.restart("scheduler-1")
    system.ask("POST", "/tasks", {"content": "true"})
    assert agent.finish(agent.start_next()) == "OK"
    system.start("scheduler-2", "manager-2", source=old, logs="version 0.3.0 lacks: joined-agents")
    until(lambda: "scheduler-2" not in system.dts("redis", "HKEYS", "features:processes").stdout, WITHIN)
