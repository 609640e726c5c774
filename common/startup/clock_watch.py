"""ClockWatch: compares the store's clock with the time that has really passed."""

import logging

from common.store.clock import CLOCK_JUMP_THRESHOLD, ClockJump, ClockOperations, ClockReading

log = logging.getLogger("dts.clock")


class ClockWatch:
    """All schedulers and task-managers have one, because a wrong clock can also prevent an election."""

    def __init__(self, store: ClockOperations) -> None:
        self._store = store
        self._last: tuple[float, float] | None = None

    def handle_reading(self, reading: ClockReading, asked: float, answered: float) -> bool:
        """Act on a reading that was made between these monotonic times. Returns whether there is more to do."""
        before, asked_before = self._last or (reading.now, asked)
        step = reading.now - before
        jump = (
            ClockJump("ahead", before, reading.now) if step > answered - asked_before + CLOCK_JUMP_THRESHOLD else None
        )
        if jump or step < -CLOCK_JUMP_THRESHOLD:
            log.warning("the store's clock has jumped %s by %.0f s", "ahead" if jump else "back", abs(step))
        self._last = reading.now, asked
        return bool(jump or reading.has_chores) and self._store.do_clock_chores(jump)
