"""The services of every task-manager that keep the record of open work complete."""

import math
from collections.abc import Sequence
from itertools import count

from common.process.service import Service
from common.startup.resources import Resources
from common.store.tasks import TaskStore
from stage5_ops.automation.gaps.accounts import settle_accounts
from stage5_ops.automation.gaps.left_out_store import LeftOutStore
from stage5_ops.automation.gaps.opening import open_left_out
from stage5_ops.automation.open_work.keys import GAPS, LEFT_OUT, MISSED, PAUSED
from stage5_ops.automation.open_work.store import OpenWorkStore

SCAN_INTERVAL = 16.0
NOTES_INTERVAL = 4.0
FULL_PASS_INTERVAL = 600.0
"""Seconds between two checks of all schedules. They find what a calendar has changed."""


class OpenWorkScan(Service):
    """Forgets the runs of removed jobs, and open work that a changed definition has settled. Several may run."""

    name = "open-work"

    def __init__(self, store: TaskStore) -> None:
        self._store = store
        self._rounds = count()

    def step(self) -> float:
        if not self._store.hold():
            OpenWorkStore(self._store).clean_up(next(self._rounds))
        return SCAN_INTERVAL


class LeftOutScan(Service):
    """Opens the work in the gaps of schedules, and what a job's pause has left out once it ends. Several may run."""

    name = "left-out-work"

    def __init__(self, store: TaskStore) -> None:
        self._store = store
        self._notes = LeftOutStore(store)
        self._full_pass_at = -math.inf

    def step(self) -> float:
        pending = self._notes.pending()
        # The clock may go back.
        is_full_pass = abs(pending.now - self._full_pass_at) >= FULL_PASS_INTERVAL
        schedule_ids = sorted({*pending.schedule_ids, *(self._notes.schedule_ids() if is_full_pass else ())})
        hold = self._store.hold() if schedule_ids or pending.job_ids else None
        # Opening starts nothing, and the hold after a restore is the time to close what was done since the backup.
        if hold and not hold.complete:
            return NOTES_INTERVAL
        settle_accounts(self._store, schedule_ids)
        if is_full_pass:
            self._full_pass_at = pending.now
        for job_id in self._notes.resumed_jobs() if schedule_ids else pending.job_ids:
            open_left_out(self._store, job_id)
        return NOTES_INTERVAL


def manager_services(resources: Resources, store: TaskStore) -> Sequence[Service]:
    """Return the services of this plug-in."""
    space = store.keys.namespace
    notes = resources.waker.work(space + LEFT_OUT, space + MISSED, space + GAPS, due=[space + PAUSED])
    return [resources.waker.tasks.subscribe(OpenWorkScan(store)), notes.subscribe(LeftOutScan(store))]
