"""Checks the histories of all tasks in a store, while the system works."""

import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from redis import Redis

from common.store.keys import Keys
from common.store.tasks import TaskStore
from dts_tools.doctor.history.archived import ArchiveRecords
from dts_tools.doctor.history.checker import CheckSettings, HistoryChecker, InvariantResult
from dts_tools.doctor.history.client_log import ClientLog
from dts_tools.doctor.history.holds import read_holds
from dts_tools.doctor.history.journal import read_journal
from dts_tools.doctor.history.leftovers import Leftovers
from dts_tools.doctor.history.machine_owners import read_owner_log
from dts_tools.doctor.history.rates import read_rates_reset
from dts_tools.doctor.history.reader import BATCH, TaskRecordsReader
from dts_tools.doctor.history.results import read_jobs_migrated
from dts_tools.doctor.history.revocations import read_revocations
from dts_tools.doctor.history.schedule_times import read_schedules

TASKS_PER_PROGRESS_REPORT = 20 * BATCH
"""After how many tasks to report the progress."""


@dataclass(frozen=True, slots=True)
class RecordPaths:
    """The paths of the journals and of the client's log, or None."""

    journal: Path | None = None
    """A file, or a directory with journals."""
    client_log: Path | None = None


@dataclass(frozen=True, slots=True)
class HistoryReport:
    """The result."""

    outcomes: Sequence[InvariantResult]
    looked: int
    """The number of checked tasks."""
    seconds: float

    @property
    def count(self) -> int:
        """The number of violations of all invariants."""
        return sum(outcome.count for outcome in self.outcomes)


def check_all_histories(
    place: tuple[Redis, Keys],
    terms: CheckSettings,
    records: RecordPaths,
    left: Callable[[], Leftovers | None] = lambda: None,
    told: Callable[[str], object] = lambda _: None,
    *,
    archive: ArchiveRecords | None = None,
) -> HistoryReport:
    """Check all tasks. At the end, `left` returns what a system at rest still has; None if it is not at rest.

    `now`, `agents`, `holds`, `revocations` and `lookup` of `terms` come from the store. Checks some thousand tasks a
    second, in batches, so that Redis can serve other clients.

    Raises Unavailable, and BadMessage or OSError if a record can't be read.
    """
    begun, lives = time.monotonic(), TaskRecordsReader(*place, archive)
    terms = replace(
        terms, now=lives.now(), agents=lives.agents(), holds=read_holds(*place), owners=read_owner_log(*place)
    )
    terms = replace(terms, revocations=read_revocations(*place), lookup=lives.fields, read_tasks=lives.task_fields)
    jump = TaskStore(*place).last_clock_jump()
    terms = replace(terms, clock_jumped=jump.before if jump else 0.0, rates_reset=read_rates_reset(*place))
    terms = replace(terms, jobs_migrated=read_jobs_migrated(*place))
    if archive:
        terms = replace(terms, archived=True, retention=max(terms.retention, archive.retention))
    told("reading the journal and the client's log …")
    journal = read_journal(records.journal) if records.journal else None
    client_log = ClientLog.read(records.client_log) if records.client_log else None
    checker, expected = HistoryChecker(terms, journal, client_log), lives.count()
    expected += archive.count() if archive else 0

    def progress() -> None:
        if checker.looked % TASKS_PER_PROGRESS_REPORT == 0:
            told(f"checking histories: {checker.looked:,} of about {expected:,} tasks …")

    for life in lives.all():
        checker.look(life)
        progress()
    for life in lives.of(checker.missing):
        checker.look(life)
    if archive:
        checker.look_at_archive(archive, place, progress)
    for plan in read_schedules(*place):
        checker.look_at_schedule(plan)
        checker.look_at_calendar(plan, *place)
    checker.look_at_jobs(*place, archive)
    told("looking for what is left over …")
    return HistoryReport(checker.finish(left()), checker.looked, time.monotonic() - begun)
