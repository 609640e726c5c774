"""NotificationPlanner: reads notes in batches, and stores the notifications that follow from each exactly once."""

import time
from collections.abc import Generator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

from common.domain.ids import IdGenerator
from common.domain.status import Answer
from common.domain.tracing import as_caller
from common.features.notifications.receivers import Notify
from common.process.service import Service
from common.store.tasks import TaskStore
from stage5_ops.automation.notifications.plan import Plan
from stage5_ops.automation.notifications.rules import NotificationRules
from stage5_ops.automation.notifications.store import (
    NotificationStore,
    Outcome,
)

BATCH_SIZE = 100
ALONE_FOR, READERS = 0.1, 6
"""If a batch takes more seconds than this, its thread mostly waits for the store. So many threads then plan the rest.

READERS is below the SLOTS of the archive's Guard, so that requests can still read the archive.
"""
REST = 0.5
"""Seconds between two looks at the store."""


class NotificationPlanner(Service):
    """Reads the notes that ended tasks leave, in order for each project. Several may run: each note counts once."""

    name = "notices"

    def __init__(
        self,
        store: TaskStore,
        by: str,
        ids: IdGenerator,
        default: Notify | Sequence[Notify] | None = None,
        *,
        output: bool = True,
    ) -> None:
        """`default` is for what has no `notify`. Without `output`, the message of a failure leaves out its cause."""
        self._notifications, self._by, self._ids = NotificationStore(store), by, ids
        defaults = [default] if isinstance(default, Notify) else default or ()
        self._rules = NotificationRules(store, defaults, output=output)

    def use_defaults(self, receivers: Sequence[Notify]) -> None:
        """Replace the server's default receivers, between two steps. Internal."""
        self._rules.use_defaults(receivers)

    def step(self) -> float:
        notes = self._notifications.notable(BATCH_SIZE)
        self._rules.refresh()
        written: dict[tuple[str, str], str] = {}
        with closing(self._plan_ahead(notes)) as plans:
            for note, early in zip(notes, plans, strict=True):
                plan = self._rules.plan(note) if early.is_outdated(written) else early
                outcome = Outcome(plan.counts, {self._ids.new(): fields for fields in plan.notifications})
                if self._notifications.notice(note, outcome, self._by) is not Answer.OK:
                    # Another task-manager is faster. Its decisions change what follows.
                    return REST
                written |= {(count.owner, count.field): count.value for count in plan.counts}
        return 0 if len(notes) == BATCH_SIZE else REST

    def _plan_ahead(self, notes: Sequence[str]) -> Generator[Plan, None, None]:
        """Yield a plan for each note. It may have been made before the earlier ones were stored."""
        left, until = iter(notes), time.monotonic() + ALONE_FOR
        for note in left:
            yield self._rules.plan(note)
            if time.monotonic() >= until:
                break
        with ThreadPoolExecutor(READERS, self.name) as readers:
            yield from readers.map(as_caller(self._rules.plan), left)
