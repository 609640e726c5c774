"""The background service of every task-manager that marks late runs.

Task-managers do it, not the leading scheduler, because a missing leader is one of the things to report.
"""

import logging
from collections.abc import Sequence
from dataclasses import replace

from common.domain.errors import CorruptTask, InvalidSchedule
from common.domain.status import Answer
from common.features.stage5.teams.stored_run import StoredRun
from common.process.failpoints import failpoint
from common.process.service import Service
from common.startup.resources import Resources
from common.store import SCRIPT_BATCH_SIZE
from common.store.tasks import TaskStore
from common.text.timestamps import to_seconds
from stage5_ops.automation.late_runs.keys import LateKeys
from stage5_ops.automation.late_runs.model import Check, LateRun
from stage5_ops.automation.late_runs.runs import FIELDS, details, ended_by, late_run
from stage5_ops.automation.late_runs.schedules import ScheduleChecks
from stage5_ops.automation.late_runs.store import Checked, LateStore
from stage5_ops.base.store.runs import read_runs
from stage5_ops.history.runs.reader import RunReader

log = logging.getLogger("dts.late")

SCAN_INTERVAL = 1.0
"""Seconds between two looks at the store."""
CHECKS_PER_SECOND = 200
"""At most so many late runs a second are checked for their end."""
AFTER_DAMAGE = 60.0
"""Seconds until something that could not be read is checked again."""


class LateScan(Service):
    """Does the checks that are due. Several may run: each run is marked once."""

    name = "late"

    def __init__(self, store: TaskStore, by: str) -> None:
        self._store, self._late = store, LateStore(store, by)
        self._runs, self._schedules = RunReader(store), ScheduleChecks(store, self._late)

    def step(self) -> float:
        now, checks = self._late.due(SCRIPT_BATCH_SIZE)
        if not checks or self._store.hold():
            return SCAN_INTERVAL
        if any(check.kind == "job" for check in checks):
            # The job may also be a step in the workflow of another job, so all these schedules are checked.
            self._late.watch_schedules(self._schedules.with_jobs(), now)
        again = now + max(SCAN_INTERVAL, self._late.count_open() / CHECKS_PER_SECOND)
        entries = self._late.entries([check.name for check in checks])
        refs = [check.run for check in checks if check.run]
        hashes = dict(zip(refs, read_runs(self._store, refs, *FIELDS, strict=False), strict=True))
        results = []
        for check, entry in zip(checks, entries, strict=True):
            stored = hashes[check.run] if check.run else StoredRun({})
            try:
                if entry and (entry.open or stored.late):
                    results.append(self._follow(check, entry, stored, again))
                elif result := self._check(check, stored, now):
                    results.append(result)
            except (ValueError, KeyError, TypeError, CorruptTask, InvalidSchedule) as error:
                log.warning("can't check whether %s %s is late: %s", check.kind, check.id, error)
                results.append(Checked(check, now + AFTER_DAMAGE))
        self._late.check_again(results)
        return 0 if len(checks) == SCRIPT_BATCH_SIZE else SCAN_INTERVAL

    def _follow(self, check: Check, entry: LateRun, stored: StoredRun, again: float) -> Checked:
        """Check whether a run that was reported has ended, or was retried."""
        if check.kind == "missing":
            changed = replace(entry, open=self._schedules.is_open(entry))
        elif check.run and stored.late and (run := self._runs.get(check.run, stored.fields)):
            changed = replace(entry, open=not run.status.final, status=run.status, finished_at=run.finished_at or None)
            changed = replace(changed, has_warnings=bool(run.warnings), waits_for_approval=run.waits_for_approval)
        else:
            # It was deleted. The next check is for a new run with its id.
            return Checked(check, again, replace(entry, open=False, status=None))
        return Checked(check, again if changed.open else None, None if changed == entry else changed)

    def _check(self, check: Check, stored: StoredRun, now: float) -> Checked | None:
        """Mark what is late. Returns None if the result is stored already."""
        if check.kind == "schedule":
            self._check_schedule(check, now)
            return None
        run = self._runs.get(check.run, stored.fields) if check.run and stored.late_at and not stored.late else None
        if run is None:
            return Checked(check)
        if (late_at := to_seconds(stored.late_at)) >= now:
            return Checked(check, late_at)
        if ended_by(self._store, run, stored.late_at):
            return Checked(check)
        if self._late.mark_late(check, late_run(run, stored, now), details(self._store, run)) is Answer.OK:
            failpoint("run-marked-late")
            log.warning("%s %s is late: it had not ended by %s", check.kind, check.id, stored.late_at)
        return None

    def _check_schedule(self, check: Check, now: float) -> None:
        missing = self._schedules.check(check, now)
        if missing and missing.data:
            failpoint("run-marked-late")
            log.warning("run %s is late, and was not created: %s", missing.run_ids[0], missing.data["reason"])


def manager_services(resources: Resources, store: TaskStore) -> Sequence[Service]:
    """Return the services of this plug-in."""
    return [resources.waker.work(due=[LateKeys(store.keys).watched]).subscribe(LateScan(store, resources.member))]
