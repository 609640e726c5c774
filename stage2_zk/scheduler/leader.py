"""Leader: the services that a scheduler runs while it leads.

A term lasts from a scheduler's election until it stops leading. A bell is a Redis list on which a service waits for
work. Services without work rest until the Waker finds some in the store (common/startup/waker.py).
"""

from collections.abc import Callable, Sequence

from common.contracts import Candidate, Dispatches
from common.domain.task import Task
from common.domain.term import Term
from common.features.upgrades.agents import STORED_BY_AGENT
from common.process.service import Service
from common.startup.member import RegisteredProcess
from common.startup.resources import Resources
from common.store.base import ScriptObserver
from common.store.leases import Leases
from common.store.tasks import TaskStore
from common.store.wakeup import WakeupSignal
from common.strategies.lookup import check_strategy, load_strategies
from common.transports.redis.key_watch import KeyWatch
from stage1_mvp.agent.intake import Intake, open_submission_queue
from stage1_mvp.agent.scans import DependencyScan, ExpiryScan, PromotionScan, PurgeScan
from stage2_zk.scheduler.assigner import Assigner
from stage2_zk.scheduler.foreign_epoch import ForeignEpoch
from stage2_zk.scheduler.live_agents import LiveAgents
from stage2_zk.scheduler.placement import AddRequiredLabels, Placement
from stage2_zk.scheduler.scans.crash_loops import CrashLoopScan
from stage2_zk.scheduler.scans.due import DueTaskScans
from stage2_zk.scheduler.scans.lost_agents import LostAgentScan
from stage2_zk.scheduler.scans.overdue import OverdueTaskScan
from stage2_zk.scheduler.scans.parked import ParkedTaskScan
from stage2_zk.scheduler.scans.pinned import PinnedTaskScan
from stage2_zk.scheduler.scans.redis_failover import RedisFailoverScan
from stage2_zk.scheduler.scans.schedules import ScheduleScan
from stage2_zk.scheduler.scans.stuck import StuckTaskScan
from stage2_zk.scheduler.scheduler import Scheduler
from stage2_zk.scheduler.slot_watch import SlotWatch


