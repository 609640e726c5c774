"""No scan blames an agent whose reports can't arrive."""

from collections.abc import Callable

import pytest

from common.domain.messages import CANT_SEND
from common.domain.status import Status
from common.process.service import Service
from stage2_zk.scheduler.scans.lost_agents import LostAgentScan
from stage2_zk.scheduler.scans.overdue import OverdueTaskScan
from stage2_zk.scheduler.scans.stuck import StuckTaskScan
from stage3_kafka.scheduler.blame import MARKER_RESEND_INTERVAL, PROBE_TTL, REQUIRED_ROUND_TRIPS, BusDelayCheck
from stage3_kafka.scheduler.scans.reconciliation import ReconciliationScan
from stage3_kafka.scheduler.scans.silent_agents import SilentAgentScan
from tests.stage2.test_scans import gone
from tests.stage3.conftest import BusLeaderHarness
from tests.stage3.test_manager import ManagerHarness, end, own


class StoppedAgent(ManagerHarness):
    """An agent had two tasks. It has sent the result of the first one and left, and no manager has read that yet."""

    def __init__(self, harness: BusLeaderHarness) -> None:
        super().__init__(harness)
        self.tasks = harness.given(2, running=True)
        self.tell(end(own(self.tasks[0])))
        gone(harness)
        harness.look()
        self.reports = BusDelayCheck(self.queue, self.store, harness.heartbeat_reader, "term-1", harness.clock)
        self._scan = LostAgentScan(
            self.store,
            harness.registry,
            harness.term,
            agents=harness.live.agents,
            without_pending_results=self.reports.without_pending_results,
        )

    def scan(self, after: float = 0) -> list[Status]:
        self.field.clock.ahead += after
        self.reports.step()
        self._scan.step()
        self.reports.step()
        return [self.field.task(task_id).status for task_id in self.tasks]


@pytest.fixture
def stopped(harness: BusLeaderHarness) -> StoppedAgent:
    return StoppedAgent(harness)


def test_a_task_whose_result_is_in_the_queue_does_not_run_again(stopped: StoppedAgent) -> None:
    assert stopped.scan() == stopped.scan(after=MARKER_RESEND_INTERVAL) == [Status.RUNNING] * 2
    stopped.manager.step()
    assert stopped.scan() == [Status.SUCCESS, Status.PENDING]
    assert stopped.store.last_applied()["agent-1"] == ("b", 1)


def test_a_lost_marker_is_sent_again(stopped: StoppedAgent) -> None:
    stopped.manager.step()
    stopped.scan()
    assert len(stopped.queue.take(10, 0)) == 1
    assert stopped.scan(after=MARKER_RESEND_INTERVAL) == [Status.SUCCESS, Status.RUNNING]
    stopped.manager.step()
    assert stopped.scan() == [Status.SUCCESS, Status.PENDING]


def test_an_earlier_marker_proves_nothing(stopped: StoppedAgent, harness: BusLeaderHarness) -> None:
    tasks = [harness.task(stopped.tasks[1])]
    stopped.scan()
    stopped.manager.step()
    stopped.reports.step()
    assert stopped.reports.without_pending_results(tasks) == tasks
    assert (
        BusDelayCheck(
            stopped.queue, stopped.store, harness.heartbeat_reader, "term-2", harness.clock
        ).without_pending_results(tasks)
        == []
    )
    harness.clock.ahead += PROBE_TTL
    assert stopped.reports.without_pending_results(tasks) == []


def test_no_time_limit_replaces_the_marker(stopped: StoppedAgent) -> None:
    for _ in range(30):
        assert stopped.scan(after=10) == [Status.RUNNING] * 2
    stopped.manager.step()
    assert stopped.scan() == [Status.SUCCESS, Status.PENDING]


def test_the_next_boot_may_still_have_a_result(stopped: StoppedAgent, harness: BusLeaderHarness) -> None:
    assert harness.leases.take("agent-1", "b2", 60, {})
    stopped.scan()
    stopped.manager.step()
    assert stopped.scan() == [Status.SUCCESS, Status.RUNNING]
    harness.beat(boot="b2", held=frozenset({(stopped.tasks[1], 1)}))
    assert stopped.scan() == [Status.SUCCESS, Status.RUNNING]
    harness.beat(held=frozenset())
    assert stopped.scan() == [Status.SUCCESS, Status.PENDING]


def suspecting(name: str, harness: BusLeaderHarness, check: BusDelayCheck) -> tuple[Service, Callable[[], bool]]:
    """Return a scan that has a reason to act against agent-1, and a function that says whether it has acted."""
    tasks = harness.given(running=name != "stuck")
    store = harness.store
    term = harness.term
    ask = check.without_bus_delay
    scans = {
        "overdue": OverdueTaskScan(store, term, grace=0, margin=-1e6, without_bus_delay=ask),
        "stuck": StuckTaskScan(store, harness.told, term, requeue_after=-1, without_bus_delay=ask),
        "missing": ReconciliationScan(
            store, harness.told, term, harness.heartbeat_reader, harness.clock, without_bus_delay=ask
        ),
        "silent": SilentAgentScan(
            store,
            term,
            harness.heartbeat_reader,
            agents=harness.live.agents,
            clock=harness.clock,
            without_bus_delay=ask,
        ),
    }
    return scans[
        name
    ], lambda: harness.statuses(tasks) == {Status.PENDING} or not harness.leases.renew("agent-1", "b", 60)


@pytest.mark.parametrize(
    ("name", "broken"),
    [
        *((name, "managers") for name in ("overdue", "stuck", "missing", "silent")),
        ("overdue", "sending"),
        ("silent", "sending"),
        ("silent", "heartbeats"),
    ],
)
def test_a_scan_acts_only_when_the_bus_has_worked_for_a_while(
    harness: BusLeaderHarness, name: str, broken: str
) -> None:
    bus = ManagerHarness(harness)
    check = BusDelayCheck(bus.queue, harness.store, harness.heartbeat_reader, "term-1", harness.clock)
    scan, has_acted = suspecting(name, harness, check)

    def run(rounds: int, without: str = "") -> None:
        for _ in range(rounds):
            harness.clock.ahead += MARKER_RESEND_INTERVAL
            harness.heard.echoes = without != "heartbeats"
            harness.beat("agent-2" if name == "silent" else "agent-1")
            # No other reason excuses an agent.
            harness.leases.set_unready("agent-1", "b", CANT_SEND if without == "sending" else "its disk is full")
            scan.step()
            check.step()
            if without != "managers":
                bus.hear(agent="agent-2")
            check.step()

    run(50, without=broken)
    run(REQUIRED_ROUND_TRIPS - 1)
    assert not has_acted()
    run(4 * REQUIRED_ROUND_TRIPS)
    assert has_acted()
