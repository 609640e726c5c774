"""The checker: checks each task against all invariants for which there are records."""

import math
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace

from redis import Redis

from common.store.keys import Keys
from dts_tools.doctor.history.approvals import ItemApprovals, check_approvals
from dts_tools.doctor.history.approved_work import ApprovedWork
from dts_tools.doctor.history.archived import ArchiveRecords
from dts_tools.doctor.history.cancellations import check_cancellations
from dts_tools.doctor.history.caused_runs import CausedRuns
from dts_tools.doctor.history.checkpoints import check_checkpoints
from dts_tools.doctor.history.client_log import ClientLog
from dts_tools.doctor.history.concurrency_limits import ConcurrencyLimitCheck
from dts_tools.doctor.history.cross_task import AgentConcurrency, Assignments, Requests, TaskIds
from dts_tools.doctor.history.days_off import check_days_off
from dts_tools.doctor.history.dependencies import DependencyCheck
from dts_tools.doctor.history.durability import check_durability
from dts_tools.doctor.history.families import FamilyCheck
from dts_tools.doctor.history.fault_periods import FaultPeriods
from dts_tools.doctor.history.groups import GroupCheck
from dts_tools.doctor.history.handlers import HandlerCheck
from dts_tools.doctor.history.holds import HoldPeriod, check_held_schedule, check_held_task
from dts_tools.doctor.history.hook_runs import Deliveries
from dts_tools.doctor.history.invariants import I24, INVARIANTS, Invariant, RecordKind, Violation
from dts_tools.doctor.history.job_runs import check_job_runs, job_run_check
from dts_tools.doctor.history.lateness import check_lateness
from dts_tools.doctor.history.leftovers import Leftovers, check_leftovers
from dts_tools.doctor.history.liveness import AvailableAgents, check_liveness
from dts_tools.doctor.history.machine_owners import OwnerLog, check_machine_owners
from dts_tools.doctor.history.machine_runs import MachineRuns
from dts_tools.doctor.history.outermost_runs import OutermostRuns
from dts_tools.doctor.history.pauses import check_pauses
from dts_tools.doctor.history.rates import RateCheck
from dts_tools.doctor.history.reader import archived_records
from dts_tools.doctor.history.records import JournalLine, TaskRecords
from dts_tools.doctor.history.results import check_results, check_retry_waits
from dts_tools.doctor.history.revocations import Revocations, check_revocations
from dts_tools.doctor.history.rollbacks import RollbackCheck
from dts_tools.doctor.history.run_numbers import check_run_numbers
from dts_tools.doctor.history.run_order import RunOrderCheck
from dts_tools.doctor.history.runs import check_runs
from dts_tools.doctor.history.schedule_times import ScheduleHistory, check_schedule_times
from dts_tools.doctor.history.secret_uses import check_secret_uses
from dts_tools.doctor.history.step_values import ReadTasks, check_step
from dts_tools.doctor.history.step_waits import StepWaits
from dts_tools.doctor.history.transitions import check_step_transitions, check_transitions
from dts_tools.doctor.history.trust import Lookup, TrustCheck, check_refusals
from dts_tools.doctor.history.waiting import check_waiting
from dts_tools.doctor.history.work.check import check_work

KEPT = 1000
"""How many violations of each invariant to keep. Further ones are only counted."""
STUBS = 7 * 86_400.0
"""For how many seconds after its end an archived task keeps its requestId, and new tasks can need it."""
FORGET_EVERY = 10_000
"""After how many archived tasks the checks across tasks forget what no later task can conflict with."""


