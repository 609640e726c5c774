"""An agent's real executors with `files`, and a server whose bundles are in memory."""

from base64 import b64encode
from collections.abc import Mapping
from dataclasses import replace
from hashlib import sha256
from pathlib import Path
from typing import Any

from common.clock import SystemClock
from common.contracts import Executor
from common.domain.errors import Unavailable
from common.features.stage5.attempt_paths import AttemptPaths
from dts_client.bundle_format import Entry, bundle_id, pack
from stage5_ops.agents.bundles.cache import BundleCache
from stage5_ops.agents.bundles.download import QUIET
from stage5_ops.agents.bundles.executor import FilesExecutor
from tests.common.executors.conftest import Attempt, task_of

PIECE = 200


class ManualClock(SystemClock):
    seconds = 0.0

    def monotonic(self) -> float:
        return self.seconds


def bundle(files: Mapping[str, str]) -> tuple[str, bytes]:
    """Return the id and the packed bundle. Files that begin with #! are executable."""
    data = {path: text.encode() for path, text in sorted(files.items())}
    entries = [Entry(path, len(text), sha256(text).hexdigest(), text[:2] == b"#!") for path, text in data.items()]
    return bundle_id(entries), pack(entries, lambda entry: data[entry.path])


class FilesAgent:
    def __init__(self, executors: Mapping[str, Executor], work_dir: Path, cache: Path, size: int = 2**20) -> None:
        self.executors, self.work_dir, self.cache = executors, work_dir, BundleCache(cache, size)
        self.clock, self.away, self.downloads, self.refusals = ManualClock(), False, 0, 0
        self.archive: dict[str, bytes] = {}
        self._bundle_of: dict[str, str] = {}

    def call(self, call: Any, request: Any, timeout: float = 0.0) -> Any:
        if self.away:
            self.clock.seconds += QUIET
            self.refusals += 1
            raise Unavailable("db1 does not answer")
        self.downloads += request.offset == 0
        packed = self.archive[self._bundle_of[request.task_id]]
        return call.answer(data_base64=b64encode(packed[request.offset :][:PIECE]).decode(), packed_size=len(packed))

    def start(
        self, files: Mapping[str, str], content: str, workflow: str = "", imports: tuple[str, ...] = (), **spec: Any
    ) -> Attempt:
        name, packed = bundle(files)
        self.archive.setdefault(name, packed)
        task = task_of(content, files=name, **spec)
        task = replace(task, boot="boot-0001", workflow=workflow, paths=AttemptPaths(imports=imports))
        self._bundle_of[task.task_id] = name
        return Attempt(FilesExecutor(self.executors[task.spec.type], self.cache, self, self.work_dir, self.clock), task)

    def output(self, files: Mapping[str, str], content: str, **spec: Any) -> str:
        """Return the output of a task that must succeed."""
        attempt = self.start(files, content, **spec)
        result = attempt.result()
        assert result.reason is None, (result.error, attempt.log)
        return attempt.log.strip()

    def copies(self) -> list[Path]:
        return list(self.work_dir.glob("*files*"))
