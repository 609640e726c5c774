"""Names memory in the error of an attempt during which the kernel killed a process of the container.

The kernel only counts its kills, and only root can read whose process it was. So the error says what happened while the
attempt ran, and the reason, the exit code and the retries stay as they are.
"""

import math
import os
import signal
import threading
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path
from typing import NamedTuple

from common.clock import Clock
from common.contracts import Cancellation, Executor, Output
from common.domain.result import PERHAPS_MEMORY, Reason, Result
from common.domain.status import Status
from common.domain.task import Task
from common.executors.containment.limits import format_bytes
from stage5_ops.base.container import MemoryLimit

_KILLED = 128 + signal.SIGKILL
_MOST_KILLS = 1000
ENDS_WITHIN = 2.0
"""Seconds from the kill of its main process until an attempt ends. Older kills have hit other processes."""


class Counts(NamedTuple):
    """How many processes were killed so far, and how often the limit was reached."""

    kills: int
    reached: int


class MemoryKills:
    """The counters of a memory limit. Their files stay open, because each attempt reads them. Thread-safe."""

    def __init__(self, limit: MemoryLimit, clock: Clock) -> None:
        self.cause = (
            "the kernel killed a process for lack of memory. The agent's container or service has "
            f"{format_bytes(limit.size)} for dts and all tasks; raise that limit"
        )
        self._kills = _open(limit.kills_file)
        self._reached = _open(limit.reached_file)
        self._lock = threading.Lock()
        self._clock = clock
        self._counted = _read(self._kills, b"oom_kill")
        self._noticed_at: dict[int, float] = {}
        """When each kill was first noticed, by its number. One that has ended an attempt is removed."""

    def counts(self) -> Counts:
        """Read the counters. One that can't be read is 0."""
        kills = _read(self._kills, b"oom_kill")
        with self._lock:
            while self._counted < kills:
                self._noticed_at[self._counted] = self._clock.monotonic()
                self._noticed_at.pop(self._counted - _MOST_KILLS, None)
                self._counted += 1
        return Counts(kills, kills if self._reached is None else _read(self._reached, b"oom"))

    def explain(self, result: Result, before: Counts) -> bool:
        """Return whether a kill since `before` may have caused this result. Call it at the end of each attempt."""
        now = self.counts()
        if result.status is not Status.FAILED or now.reached <= before.reached:
            return False
        was_killed = result.exit_code == _KILLED
        earliest = -math.inf
        if was_killed and result.reason is Reason.SIGNAL:
            earliest = self._clock.monotonic() - ENDS_WITHIN
        with self._lock:
            kills = [kill for kill, time in self._noticed_at.items() if kill >= before.kills and time >= earliest]
            if kills and was_killed:
                del self._noticed_at[kills[0]]
        return bool(kills)

    def close(self) -> None:
        """Close the files."""
        files = (self._kills, self._reached)
        self._kills = self._reached = None
        for file in files:
            if file is not None:
                os.close(file)


@dataclass(frozen=True, slots=True)
class MemoryCause:
    """Wraps the executor of one type. Thread-safe."""

    executor: Executor
    kills: MemoryKills

    def run(self, task: Task, cancelled: Cancellation, output: Output) -> Result:
        before = self.kills.counts()
        result = self.executor.run(task, cancelled, output)
        if not self.kills.explain(result, before):
            return result
        return replace(result, error=f"{result.error.replace(PERHAPS_MEMORY, '')}; while it ran, {self.kills.cause}")


def _open(path: Path | None) -> int | None:
    try:
        return os.open(path, os.O_RDONLY) if path else None
    except OSError:
        return None


def _read(file: int | None, name: bytes) -> int:
    if file is not None:
        with suppress(OSError, ValueError):
            words = os.pread(file, 1024, 0).split()
            return int(words[words.index(name) + 1])
    return 0
