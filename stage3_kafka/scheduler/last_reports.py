"""LastReports: finds out when the last updates of a stopped or dead agent have been stored. Internal."""

import logging
from collections.abc import Sequence
from dataclasses import dataclass

from common.clock import Clock
from common.contracts import Queue
from common.domain.errors import DtsError
from common.domain.messages import MARKER, StatusUpdate
from common.domain.task import Task
from common.features.queries.reader import TaskReader

log = logging.getLogger("dts.scans")

RESEND_AFTER = 2.0
"""After how many seconds to send a marker again."""
GIVE_UP_AFTER = 60.0
"""How long to wait for a marker, in seconds. By default, a stuck task-manager is replaced after 20 seconds."""
FORGET_AFTER = 120.0
"""After how many seconds a boot needs a new marker. In stage 5, a boot can come back and send more updates."""


@dataclass
class _Wait:
    """The wait for the last reports of one boot."""

    number: int
    """The number of the first marker that was sent after the boot was gone."""
    since: float
    send_at: float
    over: bool = False


class LastReports:
    """Delays taking back the tasks of a lost agent until its last results are stored.

    Those results may still be in the queue. If their tasks were taken back, the tasks would run twice. So this class
    puts a marker, which is an empty update, into the queue behind the results. It then waits until a task-manager has
    stored the marker's number.

    `sender` must differ for each instance. Use it in one thread.
    """

    def __init__(self, status: Queue[StatusUpdate], store: TaskReader, sender: str, clock: Clock) -> None:
        self._status = status
        self._store = store
        self._sender = sender
        self._clock = clock
        self._waits: dict[tuple[str, str], _Wait] = {}
        self._number = 0

    def settle(self, tasks: Sequence[Task]) -> list[Task]:
        """Send the markers that are due, and return the tasks for which no more reports are expected.

        The boots of all given tasks must be gone.
        """
        now = self._clock.monotonic()
        applied = self._store.last_applied()
        self._waits = {boot: wait for boot, wait in self._waits.items() if now < wait.since + FORGET_AFTER}
        self._number += 1
        markers = []
        for agent, boot in sorted({(task.agent, task.boot) for task in tasks}):
            wait = self._waits.setdefault((agent, boot), _Wait(self._number, since=now, send_at=now))
            # A marker is stored under the agent's id with a prefix, so it does not replace the agent's own number. It
            # has the sender in place of a boot, so markers of an earlier leader don't count.
            sender, number = applied.get(MARKER + agent, ("", 0))
            marker_is_stored = sender == self._sender and number >= wait.number
            if wait.over or marker_is_stored:
                wait.over = True
            elif now >= wait.since + GIVE_UP_AFTER:
                log.warning("no task-manager has read the last reports of %s within %g s", agent, GIVE_UP_AFTER)
                wait.over = True
            elif now >= wait.send_at:
                log.info("waiting for the last reports of %s, which is gone", agent)
                wait.send_at = now + RESEND_AFTER
                markers.append(StatusUpdate(MARKER + agent, self._sender, self._number, ()))
        if markers:
            self._send(markers)
        return [task for task in tasks if self._waits[task.agent, task.boot].over]

    def _send(self, markers: Sequence[StatusUpdate]) -> None:
        try:
            self._status.put(markers)
        except DtsError as error:
            log.warning("can't check whether the last reports of an agent are stored: %s", error)
