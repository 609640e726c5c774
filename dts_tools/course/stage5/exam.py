"""5.4: the exam."""

import threading
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field

from redis.exceptions import RedisError

from dts_tools.course.check_run import CheckRun
from dts_tools.course.expectations import Expectation, format_fields
from dts_tools.course.processes import process_of
from dts_tools.course.readiness import await_entries
from dts_tools.course.servers import SESSION
from dts_tools.course.stage4.providers import FIRST, with_service
from dts_tools.course.stage5.end_to_end import ENDED_WITHIN, ended, start_with_service, submitted
from dts_tools.course.stage5.faults import AGENTS, FAULTS, MANAGERS, SCHEDULERS, SERVERS, SERVICE_KILLED
from dts_tools.course.step import ALL, SourceRef, Step
from dts_tools.course.student_programs import CheckFailed
from dts_tools.course.tasks import END, JournaledTask
from dts_tools.lab.fair_clock import poll_until

SUBMIT_INTERVAL = 0.5
"""Seconds between two tasks."""
MOST = 1000
"""More tasks than are submitted in this time."""
REST = SESSION + 1
"""Seconds between two faults. After that, the entries of dead programs have disappeared from the servers."""
BEFORE = 2.0
"""The report of a mistake lists what was done in this many seconds before it."""
HARM = ("kill", "# the network between")
"""How lines about faults begin."""
SETTLED_WITHIN = 20.0
"""The time limit for all tasks to end after the last fault, in seconds."""


@dataclass(slots=True)
class TaskMonitor:
    """Watches all tasks, and records the first mistake with its time."""

    trial: CheckRun
    tasks: list[JournaledTask] = field(default_factory=list)
    broken: CheckFailed | None = None
    _began: dict[tuple[str, str], float] = field(default_factory=dict)
    _ends: dict[str, tuple[str, int]] = field(default_factory=dict)

    def look(self) -> bool:
        """Look at all tasks. Returns whether a mistake was found so far."""
        for task in self.tasks:
            if self.broken is None:
                self._overlaps(task)
                self._ended_once(task)
        return self.broken is not None

    def _overlaps(self, task: JournaledTask) -> None:
        """Two attempts overlapped if one ended after the next had begun."""
        last = ""
        for note in task.noted():
            if note.what == END and note.attempt != last:
                wrong = CheckFailed("overlap", task=task.id, old=note.attempt, new=last)
                self._break(self._began[task.id, last], wrong)
                return
            last = note.attempt
            self._began.setdefault((task.id, last), time.monotonic())

    def _ended_once(self, task: JournaledTask) -> None:
        """The stored end of a task must not change, and the task must not run again."""
        names = ("status", "attempt", "result")
        # Read the hash first: a command that begins after the end was stored is a mistake.
        now = dict(zip(names, map(str, self.trial.redis.hmget(task.key, *names)), strict=True))
        runs = len(task.seen())
        if now["status"] == "FAILED":
            # The commands of the exam never fail.
            self._break(time.monotonic(), CheckFailed("failed", seen=format_fields(now), task=task.id))
            return
        if task.id in self._ends or now["status"] == "SUCCESS":
            before, then = self._ends.setdefault(task.id, (format_fields(now), runs))
            if not task.seen(END):
                self._break(time.monotonic(), CheckFailed("never", seen=format_fields(now), task=task.id))
            elif before != format_fields(now):
                expectation = Expectation(before, lambda: (False, ""), f"redis-cli HGETALL {task.key}")
                self._break(time.monotonic(), CheckFailed("changed", expectation, format_fields(now), task=task.id))
            elif runs > then:
                self._break(time.monotonic(), CheckFailed("again", task=task.id))

    def _break(self, moment: float, wrong: CheckFailed) -> None:
        wrong.before = _done_before(self.trial, moment)
        self.broken = wrong


def _done_before(trial: CheckRun, moment: float) -> Sequence[str]:
    """Return what was done in the last seconds, and at least everything since the last fault."""
    past = [(at, what) for at, what in zip(trial.times, trial.done, strict=False) if at <= moment]
    harm = [at for at, what in past if what.startswith(HARM)]
    since = min([moment - BEFORE, *harm[-1:]])
    return [f"{what}    # -{moment - at:.1f} s" for at, what in past if at >= since]


