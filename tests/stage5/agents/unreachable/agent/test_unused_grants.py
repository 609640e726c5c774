"""A `wait` attempt that the store has granted, and that its agent did not start, does not stay RUNNING."""

from collections.abc import Sequence
from typing import Any

import pytest

from common.domain.attempt import Attempt
from common.domain.errors import Unavailable
from common.domain.result import Reason
from common.domain.status import Answer
from common.store.assign import Assignment
from stage1_mvp.agent.store_report import StoreReport
from stage2_zk.agent.inbox import AssignedAttempts, AssignedInbox
from stage5_ops.agents.unreachable.agent.unused_grants import PATIENCE, UnusedGrants
from tests.stage2.conftest import EPOCH
from tests.stage5.agents.unreachable.waiting import Outage

pytestmark = pytest.mark.long


class Agent:
    """The inbox of db1, with the order for one `wait` attempt."""

    def __init__(self, outage: Outage) -> None:
        self._outage, self.assigned, self.loses_answers = outage, AssignedAttempts("db1", "b"), False
        self.held: set[Attempt] = set()
        (task_id,) = outage.submit(on_agent_lost="wait")
        outage.store.assign([Assignment(task_id, "db1", "b", 4)], "leader", EPOCH)
        self.attempt, report = Attempt(task_id, 1, "db1", "b"), StoreReport(outage.store, "db1")
        self.grants = UnusedGrants(self._ask, self.assigned, lambda: self.held, outage.clock)
        self.grants.reporting(report)
        self._inbox = AssignedInbox(self.assigned, self.grants.start, report)
        self.order()

    def order(self) -> None:
        self.assigned.add([self.attempt[:2]])

    def starts(self) -> bool:
        return bool(self._inbox.take(1, 0))

    def miss_the_grant(self) -> None:
        self.loses_answers = True
        with pytest.raises(Unavailable):
            self.starts()
        self.loses_answers = False

    def ask_without_a_lease(self) -> None:
        self._outage.cut_off()
        assert not self.starts()
        self._outage.boot("b")

    def late_request(self) -> Answer:
        return self._outage.store.confirm([self.attempt], "db1", "b")[0]

    def status_after(self, seconds: float) -> str:
        self._outage.clock.ahead += seconds
        self.grants.step()
        return self._outage.task(self.attempt.task_id).status

    def _ask(self, attempts: Sequence[Attempt], agent: str, boot: str) -> Sequence[tuple[Answer, dict[str, Any]]]:
        answers = self._outage.store.request_grants(attempts, agent, boot)
        if self.loses_answers:
            raise Unavailable("no answer")
        return answers


@pytest.fixture
def agent(outage: Outage) -> Agent:
    return Agent(outage)


def test_a_refusal_overtakes_the_request_that_is_granted(agent: Agent, outage: Outage) -> None:
    agent.ask_without_a_lease()
    assert agent.late_request() is Answer.OK
    assert agent.status_after(PATIENCE) == "PENDING"
    task = outage.task(agent.attempt.task_id)
    assert (task.failures, task.lost, outage.last_entry(task)["reason"]) == (0, 0, Reason.FENCED)


def test_a_request_that_is_later_still_is_not_granted(agent: Agent) -> None:
    agent.ask_without_a_lease()
    assert agent.status_after(PATIENCE) == "PENDING"
    assert agent.late_request() is Answer.STALE_STATE


def test_the_grant_is_lost_and_the_next_request_is_refused(agent: Agent) -> None:
    agent.miss_the_grant()
    agent.ask_without_a_lease()
    assert agent.status_after(PATIENCE) == "PENDING"


def test_the_grant_is_lost_and_the_agent_is_drained(agent: Agent) -> None:
    agent.miss_the_grant()
    agent.assigned.release_waiting()
    assert agent.status_after(PATIENCE) == "PENDING"


def test_the_grant_is_lost_and_the_task_is_cancelled(agent: Agent, outage: Outage) -> None:
    agent.miss_the_grant()
    assert outage.store.cancel([agent.attempt.task_id], "ann") == [Answer.REQUESTED]
    agent.assigned.remove([agent.attempt[:2]])
    assert agent.status_after(PATIENCE) == "CANCELLED"


def test_an_attempt_that_still_waits_starts_however_late(agent: Agent) -> None:
    agent.miss_the_grant()
    assert agent.status_after(10 * PATIENCE) == "RUNNING"
    assert agent.starts()
    assert agent.status_after(10 * PATIENCE) == "RUNNING"


def test_a_dispatch_that_is_repeated_in_time_starts_the_same_attempt(agent: Agent) -> None:
    agent.ask_without_a_lease()
    assert agent.status_after(0) == "SCHEDULED"
    agent.order()
    assert agent.starts()
    assert agent.status_after(PATIENCE) == "RUNNING"


def test_an_attempt_does_not_start_while_its_report_is_on_its_way(agent: Agent) -> None:
    agent.ask_without_a_lease()
    assert agent.assigned.release_unknown([agent.attempt]) == [agent.attempt]
    agent.order()
    assert not agent.starts()


def test_an_attempt_that_has_run_for_too_long_to_be_remembered_is_not_given_back(agent: Agent) -> None:
    assert agent.late_request() is Answer.OK
    agent.held = {agent.attempt}
    agent.ask_without_a_lease()
    assert agent.status_after(PATIENCE) == "RUNNING"
