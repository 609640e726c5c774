"""SubmitsExecutor: gives an attempt with `submits` its token, and the address and CA of its server."""

import hashlib
import os
import tempfile
from collections.abc import Callable
from dataclasses import dataclass, replace
from pathlib import Path

from common.contracts import Cancellation, Executor, Output
from common.domain.errors import BadSetting
from common.domain.result import Reason, Result, failure
from common.domain.task import Task
from common.executors.failures import machine_failure
from common.features.stage5.secret_values import ATTEMPT_TOKEN
from dts_client.attempt import BUNDLE, CA, TOKEN, URL

FindApi = Callable[[], tuple[str, str]]
"""Returns the API's addresses with commas between them, and its CA as PEM text or ''. Raises BadSetting."""


@dataclass(frozen=True, slots=True)
class SubmitsExecutor:
    """Wraps the executor of one type. Thread-safe."""

    executor: Executor
    find_api: FindApi
    work_dir: Path

    def run(self, task: Task, cancelled: Cancellation, output: Output) -> Result:
        if not task.spec.submits:
            return self.executor.run(task, cancelled, output)
        if not (token := task.secret_values.get(ATTEMPT_TOKEN)):
            return failure(Reason.SPAWN_ERROR, "submits: the agent did not get a token with the task")
        try:
            urls, ca = self.find_api()
            ca_file = self._file_with(ca.encode()) if ca else ""
        except BadSetting as error:
            return failure(Reason.SPAWN_ERROR, f"submits: {error}")
        except OSError as error:
            return machine_failure(error)
        # These come last, so that no field of the task can direct the token to another server.
        env = {**task.spec.env, URL: urls, CA: ca_file, TOKEN: token, BUNDLE: task.spec.files}
        paths = task.paths.reading(ca_file) if ca_file else task.paths
        given = replace(task, spec=task.spec.model_copy(update={"env": env}), paths=paths)
        return self.executor.run(given, cancelled, output)

    def _file_with(self, ca: bytes) -> str:
        """Return a file that all users can read. Its path stays the same, so that calls can share a worker."""
        path = self.work_dir.absolute() / f"ca-{hashlib.sha256(ca).hexdigest()[:16]}.pem"
        if not path.exists():
            with tempfile.NamedTemporaryFile(dir=self.work_dir, delete=False) as file:
                file.write(ca)
                os.fchmod(file.fileno(), 0o444)
            Path(file.name).replace(path)
        return str(path)
