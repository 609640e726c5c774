"""The result of a chaos run: recovery times, lost tasks, and violations in the three records."""

import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, suppress
from dataclasses import dataclass
from datetime import datetime

from common.clock import SystemClock
from dts_tools.demo.engine.leftovers import active_tasks, find_leftovers
from dts_tools.demo.engine.worlds import World
from dts_tools.doctor.history.archived import ArchiveRecords
from dts_tools.doctor.history.checker import InvariantResult
from dts_tools.doctor.history.client_log import ClientLog
from dts_tools.doctor.history.fault_periods import FaultPeriods
from dts_tools.doctor.history.invariants import INVARIANTS
from dts_tools.doctor.history.leftovers import Leftovers, check_leftovers
from dts_tools.lab.until import WaitTimeout, until
from tests.chaos.archive import HOLDS as ARCHIVE_HOLDS
from tests.chaos.faults import InjectedFault
from tests.chaos.jobs import HOLDS as JOBS_HOLD
from tests.chaos.witnesses import HOLDS
from tests.stage1.history_check import check_history
from tests.support.journal import Journal
from tests.support.queue_client import QueueClient

PATIENCE, AT_MOST = 120.0, 900.0
"""Time limits in seconds: without any further result, and in total. Then tasks that have not ended count as lost.

An agent without control groups can't prove the end of a `wait` task after a power cut, so that waits for its timeout.
"""
RETENTION = 7 * 86_400.0


@dataclass(frozen=True, slots=True)
class FeatureVerdict:
    """The result for the load of one feature."""

    name: str
    holds: str
    tasks: int
    problems: Sequence[str]


@dataclass(frozen=True, slots=True)
class Verdict:
    """The results of one run."""

    tasks: int
    """How many tasks were confirmed as stored."""
    lost: int
    """How many of them are missing, or never ended."""
    settled_after: float
    """Seconds from healing the last fault until all tasks were final."""
    recoveries: Sequence[float]
    """For each fault: seconds from healing it until a task that was submitted afterwards had ended."""
    slowest: float
    """Seconds from storing the slowest task until it was final."""
    outcomes: Sequence[InvariantResult]
    witnesses: int = 0
    """How many `wait` tasks ran during a fault of their joined agent."""
    harmed: Sequence[str] = ()
    """What is wrong with those."""
    job_runs: int = 0
    job_problems: Sequence[str] = ()
    archive_problems: Sequence[str] | None = None
    """None without an archive."""
    features: Sequence[FeatureVerdict] = ()

    @property
    def violations(self) -> list[str]:
        """The violations with their evidence."""
        found = [str(violation) for outcome in self.outcomes for violation in outcome.violations]
        found += [problem for feature in self.features for problem in feature.problems]
        return [*found, *self.harmed, *self.job_problems, *(self.archive_problems or ())]


def check_run(
    open_world: Callable[[], AbstractContextManager[World]],
    queue_client: QueueClient,
    journal: Journal,
    log: ClientLog,
    faults: Sequence[InjectedFault],
    *,
    gate: bool,
    cancel_within: float,
    max_lost: int,
    other_tasks: Callable[[], Sequence[str]] = tuple,
    archive: ArchiveRecords | None = None,
    when_idle: Callable[[], object] = lambda: None,
) -> Verdict:
    """Wait until the system is at rest, then compare the records. `other_tasks` are not in the client's log."""
    over = max((fault.healed for fault in faults), default=time.time())
    at_rest = _is_idle(queue_client)
    when_idle()
    with open_world() as world:
        left = _leftovers(queue_client, world) if at_rest else None
    quiet = FaultPeriods([(fault.begun, fault.healed) for fault in faults])
    terms = {"gate": gate, "cancel_within": cancel_within, "max_lost": max_lost, "quiet": quiet, "archive": archive}
    outcomes = check_history(queue_client, journal, [*log.stored, *other_tasks()], client_log=log, left=left, **terms)
    spans = list(_spans(queue_client, log.stored))
    ended = [end for _, end in spans if end]
    return Verdict(
        len(log.stored),
        len(log.stored) - len(ended),
        max(0.0, max(ended, default=over) - over),
        list(_recoveries(spans, faults)),
        max((end - made for made, end in spans if end), default=0.0),
        outcomes,
    )


def _is_idle(queue_client: QueueClient) -> bool:
    """Return whether nothing is under way, including delayed retries. Waits as long as the backlog shrinks."""
    moved, before, rested = time.monotonic(), 0, 0

    def over() -> bool:
        nonlocal moved, before, rested
        ended = sum(count for status, count in queue_client.store.counts().items() if status.final)
        moved, before = (time.monotonic(), ended) if ended > before else (moved, before)
        # One look can miss a task that moves from one queue to another between its reads.
        rested = rested + 1 if _at_rest(queue_client) else 0
        return rested >= 3 or time.monotonic() > moved + PATIENCE

    with suppress(WaitTimeout):
        until(over, AT_MOST, every=0.1)
    return _at_rest(queue_client)


def _at_rest(queue_client: QueueClient) -> bool:
    keys = queue_client.keys
    waiting = (keys.delayed, keys.agent_wait_queues, keys.limit_wait_queues, keys.rate_wait_queues)
    return not (active_tasks(queue_client.redis, queue_client.store) or queue_client.redis.exists(*waiting))


def _leftovers(queue_client: QueueClient, world: World) -> Leftovers:
    """Return what is left after some time, because the last updates of agents may still be on their way."""
    found: list[Leftovers] = []

    def nothing() -> bool:
        found[:] = [find_leftovers(queue_client.redis, queue_client.store, world, SystemClock(), RETENTION)]
        return not list(check_leftovers(found[0]))

    with suppress(WaitTimeout):
        until(nothing, 20.0, every=0.5)
    return found[0]


def _spans(queue_client: QueueClient, task_ids: Sequence[str]) -> Iterator[tuple[float, float]]:
    """Return when each task was stored, and when it was final (0 if never)."""
    for at in range(0, len(task_ids), 500):
        for task in queue_client.store.get_many(list(task_ids[at : at + 500])):
            if task is None:
                yield 0.0, 0.0
            else:
                yield _moment(task.created_at), _moment(task.updated_at) if task.status.final else 0.0


def _recoveries(spans: Sequence[tuple[float, float]], faults: Sequence[InjectedFault]) -> Iterator[float]:
    for fault in faults:
        after = [end - fault.healed for made, end in spans if made >= fault.healed and end]
        if after:
            yield min(after)


def _moment(text: str) -> float:
    return datetime.fromisoformat(text).timestamp() if text else 0.0


def table_of(verdict: Verdict) -> Iterator[tuple[str, ...]]:
    """Return a row for each invariant."""
    for invariant, outcome in zip(INVARIANTS, verdict.outcomes, strict=True):
        summary = str(outcome.count) if outcome.checked else f"not checked: needs {outcome.unchecked}"
        yield invariant.name, summary, invariant.holds
    if verdict.witnesses:
        yield "wait", f"{len(verdict.harmed)} of {verdict.witnesses}", HOLDS
    if verdict.job_runs:
        yield "jobs", f"{len(verdict.job_problems)} of {verdict.job_runs}", JOBS_HOLD
    for feature in verdict.features:
        yield feature.name, f"{len(feature.problems)} of {feature.tasks}", feature.holds
    if verdict.archive_problems is not None:
        yield "archive", f"{len(verdict.archive_problems)} of {verdict.tasks}", ARCHIVE_HOLDS