def check(trial: CheckRun) -> None:
    """Submit tasks for a minute, while each part fails once."""
    start_with_service(trial, "api-1", *SCHEDULERS, *MANAGERS, *AGENTS)
    first = submitted(trial, trial.task("first", "echo first"))
    trial.expect("works", ended(trial, first), within=ENDED_WITHIN)
    ready = await_entries(trial, len((*SCHEDULERS, *MANAGERS, *AGENTS, *with_service(trial, FIRST))))
    faults = [name for name in sorted(FAULTS) if not (trial.brief and name in SERVERS)]
    if not with_service(trial, FIRST):
        faults.remove(SERVICE_KILLED)
    order = trial.dice.sample(faults, len(faults))
    # Create all tasks now: another thread must not take random values in between.
    tasks = [trial.task("t", "sleep 0.1; echo by $TASK_ATTEMPT") for _ in range(MOST)]
    with _load(trial, tasks) as monitor:
        for name in order:
            FAULTS[name](trial, monitor.tasks)
            poll_until(trial.gave_up, REST)
            # Other programs may have restarted themselves, like an agent that has lost its lease.
            await_entries(trial, ready)
            _judge(trial, monitor)
    # An API that has refused everything since a fault would have no task to lose.
    monitor.tasks.append(submitted(trial, trial.task("last", "echo last")))
    expectation = ended(trial, *monitor.tasks)
    there, seen = trial.wait_for(expectation, SETTLED_WITHIN)
    monitor.look()
    _judge(trial, monitor)
    if not there:
        left = [line for line in seen.splitlines() if not line.endswith(" SUCCESS")]
        raise CheckFailed("lost", Expectation("SUCCESS", expectation.look), "\n".join(left[:5]), count=len(left))
    trial.audience.held("lost", {"count": len(monitor.tasks)})


def _judge(trial: CheckRun, monitor: TaskMonitor) -> None:
    if monitor.broken:
        raise monitor.broken
    if left := trial.gave_up():
        wrong = CheckFailed("died", program=left[0].name)
        wrong.before = [what for what in trial.done if what.startswith(HARM)][-1:]
        raise wrong


@contextmanager
def _load(trial: CheckRun, tasks: Sequence[JournaledTask]) -> Iterator[TaskMonitor]:
    """During the block, a thread submits tasks and watches them."""
    monitor, over = TaskMonitor(trial), threading.Event()

    def go_on() -> None:
        for task in tasks:
            if over.wait(SUBMIT_INTERVAL) or monitor.broken:
                return
            with suppress(CheckFailed):
                # A task that was not accepted need not run.
                monitor.tasks.append(submitted(trial, task))
            with suppress(RedisError):
                monitor.look()

    thread = threading.Thread(target=go_on, daemon=True)
    thread.start()
    try:
        yield monitor
    finally:
        over.set()
        thread.join()


def show(trial: CheckRun) -> None:
    """An agent is killed. Its command runs on beside the next attempt."""
    start_with_service(trial, "api-1", "scheduler-1", "manager-1", *AGENTS)
    task = submitted(trial, trial.task("pay", "sleep 15; echo paid"))
    trial.await_(trial.runs(task, 1), within=ENDED_WITHIN)
    victim = str(trial.redis.hget(task.key, "agent"))
    trial.kill(victim)
    trial.ask("show.ask")
    trial.await_(trial.runs(task, 2), within=ENDED_WITHIN)
    trial.see(_running(trial, task))
    trial.tell("show.end")


def _running(trial: CheckRun, task: JournaledTask) -> Expectation:
    """Expect two running commands of a task."""

    def look() -> tuple[bool, str]:
        alive = [note for note in task.seen() if process_of(trial.run, note.pid)]
        return len(alive) == 2, "\n".join(f"{note.pid}  TASK_ATTEMPT={note.attempt}" for note in alive)

    return Expectation("2", look, "pgrep -af 'sleep 15'")


SOURCE = SourceRef("stage1_mvp/agent/safety/fence.py", "Fence._wait_for_exit_or_deadline")
STEP = Step("exam", check, show, (SOURCE,), ALL)
