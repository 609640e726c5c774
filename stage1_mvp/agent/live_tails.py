"""LiveTails: decides how much of the output beyond the head is sent while a task runs.

The head is the first half of a task's `output_limit`, and is sent completely. Later output is the tail, of which only
the newest bytes are kept. A gap is output that was left out, because the task printed too fast.
"""

from collections.abc import Iterable, Sequence

from common.clock import Clock
from common.domain.attempt import LogChunk
from common.domain.output import TailPart, TaskOutput
from stage1_mvp.agent.batches import MAX_PIECE_CHARACTERS
from stage1_mvp.agent.running_tasks import RunningAttempt

TAIL_READ_INTERVAL = 1.0
"""Seconds between two reads of the tails. All are read at the same time, so that they share a request."""
MAX_BYTES_PER_SECOND = 262_144
"""Up to this average rate, the output of a task is sent without gaps."""
MAX_UNWATCHED_BYTES_PER_SECOND = 4096
"""The same for output that nobody watches, so that hundreds of tasks with much output cost the server little."""
BYTES_AFTER_GAP = 16_384
"""How many of its newest bytes are sent for a task that prints faster."""
BACKFILL_PIECE_CHARACTERS = 16_384
"""A gap is filled backwards in pieces of this many characters, which no transport has to split."""


class LiveTails:
    """Reads the newest output of running attempts, at a limited rate. Not thread-safe.

    Nothing piles up during an outage, because each read replaces the chunks that still wait.
    """

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._tails: dict[RunningAttempt, _LiveTail] = {}
        self._read_at = clock.monotonic()

    def read(self, running: Iterable[RunningAttempt], *, watched: bool) -> list[LogChunk]:
        """Return the newest unreported output of the attempts with long logs, like `tail -f` with a rate limit.

        The rate limit is higher if a user is watching. The caller must send the beginning of each log first.
        """
        # Another thread may end an attempt and replace its `output` by an empty one. So take the outputs first, and
        # only then check which attempts still run.
        outputs = {attempt: attempt.output for attempt in running}
        # `full_head()` is nonzero once the output has outgrown the head, the beginning that is sent completely.
        with_long_log = [attempt for attempt in outputs if attempt.result is None and outputs[attempt].full_head()]
        # Rebuilding the dict also drops the tails of attempts that have ended.
        self._tails = {
            attempt: self._tails.get(attempt) or _LiveTail(attempt, outputs[attempt]) for attempt in with_long_log
        }
        self._refresh_if_due(watched=watched)
        chunks: list[LogChunk] = []
        for tail in self._tails.values():
            chunks += tail.unreported_chunks
        return chunks

    def _refresh_if_due(self, *, watched: bool) -> None:
        """Once in each TAIL_READ_INTERVAL, let each tail read as many bytes as the rate limit allows."""
        elapsed = self._clock.monotonic() - self._read_at
        if elapsed < TAIL_READ_INTERVAL:
            return
        self._read_at += elapsed
        bytes_per_second = MAX_BYTES_PER_SECOND if watched else MAX_UNWATCHED_BYTES_PER_SECOND
        for tail in self._tails.values():
            tail.read(int(elapsed * bytes_per_second))

    def mark_reported(self, chunks: Sequence[LogChunk]) -> None:
        """Remove these chunks from the waiting ones, because they have been reported."""
        reported_ids = set(map(id, chunks))
        for tail in self._tails.values():
            while tail.unreported_chunks and id(tail.unreported_chunks[0]) in reported_ids:
                tail.confirm_first()


class _LiveTail:
    """The live tail of one attempt. A token bucket, `_allowance`, limits how many bytes are sent.

    The bucket begins full, so output that stays within the task's `output_limit` never has a gap.
    """

    def __init__(self, attempt: RunningAttempt, output: TaskOutput) -> None:
        """Follow the output that an attempt prints after the head, the size-limited beginning of its log."""
        self._attempt = attempt
        self._output = output
        self._head_length = output.full_head()
        self._sent_until = self._head_length
        self._gap_end = self._head_length
        """The server has all output from this position up to `_sent_until`."""
        # The allowance is the budget of the rate limit: how many bytes may be sent now.
        self._max_allowance = attempt.task.spec.output_limit - self._head_length
        self._allowance = self._max_allowance
        self.unreported_chunks: list[LogChunk] = []
        self.read(0)

    def read(self, more_bytes: int) -> None:
        """Replace `unreported_chunks` by the output that may be sent now.

        The allowance, which is the rate limit's budget in bytes, first grows by `more_bytes`. If a task prints a burst
        that exceeds it, only the end of the burst is sent, which leaves a gap in the server's copy. When the task slows
        down, the spare bytes fill that gap, from its end backwards.
        """
        self._allowance = min(self._max_allowance, self._allowance + more_bytes)
        newest = self._output.newest(self._sent_until, self._allowance, BYTES_AFTER_GAP)
        self.unreported_chunks = list(self._as_chunk(newest).pieces(MAX_PIECE_CHARACTERS))
        has_caught_up = newest.position == self._sent_until
        if has_caught_up:
            # The gap is worth filling: if the task has fallen silent because it hangs, the cause may be in there.
            unused_bytes = more_bytes - (newest.end - newest.position)
            older = self._output.before(self._gap_end, unused_bytes)
            pieces = list(self._as_chunk(older).pieces(BACKFILL_PIECE_CHARACTERS))
            # Newest piece first, so that the output that the server has stays without a hole.
            self.unreported_chunks += reversed(pieces)

    def confirm_first(self) -> None:
        """Remove the first waiting chunk, because it has been reported, and charge its bytes to the rate limit.

        The server has unbroken output from `_gap_end` to `_sent_until`. If that range is 100 to 200, a chunk from 200
        to 250 extends it, one from 50 to 100 extends it backwards, and one from 300 to 350 begins a new range after a
        gap.
        """
        # `tail` is the chunk's output, with its byte range in the log: from `position` to `end`.
        part = self.unreported_chunks.pop(0).tail
        if part is None:
            return
        if part.position != self._sent_until:
            self._gap_end = part.position
        # In the examples above, the first two chunks cost 50 bytes each. The third costs 150, because the gap counts
        # too. Otherwise a task that always prints too fast would save up allowance for a burst.
        used_bytes = part.end - min(part.position, self._sent_until)
        self._allowance = max(0, self._allowance - used_bytes)
        self._sent_until = max(self._sent_until, part.end)

    def _as_chunk(self, part: TailPart) -> LogChunk:
        return LogChunk(self._attempt.task, self._head_length, "", tail=part)