class Leader:
    """Holds the connections that a scheduler uses in all its terms, and creates the services that every stage needs."""

    def __init__(
        self,
        resources: Resources,
        dispatches: Dispatches,
        observer: ScriptObserver | None = None,
        *,
        has_task_managers: bool = True,
        add_required_labels: Callable[[TaskStore], AddRequiredLabels] | None = None,
        delays_dispatched_mark: bool = False,
    ) -> None:
        """`dispatches` sends orders to agents. For `observer` see TaskStore.

        `has_task_managers` means that task-managers store the results, and not the agents themselves. `add_required_labels` is called with the
        store, and returns the `add_required_labels` argument of Placement. For `delays_dispatched_mark` see ReadyBatches.
        """
        self._delays_dispatched_mark = delays_dispatched_mark
        self.batch_delay: Callable[[Sequence[Task]], float] | None = None
        """Internal. See ReadyBatches."""
        self.start_capacity: Callable[[], int] | None = None
        """Internal. See ReadyBatches."""
        self.on_throttled: Callable[[], None] | None = None
        """Internal. See ReadyBatches."""
        self.server_delay: Callable[[], float] = lambda: 0.0
        """Internal. See OverdueTaskScan."""
        self._unneeded_fields = STORED_BY_AGENT if has_task_managers else frozenset()
        # Report a mistake in the settings now, and not only when this scheduler is elected.
        check_strategy(resources.settings.strategy, load_strategies(resources.settings.strategies))
        self.resources = resources
        self.store = resources.store(observer=observer)
        self._dispatches = dispatches
        self._leases = Leases(resources.redis(), resources.keys)
        self._pending_wakeup = WakeupSignal(resources.redis(blocking=True), resources.keys)
        self._intake_client = resources.redis(blocking=True)
        self._dependencies_wakeup = WakeupSignal(
            resources.redis(blocking=True), resources.keys, resources.keys.needs_wakeup
        )
        self._schedules_wakeup = WakeupSignal(
            resources.redis(blocking=True), resources.keys, resources.keys.schedules_wakeup
        )
        self._key_watch = resources.close_later(KeyWatch(self.store.redis, resources.clock))
        self._placement: Placement | None = None
        self._add_required_labels = add_required_labels(self.store) if add_required_labels else None
        keys = resources.keys
        waker = resources.waker
        # Three kinds of work wake the services: tasks that are ready or with an agent, tasks that no agent can run,
        # and tasks whose time has come.
        self.activity = waker.tasks
        self._unplaceable_work = waker.work(keys.agent_wait_queues, keys.unplaceable)
        self._due_work = waker.work(
            *self.activity.keys, keys.ended, due=[keys.delayed, keys.expiring, keys.limit_wait_queues], margin=0.2
        )

    def create_live_agents(self) -> LiveAgents:
        """Return a new service that lists the live agents. Each term needs its own."""
        return LiveAgents(self.resources.registry, self.store.leases, self.resources.clock, self._unneeded_fields)

    def pause_prefetch(self, agent: str) -> None:
        """Note that tasks which wait at this agent are about to be taken back. See Placement."""
        if self._placement:
            self._placement.pause_prefetch(agent)

    def sleep_when_idle(self, scan: Service, idle_interval: float = 1.0) -> Service:
        """Let a scan rest while no task is ready or with an agent. `idle_interval` is ignored."""
        return self.activity.wakes(scan)

    def slow_when_idle(self, service: Service, idle_interval: float = 4.0) -> Service:
        """Like `sleep_when_idle`, for a service that also has to check other processes every `idle_interval` seconds.

        If `idle_interval` is 0, the service rests only in a server that is the only user of its store.
        """
        return self.activity.wakes(service, idle_interval)

    def create_services(
        self,
        term: Term,
        live_agents: LiveAgents,
        machine_load: Callable[[Candidate], float] = lambda _: 0.0,
        may_have_started: Callable[[Task], bool] = lambda _: False,
        without_pending_results: Callable[[Sequence[Task]], list[Task]] = list,
        *,
        may_blame: Callable[[Sequence[Task]], list[Task]] = list,
    ) -> list[Service]:
        """Return the services of one term.

        `machine_load` is passed to Placement, `may_have_started` to StuckTaskScan, and `without_pending_results` to LostAgentScan. For `may_blame` see
        OverdueTaskScan.
        """
        resources = self.resources
        store = self.store
        dispatches = self._dispatches
        settings = self.resources.settings
        # Create new strategies for each term, because a strategy may keep data about its term.
        strategies = load_strategies(settings.strategies)
        placement = Placement(
            store,
            live_agents.agents,
            strategies,
            settings.strategy,
            resources.clock,
            machine_load=machine_load,
            add_required_labels=self._add_required_labels,
        )
        self._placement = placement
        # Drop the connection of the last term, because another Redis may answer now.
        self._key_watch.close()
        placement.slot_watch = SlotWatch(store.keys, resources.clock, self._key_watch)
        lost_agent_scan = LostAgentScan(
            store, resources.registry, term, agents=live_agents.agents, without_pending_results=without_pending_results
        )
        overdue_scan = OverdueTaskScan(
            store, term, grace=settings.grace, server_delay=self.server_delay, may_blame=may_blame
        )
        dependency_scan = DependencyScan(store, term.leader, self._wait_for_dependencies)
        due_scans = DueTaskScans(PromotionScan(store, term.leader), ExpiryScan(store, term.leader))
        schedule_scan = ScheduleScan(store, term, resources.clock, self._schedules_wakeup.wait)
        assigner = Assigner(
            store,
            dispatches,
            term,
            placement=placement,
            wait_for_wakeup=self._pending_wakeup.wait,
            clock=resources.clock,
            activity=self.activity,
        )
        assigner.batches.delays_dispatched_mark = self._delays_dispatched_mark
        assigner.batches.batch_delay = self.batch_delay
        assigner.batches.start_capacity = self.start_capacity
        assigner.batches.on_throttled = self.on_throttled
        parked_scan = ParkedTaskScan(
            store,
            term,
            assigner.batches.parking,
            agents=live_agents.agents,
            clock=resources.clock,
            add_required_labels=self._add_required_labels,
        )
        dependency_scan.interrupt = self._dependencies_wakeup.interrupt
        schedule_scan.interrupt = self._schedules_wakeup.interrupt
        assigner.interrupt = self._pending_wakeup.interrupt
        intake = Intake(
            open_submission_queue(resources, self._intake_client, "leader"), store, term.leader, resources.ids
        )
        # The numbers are seconds between two steps while a service has no work. For 0 see `slow_when_idle`. `alone` applies
        # instead in a server that is the only user of its store.
        return [
            self.slow_when_idle(RedisFailoverScan(self._leases, term), 2),
            self.activity.wakes(live_agents, 4, standalone_sleep=4),
            self.activity.wakes(lost_agent_scan, standalone_sleep=8),
            self.sleep_when_idle(
                StuckTaskScan(store, dispatches, term, may_have_started=may_have_started, may_blame=may_blame)
            ),
            self.activity.wakes(overdue_scan, standalone_sleep=8),
            self.slow_when_idle(CrashLoopScan(store, term, agents=live_agents.agents, clock=resources.clock), 0),
            self._unplaceable_work.wakes(parked_scan),
            self._unplaceable_work.wakes(PinnedTaskScan(store, term, agents=live_agents.agents, clock=resources.clock)),
            self.slow_when_idle(dependency_scan, 0),
            self._due_work.wakes(due_scans, 4, standalone_sleep=8),
            resources.waker.schedules.wakes(schedule_scan, 0),
            self.activity.wakes(PurgeScan(store, term.leader), 0, standalone_sleep=16),
            self.slow_when_idle(intake, 0),
            self.slow_when_idle(assigner, 0),
        ]

    def _wait_for_dependencies(self, seconds: float) -> bool:
        """Wait for `bell:needs`, and return whether it rang. It also rings when the first delayed task is added."""
        was_woken = self._dependencies_wakeup.wait(seconds)
        if was_woken:
            self._due_work.wake()
        return was_woken


def scheduler_process(
    resources: Resources, leader_services: Callable[[Term], Sequence[Service]], *permanent_services: Service
) -> RegisteredProcess:
    """Return one boot of a scheduler.

    `leader_services` creates the services of one term. The services in `permanent_services` also run while the scheduler does not lead.
    """
    store = resources.store()

    def services(term: Term) -> Sequence[Service]:
        foreign_epoch = ForeignEpoch(store, term, resources.zookeeper)
        if foreign_epoch.has_conflict():
            return [foreign_epoch]
        return leader_services(term)

    scheduler = Scheduler(resources.registry, resources.member, services, resources.clock, resources.health)
    return RegisteredProcess(resources, "scheduler", [*permanent_services, scheduler], "runs for election")
