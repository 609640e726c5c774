"""Role: an agent, scheduler, task-manager or task-api whose process is replaced by threads."""

import logging
import math
import threading
from collections.abc import Callable
from typing import Protocol, runtime_checkable

from common.domain.errors import DtsError, Unavailable
from common.process.running import Lifecycle
from dts_tools.demo.engine.in_process.clock import LeaseClock
from dts_tools.demo.engine.in_process.logs import MemberLogs
from dts_tools.demo.engine.in_process.network import RedisLink
from dts_tools.demo.engine.slow_machine import wait_until
from dts_tools.lab.errors import StartFailed, StopTimeout
from dts_tools.lab.until import WaitTimeout, until

log = logging.getLogger("dts.process")

WITHIN = 30.0
"""The time limit for the start and the end of a role, in seconds."""


@runtime_checkable
class _Agent(Lifecycle, Protocol):
    """The methods of an agent's boot that replace its connection to the fence."""

    def lease_deadline(self) -> float: ...

    def check_lease_now(self) -> None: ...

    def end_tasks_unreported(self) -> None: ...


class Role:
    """One member of a stage, with all its starts. Thread-safe.

    `create` returns a boot that uses the given link, and `connect` returns a new link to Redis with the given
    clock. `kind` is "agent", "scheduler", "manager" or "api".
    """

    def __init__(
        self,
        name: str,
        kind: str,
        create: Callable[[RedisLink], Lifecycle],
        connect: Callable[[LeaseClock], RedisLink],
        logs: MemberLogs,
    ) -> None:
        self.state = "stopped"
        self.name = name
        self.kind = kind
        self.lease_clock = LeaseClock()
        self._create = create
        self._connect = connect
        self._logs = logs
        self._process: _Process | None = None
        self._lock = threading.RLock()

    def change(self, fault: str, state: str) -> None:
        """Carry out a fault, and go into the state that follows it. Raises StartFailed and StopTimeout."""
        with self._lock:
            if fault == "start":
                self._start()
            elif self._process and fault in ("kill", "stop"):
                self._process.end(killed=fault == "kill")
            elif self._process:
                self._process.link.change(fault, state)
            self.state = state
            if fault == "freeze" and self._process and isinstance(self._process.boot, _Agent):
                threading.Thread(target=self._fence, args=[self._process, self._process.boot], daemon=True).start()

    def close(self) -> None:
        """Kill it, whatever its state is."""
        self.change("kill", "dead")

    def is_live(self) -> bool:
        """Return whether it runs and reaches Redis, so that it renews its leases."""
        process = self._process
        if not (process and process.thread.is_alive()):
            return False
        return process.link.state == "running" and process.reaches_redis()

    def is_starting(self) -> bool:
        """Return whether it is live, but has no working boot yet."""
        process = self._process
        return bool(process and self.is_live() and not process.is_working())

    def skip_without_renewal(self, seconds: float) -> None:
        """Move the clock of its leases ahead. An agent notices that before the stage's clock moves."""
        self.lease_clock.jump(seconds)
        if agent := self._unreachable_agent():
            agent.check_lease_now()

    def is_unreachable_agent(self) -> bool:
        """Return whether it is a frozen or cut-off agent, which may run commands but renews no lease."""
        return self._unreachable_agent() is not None

    def has_outlived_lease(self) -> bool:
        """Return whether it is such an agent, and its commands must have ended by now."""
        agent = self._unreachable_agent()
        return agent is not None and self.lease_clock.monotonic() >= agent.lease_deadline()

    def _unreachable_agent(self) -> _Agent | None:
        process = self._process
        if process and process.thread.is_alive() and isinstance(process.boot, _Agent) and not self.is_live():
            return process.boot
        return None

    def _start(self) -> None:
        self.lease_clock.boot_id = ""
        self._process = process = _Process(self.name, self._create, self._connect(self.lease_clock))
        self._logs.assign(process.thread, self.name)
        process.thread.start()
        try:
            # Like a real process, it waits by itself if it can't reach Redis.
            wait_until(lambda: process.begun or not (process.thread.is_alive() and process.reaches_redis()), WITHIN)
        except WaitTimeout as late:
            raise StartFailed(f"{self.name} is not ready after {WITHIN:g} s") from late
        if not process.thread.is_alive():
            raise StartFailed(f"{self.name} did not start: {process.error}", "\n".join(self._logs.lines(self.name)))

    def _fence(self, frozen: _Process, agent: _Agent) -> None:
        """Do what the fence of a frozen agent does: at the deadline of its lease, kill it and start it again."""
        until(lambda: frozen.link.state != "frozen" or self.lease_clock.monotonic() >= agent.lease_deadline(), math.inf)
        with self._lock:
            if frozen.link.state == "frozen":
                frozen.end(killed=True)
                self.change("start", "running")


class _Process:
    """Runs one boot after the other in a thread, as common.process.running.run does in a real process."""

    def __init__(self, name: str, create: Callable[[RedisLink], Lifecycle], link: RedisLink) -> None:
        self.link, self.begun = link, False
        self.boot: Lifecycle | None = None
        self._begun_boot: Lifecycle | None = None
        self.error = ""
        self.thread = threading.Thread(target=self._run, name=name, daemon=True)
        self._create, self._stop = create, threading.Event()

    def is_working(self) -> bool:
        """Return whether its newest boot has begun, and is not lost."""
        boot = self.boot
        return boot is not None and boot is self._begun_boot and not boot.lost.is_set()

    def reaches_redis(self) -> bool:
        return all(part.state == "running" for part in self.link.route)

    def end(self, *, killed: bool) -> None:
        """Stop or kill it, and wait until its threads have ended. Raises StopTimeout."""
        if not self.thread.is_alive():
            return
        if killed:
            self.link.change("kill", "dead")
        self._stop.set()
        if killed and isinstance(self.boot, _Agent):
            # A real agent does the same when it notices that its fence was killed.
            self.boot.end_tasks_unreported()

        def ended() -> bool:
            self.link.unblock()
            return not self.thread.is_alive()

        try:
            wait_until(ended, WITHIN)
        except WaitTimeout as late:
            raise StopTimeout(f"{self.thread.name} has not ended after {WITHIN:g} s") from late

    def _run(self) -> None:
        while not self._stop.is_set():
            try:
                self._run_boot()
            except Unavailable:
                self._stop.wait(0.3)
            except Exception as error:
                log.exception("the process has ended")
                self.error = str(error) if isinstance(error, DtsError) else repr(error)
                return

    def _run_boot(self) -> None:
        self.boot = boot = self._create(self.link)
        try:
            if boot.begin(self._stop.wait):
                self.begun = True
                self._begun_boot = boot
                until(lambda: self._stop.is_set() or boot.lost.is_set(), math.inf)
        finally:
            if self.link.state == "dead":
                boot.abandon()
            else:
                boot.end()
