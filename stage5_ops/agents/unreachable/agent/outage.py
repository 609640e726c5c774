"""OutageGuard: lets tasks with `onAgentLost: wait` go on while their boot has no lease.

    connected ── the lease is over, and the boot has `wait` attempts ──► outage: other attempts are killed, none starts
    outage ── the lease is acquired again, and the store has reported which attempts still count ──► connected

The guard also decides the deadline of the fence: the lease's while other attempts run, otherwise the earliest time by
which a `wait` attempt must be dead (common.features.stage5.run_limit).
"""

import logging
import math
import os
import threading
from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from typing import Any

from common.domain.attempt import Attempt
from common.domain.errors import Unavailable
from common.domain.result import Reason, Result
from common.domain.status import Answer
from common.domain.task import TaskSpec
from common.executors.containment.orphans import kill_by_environment
from common.features.stage5.run_limit import TO_FILL_NEEDS, TO_START
from common.process.service import Service, next_tick
from stage1_mvp.agent.process import AgentProcess
from stage1_mvp.agent.running_tasks import RunningAttempt
from stage2_zk.agent.inbox import RequestStart

log = logging.getLogger("dts.outage")

BUSY, IDLE = 0.1, 0.5
"""Seconds between two steps, with and without `wait` attempts."""
LONGEST_LEAD = 2.0
"""How long before the fence's deadline the guard kills attempts itself, in seconds; less if the lease is short."""
SHORTEST_SUSPENSION = 0.5
"""Smaller differences between the two clocks, in seconds, come from reading one after the other."""


