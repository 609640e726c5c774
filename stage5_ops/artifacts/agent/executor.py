"""Internal. ArtifactsExecutor: gives a task $TASK_ARTIFACTS, and moves what it leaves there to the spool."""

import os
from collections.abc import Callable
from dataclasses import dataclass, replace

from common.contracts import Cancellation, Executor, Output
from common.domain.result import Result
from common.domain.task import Task
from common.executors.failures import machine_failure
from common.executors.needs import with_warning
from stage5_ops.artifacts.agent.collector import Collector
from stage5_ops.artifacts.agent.directories import ArtifactDirectories, Directory
from stage5_ops.artifacts.agent.server import KnownLimits
from stage5_ops.artifacts.agent.spool import ArtifactSpool
from stage5_ops.artifacts.protocol import REASONS, FileList, ListRequest
from stage5_ops.secrets.agent.files import Owner

VARIABLE = "TASK_ARTIFACTS"


@dataclass(frozen=True, slots=True)
class ArtifactsExecutor:
    """Wraps the executor of one type, which finds the variable in the `env` of a copy of the task. Thread-safe."""

    executor: Executor
    owner_of: Callable[[Task], Owner | None]
    directories: ArtifactDirectories
    spool: ArtifactSpool
    limits: KnownLimits

    def run(self, task: Task, cancelled: Cancellation, output: Output) -> Result:
        if not self.limits.keeps_files():
            return self.executor.run(task, cancelled, output)
        try:
            directory = self.directories.take(self.owner_of(task))
        except OSError as error:
            return machine_failure(error)
        spec = task.spec.model_copy(update={"env": {**task.spec.env, VARIABLE: directory.path}})
        reusable = False
        try:
            result = self.executor.run(replace(task, spec=spec), cancelled, output)
            if not isinstance(result, Result):
                # The runner reports that.
                return result  # type: ignore[unreachable]
            if not directory.untouched():
                return self._with_files(result, task, directory)
            reusable = bool(result.proof and result.proof.certain)
            return result
        finally:
            if reusable:
                self.directories.give_back(directory)
            else:
                directory.remove()

    def _with_files(self, result: Result, task: Task, directory: Directory) -> Result:
        limits = self.limits.current()
        if not limits.files:
            return with_warning(result, [f"${VARIABLE} was not kept: the server has no archive"])
        uid = directory.owner[0] if directory.owner else os.geteuid()
        try:
            with self.spool.writing() as writer:
                found = Collector(writer, limits, uid).collect(directory.path)
                if not (found.files or found.skipped):
                    return result
                writer.finish(ListRequest(task_id=task.task_id, attempt=task.attempt, boot=task.boot, **dict(found)))
        except OSError as error:
            why = f"the agent can't write to its spool: {error.strerror}"
            return with_warning(result, [f"${VARIABLE} was not kept: {why}"])
        return with_warning(replace(result, has_artifacts=True), _warnings(found))


def _warnings(found: FileList) -> list[str]:
    if not found.skipped:
        return []
    first, more = found.skipped[0], len(found.skipped) - 1 + found.more_skipped
    others = f" (and {more:,} more)" if more else ""
    return [f"${VARIABLE}/{first.path[:200]} was not kept: {REASONS[first.reason]}{others}"]
