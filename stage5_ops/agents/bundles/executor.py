"""FilesExecutor: gives each attempt a private copy of its `files`."""

import errno
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path

from common.clock import Clock
from common.contracts import Cancellation, Executor, Output
from common.domain.result import Reason, Result, failure, not_started_result
from common.domain.task import Task
from common.executors.failures import machine_failure
from dts_client.bundle_format import InvalidBundle
from stage5_ops.agents.artifacts.server import Server
from stage5_ops.agents.bundles.cache import BundleCache
from stage5_ops.agents.bundles.copies import prefer_own_packages, remove, remove_soon
from stage5_ops.agents.bundles.download import Download, DownloadCancelled
from stage5_ops.base.agent_api.errors import Refused

_ADVICE = "Send the same files again with `dts apply` or `dts submit`, then retry the task"


@dataclass(frozen=True, slots=True)
class FilesExecutor:
    """Wraps the executor of one type, which finds the copy in `task.paths.files`. Thread-safe."""

    executor: Executor
    cache: BundleCache
    server: Server
    work_dir: Path
    clock: Clock

    def run(self, task: Task, cancelled: Cancellation, output: Output) -> Result:
        if not (bundle_id := task.spec.files):
            return self.executor.run(task, cancelled, output)
        download = Download(self.server, task, cancelled, output, self.clock)
        try:
            copy = self.cache.copy(bundle_id, self.work_dir, task.guest) or self._fetch(bundle_id, download, task.guest)
        except DownloadCancelled:
            stopped = not_started_result(Reason(cancelled.reason), task.spec.timeout)
            return replace(stopped, error=f"{stopped.error}, while it waited for its files from the archive")
        except (InvalidBundle, Refused) as error:
            return failure(Reason.SPAWN_ERROR, f"files: {error}. {_ADVICE}")
        except TimeoutError as error:
            return machine_failure(error)
        except OSError as error:
            return self._disk_failure(error)
        try:
            result = self.executor.run(_with_copy(task, copy), cancelled, output)
        except BaseException:
            remove(copy)
            raise
        if result.reason is None:
            remove_soon(copy)
        else:
            # The attempt may have filled the disk, and its retry needs the space.
            remove(copy)
        return download.with_warning(result)

    def _disk_failure(self, error: OSError) -> Result:
        if error.errno in (errno.ENOSPC, errno.EDQUOT):
            # The next attempt may fit without the cache.
            self.cache.shrink(0)
        where = f"writing the task's files to {self.cache.folder} and {self.work_dir}"
        return machine_failure(OSError(error.errno, error.strerror, where))

    def _fetch(self, bundle_id: str, download: Download, guest: str) -> str:
        with download.holding(self.cache.download_lock(bundle_id + guest)):
            if copy := self.cache.copy(bundle_id, self.work_dir, guest):
                return copy
            # Between two pieces, an upload may replace the bundle by one that is compressed differently.
            with suppress(InvalidBundle):
                return self.cache.add(bundle_id, download.pieces(), self.work_dir, guest)
            return self.cache.add(bundle_id, download.pieces(), self.work_dir, guest)


def _with_copy(task: Task, copy: str) -> Task:
    # The environment of a task with `dependencies` does not have the packages of dts.
    if not task.spec.dependencies:
        prefer_own_packages(copy)
    return replace(task, paths=replace(task.paths.writing(copy), files=copy))
