"""3.1: listen first."""

from dataclasses import replace

from dts_tools.course.check_run import CheckRun
from dts_tools.course.expectations import Expectation
from dts_tools.course.stage3.fake_scheduler import FakeScheduler
from dts_tools.course.stage3.report import describe_end, reported
from dts_tools.course.step import SourceRef, Step
from dts_tools.course.tasks import JournaledTask

SLOW = 0.25
"""The delay of each answer of ZooKeeper, in seconds. So a task is sent before its agent has the answer."""


def check(trial: CheckRun) -> None:
    """Send a task at the moment of registration, before and after a restart, and one for the earlier boot."""
    trial.slowness = SLOW
    leader = FakeScheduler(trial)
    trial.start()
    trial.expect("listed", leader.registered(), within=15)
    before = leader.boot()
    first = _at_once(trial, leader, "first")
    # Don't look at the hash: from the next step on, agents don't write to it.
    trial.expect("first", trial.runs(first, 1), task=first.id)
    trial.kill()
    old = leader.assign(trial.task("old", "echo old"), before)
    trial.start()
    trial.expect("back", leader.registered(but=before), within=15)
    after = _at_once(trial, leader, "next")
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


def _result(trial: CheckRun, task: JournaledTask, output: str) -> Expectation:
    """Expect the result of a task in its hash. From the next step on, agents report it instead."""
    stored = trial.fields(task, status="SUCCESS", result=output)
    sent = reported(trial, task, "RUNNING", describe_end("SUCCESS", 0, output))

    def look() -> tuple[bool, str]:
        there, seen = stored.look()
        return there or sent.look()[0], seen

    return replace(stored, look=look)


def _at_once(trial: CheckRun, leader: FakeScheduler, name: str) -> JournaledTask:
    """Send a task to the agent before it gets ZooKeeper's answer to its registration."""
    line = trial.lines[leader.agent]
    line.cut()
    task = leader.assign(trial.task(name, f"echo {name}"), leader.boot())
    line.mend()
    return task


def show(trial: CheckRun) -> None:
    """An agent registers, and does not receive a task that is sent at once."""
    trial.slowness = SLOW
    leader = FakeScheduler(trial)
    trial.start()
    trial.await_(leader.registered(), within=15)
    task = _at_once(trial, leader, "first")
    trial.ask("show.ask")
    trial.wait(2)
    trial.see(leader.registered())
    trial.see(trial.fields(task, status="SCHEDULED"))
    trial.tell("show.end")


STEP = Step("listen", check, show, (SourceRef("stage3_kafka/agent/bus.py", "OrderListener"),))