@dataclass(frozen=True, slots=True)
class CheckSettings:
    """The settings of the system, and the time of the check. All times are in seconds."""

    now: float
    """The store's time before the records were read, since 1970. Later events can be missing in some records."""
    max_lost: int = 3
    retention: float = 7 * 86_400.0
    cancel_within: float = 30.0
    """How soon a running task must be stopped after a cancel request."""
    gate: bool = True
    """Whether agents use the start gate."""
    all_journaled: bool = False
    """Whether all tasks write journals. Otherwise, only those with a line in a journal are compared with it."""
    agents: AvailableAgents = field(default_factory=AvailableAgents)
    quiet: FaultPeriods = field(default_factory=FaultPeriods)
    holds: Sequence[HoldPeriod] = ()
    """The restores that this data has been through, oldest first."""
    revocations: Revocations = field(default_factory=dict)
    archived: bool = False
    """Whether the system has an archive, in which ids and requestIds can recur."""
    lookup: Lookup | None = None
    """Reads the jobs, workflows and needs of tasks. Without it, the rules that depend on them are left out."""
    read_tasks: ReadTasks | None = None
    """Reads the values and items of steps. Without it, I33 and I34 are left out."""
    owners: OwnerLog = field(default_factory=OwnerLog)
    clock_jumped: float = field(default=0.0, kw_only=True)
    """The store's time before the last jump of its clock. Earlier entries don't show how long a task has waited."""
    rates_reset: float = field(default=0.0, kw_only=True)
    """The time of the latest start with a rate that the clock has gone back behind, even by a small step."""
    jobs_migrated: float = field(default=0.0, kw_only=True)
    """The tasks of jobs that were created before this time may have been requeued like plain ones."""


@dataclass(slots=True)
class InvariantResult:
    """The result for an invariant."""

    invariant: Invariant
    unchecked: str = ""
    """The record that was missing to check it, or a part of it; '' if none was missing."""
    checked: bool = True
    count: int = 0
    violations: list[Violation] = field(default_factory=list)
    """The first violations."""

    def note(self, violation: Violation) -> None:
        """Record a violation."""
        self.count += 1
        if len(self.violations) < KEPT:
            self.violations.append(violation)


