"""1.1: take a task and run it."""

from dataclasses import replace

from dts_tools.course.check_run import CheckRun
from dts_tools.course.expectations import Expectation
from dts_tools.course.step import SourceRef, Step
from dts_tools.course.student_programs import CheckFailed
from dts_tools.course.tasks import JournaledTask

IDLE = 5.5
"""How long the queue is empty, in seconds. redis-py ends a BRPOP after 5 s, whatever its timeout."""


def check(trial: CheckRun) -> None:
    """Push tasks with random output. Before the third one, the queue is empty for a while."""
    trial.start()
    hello, stored = _echo(trial, "hello")
    once = trial.runs(hello, 1)
    # An agent that leaves the message in the list runs it again and again. That has a verdict of its own, below.
    trial.expect("ran", replace(once, look=lambda: (bool(hello.seen()), once.look()[1])))
    trial.expect("stored", stored)
    trial.expect("again", _echo(trial, "second")[1])
    if not trial.brief:
        trial.wait(IDLE)
        trial.expect("idle", _echo(trial, "late")[1])
    trial.expect("last", _echo(trial, "last")[1])
    lines = trial.push(trial.task("lines", "echo one; echo two"))
    trial.expect("lines", trial.fields(lines, result="one\ntwo\n"))
    trial.expect("taken", trial.length("queue:tasks", 0), within=1)
    _oldest_first(trial)


def _oldest_first(trial: CheckRun) -> None:
    """Push two tasks while the agent is busy. Raises CheckFailed if it takes the newer one first."""
    busy = trial.push(trial.task("busy", "echo 0", held=True))
    trial.expect("ran", trial.runs(busy, 1))
    older = trial.push(trial.task("older", "echo 1", held=True))
    newer = trial.push(trial.task("newer", "echo 2", held=True))
    busy.go_on()
    begun = replace(trial.runs(older, 1), look=lambda: (bool(older.seen() or newer.seen()), ""))
    trial.expect("ran", begun)
    # An agent that runs several tasks at once may start them in any order. So only the queue counts.
    if any(older.id in message for message in trial.redis.lrange("queue:tasks", 0, -1)):
        raise CheckFailed("oldest", older=older.id, newer=newer.id)


def _echo(trial: CheckRun, name: str) -> tuple[JournaledTask, Expectation]:
    """Push a task that prints a random word. Returns it with its expected hash."""
    word = trial.word()
    task = trial.push(trial.task(name, f"echo {word}"))
    return task, trial.fields(task, status="SUCCESS", result=f"{word}\n")


def show(trial: CheckRun) -> None:
    """A task is pushed, and no program runs it."""
    task = trial.push(trial.task("hello", "echo hello, world"))
    trial.ask("show.ask")
    trial.see(trial.length("queue:tasks", 1))
    trial.see(trial.nothing(task))
    trial.tell("show.end")


STEP = Step("take", check, show, (SourceRef("stage1_mvp/agent/runner.py", "execute"),))
