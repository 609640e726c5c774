"""Checks the records of a run with the checker of `dts doctor --history`."""

import json
import math
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from common.domain.status import Status
from common.features.schedules.timing import parse_time
from dts_simulation.cluster import SETTINGS, Cluster
from dts_simulation.plan import GOES_ON_WITHIN
from dts_simulation.redis.client import DirectRedisClient
from dts_simulation.threads import WALL
from dts_tools.doctor.history.checker import CheckSettings, HistoryChecker
from dts_tools.doctor.history.client_log import ClientLog
from dts_tools.doctor.history.fault_periods import FaultPeriods
from dts_tools.doctor.history.lateness import check_lateness
from dts_tools.doctor.history.leftovers import Leftovers
from dts_tools.doctor.history.rates import read_rates_reset
from dts_tools.doctor.history.reader import TaskRecordsReader
from dts_tools.doctor.history.records import ClientCall, JournalLine
from dts_tools.doctor.history.schedule_times import read_schedules

CANCEL_WITHIN = 30.0
WAIT_BOUND = 30.0
"""The store gives up no `wait` attempt before this time."""


@dataclass(frozen=True, slots=True)
class SimulationResult:
    """The result of a run: its counts, and each violation with its evidence."""

    seed: int
    tasks: int
    attempts: int
    faults: int
    seconds: float
    """How long the run took by the virtual clock."""
    violations: Sequence[str]

    @property
    def kinds(self) -> frozenset[str]:
        """The names of the broken invariants, such as I7."""
        return frozenset(map(kind_of, self.violations))


def kind_of(violation: str) -> str:
    """Return the name of the invariant that a violation breaks."""
    return violation.partition(" ")[0].rstrip(":")


def all_tasks_ended(cluster: Cluster) -> bool:
    """Return whether all tasks have ended."""
    call = cluster.servers["redis"].call
    return not any(call("ZCARD", cluster.keys.index(status)) for status in Status if not status.final)


def all_checked_for_lateness(cluster: Cluster) -> bool:
    """Return whether no task-manager has a task left that may be late."""
    return not cluster.servers["redis"].call("ZCARD", f"{cluster.keys.namespace}late:watched")


def check_run(cluster: Cluster, calls: Sequence[ClientCall], broken: Sequence[tuple[float, float]]) -> SimulationResult:
    """Compare the histories in the store, the journal of the commands, and the log of the clients.

    `broken`: the beginning and end of each fault, in seconds since the run began.
    """
    redis = DirectRedisClient(cluster)
    lives, log = TaskRecordsReader(redis, cluster.keys), ClientLog(calls)  # type: ignore[arg-type]
    terms = CheckSettings(
        lives.now(),
        max_lost=SETTINGS.max_lost,
        cancel_within=CANCEL_WITHIN,
        gate=cluster.plan.stage != 3,
        all_journaled=True,
        agents=lives.agents(),
        lookup=lives.fields,
        read_tasks=lives.task_fields,
        quiet=FaultPeriods([(WALL + begun, WALL + over) for begun, over in broken]),
        rates_reset=read_rates_reset(redis, cluster.keys),  # type: ignore[arg-type]
    )
    checker = HistoryChecker(terms, _by_task(cluster.journal), log)
    ids = cluster.servers["redis"].call("ZRANGE", cluster.keys.all_tasks, 0, -1)
    for life in lives.of(ids):
        checker.look(life)
    for life in lives.of(checker.missing):
        checker.look(life)
    for plan in read_schedules(redis, cluster.keys):  # type: ignore[arg-type]
        checker.look_at_schedule(plan)
    outcomes = checker.finish(_leftover_commands(cluster) if all_tasks_ended(cluster) else None)
    found = [str(violation) for outcome in outcomes for violation in outcome.violations]
    if cluster.plan.has_wrong_clock:
        # These compare times of the store's clock from both sides of the jump, so they don't apply.
        found = [*(text for text in found if not text.startswith(("I12", "I13", "I14"))), *check_wrong_clock(cluster)]
    if cluster.plan.only_delays:
        found += _repeated(cluster)
    if cluster.plan.stage == 1:
        found += _forgotten(cluster, redis)
    if cluster.plan.stage == 5:
        found += [*cluster.overlaps, *_not_outlasted(cluster)]
        # I26 allows some time for a mark, and a run ends earlier: as soon as all checks are done.
        late = (
            violation for life in lives.of(ids) for violation in check_lateness(life, now=math.inf, quiet=terms.quiet)
        )
        found += sorted({*map(str, late)} - {*found})
    starts = sum(line.what == "start" for line in cluster.journal)
    return SimulationResult(
        cluster.plan.seed, checker.looked, starts, len(cluster.plan.faults), cluster.loop.now, found
    )


