"""The tasks of an agent that is gone are taken back only after its last reports are stored."""

from collections.abc import Iterable

import pytest

from common.domain.errors import Unavailable
from common.domain.messages import StatusUpdate
from common.domain.status import Status
from stage2_zk.scheduler.scans.lost_agents import LostAgentScan
from stage3_kafka.scheduler.last_reports import FORGET_AFTER, GIVE_UP_AFTER, RESEND_AFTER, LastReports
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
        self.reports = LastReports(self.queue, self.store, "term-1", harness.clock)
        self._scan = LostAgentScan(
            self.store, harness.registry, harness.term, agents=harness.live.agents, settled=self.reports.settle
        )

    def scan(self, after: float = 0) -> list[Status]:
        self.field.clock.ahead += after
        self._scan.step()
        return [self.field.task(task_id).status for task_id in self.tasks]


@pytest.fixture
def stopped(harness: BusLeaderHarness) -> StoppedAgent:
    return StoppedAgent(harness)


def test_a_task_whose_result_is_in_the_queue_does_not_run_again(stopped: StoppedAgent) -> None:
    assert stopped.scan() == stopped.scan(after=RESEND_AFTER) == [Status.RUNNING] * 2
    stopped.manager.step()
    assert stopped.scan() == [Status.SUCCESS, Status.PENDING]
    assert stopped.store.last_applied()["agent-1"] == ("b", 1)


def test_a_lost_marker_is_sent_again(stopped: StoppedAgent) -> None:
    stopped.manager.step()
    stopped.scan()
    assert len(stopped.queue.take(10, 0)) == 1
    assert stopped.scan(after=RESEND_AFTER) == [Status.SUCCESS, Status.RUNNING]
    stopped.manager.step()
    assert stopped.scan() == [Status.SUCCESS, Status.PENDING]


def test_an_earlier_marker_proves_nothing(stopped: StoppedAgent, harness: BusLeaderHarness) -> None:
    tasks = [harness.task(stopped.tasks[1])]
    stopped.scan()
    stopped.manager.step()
    assert stopped.reports.settle(tasks) == tasks
    assert LastReports(stopped.queue, stopped.store, "term-2", harness.clock).settle(tasks) == []
    harness.clock.ahead += FORGET_AFTER
    assert stopped.reports.settle(tasks) == []


def test_without_the_bus_tasks_are_taken_back_after_a_while(
    stopped: StoppedAgent, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    def away(_: Iterable[StatusUpdate]) -> None:
        raise Unavailable("Kafka is away")

    monkeypatch.setattr(stopped.queue, "put", away)
    assert stopped.scan() == [Status.RUNNING] * 2
    assert stopped.scan(after=GIVE_UP_AFTER) == [Status.PENDING] * 2
    assert "Kafka is away" in caplog.text
    assert "no task-manager has read the last reports of agent-1" in caplog.text