class OutageGuard(Service):
    """The Survivor of a boot. Use its `start` for the start gate, and its `on_deadline` for the fence. Thread-safe.

    It has its own thread, because a request about the lease can hang for longer than its time limit, as in a DNS
    lookup. `suspended` returns for how many seconds the machine was suspended so far.
    """

    name = "outage"

    def __init__(self, process: AgentProcess, start: RequestStart, suspended: Callable[[], float]) -> None:
        self._process, self._start, self._suspended = process, start, suspended
        self._now = process.resources.lease_clock().monotonic
        self._grace = process.resources.settings.grace
        self._lock = threading.Lock()
        self._limits: dict[RunningAttempt, float] = {}
        """Running `wait` attempts, and when each must be dead."""
        self._others: set[RunningAttempt] = set()
        self._lost: set[RunningAttempt] = set()
        """Other attempts that were stopped for an outage."""
        self._deadline = self._lead = 0.0
        """The deadline of the lease does not move during an outage: a new lease does not prove old attempts."""
        self._outage = self._renewed = False
        self._losses = 0
        """Changes each time the lease is found to be over. An answer to an older request does not count."""
        self._asked = (0.0, 0)
        """When the last request to start was sent, and `_losses` at that time."""
        self._slept = suspended()
        self.all_certain = True
        """False once it has become possible that a process of a killed attempt is left."""

    def start(self, attempts: Sequence[Attempt], agent: str, boot: str) -> Sequence[tuple[Answer, dict[str, Any]]]:
        """Ask the start gate. Raises Unavailable if the lease is over before the answer, so that it is asked again."""
        with self._lock:
            self._check()
            self._asked = (self._now(), self._losses)
            self._require_lease()
        answers = self._start(attempts, agent, boot)
        with self._lock:
            self._check()
            self._require_lease()
        return answers

    def added(self, attempts: list[RunningAttempt]) -> None:
        """Let attempts begin that `start` has granted, or cancel them if the lease has ended since."""
        if not attempts:
            return
        with self._lock:
            waiting = bool(self._limits) or any(map(_waits, attempts))
            if waiting:
                self._check()
            for running in attempts:
                if not self._grant_counts():
                    running.cancelled.set(Reason.FENCED)
                elif _waits(running):
                    self._limits[running] = self._asked[0] + run_limit(running.task.spec, self._grace)
                else:
                    self._others.add(running)
            if waiting:
                self._notify_fence()

    def ended(self, running: RunningAttempt, result: Result) -> Result:
        """Forget an attempt whose processes are gone. Returns the result to report."""
        with self._lock:
            waiting, lost = bool(self._limits) or self._outage, running in self._lost
            if waiting:
                # After a freeze, this thread may be the first to run.
                self._check()
            if result.reason is Reason.FENCED and result.proof and not result.proof.certain:
                self.all_certain = False
            self._limits.pop(running, None)
            self._others.discard(running)
            self._lost.discard(running)
            if waiting:
                self._notify_fence()
        if lost and result.reason is Reason.FENCED:
            return replace(result, reason=Reason.AGENT_LOST, error="its agent lost its lease")
        return result

    def on_deadline(self, deadline: float) -> None:
        """Receive a deadline of the lease."""
        with self._lock:
            self._lead = max(self._lead, min(LONGEST_LEAD, (deadline - self._now()) / 5))
            if self._limits:
                self._check()
            if not self._outage:
                self._deadline = deadline
            self._notify_fence()

    def survives(self) -> bool:
        with self._lock:
            return self._lose_lease()

    def on_lease_renewed(self) -> None:
        with self._lock:
            self._renewed = True

    def step(self) -> float:
        with self._lock:
            self._check()
            if not (self._limits or self._outage):
                return next_tick(IDLE)
            self._notify_fence()
            overdue = [*self._lost, *self._stop_overdue()] if self._outage else []
        # A second request to stop has no effect, so an attempt may still be in the grace period of its first.
        _kill(overdue)
        return next_tick(BUSY)

    def to_confirm(self) -> tuple[int, list[RunningAttempt]] | None:
        """If an outage can end, return a number for `confirm`, and the attempts to ask the store about."""
        with self._lock:
            return (self._losses, list(self._limits)) if self._outage and self._renewed else None

    def confirm(self, losses: int, given_up: Sequence[RunningAttempt]) -> None:
        """Kill the attempts that the store has given up, or else end the outage. Blocks while it kills."""
        for running in given_up:
            running.cancelled.set(Reason.FENCED)
        _kill(given_up)
        with self._lock:
            self._check()
            if losses == self._losses and not given_up and not self._lost:
                self._outage, self._deadline = False, self._process.lease_deadline()
                self._notify_fence()
                log.warning("connected again; %d tasks still run", len(self._limits))

    def _check(self) -> None:
        """Begin an outage if the lease is about to end, or if the machine was suspended."""
        slept = self._suspended() - self._slept
        if slept > SHORTEST_SUSPENSION:
            # The monotonic clock stood still, and the store's clock did not.
            self._slept += slept
            self._limits = {running: limit - slept for running, limit in self._limits.items()}
            self._losses += 1
            if self._lose_lease():
                self._deadline = min(self._deadline, self._now() + self._lead)
        elif self._now() + self._lead > (deadline := self._process.lease_deadline()):
            self._lose_lease()
        elif not self._outage:
            self._deadline = deadline

    def _lose_lease(self) -> bool:
        """Begin or continue an outage. Returns False if the boot has no reason to go on without its lease."""
        if not self._outage:
            attempts = self._process.running_attempts.in_flight()
            if not any(_waits(running) and running.cancelled.reason != Reason.FENCED for running in attempts):
                return False
            self._outage = True
            log.error(
                "lease lost: %d tasks with onAgentLost: wait keep running, %d others are ended, and no new one starts",
                len(self._limits),
                len(self._others),
            )
            self._lost |= self._others
            for running in sorted(self._others, key=lambda running: running.task.task_id):
                running.cancelled.set(Reason.FENCED)
            self._notify_fence()
        self._losses += 1
        self._renewed = False
        return True

    def _grant_counts(self) -> bool:
        return not self._outage and self._asked[1] == self._losses

    def _require_lease(self) -> None:
        if not self._grant_counts():
            raise Unavailable("no task starts until the agent has its lease again")

    def _stop_overdue(self) -> list[RunningAttempt]:
        """Stop `wait` attempts whose executor would do it too late for the fence. Returns those to kill now."""
        now = self._now() + LONGEST_LEAD
        for running, limit in self._limits.items():
            if now + self._grace >= limit:
                running.cancelled.set(Reason.TIMEOUT)
        return [running for running, limit in self._limits.items() if now >= limit]

    def _notify_fence(self) -> None:
        if self._process.lost.is_set():
            # The boot is ending, and notifies the fence itself when its tasks are gone.
            return
        deadline = self._deadline
        if not self._others and (self._limits or self._outage):
            deadline = max(deadline, min(self._limits.values(), default=math.inf))
        self._process.fence_link.send_deadline(deadline)


def _waits(running: RunningAttempt) -> bool:
    return running.task.spec.on_agent_lost == "wait"


def _kill(attempts: Iterable[RunningAttempt]) -> None:
    # Sorted, so that a simulation repeats itself.
    for running in sorted(attempts, key=lambda running: running.task.task_id):
        mark = {
            "DTS_BOOT": running.task.boot,
            "TASK_ID": running.task.task_id,
            "TASK_ATTEMPT": str(running.task.attempt),
        }
        kill_by_environment(mark, except_pid=os.getpid())


def run_limit(spec: TaskSpec, grace: float) -> float:
    """Return the seconds after which no process of an attempt is left. `grace` is the agent's DTS_GRACE."""
    return spec.timeout + grace + TO_START + (TO_FILL_NEEDS if spec.needs else 0)
