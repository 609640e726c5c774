"""Checks tasks by three independent records, with the checker of `dts doctor --history`."""

import time
from collections.abc import Sequence
from typing import Any

from dts_tools.doctor.history.archived import ArchiveRecords
from dts_tools.doctor.history.checker import CheckSettings, HistoryChecker, InvariantResult
from dts_tools.doctor.history.client_log import ClientLog
from dts_tools.doctor.history.leftovers import Leftovers
from dts_tools.doctor.history.machine_owners import read_owner_log
from dts_tools.doctor.history.reader import TaskRecordsReader
from tests.support.journal import Journal
from tests.support.queue_client import QueueClient


def check_history(
    queue_client: QueueClient,
    journal: Journal,
    task_ids: Sequence[str],
    *,
    client_log: ClientLog | None = None,
    left: Leftovers | None = None,
    archive: ArchiveRecords | None = None,
    **terms: Any,
) -> Sequence[InvariantResult]:
    """Return the outcome for each invariant. All tasks wrote the journal. `terms` are fields of CheckSettings."""
    now = time.time()
    lives, lines = TaskRecordsReader(queue_client.redis, queue_client.keys, archive), journal.by_task()
    terms |= {"archived": archive is not None, "lookup": lives.fields, "read_tasks": lives.task_fields}
    terms["owners"] = read_owner_log(queue_client.redis, queue_client.keys)
    checker = HistoryChecker(CheckSettings(now, all_journaled=True, agents=lives.agents(), **terms), lines, client_log)
    for driver in lives.of(dict.fromkeys([*task_ids, *checker.missing])):
        checker.look(driver)
    if archive:
        checker.look_at_archive(archive, (queue_client.redis, queue_client.keys))
    checker.look_at_jobs(queue_client.redis, queue_client.keys, archive)
    return checker.finish(left)


def find_violations(queue_client: QueueClient, journal: Journal, task_ids: Sequence[str], **terms: Any) -> list[str]:
    """Return each violation as text."""
    outcomes = check_history(queue_client, journal, task_ids, **terms)
    return [str(violation) for outcome in outcomes for violation in outcome.violations]


def run_again(history: Sequence[dict[str, Any]], attempt: int) -> list[str]:
    """Return violations by attempts whose result was on their agent's disk: it must be stored, and not run again."""
    verbs = [entry["verb"] for entry in history if entry["attempt"] == attempt]
    return [
        *(f"attempt {attempt} was taken back although its end was known" for verb in verbs if verb == "requeue"),
        *([] if "report" in verbs else [f"the end of attempt {attempt} was known, and was never stored"]),
    ]
