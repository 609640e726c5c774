"""An attempt that prints what a test says, with the agent's own classes and without real time."""

import re

from common.clock import SystemClock
from common.domain.attempt import FinishedAttempt, LogChunk
from common.domain.output import TaskOutput
from common.domain.result import success
from common.store.leases import Leases
from common.store.tasks import TaskStore
from stage1_mvp.agent.live_tails import LiveTails
from stage1_mvp.agent.outbox import Outbox
from stage1_mvp.agent.running_tasks import RunningAttempt

MARK = re.compile(rb"\n\.\.\. ([\d,]+) bytes cut by dts \.\.\.\n")


class _Clock(SystemClock):
    now = 0.0

    def monotonic(self) -> float:
        return self.now


class LoudAttempt:
    """The running attempt of a task. Each call that prints takes a second."""

    def __init__(self, store: TaskStore, task_id: str) -> None:
        task = store.get(task_id)
        assert task
        self.task = task
        self.printed = b""
        self._store = store
        self._run = RunningAttempt(task, TaskOutput(task.spec.output_limit, encoding=task.spec.output_encoding))
        self._clock = _Clock()
        self._outbox = Outbox()
        self._tails = LiveTails(self._clock)
        self._lines = 0

    def prints(self, data: bytes, *, watched: bool = True) -> list[LogChunk]:
        """Returns what the agent has sent."""
        self.printed += data
        self._run.output.write(data)
        self._clock.now += 1
        chunks = self._outbox.collect_output([self._run]) + self._tails.read([self._run], watched=watched)
        self._store.log(chunks, self.task.agent)
        self._outbox.remove_output(chunks)
        self._tails.mark_reported(chunks)
        return chunks

    def counts(self, lines: int) -> list[LogChunk]:
        """Print so many numbered lines, of ten bytes in UTF-8."""
        text = "".join(f"行{self._lines + number + 1:06}\n" for number in range(lines))
        self._lines += lines
        return self.prints(text.encode(self.task.spec.output_encoding or "utf-8"))

    def result(self) -> FinishedAttempt:
        return self._outbox.build_finished_attempt(self._run, success())

    def succeeds(self) -> None:
        self._store.report([self.result()], self.task.agent)

    def is_lost(self) -> None:
        Leases(self._store.redis, self._store.keys).release(self.task.agent, self.task.boot)
        self._store.requeue([self.task], "AGENT_LOST", "test")

    def gaps_in(self, shown: bytes) -> int:
        """Return the number of marks, after checking that each printed byte is either shown once or counted in one."""
        assert position_reached(shown, self.printed) == len(self.printed)
        return len(MARK.findall(shown))


def position_reached(shown: bytes, printed: bytes) -> int | None:
    """Return how many of the printed bytes are shown or counted in a mark; None if a wrong byte is shown."""
    parts = MARK.split(shown)
    position = 0
    for data, skipped in zip(parts[::2], [*parts[1::2], b"0"], strict=True):
        if not printed.startswith(data, position):
            return None
        position += len(data) + int(skipped.replace(b",", b""))
    return position
