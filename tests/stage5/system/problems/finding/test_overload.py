"""The server gets more work than it can do."""

import pytest

from stage5_ops.agents.presence.store import Presence
from tests.stage5.system.problems.finding.conftest import Watched

pytestmark = pytest.mark.long


def test_an_overload_is_a_problem_only_while_it_lasts(system: Watched) -> None:
    redis = system.store.redis
    gateway = system.store.keys.joined("gateway")
    presence = Presence(redis, system.store.keys)
    presence.overloaded()
    assert system.problems() == []
    redis.hincrby(gateway, "overloadedSince", -60_000)
    presence.overloaded()
    assert system.problems() == ["overloaded"]
    redis.hincrby(gateway, "overloaded", -30_000)
    assert system.problems() == []
    presence.overloaded()
    assert system.problems() == [], "a new overload begins"


def test_a_slow_task_manager_does_not_blame_a_store_that_answers(system: Watched) -> None:
    system.cluster["health"] = [{"name": "registry", "kind": "Redis", "ok": False, "why": "no answer"}]
    assert system.problems() == []
