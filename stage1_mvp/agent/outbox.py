"""Outbox: holds output and results that are not stored yet. This file also limits how much is sent at once."""

import threading
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import TypeVar

from common.domain.attempt import FinishedAttempt, LogChunk
from common.domain.result import Result
from common.domain.status import Status
from common.executors.progress.files import ProgressFiles
from stage1_mvp.agent.running_tasks import RunningTask

BATCH_CHARACTERS = 4_194_304
"""The most characters of output in one batch. Redis can't renew a lease while it stores a batch."""
COMMAND_CHARACTERS = 1_048_576
"""The most characters of output in one Redis command, so that it is answered in time on a slow network."""
SHORT_OUTPUT = 65_536
"""Up to so many characters, a waiting chunk takes further output, and a result is among those that are sent first."""

T = TypeVar("T")


class Outbox:
    """Holds output and results until they are stored. Thread-safe.

    The Spooler adds results. The Reporter sends them and then removes them.
    """

    def __init__(self, progress: ProgressFiles | None = None) -> None:
        self._progress_files = progress or ProgressFiles()
        self._progress: dict[RunningTask, LogChunk] = {}
        """Only the newest progress of each attempt waits."""
        self._lock = threading.Lock()
        self._changed = threading.Condition(self._lock)
        self._chunks: list[LogChunk] = []
        self._ended: dict[RunningTask, FinishedAttempt] = {}

    def read(self, running: Iterable[RunningTask]) -> list[LogChunk]:
        """Read new output and progress of these attempts. Returns all that is not reported yet.

        The chunks of an earlier call may be replaced by longer ones, so that waiting output takes little memory.
        """
        with self._lock:
            newest = {id(chunk.task): at for at, chunk in enumerate(self._chunks)}
            for run in running:
                if run.result is None and (update := self._progress_files.poll(run.task)):
                    self._progress[run] = LogChunk(run.task, 0, "", progress=update)
                # Once an attempt has ended, `finish` sends the rest of its output with the result.
                offset, text = run.output.drain() if run.result is None else (0, "")
                if not text:
                    continue
                at = newest.get(id(run.task))
                if at is not None and characters(waiting := self._chunks[at]) <= SHORT_OUTPUT:
                    self._chunks[at] = LogChunk(run.task, waiting.offset, waiting.text + text)
                else:
                    self._chunks.append(LogChunk(run.task, offset, text))
            return [*self._chunks, *self._progress.values()]

    def remove_output(self, chunks: Sequence[LogChunk]) -> None:
        """Remove these chunks of output after they have been reported."""
        done = set(map(id, chunks))
        with self._lock:
            self._chunks = [chunk for chunk in self._chunks if id(chunk) not in done]
            self._progress = {run: chunk for run, chunk in self._progress.items() if id(chunk) not in done}

    def finish(self, run: RunningTask, result: Result) -> FinishedAttempt:
        """Return the report of an ended attempt: its result, and all its output that is not reported yet."""
        with self._lock:
            offset, text = run.output.finish()
            self._progress.pop(run, None)
            if self._chunks and (own := [chunk for chunk in self._chunks if chunk.task is run.task]):
                # Another thread may be sending some of these chunks now. Reporting them twice does no harm.
                self._chunks = [chunk for chunk in self._chunks if chunk.task is not run.task]
                offset, text = own[0].offset, "".join(chunk.text for chunk in own) + text
        if run.output.total:
            excerpt = run.output.failure_excerpt if result.status is Status.FAILED else run.output.excerpt
            output = excerpt(run.task.spec.output_encoding)
            result = result.with_output(output, run.output.total)
        progress = self._progress_files.finish(run.task)
        return FinishedAttempt(run.task, result, LogChunk(run.task, offset, text), run.seconds, progress=progress)

    def add(self, ends: Mapping[RunningTask, FinishedAttempt]) -> None:
        """Add results that are ready to be reported."""
        with self._lock:
            self._ended |= ends

    def some(self) -> bool:
        """Return whether any result waits to be reported."""
        return bool(self._ended)

    def results(self) -> list[tuple[RunningTask, FinishedAttempt]]:
        """Return all results that are not reported yet."""
        with self._lock:
            return list(self._ended.items())

    def result_batches(self) -> list[list[tuple[RunningTask, FinishedAttempt]]]:
        """Return the same results in batches. Those with much output come last, because they can take long."""
        results = self.results()
        short = [(run, end) for run, end in results if characters(end.log) <= SHORT_OUTPUT]
        long = [(run, end) for run, end in results if characters(end.log) > SHORT_OUTPUT]
        return [batch for ends in (short, long) for batch in batches(ends, lambda end: characters(end[1].log))]

    def remove_results(self, runs: Iterable[RunningTask]) -> None:
        """Remove the results of these attempts after they have been reported."""
        with self._lock:
            for run in runs:
                del self._ended[run]
            if not self._ended:
                self._changed.notify_all()

    def empty(self, seconds: float = 0.0) -> bool:
        """Wait up to `seconds` until all results are reported. Returns whether they are."""
        with self._lock:
            return not self._ended or self._changed.wait_for(lambda: not self._ended, seconds)


def characters(chunk: LogChunk) -> int:
    """Return the length of a chunk of output, in characters."""
    return len(chunk.tail.text if chunk.tail else chunk.text)


def batches(items: Iterable[T], size: Callable[[T], int], enough: int = BATCH_CHARACTERS) -> Iterator[list[T]]:
    """Split the items into lists. A list ends as soon as the sizes of its items add up to `enough` or more."""
    portion: list[T] = []
    total = 0
    for item in items:
        portion.append(item)
        total += size(item)
        if total >= enough:
            yield portion
            portion, total = [], 0
    if portion:
        yield portion
