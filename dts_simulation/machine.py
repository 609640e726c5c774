"""The machine of an agent: the commands of its tasks, and the fence, which kills them if the agent can't."""

import math
from collections.abc import Callable, Mapping
from dataclasses import replace
from functools import partial
from typing import Any

from greenlet import GreenletExit

from common.contracts import Output
from common.domain.result import Reason, Result, TerminationProof, failure, stopped_result, success
from common.domain.retry_time import RetryTime
from common.domain.task import Task
from dts_simulation.lists import item_fails, returned_by
from dts_simulation.rollouts import machine_fails
from dts_simulation.threads import WALL, Event, now, process
from dts_tools.doctor.history.records import JournalLine
from stage1_mvp.agent.running_tasks import CancelToken
from stage1_mvp.agent.safety.fence import TERMINATION_MEANS, KillResult
from stage1_mvp.agent.safety.fence_link import FenceLink


class WakingCancelToken(CancelToken):
    """A CancelToken that wakes the thread that waits for the command."""

    def __init__(self) -> None:
        super().__init__()
        self.wake: Callable[[], None] = lambda: None

    def set(self, reason: Reason) -> None:
        super().set(reason)
        self.wake()


class SimulatedCommand:
    """A running command of a task. It writes its start and end to a journal that the roles don't know."""

    def __init__(self, machine: Machine, task: Task, seconds: float, code: int) -> None:
        self.machine, self.task, self.code = machine, task, code
        self.alive, self.over = True, Event()
        self.pid = machine.next_pid()
        self.note("start")
        machine.on_start(self)
        now.loop.at(now.loop.now + seconds, self._end)

    def note(self, what: str) -> None:
        at = now.loop.now
        line = JournalLine(
            what, self.task.task_id, self.task.attempt, self.pid, at, WALL + at + now.ahead, self.machine.name
        )
        self.machine.journal.append(line)
        self.machine.on_change(self, what)

    def kill(self) -> None:
        """Kill it. It does not write its end to the journal."""
        if self.alive:
            self.alive, self.code = False, -9
            self.machine.killed.append(self.task)
            self.machine.on_change(self, "killed")
            self.over.set()

    def _end(self) -> None:
        if self.alive:
            self.alive = False
            self.note("end")
            self.machine.ended.append((now.loop.now, self.task.task_id, self.task.attempt))
            self.over.set()


class Machine:
    """The machine of one agent. `journal` is the journal of the whole run."""

    def __init__(self, name: str, journal: list[JournalLine]) -> None:
        self.name, self.journal = name, journal
        self.commands: list[SimulatedCommand] = []
        self.ended: list[tuple[float, str, int]] = []
        """For each command that ended by itself: the time, the task id and the attempt."""
        self.killed: list[Task] = []
        self.on_start: Callable[[SimulatedCommand], None] = lambda _: None
        self.on_change: Callable[[SimulatedCommand, str], None] = lambda *_: None
        """Called with "start", "end" or "killed"."""
        self.boots: dict[str, str] = {}
        """The records of boots: for each, the proof of its end, or ''."""
        self._pid = 100

    def next_pid(self) -> int:
        self._pid += 1
        return self._pid

    def kill(self, but: str = "") -> int:
        """Kill all commands except those of the boot `but`. Returns how many."""
        found = [command for command in self.commands if command.alive and command.task.boot != but]
        for command in found:
            command.kill()
        return len(found)

    def power_off(self, how: str = "reboot") -> None:
        """End all commands. Later boots find the proof `how`; with '' they find none."""
        self.kill()
        self.boots = {boot: proof or how for boot, proof in self.boots.items()}

    def kill_by_environment(self, mark: Mapping[str, str], spare: int = 0) -> int:
        """Kill the commands with this mark. Replaces common.executors.containment.orphans.kill_by_environment."""
        found = [command for command in self.commands if command.alive and _marked(command.task, mark)]
        for command in found:
            command.kill()
        return len(found)


def _marked(task: Task, mark: Mapping[str, str]) -> bool:
    own = {"TASK_ID": task.task_id, "TASK_ATTEMPT": str(task.attempt), "DTS_BOOT": task.boot}
    return mark.items() <= own.items()


class SimulatedExecutor:
    """The executor. The content of a task is "run SECONDS CODE", or "run SECONDS CODE FAILURES" if it succeeds after
    so many failures. With a further number, each failure is a RetryAfter of so many seconds.
    """

    def __init__(self, machine: Machine) -> None:
        self._machine = machine

    def run(self, task: Task, cancelled: Any, output: Output) -> Result:
        if process().dead:
            # The runner catches the exception that kills its thread, and takes the next task.
            raise GreenletExit
        seconds, code, *tries = str(task.spec.content).split()[1:]
        if item_fails(task) or machine_fails(task):
            code = "1"
        succeeds = bool(tries) and task.attempt > int(tries[0])
        command = SimulatedCommand(self._machine, task, float(seconds), 0 if succeeds else int(code))
        self._machine.commands.append(command)
        output.write(b"done\n")
        limit = now.loop.now + task.spec.timeout
        reason = self._watch(command, cancelled, limit)
        self._machine.commands.remove(command)
        if reason:
            return stopped_result(reason, -15, task.spec.timeout)
        if command.code < 0:
            return failure(Reason.SIGNAL, "ended by SIGKILL", exit_code=137)
        if command.code:
            retry_after = RetryTime(float(tries[1])) if len(tries) > 1 else None
            return replace(failure(Reason.EXIT_CODE, "exit code 1", exit_code=command.code), retry_after=retry_after)
        return replace(success(), returned_json=returned_by(task))

    def _watch(self, command: SimulatedCommand, cancelled: WakingCancelToken, limit: float) -> Reason | None:
        """Wait until the command ends, or stop it. Returns why it was stopped, or None."""
        loop = now.loop
        cancelled.wake = command.over.set
        if not cancelled.is_set():
            command.over.wait(limit - loop.now)
        if not command.alive:
            return None
        reason = Reason(cancelled.reason) if cancelled.is_set() else Reason.TIMEOUT
        if reason is not Reason.FENCED:
            # A command can take a while to stop.
            loop.sleep(loop.random.random() * 0.3)
        if command.alive:
            command.kill()
        return reason


class SimulatedFence(FenceLink):
    """The fence of one agent process. It follows the rules of the real one, and calls `cut` to kill the agent."""

    def __init__(self, machine: Machine, ended: KillResult | None, cut: Callable[[], None]) -> None:
        super().__init__(None, ended)
        self._machine, self._end_agent = machine, cut
        self.boot, self._deadline = "", math.inf
        self._agent, self._looks_at = process(), math.inf

    def send_boot_id(self, boot_id: str) -> None:
        self.boot = boot_id

    def send_deadline(self, deadline: float) -> None:
        self._deadline = deadline
        if deadline < self._looks_at:
            self._looks_at = deadline
            now.loop.at(max(deadline, now.loop.now), partial(self._check, deadline))

    def end_all(self) -> KillResult | None:
        """Kill the commands of the dead agent. Returns the proof for its next boot, or None if it had no boot."""
        count = self._machine.kill()
        proof = TerminationProof(TERMINATION_MEANS, certain=True, signals=(("KILL", count),) if count else ())
        return KillResult(self.boot, proof) if self.boot else None

    def _check(self, planned: float) -> None:
        if self._agent.dead or planned != self._looks_at:
            return
        self._looks_at = math.inf
        if now.loop.now >= self._deadline:
            self._end_agent()
        else:
            self.send_deadline(self._deadline)
