"""NotificationPlanner: reads notes in batches, and stores the notifications that follow from each exactly once."""

import time
from collections import deque
from collections.abc import Callable, Generator, Hashable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from typing import Any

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

Planned = list[tuple[str, Plan]]
"""Notes with their plans, in order."""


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
        """Replace the server's default receivers, between two steps."""
        self._rules.use_defaults(receivers)

    def step(self, meanwhile: Callable[[], object] = lambda: None) -> float:
        """During a slow batch, `meanwhile` is called after storing plans, at most once in REST seconds."""
        notes = self._notifications.notable(BATCH_SIZE)
        self._rules.refresh()
        written: dict[tuple[str, str], str] = {}
        last_call = time.monotonic()
        with closing(self._plan_ahead(notes)) as groups:
            for group in groups:
                if not self._correct_and_store(group, written):
                    # Another task-manager is faster. Its decisions change what follows.
                    return REST
                if time.monotonic() - last_call >= REST:
                    meanwhile()
                    last_call = time.monotonic()
        return 0 if len(notes) == BATCH_SIZE else REST

    def _plan_ahead(self, notes: Sequence[str]) -> Generator[Planned]:
        """Yield the next plans that are ready. They may have been made before the earlier ones were stored."""
        left = iter(notes)
        until = time.monotonic() + ALONE_FOR
        for note in left:
            yield [(note, self._rules.plan(note, Plan(self._notifications)))]
            if time.monotonic() >= until:
                break
        cache: dict[Hashable, Any] = {}

        def plan(note: str) -> tuple[str, Plan]:
            return note, self._rules.plan(note, Plan(self._notifications, cache=cache))

        readers = ThreadPoolExecutor(READERS, self.name)
        try:
            futures = deque(readers.submit(as_caller(plan), note) for note in left)
            while futures:
                ready = [futures.popleft().result()]
                while futures and futures[0].done() and not futures[0].exception():
                    ready.append(futures.popleft().result())
                yield ready
        finally:
            readers.shutdown(cancel_futures=True)

    def _correct_and_store(self, group: Planned, written: dict[tuple[str, str], str]) -> bool:
        """Store the plans, and add their fields to `written`. Returns False if another task-manager was faster.

        Each run of a job outdates the plan of the next one. All later notes wait for this thread, so it corrects such
        plans from their cache, without a round trip.
        """
        unstored: Planned = []
        for note, early in group:
            plan = early
            if plan.is_outdated(written):
                plan = self._rules.plan(note, early.restart(written))
            if plan.is_outdated(written):
                # It depends on more than the fields that it had read, like a second note about one workflow.
                if not self._store_plans(unstored):
                    return False
                unstored = []
                plan = self._rules.plan(note, Plan(self._notifications))
            unstored.append((note, plan))
            written |= {(count.owner, count.field): count.value for count in plan.counts}
        return self._store_plans(unstored)

    def _store_plans(self, planned: Planned) -> bool:
        decisions = [
            (note, Outcome(plan.counts, {self._ids.new(): fields for fields in plan.notifications}))
            for note, plan in planned
        ]
        return not decisions or self._notifications.notice_all(decisions, self._by) is Answer.OK
