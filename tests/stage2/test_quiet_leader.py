"""A leader without tasks leaves the store alone, and wakes for each new task."""

from collections.abc import Iterator

import pytest

from common.domain.status import Status
from common.domain.task import Submission
from common.domain.term import Term
from common.process.service import ServiceHost
from common.process.settings import Settings
from common.startup.resources import Resources
from common.store.leases import Leases
from common.store.wakeup import WakeupSignal
from dts_tools.lab.until import until
from stage2_zk.scheduler.leader import Leader
from stage2_zk.scheduler.live_agents import GROUP
from tests.stage2.conftest import EPOCH, RecordingDispatch
from tests.support.servers import RedisServer


@pytest.fixture
def leader(redis_at: RedisServer, monkeypatch: pytest.MonkeyPatch) -> Iterator[Leader]:
    """A quiet leader with one agent."""
    monkeypatch.setattr("stage2_zk.scheduler.idle.QUIET_AFTER", 0.0)
    monkeypatch.setattr("stage2_zk.scheduler.batching.LONG_WAIT", 0.1)
    resources = Resources(Settings(), redis_at.client, "scheduler-1")
    Leases(resources.redis(), resources.keys).take("agent-1", "b", 600.0, {})
    resources.registry.register(GROUP, "agent-1", {"boot": "b", "slots": 1, "types": ["SHELL"]})
    leader = Leader(resources, RecordingDispatch())
    live = leader.live()
    host = ServiceHost(leader.duties(Term("scheduler-1", EPOCH), live), resources.clock)
    host.start()
    try:
        until(lambda: live.agents() and leader.activity.quiet())
        yield leader
    finally:
        host.abandon()
        host.stop()
        resources.close()


@pytest.mark.parametrize("delay", [0, 0.2])
def test_the_first_task_wakes_a_quiet_leader(leader: Leader, delay: float, monkeypatch: pytest.MonkeyPatch) -> None:
    look = leader.activity.look
    # Only a bell can end the quiet.
    monkeypatch.setattr(leader.activity, "look", lambda: not leader.activity.quiet() and look())
    leader.store.submit([Submission.of(content="true", delay=delay)], "test", leader.resources.ids)
    until(lambda: leader.store.counts()[Status.DISPATCHED] and not leader.activity.quiet())


@pytest.mark.parametrize("delay", [0, 0.2])
def test_a_quiet_leader_finds_a_task_whose_ring_was_lost(
    delay: float, monkeypatch: pytest.MonkeyPatch, request: pytest.FixtureRequest
) -> None:
    wait = WakeupSignal.wait
    monkeypatch.setattr(WakeupSignal, "wait", lambda bell, seconds: wait(bell, seconds) is None)
    leader = request.getfixturevalue("leader")
    leader.store.submit([Submission.of(content="true", delay=delay)], "test", leader.resources.ids)
    until(lambda: leader.store.counts()[Status.DISPATCHED], within=30)
