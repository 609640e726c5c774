"""Archiver: the service that runs the steps of a Mover, in one task-manager at a time."""

import logging
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING

from common.clock import Clock
from common.domain.errors import DtsError
from common.process.service import Service
from stage5_ops.history.archive.moving.link import BATCH
from stage5_ops.history.archive.store.binding import OtherArchive, keep_others_out

if TYPE_CHECKING:
    from stage5_ops.history.archive.moving.mover import Mover

log = logging.getLogger("dts.archiver")

LOCK_SECONDS = 10.0
"""After so long, another task-manager takes over from one that was killed."""
POLL_INTERVAL = 1.0
"""Seconds between two looks at the queue. Tasks that end meanwhile share one commit."""
LONGEST_PAUSE = 10.0
GIVE_WAY_AFTER = 5
"""After so many failures in a row, the lock is offered to the others, which may still reach the archive."""


@dataclass(slots=True)
class _Duty:
    """A step that is repeated at once while it has more to do, and otherwise after `every` seconds."""

    run: Callable[[], bool]
    every: float
    deletes: bool = False
    due: float = 0.0
    failures: int = 0
    error: str = ""


class Archiver(Service):
    """A step that fails pauses for longer each time, while the others go on. An outage is logged once."""

    name = "archiver"

    def __init__(self, mover: Mover, clock: Clock) -> None:
        self._mover, self._clock = mover, clock
        self.refused: Callable[[], object] = lambda: None
        """Called if the archive turns out not to be the store's, so that the process can stop."""
        self.follow_settings: Callable[[], bool] = lambda: False
        """Called with each check of the archive, so before any deletion. Returns whether a retention has changed."""
        self.scan_every = scan = max(0.1, min(LOCK_SECONDS / 2, mover.timing.retention / 2))
        self._attach = _Duty(self._check_archive, 30.0)
        self._count = _Duty(lambda: mover.count() > 0, 0.0)
        self._write = _Duty(lambda: mover.writer.write_batch()[1], min(POLL_INTERVAL, scan))
        self._delete_objects = _Duty(lambda: mover.delete_objects() > 0, 12 * scan, deletes=True)
        self._duties = [
            # With a backlog, it has to keep the queue filled.
            _Duty(lambda: mover.sweep() >= BATCH, min(POLL_INTERVAL, scan)),
            self._write,
            _Duty(lambda: mover.make_room() > 0, min(POLL_INTERVAL, scan)),
            _Duty(lambda: mover.archive_audit() >= BATCH, scan),
            _Duty(lambda: mover.drop_output() >= BATCH, scan),
            _Duty(lambda: mover.evict() >= BATCH, scan),
            _Duty(lambda: mover.drop_stubs() >= BATCH, 12 * scan),
            _Duty(self._delete_rows, 120 * scan, deletes=True),
            self._delete_objects,
            _Duty(lambda: mover.delete_orphans() > 0, 600.0, deletes=True),
        ]
        self._attached = self._caught_up = False
        self._logged = False
        self._stored: str | None = None

    def step(self) -> float:
        self._caught_up = False
        self._run(self._attach)
        lock = self._mover.lock(LOCK_SECONDS) if self._attached else None
        if lock is None:
            self._stored = None
            self._report([self._attach, self._write], shared=not self._attached)
            return min(POLL_INTERVAL, max(0.1, self._attach.due - self._clock.monotonic()))
        duties = (
            [duty for duty in self._duties if not (duty.deletes and lock.on_hold)] if lock.counted else [self._count]
        )
        began, failures = self._clock.monotonic(), self._write.failures
        # The most overdue first, and only for a while: the lock has to be renewed, and the process may have to stop.
        for duty in sorted(duties, key=lambda one: one.due):
            self._run(duty)
            if self._clock.monotonic() - began > POLL_INTERVAL or (duty.deletes and duty.error):
                break
        self._report([self._attach, *duties], shared=True)
        if self._write.failures > max(failures, GIVE_WAY_AFTER):
            self._mover.lock(0)
            return 2 * POLL_INTERVAL
        rest = max(0.0, min(POLL_INTERVAL, min(duty.due for duty in duties) - self._clock.monotonic()))
        if not rest or any(duty.failures for duty in duties):
            # Archiving a task takes several times as long as cancelling it, so a backlog waits for a large cancel.
            return POLL_INTERVAL if lock.large_cancel else rest
        self._caught_up = True
        # Without a backlog or an error, duties that are due at nearly the same time share one renewal of the lock.
        return self._write.every

    def may_idle(self) -> bool:
        return self._caught_up

    def close(self) -> None:
        if self._attached:
            with suppress(DtsError):
                self._mover.lock(0)

    def _check_archive(self) -> bool:
        store = self._mover.link.store
        # First, because a system whose new archive never answers must stay free to do without it.
        self._mover.link.archive.tables.archive_id()
        keep_others_out(store.redis, store.keys)
        self._mover.attach()
        if self.follow_settings():
            for duty in self._duties:
                duty.due = 0.0
        if not self._attached:
            self._mover.raise_numbers()
        # Another task-manager may have stored an error of its own meanwhile.
        self._attached, self._stored = True, None
        return False

    def _delete_rows(self) -> bool:
        more = self._mover.delete_expired() > 0
        # Deleting rows takes disk space, and only deleting their files frees some.
        if more and not self._delete_objects.failures:
            self._delete_objects.due = 0.0
        return more

    def _run(self, duty: _Duty) -> None:
        if self._clock.monotonic() < duty.due:
            return
        try:
            pause = 0.0 if duty.run() else duty.every
        except Exception as error:
            duty.error, duty.failures = str(error), duty.failures + 1
            duty.due = self._clock.monotonic() + min(LONGEST_PAUSE, 0.1 * 2 ** min(duty.failures, 10))
            if isinstance(error, OtherArchive):
                self._attached = False
                self.refused()
            elif not isinstance(error, DtsError):
                raise
            return
        duty.due, duty.failures = self._clock.monotonic() + pause, 0
        if not (duty is self._write and self._mover.writer.held_up):
            duty.error = ""

    def _report(self, duties: list[_Duty], *, shared: bool) -> None:
        """Log when trouble begins and ends. With `shared`, also store it for metrics and `dts doctor`."""
        error = next((duty.error for duty in duties if duty.error), "")
        # At a start, the first try often comes before the process has announced itself.
        if not self._attached and self._attach.failures < 3:
            return
        if error and not self._logged:
            log.warning("ended tasks stay in Redis until they can be archived: %s", error)
        elif self._logged and not error:
            log.info("archiving works again")
        self._logged = bool(error)
        if shared and error != self._stored:
            self._mover.link.progress.note_error(error)
            self._stored = error
