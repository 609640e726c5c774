"""BuildSteps: runs the programs of a build with the user, time limit and cancellation of an attempt.

The agent's limits for memory and processes apply to a build, but those of the task don't.
"""

import select
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace

from common.contracts import Cancellation, Output
from common.domain.result import Reason, Result, not_started_result
from common.domain.task import Task
from common.executors.commands import marker_variables
from common.executors.context import ExecutorContext
from common.executors.process import run_process
from common.executors.spawn import Command
from common.features.stage5.attempt_paths import NO_PATHS, AttemptPaths

AGAIN = 0.05
"""Seconds between two tries to get a lock."""
_OWN_END = (None, Reason.EXIT_CODE, Reason.SIGNAL, Reason.SPAWN_ERROR)


@dataclass(frozen=True, slots=True)
class UvCall:
    """One run of uv, and the parts of the task's error if it fails."""

    arguments: Sequence[str]
    problem: str
    advice: str = "See `dts docs dependencies`"
    agent_settings: bool = True
    """Whether the agent's indexes and its other settings of uv apply."""


class BuildFailed(Exception):
    """The attempt ends with this result, before its script has started."""

    def __init__(self, result: Result) -> None:
        super().__init__(result.error)
        self.result = result


class BuildSteps:
    """For one attempt. Its methods raise BuildFailed if the attempt is cancelled, or its time is up."""

    def __init__(self, task: Task, context: ExecutorContext, cancelled: Cancellation) -> None:
        # Not the task, whose `env` must not reach uv.
        self._mark, self._timeout = marker_variables(task), task.spec.timeout
        self._context, self._cancelled = context, cancelled
        self._deadline = time.monotonic() + self._timeout

    def time_left(self) -> float:
        """Return how many seconds the attempt may still take."""
        if self._cancelled.is_set():
            raise self._stopped(Reason(self._cancelled.reason))
        if (left := self._deadline - time.monotonic()) <= 0:
            raise self._stopped(Reason.TIMEOUT)
        return left

    def pause(self) -> None:
        """Wait before the next try to get a lock."""
        poll = select.poll()
        poll.register(self._cancelled.fileno(), select.POLLIN)
        poll.poll(min(AGAIN, self.time_left()) * 1000)

    def run(
        self, argv: Sequence[str], env: Mapping[str, str], output: Output, paths: AttemptPaths = NO_PATHS
    ) -> Result:
        """Run a program until none of its processes is left. Returns its result, also if it has failed."""
        context = self._context
        # uv reads uv.toml in its working directory and all above, and anybody can put one into /tmp.
        command = Command(
            argv, "/", {**env, **self._mark}, self._mark, self.time_left(), context.grace, context.linger,
            user=context.user, sandbox=context.sandbox, paths=paths,
        )  # fmt: skip
        result = run_process(command, self._cancelled, output, context.enclosures)
        if result.reason in _OWN_END:
            return result
        if result.reason in (Reason.AGENT_ERROR, Reason.EXECUTOR_ERROR):
            raise BuildFailed(result)
        raise self._stopped(Reason(result.reason), result)

    def _stopped(self, reason: Reason, program: Result | None = None) -> BuildFailed:
        result = not_started_result(reason, self._timeout)
        error = f"{result.error}, before the script's dependencies were installed"
        if program and not (program.proof and program.proof.certain):
            # A process of the build may be left.
            result = replace(result, proof=program.proof)
        return BuildFailed(replace(result, error=error))


class HeldOutput:
    """Keeps the end of an output in memory."""

    LARGEST = 65_536

    def __init__(self) -> None:
        self.data = b""

    def write(self, data: bytes) -> None:
        self.data = (self.data + data)[-self.LARGEST :]
