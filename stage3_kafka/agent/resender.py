"""Resender: checks in the store that the results which were sent have arrived, and sends lost ones again.

Results travel in numbered status updates, which a task-manager writes to the store (Redis) in order. A boot is one run
of an agent, and each boot numbers its updates from 1.
"""

import logging
import threading
from collections.abc import Callable, Sequence
from contextlib import suppress

from common.domain.attempt import FinishedAttempt
from common.domain.errors import Unavailable
from common.process.logs import task_fields
from common.process.service import SLEEP_UNTIL_WOKEN, Service
from common.startup.resources import Resources
from stage1_mvp.agent.reporter import CLOSE_TIMEOUT
from stage3_kafka.agent.bus import BusReport
from stage3_kafka.agent.sent_results import AttemptKey, SentResult, SentResults

log = logging.getLogger("dts.reporter")

CHECK_INTERVAL = 0.25
"""Seconds between two checks. Usually a check is one request, however many results were sent."""
LATE_AFTER = 2.0
"""After how many seconds a result that is not stored may be lost."""
CLOSE_POLL_INTERVAL = 0.05
"""Seconds between two checks while the agent stops."""
MAX_RESENDS = 5
"""How often to send a result again. If it is still not stored, the task-managers refuse it."""


class Resender(Service):
    """Sends the results again that the bus has lost.

    A result is lost if the store still waits for it, although a later update of this boot is stored.

    So while the task-managers are down or behind, no result is sent twice. `inherited` returns the results of
    earlier boots that are not sent yet. `close` waits up to CLOSE_TIMEOUT seconds for the store, unless `hurry` is set.
    """

    name = "resender"

    def __init__(
        self,
        resources: Resources,
        sent: SentResults,
        report: BusReport,
        *,
        inherited: Callable[[], Sequence[FinishedAttempt]],
        hurry: threading.Event,
    ) -> None:
        """Set up a service that watches the results in `sent`, and sends the lost ones to `report` again.

        `inherited` returns the unsent results from before the agent's restart. `hurry` is set by a second signal to
        stop, and ends the wait for the last results.
        """
        self._hurry = hurry
        self._store = resources.store()
        self._agent = resources.member
        self._boot_id = resources.boot_id
        self._clock = resources.clock
        self._sent_results = sent
        self._report = report
        self._read_inherited_results = inherited
        self._next_check_at = 0.0
        self._next_late_check_at = 0.0
        self._confirmed_update_number = 0
        self.wakeup = sent.became_nonempty

    def step(self) -> float:
        """Check whether the sent results are stored, and send lost ones again. Sleeps once all are stored."""
        now = self._clock.monotonic()
        if now < self._next_check_at:
            return self._next_check_at - now
        # With no results to watch, this service sleeps until a result wakes it or SLEEP_UNTIL_WOKEN has passed. If it
        # has slept long and still has no result, the agent is idle.
        has_slept = now > self._next_check_at + SLEEP_UNTIL_WOKEN / 2
        self._next_check_at = now + CHECK_INTERVAL
        if has_slept and not self._sent_results.all():
            # No result is pending, but the bus may have lost another update, such as the release of a task.
            self._check_last_update()
        are_all_stored = self._check_results()
        return SLEEP_UNTIL_WOKEN if are_all_stored else CHECK_INTERVAL

    def unstored(self) -> set[AttemptKey]:
        """Return the attempts that heartbeats must list, so that the leader waits for their results. Thread-safe."""
        # Inherited results are those that earlier boots of this agent have left on disk.
        keys = {(finished.task.task_id, finished.task.attempt) for finished in self._read_inherited_results()}
        # Leave out this boot's recent results: the leader would not treat their tasks as lost yet, and a busy agent has
        # thousands of them.
        for key, result in self._sent_results.all().items():
            is_from_earlier_boot = result.finished.task.boot != self._boot_id
            if is_from_earlier_boot or self._is_late(result):
                keys.add(key)
        return keys

    def close(self) -> None:
        """Wait until all sent results are stored: at most CLOSE_TIMEOUT seconds, and only until `_hurry` is set."""
        deadline = self._clock.monotonic() + CLOSE_TIMEOUT
        with suppress(Unavailable):
            while not self._check_results() and self._clock.monotonic() < deadline:
                if self._clock.wait(self._hurry, CLOSE_POLL_INTERVAL):
                    break
        unstored = self._sent_results.all()
        if unstored:
            log.warning("%d results are sent, but may not be stored; the next boot will send them again", len(unstored))

    def _check_results(self) -> bool:
        """Forget stored results, and send lost ones again. Returns whether all are stored."""
        results = self._sent_results.all()
        if not results:
            return True
        # Once a task is no longer in flight according to the store, its result need not be kept.
        (in_flight_ids,) = self._store.in_flight_ids([self._agent])
        self._sent_results.remove(
            key for key, result in results.items() if result.finished.task.task_id not in in_flight_ids
        )
        unstored = self._sent_results.all()
        late = {key: result for key, result in unstored.items() if self._is_late(result)}
        if late and self._clock.monotonic() >= self._next_late_check_at:
            self._next_late_check_at = self._clock.monotonic() + LATE_AFTER / 2
            self._resend_lost(late)
        return not unstored

    def _resend_lost(self, late: dict[AttemptKey, SentResult]) -> None:
        """Send those late results again that the bus has lost.

        Updates are stored in order. Suppose that a result went out in update 7, and the store still waits for it. If
        the store has reached update 7 or a later one, the result is lost. If it is at 6, the result may only be slow.
        """
        # Read the number before the tasks. Otherwise a result that is stored in between would count as lost.
        stored_boot_id, last_stored_number = self._store.last_applied().get(self._agent, ("", 0))
        awaited = {(task.task_id, task.attempt) for task in self._store.in_flight_tasks(self._agent)}
        self._sent_results.remove(late.keys() - awaited)
        unstored = [key for key in late if key in awaited]
        is_number_of_this_boot = stored_boot_id == self._boot_id
        lost = [key for key in unstored if is_number_of_this_boot and late[key].update_number <= last_stored_number]
        resent_too_often = [key for key in lost if late[key].resends >= MAX_RESENDS]
        if resent_too_often:
            log.error(
                "results are given up, because the task-managers refuse them", extra=task_fields(resent_too_often)
            )
            self._sent_results.remove(resent_too_often)
        elif lost:
            log.warning("the bus has lost %d results; sending them again", len(lost), extra=task_fields(lost))
            self._report.finished([late[key].finished for key in lost])
        elif unstored:
            # These results may be lost or only slow. A later update will show which, but an idle agent sends none by
            # itself.
            self._report.send_empty_update()

    def _check_last_update(self) -> None:
        """Send an empty update if this agent's last update has not reached the store.

        Suppose that the agent's heartbeats say that it has sent 8 updates, but the bus has lost update 8. The leader
        then assumes that a report is still on its way, and takes back no task that this agent lacks. An empty update 9
        ends that wait.
        """
        number = self._report.last_update_number
        if number == self._confirmed_update_number:
            return
        if self._store.last_applied().get(self._agent) == (self._boot_id, number):
            self._confirmed_update_number = number
        else:
            self._report.send_empty_update()

    def _is_late(self, result: SentResult) -> bool:
        """Return whether the result was first sent so long ago that it should be stored by now."""
        return self._clock.monotonic() >= result.first_sent_at + LATE_AFTER
