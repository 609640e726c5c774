"""FakeAgent: sends reports to the managers, like an agent of stage 3."""

from dataclasses import dataclass

from common.domain.attempt import Attempt, FinishedAttempt, LogChunk
from common.domain.messages import StartedAttempt, StatusUpdate, Update
from common.domain.result import exit_result, success
from dts_tools.course.check_run import CheckRun
from dts_tools.course.shell_commands import send_command
from dts_tools.course.stage3.fake_scheduler import bus_of, compact
from dts_tools.course.tasks import JournaledTask


@dataclass(slots=True)
class FakeAgent:
    """Sends the reports of one agent."""

    trial: CheckRun
    boot: str
    agent: str = "agent-1"
    number: int = 0

    def began(self, task: JournaledTask, attempt: int = 1) -> None:
        """Report that an attempt has begun."""
        self._send(StartedAttempt(self._of(task, attempt), 0.0))

    def ended(self, *tasks: JournaledTask, output: str, attempt: int = 1) -> None:
        """Report in one message that attempts have succeeded."""
        self._send(*(self._end(self._of(task, attempt), output) for task in tasks))

    def failed(self, task: JournaledTask, code: int, output: str) -> None:
        """Report that the command of a first attempt has ended with this exit code."""
        attempt, result = self._of(task, 1), exit_result(code).with_output(output, len(output.encode()))
        self._send(FinishedAttempt(attempt, result, LogChunk(attempt, 0, output)))

    def raw(self, message: bytes) -> None:
        """Send these bytes as a message."""
        self.trial.did(send_command("task-status-update-topic", message))
        bus_of(self.trial).report(message)

    def _send(self, *updates: Update) -> None:
        self.number += 1
        message = StatusUpdate(self.agent, self.boot, self.number, updates).encode()
        self.raw(compact(message).encode())

    def _of(self, task: JournaledTask, attempt: int) -> Attempt:
        return Attempt(task.id, attempt, self.agent, self.boot)

    @staticmethod
    def _end(attempt: Attempt, output: str) -> FinishedAttempt:
        return FinishedAttempt(attempt, success(output, len(output.encode())), LogChunk(attempt, 0, output))