def check_wrong_clock(cluster: Cluster) -> Iterator[str]:
    """Find times of the schedule that ran twice, runs that were deleted, and a schedule that did not go on."""
    store, keys = cluster.servers["redis"], cluster.keys
    history = [json.loads(text) for text in store.call("LRANGE", keys.schedule_history("every"), 0, -1)]
    fired = [entry for entry in history if entry.get("outcome") == "fired"]
    for run, count in Counter(entry["taskId"] for entry in fired).items():
        if count > 1:
            yield f"clock {run}: it was started {count} times"
        if not store.call("EXISTS", keys.task(run)):
            yield f"clock {run}: it was deleted"
    end = WALL + store.skew + cluster.plan.healed
    if not any(end - GOES_ON_WITHIN / 2 < parse_time(entry["time"]) <= end for entry in fired):
        yield f"clock: the schedule has not gone on within {GOES_ON_WITHIN:.0f} s"


def _forgotten(cluster: Cluster, redis: DirectRedisClient) -> Iterator[str]:
    """In stage 1, find tasks that ran again although their result was on the agent's disk."""
    for task_id, attempt in sorted(cluster.known):
        for raw in redis.lrange(cluster.keys.history(task_id), 0, -1):
            if '"verb":"requeue"' in raw and f'"attempt":{attempt},' in raw:
                yield f"spool {task_id}: it ran again, although attempt {attempt} had already ended\n    {raw}"


def _repeated(cluster: Cluster) -> Iterator[str]:
    """Find tasks that started again after they had started on a direct agent."""
    for task_id, lines in _by_task(cluster.journal).items():
        starts = [line for line in lines if line.what == "start"]
        if any(not cluster.plan.joins(line.host) for line in starts[:-1]):
            yield f"repeated {task_id}: it started {len(starts)} times, although only the bus had a fault"


def _not_outlasted(cluster: Cluster) -> Iterator[str]:
    """Find `wait` tasks that ran again, although their joined agent was only unreachable, and not for long."""
    plan, starts = cluster.plan, {(line.task_id, line.attempt) for line in cluster.journal if line.what == "start"}
    for name, member in cluster.members.items():
        own = [fault for fault in plan.faults if fault.target == name or fault.point]
        if plan.joins(name) and all(fault.kind in ("cut", "jump") for fault in own):
            for task in member.machine.killed:
                history = cluster.servers["redis"].call("LRANGE", cluster.keys.history(task.task_id), 0, -1)
                if any('"verb":"cancel"' in raw and f'"attempt":{task.attempt},' in raw for raw in history):
                    continue
                later = any(task_id == task.task_id and attempt > task.attempt for task_id, attempt in starts)
                if task.spec.on_agent_lost == "wait" and task.spec.retries == 0 and later and plan.healed < WAIT_BOUND:
                    yield f"outlast {task.task_id}: attempt {task.attempt} was killed on {name}, and the task ran again"


def _leftover_commands(cluster: Cluster) -> Leftovers:
    """Return the commands that still run although all tasks have ended."""
    return Leftovers([f"{command.task.task_id}, attempt {command.task.attempt}" for command in cluster.commands()])


def _by_task(journal: Sequence[JournalLine]) -> Mapping[str, list[JournalLine]]:
    found: dict[str, list[JournalLine]] = {}
    for line in journal:
        found.setdefault(line.task_id, []).append(line)
    return found
