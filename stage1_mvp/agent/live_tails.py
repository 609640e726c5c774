"""LiveTails: decides how much of the output beyond the head is sent while a task runs. Internal."""

from collections.abc import Iterable, Sequence

from common.clock import Clock
from common.domain.attempt import LogChunk
from common.domain.output import TailPart
from stage1_mvp.agent.running_tasks import RunningTask

TAIL_EVERY = 1.0
"""Seconds between two reads of the tails. All are read at the same time, so that they share a request."""
BYTES_A_SECOND = 262_144
"""Up to this average rate, the output of a task is sent without gaps."""
UNWATCHED_BYTES_A_SECOND = 4096
"""The same for output that nobody watches, so that hundreds of loud tasks cost the server little."""
AFTER_GAP = 16_384
"""How many of its newest bytes are sent for a task that prints faster."""
OLDER_PIECE = 16_384
"""A gap is filled backwards in pieces of so many characters, which no transport has to split."""


class LiveTails:
    """Not thread-safe. Nothing piles up during an outage, because each read replaces the chunks that still wait."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._tails: dict[RunningTask, _LiveTail] = {}
        self._read_at = clock.monotonic()

    def read(self, running: Iterable[RunningTask], *, watched: bool) -> list[LogChunk]:
        """Return the newest output of these attempts that is not reported yet. Report it after their heads."""
        loud = [run for run in running if run.result is None and run.output.full_head()]
        self._tails = {run: self._tails.get(run) or _LiveTail(run) for run in loud}
        seconds = self._clock.monotonic() - self._read_at
        if seconds >= TAIL_EVERY:
            self._read_at += seconds
            rate = BYTES_A_SECOND if watched else UNWATCHED_BYTES_A_SECOND
            for tail in self._tails.values():
                tail.read(int(seconds * rate))
        return [chunk for tail in self._tails.values() for chunk in tail.waiting]

    def remove(self, chunks: Sequence[LogChunk]) -> None:
        """Note that these chunks have been reported."""
        done = set(map(id, chunks))
        for tail in self._tails.values():
            while tail.waiting and id(tail.waiting[0]) in done:
                tail.confirm_first()


class _LiveTail:
    """A token bucket. It begins full, so output that stays within its limit never has a gap."""

    def __init__(self, run: RunningTask) -> None:
        self._run = run
        self._head = run.output.full_head()
        self._sent = self._head
        self._after_gap = self._head
        """The server has all output from this position up to `_sent`."""
        self._burst = run.task.spec.output_limit - self._head
        self._allowance = self._burst
        self.waiting: list[LogChunk] = []
        self.read(0)

    def read(self, more_bytes: int) -> None:
        self._allowance = min(self._burst, self._allowance + more_bytes)
        newest = self._run.output.newest(self._sent, self._allowance, AFTER_GAP)
        self.waiting = [self._chunk(newest)] if newest.text else []
        if newest.position == self._sent:
            # A task that has calmed down fills its last gap, where the cause of a hang or a crash may be.
            spare = more_bytes - (newest.end - newest.position)
            older = self._chunk(self._run.output.before(self._after_gap, spare))
            self.waiting += reversed(list(older.pieces(OLDER_PIECE)))

    def confirm_first(self) -> None:
        part = self.waiting.pop(0).tail
        if part is None:
            return
        if part.position != self._sent:
            self._after_gap = part.position
        # Bytes that were left out count too, so a task that stays too fast never saves up for a burst.
        used = part.end - min(part.position, self._sent)
        self._allowance = max(0, self._allowance - used)
        self._sent = max(self._sent, part.end)

    def _chunk(self, part: TailPart) -> LogChunk:
        return LogChunk(self._run.task, self._head, "", tail=part)
