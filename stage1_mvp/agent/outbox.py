"""Outbox: holds output and results that are not stored yet. This file also limits how much is sent at once."""

import threading
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import TypeVar

from common.domain.attempt import FinishedAttempt, LogChunk
from common.domain.result import Result
from common.domain.status import Status
from common.executors.progress.files import ProgressFiles
from stage1_mvp.agent.running_tasks import RunningAttempt

MAX_BATCH_CHARACTERS = 4_194_304
"""The most characters of output in one batch. Redis can't renew a lease while it stores a batch."""
MAX_COMMAND_CHARACTERS = 1_048_576
"""The most characters of output in one Redis command, so that it is answered in time on a slow network."""
SHORT_OUTPUT_CHARACTERS = 65_536
"""Output of up to this many characters is short. New output is appended to a short chunk that waits, and results with
short output are sent first.
"""

T = TypeVar("T")


class Outbox:
    """Holds output and results until they are stored. Thread-safe.

    The Spooler adds results. The Reporter sends them and then removes them.
    """

    def __init__(self, progress: ProgressFiles | None = None) -> None:
        self._progress_files = progress or ProgressFiles()
        self._unreported_progress: dict[RunningAttempt, LogChunk] = {}
        """The newest progress update of each attempt. Older updates are never sent."""
        self._lock = threading.Lock()
        self._results_emptied = threading.Condition(self._lock)
        self._chunks: list[LogChunk] = []
        self._results: dict[RunningAttempt, FinishedAttempt] = {}

    def collect_output(self, running: Iterable[RunningAttempt]) -> list[LogChunk]:
        """Read the new output and progress of these attempts, and return all chunks that are not reported yet."""
        with self._lock:
            # New output is appended to an attempt's last chunk, because many small chunks would waste memory.
            # So find each attempt's last chunk. Attempts never share a Task object, so its `id` is the key.
            last_chunk_indexes = {id(chunk.task): index for index, chunk in enumerate(self._chunks)}
            for attempt in running:
                if attempt.result is None:
                    self._read_progress(attempt)
                # Another thread may have just ended the attempt. In that case its result carries the remaining output.
                if attempt.result is None:
                    self._read_output(attempt, last_chunk_indexes.get(id(attempt.task)))
            return [*self._chunks, *self._unreported_progress.values()]

    def _read_progress(self, attempt: RunningAttempt) -> None:
        update = self._progress_files.poll(attempt.task)
        if update:
            self._unreported_progress[attempt] = LogChunk(attempt.task, 0, "", progress=update)

    def _read_output(self, attempt: RunningAttempt, last_chunk_index: int | None) -> None:
        """Append new output to the attempt's last waiting chunk if that is short, or else add a new chunk."""
        offset, text = attempt.output.drain()
        if not text:
            return
        if last_chunk_index is not None:
            last_chunk = self._chunks[last_chunk_index]
            if chunk_length(last_chunk) <= SHORT_OUTPUT_CHARACTERS:
                self._chunks[last_chunk_index] = LogChunk(attempt.task, last_chunk.offset, last_chunk.text + text)
                return
        self._chunks.append(LogChunk(attempt.task, offset, text))

    def remove_output(self, chunks: Sequence[LogChunk]) -> None:
        """Remove these chunks of output after they have been reported."""
        reported_ids = set(map(id, chunks))
        with self._lock:
            self._chunks = [chunk for chunk in self._chunks if id(chunk) not in reported_ids]
            self._unreported_progress = {
                attempt: chunk for attempt, chunk in self._unreported_progress.items() if id(chunk) not in reported_ids
            }

    def build_finished_attempt(self, attempt: RunningAttempt, result: Result) -> FinishedAttempt:
        """Return the report of an ended attempt: its result, and all its output that is not reported yet."""
        with self._lock:
            unread_offset, unread_text = attempt.output.finish()
            # The result carries the final progress, so an older update need not be sent.
            self._unreported_progress.pop(attempt, None)
            # Another thread may be sending some of these chunks now. Reporting them twice does no harm.
            earlier_chunks = self._pop_chunks_of(attempt)
            if earlier_chunks:
                earlier_text = "".join(chunk.text for chunk in earlier_chunks)
                unreported_output = LogChunk(attempt.task, earlier_chunks[0].offset, earlier_text + unread_text)
            else:
                unreported_output = LogChunk(attempt.task, unread_offset, unread_text)
        if attempt.output.total:
            result = _with_output_excerpt(result, attempt)
        progress = self._progress_files.finish(attempt.task)
        return FinishedAttempt(attempt.task, result, unreported_output, attempt.elapsed_seconds, progress=progress)

    def _pop_chunks_of(self, attempt: RunningAttempt) -> list[LogChunk]:
        """Remove the unreported output chunks of this attempt, and return them. The caller holds the lock."""
        if not self._chunks:
            return []
        taken = [chunk for chunk in self._chunks if chunk.task is attempt.task]
        if taken:
            self._chunks = [chunk for chunk in self._chunks if chunk.task is not attempt.task]
        return taken

    def add_results(self, results: Mapping[RunningAttempt, FinishedAttempt]) -> None:
        """Add results that are ready to be reported."""
        with self._lock:
            self._results |= results

    def has_results(self) -> bool:
        """Return whether any result waits to be reported."""
        return bool(self._results)

    def results(self) -> list[tuple[RunningAttempt, FinishedAttempt]]:
        """Return all results that are not reported yet."""
        with self._lock:
            return list(self._results.items())

    def result_batches(self) -> list[list[tuple[RunningAttempt, FinishedAttempt]]]:
        """Return the unreported results in batches. Those with long output come last, because they are slow to send."""
        with_short_output = []
        with_long_output = []
        for attempt, finished in self.results():
            if chunk_length(finished.log) <= SHORT_OUTPUT_CHARACTERS:
                with_short_output.append((attempt, finished))
            else:
                with_long_output.append((attempt, finished))
        return [*split_by_size(with_short_output, _output_length), *split_by_size(with_long_output, _output_length)]

    def remove_results(self, attempts: Iterable[RunningAttempt]) -> None:
        """Remove the results of these attempts after they have been reported."""
        with self._lock:
            for attempt in attempts:
                del self._results[attempt]
            if not self._results:
                self._results_emptied.notify_all()

    def wait_until_empty(self, timeout: float = 0.0) -> bool:
        """Wait up to `timeout` seconds until all results are reported. Returns whether they are."""
        with self._lock:
            return not self._results or self._results_emptied.wait_for(lambda: not self._results, timeout)


