"""ClockJumpCorrector: keeps schedules running after the store's clock was set back.

Each schedule stores a time `last`, up to which it has handled all its scheduled times. If the clock goes back from
12:00 to 9:00, the schedule would not run for three hours. To rewind it is to set `last` back to 9:00.
"""

import logging
import math
from collections.abc import Sequence
from contextlib import suppress

from common.domain.errors import InvalidSchedule
from common.domain.status import Answer
from common.domain.term import Term
from common.features.schedules import stage5
from common.features.schedules.decision import ON_TIME, initial_decision
from common.features.schedules.store import DueSchedule, StoredSchedule
from common.features.schedules.timing import format_time, parse_time
from common.store import SCRIPT_BATCH_SIZE
from common.store.clock import DAY
from common.store.tasks import TaskStore

log = logging.getLogger("dts.schedules")


class ClockJumpCorrector:
    """Rewinds schedules whose last time is in the future.

    A schedule's last time is the scheduled time up to which everything is handled. If that is in the future, the
    schedule would not run until the clock gets there. To rewind the schedule is to set its last time back.

    It checks all schedules at the start of a term, and each time the store's clock goes back.
    """

    def __init__(self, store: TaskStore, term: Term) -> None:
        """Set up the correction of schedules after the clock was set back, which would otherwise stall them."""
        self._store = store
        self._term = term
        self._previous_store_time = math.inf
        """The store's time at the last step. It starts at infinity, so that the first step checks all schedules."""
        self._unchecked_ids: list[str] = []
        """The schedules that remain to be checked for being ahead of the clock."""

    def rewind_next_batch(self, now: float) -> bool:
        """Set back the next batch of schedules that are ahead of the clock. Returns whether to call again at once.

        Each schedule stores up to which time it has run. After the clock was set back, that time may be later than
        `now`, and the schedule would not run until the clock has caught up.
        """
        has_clock_gone_back = now < self._previous_store_time
        if has_clock_gone_back:
            self._unchecked_ids = self._store.schedule_ids()
        self._previous_store_time = now
        if not self._unchecked_ids:
            return False
        ids_ahead = self._store.schedules_ahead(self._unchecked_ids[:SCRIPT_BATCH_SIZE], now)
        for stored in self._read_schedules(ids_ahead):
            # A schedule that can't be read is reported when it is due.
            with suppress(InvalidSchedule):
                self._rewind(stored, now)
        del self._unchecked_ids[:SCRIPT_BATCH_SIZE]
        return bool(ids_ahead or self._unchecked_ids)

    def undo_rewinds(self, all_due: Sequence[DueSchedule], now: float) -> bool:
        """Move rewound schedules forward again after the clock was corrected. Returns whether any was moved.

        For example, the clock jumps to 1970, and the schedules are rewound to 1970. When the clock is corrected, all
        their runs since 1970 would count as missed.
        """
        # Check only the schedules that are more than a day overdue, which suggests such a jump.
        ids_behind = [due.schedule_id for due in all_due if due.state.next is not None and due.state.next < now - DAY]
        restored = [self._undo_rewind(stored, now) for stored in self._read_schedules(ids_behind)]
        return any(restored)

    def _undo_rewind(self, stored: StoredSchedule, now: float) -> bool:
        """Move a schedule forward to the time from which it was set back. Returns whether it was moved."""
        rewound_from = stored.fields.get("rewoundFrom")
        if not rewound_from:
            return False
        original_time = parse_time(rewound_from)
        is_still_set_back = stored.due.state.last < original_time
        has_clock_caught_up = original_time <= now
        if is_still_set_back and has_clock_caught_up:
            with suppress(InvalidSchedule):
                return self._set_last_time(stored, original_time, ran=[])
        return False

    def _read_schedules(self, schedule_ids: list[str]) -> list[StoredSchedule]:
        """Return those of these schedules that still exist."""
        if not schedule_ids:
            return []
        return [stored for stored in self._store.schedules(schedule_ids) if stored]

    def _rewind(self, stored: StoredSchedule, now: float) -> None:
        """Set a schedule back to `now`, without repeating the scheduled times that have already run.

        For example, an hourly schedule has handled all times up to 12:00 (`last`), and the clock goes back to 9:30. If
        10:00 and 12:00 have run and 11:00 was skipped, the schedule continues after 10:00. It runs at 11:00, and leaves
        out 12:00.
        """
        schedule = stage5.with_calendar(self._store, stored.schedule)
        due = stored.due
        new_last = initial_decision(schedule, due.schedule_id, now).last
        needs_no_rewind = schedule.paused is True or new_last >= due.state.last
        if needs_no_rewind:
            return
        ran, skipped = self._read_outcomes(stored)
        # A time that has run must never run again. A skipped time gets another chance, unless it is at most ON_TIME
        # seconds away: a small correction of the clock should not undo a skip.
        handled = ran | {time for time in skipped if time <= now + ON_TIME}
        # Move `new_last` past the handled times that directly follow it, but not beyond the stored `last`.
        for time in schedule.timing.times(new_last):
            if time > due.state.last or time not in handled:
                break
            new_last = time
        # The future times that have already run are stored too, so that they are left out when they come.
        self._set_last_time(stored, new_last, sorted(time for time in ran if time > now))

    def _read_outcomes(self, stored: StoredSchedule) -> tuple[set[int], set[int]]:
        """Return the scheduled times that have run, and those that were skipped. Manual runs don't count."""
        ran = set(stored.ran_early)
        skipped = set()
        for entry in self._store.schedule_history(stored.due.schedule_id):
            if entry.get("manual"):
                continue
            if entry.get("outcome") == "fired":
                ran.add(parse_time(entry["time"]))
            elif entry.get("outcome") == "skipped":
                skipped.add(parse_time(entry["time"]))
        return ran, skipped

    def _set_last_time(self, stored: StoredSchedule, last: int, ran: Sequence[int]) -> bool:
        """Let the schedule continue after the time `last`, without the times in `ran`.

        Returns whether the store has accepted the change.
        """
        due = stored.due
        schedule = stage5.with_calendar(self._store, stored.schedule)  # loads its calendar, if it has one
        decision = initial_decision(schedule, due.schedule_id, last)  # its times, as if it were created at `last`
        answer = self._store.rewind_schedule(due, decision, ran, self._term.leader, self._term.epoch)
        self._term.check([answer])  # steps down if a newer leader exists
        if answer is Answer.OK and last != due.state.last:
            log.warning("schedule %s goes on after %s, because the clock jumped", due.schedule_id, format_time(last))
        return answer is Answer.OK
