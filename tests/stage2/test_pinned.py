"""Tasks that only one agent may run: they fail when it is lost, and not while it restarts."""

import json

from common.features.queries.overview import AGENT_LABEL
from common.store.assign import Deferral
from stage2_zk.scheduler.scans.pinned import GRACE_PERIOD, PinnedTaskScan
from tests.stage2.conftest import EPOCH, LeaderHarness


def test_a_task_fails_when_the_only_agent_for_it_is_lost(harness: LeaderHarness) -> None:
    harness.agent("agent-1")
    harness.look()
    ours, other = (harness.submit(labels={AGENT_LABEL: name})[0] for name in ("agent-1", "agent-2"))
    pinned = PinnedTaskScan(harness.store, harness.term, agents=harness.live.agents, clock=harness.clock)
    why = json.dumps({"because": "can't be placed: no agent is there"})
    harness.store.defer([Deferral(task_id, why, 60) for task_id in (ours, other)], "leader", EPOCH)
    pinned.step()
    assert harness.task(other).status == "PENDING"
    harness.clock.ahead += GRACE_PERIOD
    pinned.step()
    ended = harness.task(other)
    assert ended.result
    assert (ended.status, ended.result.reason) == ("FAILED", "AGENT_LOST")
    assert "agent-2" in ended.result.error
    assert harness.task(ours).status == "PENDING"


def test_a_task_waits_for_a_running_agent_that_the_registry_misses(harness: LeaderHarness) -> None:
    harness.agent("agent-1")
    (task_id,) = harness.submit(labels={AGENT_LABEL: "agent-1"})
    pinned = PinnedTaskScan(harness.store, harness.term, agents=list, clock=harness.clock, grace_period=0)
    why = json.dumps({"because": "can't be placed: no agent is there"})
    harness.store.defer([Deferral(task_id, why, 60)], "leader", EPOCH)
    pinned.step()
    assert harness.task(task_id).status == "PENDING"
    harness.redis.delete(harness.keys.agent("agent-1"))
    pinned.step()
    assert harness.task(task_id).status == "FAILED"


def test_a_task_of_a_rollout_fails_when_its_agent_has_lost_the_label(harness: LeaderHarness) -> None:
    harness.agent("agent-1")
    harness.look()
    rollout, plain = (harness.submit(labels={AGENT_LABEL: "agent-1", "role": "web"})[0] for _ in range(2))
    harness.store.redis.hset(harness.store.keys.task(rollout), "inRollout", "1")
    pinned = PinnedTaskScan(harness.store, harness.term, agents=harness.live.agents, clock=harness.clock)
    harness.assigner.step()
    pinned.step()
    harness.clock.ahead += GRACE_PERIOD
    pinned.step()
    result = harness.task(rollout).result
    assert result
    assert result.error == "only agent-1 with role=web could run it, and that is gone"
    assert harness.task(plain).status == "PENDING"


def test_a_pinned_task_goes_to_its_agent(harness: LeaderHarness) -> None:
    for name in ("agent-1", "agent-2", "agent-3"):
        harness.agent(name)
    harness.look()
    (task_id,) = harness.submit(labels={AGENT_LABEL: "agent-2"})
    harness.assigner.step()
    assert harness.task(task_id).agent == "agent-2"
