"""3.1: listen first."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace

from dts_tools.course.check_run import CheckRun
from dts_tools.course.expectations import Expectation
from dts_tools.course.kafka_proxy import KafkaProxy
from dts_tools.course.stage1.status import BINARY
from dts_tools.course.stage3.fake_scheduler import FakeScheduler, bus_of
from dts_tools.course.stage3.report import describe_end, reported, reported_success
from dts_tools.course.step import SourceRef, Step
from dts_tools.course.tasks import JournaledTask


def check(trial: CheckRun) -> None:
    """Send a task at the moment of registration, before and after a restart, and one for the earlier boot."""
    leader = FakeScheduler(trial)
    # An agent that registers in another thread would usually find the end of its topic in time, by luck.
    trial.kafka_cable = KafkaProxy(bus_of(trial).port)
    with _unanswered(trial, leader.registered()):
        trial.start()
        trial.expect("listed", leader.registered(), within=15)
        before = leader.boot()
        first = leader.assign(trial.task("first", "echo first"), before)
    trial.kafka_cable.release()
    # Don't look at the hash: from the next step on, agents don't write to it.
    trial.expect("first", trial.runs(first, 1), task=first.id)
    trial.kill()
    old = leader.assign(trial.task("old", "echo old"), before)
    with _unanswered(trial, leader.registered(but=before)):
        trial.start()
        trial.expect("back", leader.registered(but=before), within=15)
        after = leader.assign(trial.task("next", "echo next"), leader.boot())
    trial.expect("next", trial.runs(after, 1), task=after.id)
    # An agent that begins at the end of its topic has not received the old order. So it gets one that is late.
    late = leader.assign(trial.task("late", "echo late"), before)
    word = trial.word()
    both = [trial.task("one", "echo one"), trial.task("two", f"echo {word} $TASK_ATTEMPT")]
    leader.assign_all(both, leader.boot(), attempt=2)
    for task in both:
        trial.expect("several", trial.runs(task, 1), task=task.id)
    for task in (old, late):
        trial.expect("old", trial.runs(task, 0), within=0.1, task=task.id)
    trial.expect("once", trial.runs(first, 1), within=0.1, task=first.id)
    trial.expect("result", _result(trial, both[1], f"{word} 2\n"), task=both[1].id)
    binary = leader.assign(trial.task("binary", BINARY), leader.boot())
    trial.expect("binary", _stored_or_sent(trial.fields(binary, status="SUCCESS"), reported_success(trial, binary)))


def _result(trial: CheckRun, task: JournaledTask, output: str) -> Expectation:
    stored = trial.fields(task, status="SUCCESS", result=output)
    sent = reported(trial, task, "RUNNING", describe_end("SUCCESS", 0, output))
    return _stored_or_sent(stored, sent)


def _stored_or_sent(stored: Expectation, sent: Expectation) -> Expectation:
    """Expect the result of a task in its hash. From the next step on, agents report it instead."""

    def look() -> tuple[bool, str]:
        there, seen = stored.look()
        return there or sent.look()[0], seen

    return replace(stored, look=look)


@contextmanager
def _unanswered(trial: CheckRun, registered: Expectation) -> Iterator[None]:
    """Hold back ZooKeeper's answer to a registration until the end of the block, so that a task can be sent first."""
    trial.unanswered_while = registered
    try:
        yield
    finally:
        trial.unanswered_while = None


def show(trial: CheckRun) -> None:
    """An agent registers, and does not receive a task that is sent at once."""
    leader = FakeScheduler(trial)
    with _unanswered(trial, leader.registered()):
        trial.start()
        trial.await_(leader.registered(), within=15)
        task = leader.assign(trial.task("first", "echo first"), leader.boot())
    trial.ask("show.ask")
    trial.wait(2)
    trial.see(leader.registered())
    trial.see(trial.fields(task, status="SCHEDULED"))
    trial.tell("show.end")


SOURCE = SourceRef(
    "stage2_zk/agent/registration.py", first="for event in self._preconditions", last="self._registration ="
)
STEP = Step("listen", check, show, (SOURCE,))
