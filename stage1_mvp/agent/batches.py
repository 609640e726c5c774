"""Divides output and results into batches that arrive within the time limit of one request, even on a slow link."""

from collections.abc import Iterable, Iterator, Sequence
from itertools import chain

from common.domain.attempt import FinishedAttempt, LogChunk
from common.domain.messages import split_batches

MAX_BATCH_BYTES = 131_072
"""At 150 KB/s, a batch takes about a second. Redis has 3 s to answer, and Kafka 4 s."""
MAX_PIECE_CHARACTERS = MAX_BATCH_BYTES // 4
"""Output is cut into pieces of this length. A character has up to four bytes, so each piece fits into a batch."""
RESULT_OVERHEAD_BYTES = 256
"""About the size of a result without its texts."""


def output_batches(chunks: Iterable[LogChunk]) -> Iterator[list[LogChunk]]:
    """Cut output into pieces, and yield those in batches."""
    pieces = chain.from_iterable(chunk.pieces(MAX_PIECE_CHARACTERS) for chunk in chunks)
    return split_batches(pieces, chunk_bytes, MAX_BATCH_BYTES)


def chunk_bytes(chunk: LogChunk) -> int:
    """Return the size of a chunk of output."""
    return _text_bytes(chunk.tail.text if chunk.tail else chunk.text)


def result_bytes(finished: FinishedAttempt) -> int:
    """Return about the size of a result, with its output and its returned value."""
    result = finished.result
    texts = (finished.log.text, result.output, result.error, result.returned_json)
    return RESULT_OVERHEAD_BYTES + sum(map(_text_bytes, filter(None, texts)))


def _text_bytes(text: str) -> int:
    return len(text) if text.isascii() else len(text.encode(errors="replace"))


class RoundRobin:
    """Lets attempts take turns, so that one with much output does not hold back that of others. Not thread-safe."""

    def __init__(self) -> None:
        self._wait_queue: list[int] = []
        """The attempts with waiting output, each as the `id` of its Task object."""

    def next_batch(self, pieces: Sequence[LogChunk]) -> list[LogChunk]:
        """Return the pieces of output to send next, as many as fit into one batch.

        Attempts take turns, so that one with much output can't hold up the others. The pieces of each attempt stay in
        order.
        """
        # An attempt is identified by the `id` of its Task object. The dict keeps the order of `_wait_queue`, so the
        # attempts that have waited longest fill the batch first.
        pieces_by_attempt: dict[int, list[LogChunk]] = {key: [] for key in self._wait_queue}
        for piece in pieces:
            pieces_by_attempt.setdefault(id(piece.task), []).append(piece)
        pieces_in_turn = chain.from_iterable(pieces_by_attempt.values())
        batch = next(split_batches(pieces_in_turn, chunk_bytes, MAX_BATCH_BYTES), [])
        served = {id(piece.task) for piece in batch}
        with_output = [key for key in pieces_by_attempt if pieces_by_attempt[key]]
        # The attempts in this batch go to the back of the queue: if A of A, B, C was served, the next order is B, C, A.
        self._wait_queue = sorted(with_output, key=lambda key: key in served)
        return batch
