"""The leader runs its services, the standby none. A scheduler in doubt stops at once."""

import threading
from collections.abc import Sequence

from common.clock import SystemClock
from common.domain.status import Answer
from common.domain.term import Term
from common.process.service import Service
from dts_tools.lab.until import until
from stage2_zk.scheduler.scheduler import Scheduler
from tests.support.fake_registry import FakeRegistry


class FakeLeaderService(Service):
    def __init__(self, term: Term) -> None:
        self.term = term
        self.steps = 0
        self.closed = False

    def step(self) -> float:
        assert not self.closed
        self.steps += 1
        return 0.005

    def close(self) -> None:
        self.closed = True


class SchedulerHarness:
    """A scheduler, and the leader services of each of its terms."""

    def __init__(self, registry: FakeRegistry, name: str) -> None:
        self.terms: list[FakeLeaderService] = []
        self.scheduler = Scheduler(registry, name, self.leader_services, SystemClock())
        self.scheduler.step()

    def leader_services(self, term: Term) -> Sequence[Service]:
        self.terms.append(FakeLeaderService(term))
        return self.terms[-1:]


def test_only_the_elected_scheduler_works() -> None:
    registry = FakeRegistry()
    first = SchedulerHarness(registry, "scheduler-1")
    until(lambda: first.terms and first.terms[0].steps > 3)
    second = SchedulerHarness(registry, "scheduler-2")

    assert second.terms == []

    first.scheduler.close()
    assert first.terms[0].closed
    until(lambda: second.terms and second.terms[0].steps > 3)
    assert second.terms[0].term.epoch > first.terms[0].term.epoch
    second.scheduler.close()


def test_a_leader_in_doubt_stops_and_stands_for_election_again() -> None:
    registry = FakeRegistry()
    harness = SchedulerHarness(registry, "scheduler-1")
    until(lambda: harness.terms and harness.terms[0].steps)
    assert registry.term

    registry.term.lost.set()

    until(lambda: len(harness.terms) == 2 and harness.terms[1].steps)
    assert harness.terms[0].closed
    harness.scheduler.close()


def test_a_leader_whose_commands_are_refused_resigns() -> None:
    registry = FakeRegistry()
    harness = SchedulerHarness(registry, "scheduler-1")
    until(lambda: harness.terms and harness.terms[0].steps)

    harness.terms[0].term.check([Answer.OK, Answer.FENCED])

    until(lambda: len(harness.terms) == 2)
    harness.scheduler.close()


def test_no_thread_is_left_after_a_term() -> None:
    before = set(threading.enumerate())
    registry = FakeRegistry()
    harness = SchedulerHarness(registry, "scheduler-1")
    until(lambda: harness.terms and harness.terms[0].steps)
    harness.scheduler.close()
    # Threads of earlier tests may end meanwhile.
    assert set(threading.enumerate()) <= before