class HistoryChecker:
    """Checks tasks: call `look` once for each, then `finish`.

    `journal` has the lines of all journals by task id; None if tasks write none.
    """

    def __init__(
        self,
        terms: CheckSettings,
        journal: Mapping[str, Sequence[JournalLine]] | None = None,
        client_log: ClientLog | None = None,
    ) -> None:
        self.looked = 0
        # Nothing happens from a backup until the restored system is resumed.
        paused = [(hold.backup_at, hold.resumed_at) for hold in terms.holds]
        terms = replace(terms, quiet=FaultPeriods(sorted([*terms.quiet.broken, *paused]))) if paused else terms
        self._terms, self._journal, self._client_log = terms, journal, client_log
        self._assignments, self._needs = Assignments(terms.holds), DependencyCheck()
        self._requests, self._ids = Requests(STUBS if terms.archived else math.inf), TaskIds()
        self._limit_check, self._deliveries = ConcurrencyLimitCheck(), Deliveries(terms.lookup)
        self._rates = RateCheck(max(terms.clock_jumped, terms.rates_reset), terms.holds)
        self._crowds = AgentConcurrency(terms.agents.slots)
        self._trust = TrustCheck(terms.lookup, terms.now) if terms.lookup else None
        self._groups, self._causes = GroupCheck(terms.now), CausedRuns(terms.lookup) if terms.lookup else None
        self._rollbacks = RollbackCheck(terms.now)
        self._waits, self._items = StepWaits(terms.now, terms.quiet), ItemApprovals(terms.now)
        self._machines = MachineRuns(terms.lookup) if terms.lookup else None
        self._approved = ApprovedWork(terms.lookup, terms.now) if terms.lookup else None
        self._outermost = OutermostRuns(terms.lookup, terms.now) if terms.lookup else None
        self._families = FamilyCheck(terms.lookup, terms.now) if terms.lookup else None
        self._order = RunOrderCheck(terms.lookup, terms.now) if terms.lookup else None
        self._handlers = HandlerCheck(terms.lookup, terms.now) if terms.lookup else None
        have = {RecordKind.STORE} | ({RecordKind.JOURNAL} if journal is not None else set())
        self._have = have | ({RecordKind.CLIENT_LOG} if client_log else set())
        self._outcomes = {invariant.name: self._outcome(invariant) for invariant in INVARIANTS}
        self._seen: dict[str, float] = {}
        """When each task of `look` was created."""

    def look(self, life: TaskRecords) -> None:
        """Check a task. `life` has its stored data; the other records are added here."""
        if self._client_log or self._terms.archived:
            self._seen[life.task_id] = life.created
        self._waits.note(life)
        if self._outermost:
            self._outermost.note(life)
        if self._families:
            self._families.note(life)
        if self._order:
            self._order.note(life)
        if self._handlers:
            self._handlers.note(life)
        whole = self._whole(life)
        self._check(whole, journaled=self._journal is not None and (self._terms.all_journaled or bool(whole.lines)))

    def look_at_archive(
        self, archive: ArchiveRecords, place: tuple[Redis, Keys], progress: Callable[[], object] = lambda: None
    ) -> None:
        """Check the archive, and those of its tasks that `look` has not seen. Call it after the last `look`.

        Its memory depends on the tasks in Redis and those of one week, not on the size of the archive.
        Raises Unavailable.
        """
        check_run = job_run_check(*place)
        for number, task in enumerate(archive.tasks(), 1):
            life = archived_records(task)
            self._note(Violation(I24, task.task_id, seen) for seen in task.damage)
            if self._seen.get(task.task_id) != life.created or life.unreadable:
                self._check(life, journaled=False)
                progress()
            if task.fields.get("job") and not place[0].exists(place[1].history(task.task_id)):
                self._note(check_run(task.task_id, task.fields))
            if number % FORGET_EVERY == 0:
                self._forget(life.stored.created if life.stored and life.stored.item_of else life.created)
        self._note(Violation(I24, task_id, seen) for task_id, seen in archive.missing())

    def look_at_schedule(self, plan: ScheduleHistory) -> None:
        """Check the outcomes of a schedule's times."""
        self._note(check_schedule_times(plan, now=self._terms.now, quiet=self._terms.quiet))
        self._note(check_held_schedule(plan.history, plan.kept.fields.get("scheduleId", "?"), self._terms.holds))

    def look_at_calendar(self, plan: ScheduleHistory, redis: Redis, keys: Keys) -> None:
        """Check the runs of a schedule against its calendar, if it has one. Raises Unavailable."""
        self._note(check_days_off(plan, redis, keys))

    def look_at_jobs(self, redis: Redis, keys: Keys, archive: ArchiveRecords | None = None) -> None:
        """Check the runs of jobs and the uses of secrets in a store. Raises Unavailable."""
        self._note(check_job_runs(redis, keys))
        self._note(check_run_numbers(redis, keys))
        self._note(check_pauses(redis, keys))
        self._note(check_work(redis, keys, self._terms.clock_jumped))
        self._note(check_secret_uses(redis, keys, archive))

    @property
    def missing(self) -> list[str]:
        """The ids of tasks whose submission was confirmed, but that were not checked yet.

        With an archive, also those in the journal: only `look` compares a task with the other records.
        """
        confirmed = self._client_log.stored if self._client_log else ()
        journaled = self._journal if self._journal and self._terms.archived else ()
        return [task_id for task_id in dict.fromkeys([*confirmed, *journaled]) if task_id not in self._seen]

    def finish(self, left: Leftovers | None = None) -> Sequence[InvariantResult]:
        """Return the result for each invariant. `left` is what a system at rest still has; None if not at rest."""
        self._note(self._assignments.violations())
        self._note(self._crowds.violations())
        # A task that was read early in the check may have freed its slot since.
        self._note(self._limit_check.violations(self._terms.now))
        self._note(self._rates.violations())
        self._note(self._groups.violations())
        self._note(self._rollbacks.violations())
        self._note(self._waits.violations())
        self._note(self._items.violations())
        self._note(self._outermost.violations() if self._outermost else ())
        self._note(self._families.violations() if self._families else ())
        self._note(self._order.violations() if self._order else ())
        self._note(self._handlers.violations() if self._handlers else ())
        self._note(self._needs.violations(self._terms.now, self._terms.quiet))
        if left is not None:
            self._outcomes["I15"].checked, self._outcomes["I15"].unchecked = True, ""
            self._note(check_leftovers(left))
        return list(self._outcomes.values())

    def _check(self, life: TaskRecords, *, journaled: bool) -> None:
        self.looked += life.stored is not None
        self._note(self._wrong(life, journaled=journaled))
        self._note(self._needs.note(life))
        if self._terms.archived:
            self._note(self._ids.note(life))
        self._assignments.note(life)
        self._crowds.note(life)
        self._limit_check.note(life)
        self._rates.note(life)
        self._groups.note(life)
        self._rollbacks.note(life)
        self._items.note(life)

    def _forget(self, before: float) -> None:
        """Finish the checks across tasks up to a time. All tasks that were created earlier have been seen."""
        self._note(self._limit_check.violations(before))
        self._note(self._rates.violations(before))
        self._note(self._needs.violations(self._terms.now, self._terms.quiet, before))
        self._needs.forget(before - STUBS)
        self._requests.forget(before)
        self._ids.forget(before)
        self._deliveries.forget(before)
        self._note(self._groups.violations(before))
        self._note(self._rollbacks.violations(before))
        self._note(self._items.violations(before))
        if self._causes:
            self._causes.forget(before - STUBS)

    def _whole(self, life: TaskRecords) -> TaskRecords:
        lines = self._journal.get(life.task_id, ()) if self._journal is not None else ()
        request_id = life.stored.request_id if life.stored else ""
        calls = self._client_log.of(life.task_id, request_id) if self._client_log else ()
        return replace(life, lines=[*life.lines, *lines], calls=[*life.calls, *calls])

    def _wrong(self, life: TaskRecords, *, journaled: bool) -> Iterator[Violation]:
        terms = self._terms
        if life.unreadable:
            yield from check_transitions(life)
            return
        yield from check_durability(life, retention=terms.retention, now=terms.now)
        yield from check_transitions(life, terms.holds)
        yield from check_step_transitions(life)
        yield from check_held_task(life, terms.holds)
        yield from check_waiting(life)
        yield from check_approvals(life)
        yield from self._trust.check(life) if self._trust else ()
        yield from self._machines.check(life) if self._machines else ()
        yield from self._approved.check(life) if self._approved else ()
        yield from self._causes.note(life) if self._causes else ()
        yield from check_step(life, terms.read_tasks, terms.now - terms.retention) if terms.read_tasks else ()
        yield from check_refusals(life, terms.agents.refusing)
        yield from check_checkpoints(life, terms.clock_jumped)
        yield from check_lateness(life, now=terms.now, quiet=terms.quiet)
        yield from self._deliveries.note(life)
        yield from check_revocations(life, terms.revocations, terms.quiet)
        yield from check_machine_owners(life, terms.owners, terms.holds, terms.now)
        yield from check_runs(life, gate=terms.gate)
        yield from check_results(
            life,
            max_lost=terms.max_lost,
            jobs_migrated=terms.jobs_migrated,
            journaled_until=terms.now if journaled else 0.0,
        )
        yield from check_retry_waits(life, terms.clock_jumped)
        yield from self._requests.note(life)
        yield from check_liveness(life, terms.agents, now=terms.now, quiet=terms.quiet)
        yield from check_cancellations(life, within=terms.cancel_within, now=terms.now, quiet=terms.quiet)

    def _note(self, violations: Iterable[Violation]) -> None:
        for violation in violations:
            self._outcomes[violation.invariant.name].note(violation)

    def _outcome(self, invariant: Invariant) -> InvariantResult:
        lacking = next((source for source in (invariant.needs, invariant.more) if source not in self._have), "")
        return InvariantResult(invariant, str(lacking), checked=invariant.needs in self._have)
