"""ArtifactsExecutor: gives a task $TASK_ARTIFACTS, and moves what it leaves there to the spool."""

import os
from collections.abc import Callable
from dataclasses import dataclass, replace

from common.contracts import Cancellation, Executor, Output
from common.domain.result import Reason, Result, failure
from common.domain.task import Task
from common.executors.directory_pool import Directory, DirectoryPool
from common.executors.failures import machine_failure
from common.features.admission.variable_mistakes import relies_on
from common.features.stage5.attempt_paths import AttemptPaths
from stage5_ops.agents.artifacts.collector import Collector
from stage5_ops.agents.artifacts.server import KnownLimits
from stage5_ops.agents.artifacts.spool import ArtifactSpool
from stage5_ops.agents.secrets.files import Owner
from stage5_ops.agents.secrets.leaks import LeakFinder
from stage5_ops.base.agent_api.artifact_protocol import ListRequest, not_kept

VARIABLE = "TASK_ARTIFACTS"
_NO_ARCHIVE = "the server has no archive. Set one up (`dts docs archive#set-it-up`), or write the files elsewhere"


def has_artifacts(task: Task) -> bool:
    """Return whether a running attempt has put anything into its $TASK_ARTIFACTS, or into its $TASK_RETURN."""
    if _has_value(task):
        return True
    try:
        with os.scandir(task.spec.env[VARIABLE]) as entries:
            return any(entries)
    except KeyError, OSError:
        return False


def _has_value(task: Task) -> bool:
    try:
        return os.lstat(task.spec.env["TASK_RETURN"]).st_size > 0
    except KeyError, OSError:
        return False


def _with_directory(task: Task, directory: str) -> AttemptPaths:
    if not task.spec.sandbox:
        return task.paths
    return replace(task.paths, artifacts=directory) if task.spec.reuse else task.paths.writing(directory)


def _is_closed(result: Result, task: Task) -> bool:
    """Return whether no process of the attempt can have its directory or files open."""
    # A task may have sent them to another sandbox.
    return bool(result.proof and result.proof.certain) and not task.spec.sandbox


@dataclass(frozen=True, slots=True)
class ArtifactsExecutor:
    """Wraps the executor of one type, which finds the variable in the `env` of a copy of the task. Thread-safe."""

    executor: Executor
    owner_of: Callable[[Task], Owner | None]
    directories: DirectoryPool
    spool: ArtifactSpool
    limits: KnownLimits

    def run(self, task: Task, cancelled: Cancellation, output: Output) -> Result:
        if not self.limits.keeps_files() and relies_on(task.spec, VARIABLE):
            # It would fail after its work, which may not be safe to repeat.
            return replace(failure(Reason.SPAWN_ERROR, f"${VARIABLE} can't be kept: {_NO_ARCHIVE}"), retryable=False)
        try:
            directory = self.directories.acquire(self.owner_of(task))
        except OSError as error:
            return machine_failure(error)
        spec = task.spec.model_copy(update={"env": {**task.spec.env, VARIABLE: directory.path}})
        paths = _with_directory(task, directory.path)
        reusable = False
        try:
            result = self.executor.run(replace(task, spec=spec, paths=paths), cancelled, output)
            if not isinstance(result, Result):
                # The runner reports that.
                return result  # type: ignore[unreachable]
            if not directory.is_unchanged():
                return self._with_files(result, task, directory)
            reusable = bool(paths.artifacts) or _is_closed(result, task)
            return result
        finally:
            if reusable:
                self.directories.release(directory)
            else:
                directory.remove()

    def _with_files(self, result: Result, task: Task, directory: Directory) -> Result:
        limits = self.limits.current()
        if not limits.files:
            return result.incomplete(f"${VARIABLE} was not kept: {_NO_ARCHIVE}")
        uid = directory.owner[0] if directory.owner else os.geteuid()
        leaks = LeakFinder(task.secret_values)
        try:
            with self.spool.writing() as writer:
                found = Collector(writer, limits, uid, leaks, may_move=_is_closed(result, task)).collect(directory.path)
                if not (found.files or found.skipped):
                    return result
                writer.finish(ListRequest(task_id=task.task_id, attempt=task.attempt, boot=task.boot, **dict(found)))
        except OSError as error:
            why = f"the agent can't write to its spool: {error.strerror}"
            return result.incomplete(f"${VARIABLE} was not kept: {why}")
        result = replace(result, has_artifacts=True)
        return result.incomplete(not_kept(found)) if found.skipped else result