def _with_output_excerpt(result: Result, attempt: RunningAttempt) -> Result:
    """Return the result with an excerpt of the attempt's output, and with that output's total size."""
    encoding = attempt.task.spec.output_encoding
    if result.status is Status.FAILED:
        excerpt = attempt.output.failure_excerpt(encoding)
    else:
        excerpt = attempt.output.excerpt(encoding)
    return result.with_output(excerpt, attempt.output.total)


def chunk_length(chunk: LogChunk) -> int:
    """Return the length of a chunk of output, in characters."""
    # A chunk with the newest lines of a long log has them in `tail`, and its own `text` is empty.
    if chunk.tail:
        return len(chunk.tail.text)
    return len(chunk.text)


def _output_length(entry: tuple[RunningAttempt, FinishedAttempt]) -> int:
    """Return how many characters of output are sent with this result."""
    _, finished = entry
    return chunk_length(finished.log)


def split_by_size(
    items: Iterable[T], size_of: Callable[[T], int], target_size: int = MAX_BATCH_CHARACTERS
) -> Iterator[list[T]]:
    """Split the items into batches. A batch ends as soon as the sizes of its items add up to `target_size`."""
    batch: list[T] = []
    batch_size = 0
    for item in items:
        batch.append(item)
        batch_size += size_of(item)
        if batch_size >= target_size:
            yield batch
            batch = []
            batch_size = 0
    if batch:
        yield batch
