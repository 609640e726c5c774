"""The final checks: no lost tasks, no overlapping runs, no remaining processes."""

from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from common.domain.status import Status
from dts_tools.demo.engine.task_processes import task_processes
from dts_tools.doctor.history.records import JournalLine
from dts_tools.lab.processes import find
from dts_tools.lab.until import WaitTimeout
from tests.stage1.chaos.faults import AGENT, TICKS, FaultResult
from tests.stage1.history_check import find_violations
from tests.support.journal import Journal
from tests.support.queue_client import QueueClient

DRAINED_WITHIN = 60.0


@dataclass(frozen=True, slots=True)
class Verdict:
    """The checked tasks, and a sentence for each violation."""

    tasks: int
    starts: int
    lost: int
    overlaps: int
    wrong: Sequence[str]


def late(seen: FaultResult, limit: float) -> list[str]:
    """Return the measurements that exceed this many seconds."""
    took = f"{seen.kind}: its tasks ran again {seen.again_after:.2f} s after it was back, not within {limit:g} s"
    return [took] if seen.again_after > limit else []


def check_run(
    queue_client: QueueClient,
    journal: Journal,
    task_ids: Sequence[str],
    *,
    home: Path,
    max_lost: int,
    consumer: str = AGENT,
    gate: bool = True,
) -> Verdict:
    """Wait until all tasks have ended, then compare the records of each. `consumer` is the reader of pushed tasks.

    Without a start `gate`, every assigned attempt may start.
    """
    wrong, lost = _ended(queue_client, task_ids)
    lines = journal.lines()
    if not lost:
        wrong += [
            *_settled(queue_client, consumer),
            *find_violations(queue_client, journal, task_ids, max_lost=max_lost, gate=gate),
        ]
    left = [process.pid for process in task_processes(home)] + [line.pid for line in lines if _alive_daemon(line)]
    wrong += [f"{len(left)} processes of tasks are left"] if left else []
    kinds = [line.what for line in lines]
    return Verdict(len(task_ids), kinds.count("start"), lost, kinds.count("overlap"), wrong)


def _ended(queue_client: QueueClient, task_ids: Sequence[str]) -> tuple[list[str], int]:
    """Return violations in the results of tasks, and how many tasks never ended."""
    try:
        ends = [queue_client.ended(task_id, DRAINED_WITHIN) for task_id in task_ids]
    except WaitTimeout as error:
        return [str(error)], len(task_ids) - queue_client.store.counts()[Status.SUCCESS]
    bad = [task for task in ends if task.status is not Status.SUCCESS]
    return [f"{task.task_id} is {task.status}: {task.result}" for task in bad], len(bad)


def _settled(queue_client: QueueClient, consumer: str) -> list[str]:
    try:
        queue_client.settled(consumer)
    except AssertionError as error:
        return [str(error)]
    return []


def _alive_daemon(line: JournalLine) -> bool:
    """Return whether the process that wrote the line lives. Its pid may have been reused."""
    process = find(line.pid)
    return line.what == "daemon" and process is not None and process.alive() and process.started <= line.at * TICKS + 1
