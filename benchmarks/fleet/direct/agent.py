"""A simulated direct agent. Its lease, registration, requests to start and reports use the real agent's code."""

import threading
import time
from dataclasses import dataclass

from benchmarks.fleet.agent import SLOTS
from benchmarks.fleet.ledger import Ledger, Work, line
from common.contracts import Bus
from common.domain.attempt import FinishedAttempt, LogChunk
from common.domain.messages import Dispatch, Heartbeat
from common.domain.result import success
from common.process.events import ForwardingEvent
from common.process.service import SLEEP_UNTIL_WOKEN, Service, ServiceHost
from common.startup.resources import Resources
from stage1_mvp.agent.backend import RedisBackend
from stage1_mvp.agent.process import lease_info, registered_info
from stage1_mvp.agent.safety.fence_link import FenceLink
from stage1_mvp.agent.safety.lease import LeaseHolder, LeaseKeeper
from stage2_zk.agent.inbox import AssignedAttempts, AssignedInbox
from stage2_zk.agent.registration import AgentRegistration
from stage3_kafka.agent.bus import BusReport
from stage4_api.manager.service import ManagerClient, RemoteService
from stage5_ops.agents.output.poller import PacePoller
from stage5_ops.agents.output.store import PaceStore

TYPES = ["SHELL"]


@dataclass(slots=True)
class Run:
    """An attempt, from its start until Kafka has its result."""

    work: Work
    unsent: LogChunk
    next_second_at: float
    seconds: int = 0


class SimulatedDirectAgent(Service):
    """Its tasks are timers. Its AgentGroup receives its dispatches, and sends its heartbeats."""

    wakeup: threading.Event

    def __init__(self, resources: Resources, bus: Bus, ledger: Ledger) -> None:
        self.name = resources.member
        self.wakeup = threading.Event()
        self._resources = resources
        self._ledger = ledger
        self._runs: dict[tuple[str, int], Run] = {}
        self._assigned = AssignedAttempts(self.name, resources.boot_id)
        self._report = BusReport(bus.status(), bus.logs(), self.name, resources.boot_id)
        managers = resources.close_later(ManagerClient(resources.settings, resources.registry, resources.clock))
        self._inbox = AssignedInbox(self._assigned, RemoteService(managers).start, self._report)
        self._pace = PacePoller(PaceStore(resources.redis(), resources.keys), self.name, resources.clock)

    def boot(self) -> ServiceHost:
        """Take the lease, and start the agent's services."""
        resources = self._resources
        info = registered_info(resources, TYPES, FenceLink())
        registration = AgentRegistration(
            resources.registry, self.name, info=info, stop=ForwardingEvent(), release_unstarted=lambda: None
        )
        backend = RedisBackend(resources)
        timing = backend.timing()
        lease = LeaseKeeper(
            backend.renewals,
            LeaseHolder(self.name, resources.boot_id, lease_info(resources, TYPES, FenceLink()), timing.duration),
            resources.clock,
            request_timeout=timing.request_timeout,
            # The fleet counts lost leases in the log.
            on_lost=lambda: None,
            on_deadline=lambda _: None,
            registered_until=registration.live_until,
        )
        lease.acquire(threading.Event().wait)
        host = ServiceHost([lease, registration, self._pace, self], resources.clock)
        host.start()
        return host

    def receive(self, dispatch: Dispatch) -> None:
        self._assigned.add(dispatch.tasks)
        self.wakeup.set()

    def heartbeat(self, number: int) -> Heartbeat:
        waiting = frozenset((attempt.task_id, attempt.attempt) for attempt in self._assigned.waiting())
        held = frozenset(self._runs)
        return Heartbeat(
            agent=self.name,
            boot=self._assigned.boot,
            number=number,
            told=self._report.last_update_number,
            running=len(held),
            free=SLOTS - len(held),
            cpu=0.0,
            own=0.0,
            memory=0.0,
            idle=self._assigned.idle_seconds(),
            draining=False,
            waiting=waiting,
            held=held,
        )

    def step(self) -> float:
        self._start_tasks()
        for run in list(self._runs.values()):
            if run.next_second_at <= time.monotonic():
                self._advance(run)
        self._send_output()
        now = time.monotonic()
        return max(0, min((run.next_second_at - now for run in self._runs.values()), default=SLEEP_UNTIL_WOKEN))

    def _start_tasks(self) -> None:
        for task in self._inbox.take(SLOTS - len(self._runs), 0):
            now = time.monotonic()
            self._runs[task.task_id, task.attempt] = Run(Work.of(task.spec.content), LogChunk(task, 0, ""), now)
            self._ledger.starts[task.task_id] += 1
            self._ledger.started_at[task.task_id] = now
            self._ledger.traffic.answered["start"] += 1

    def _advance(self, run: Run) -> None:
        """Begin the run's next second, or end the run."""
        task = run.unsent.task
        if run.seconds >= run.work.seconds or self._ledger.dismissed:
            self._finish(run)
            return
        if not run.seconds:
            self._report.started([(task, 0.0)])
        run.seconds += 1
        run.next_second_at += 1
        if run.work.prints:
            run.unsent = LogChunk(task, run.unsent.offset, run.unsent.text + line(run.seconds))

    def _finish(self, run: Run) -> None:
        task = run.unsent.task
        self._ledger.printed[task.task_id] = run.seconds if run.work.prints else 0
        self._report.finished([FinishedAttempt(task, success(output_bytes=run.unsent.end), run.unsent, run.seconds)])
        del self._runs[task.task_id, task.attempt]
        self._ledger.finished += 1
        self._ledger.traffic.answered["report"] += 1
        self.wakeup.set()

    def _send_output(self) -> None:
        chunks = [run.unsent for run in self._runs.values() if run.unsent.text]
        if not chunks or not self._pace.is_due(chunks):
            return
        self._report.logs(chunks)
        self._ledger.traffic.answered["output"] += 1
        for run in self._runs.values():
            run.unsent = LogChunk(run.unsent.task, run.unsent.end, "")
