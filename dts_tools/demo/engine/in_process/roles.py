"""Role: an agent, scheduler, task-manager or task-api whose process is replaced by threads."""

import logging
import math
import threading
import time
from collections.abc import Callable
from typing import Protocol, runtime_checkable

from common.domain.errors import DtsError, Unavailable
from common.process.running import Lifecycle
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

    def end_tasks_unreported(self) -> None: ...


class Role:
    """One member of a stage, with all its starts. Thread-safe.

    `create` returns a boot that uses the given link, and `connect` returns a new link to Redis.
    """

    def __init__(
        self, name: str, create: Callable[[RedisLink], Lifecycle], connect: Callable[[], RedisLink], logs: MemberLogs
    ) -> None:
        self.state = "stopped"
        self._name, self._create, self._connect, self._logs = name, create, connect, logs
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

    def _start(self) -> None:
        self._process = process = _Process(self._name, self._create, self._connect())
        self._logs.assign(process.thread, self._name)
        process.thread.start()
        try:
            # Like a real process, it waits by itself if it can't reach Redis.
            wait_until(lambda: process.begun or not (process.thread.is_alive() and process.reaches_redis()), WITHIN)
        except WaitTimeout as late:
            raise StartFailed(f"{self._name} is not ready after {WITHIN:g} s") from late
        if not process.thread.is_alive():
            raise StartFailed(f"{self._name} did not start: {process.error}", "\n".join(self._logs.lines(self._name)))

    def _fence(self, frozen: "_Process", agent: _Agent) -> None:
        """Do what the fence of a frozen agent does: at the deadline of its lease, kill it and start it again."""
        until(lambda: frozen.link.state != "frozen" or time.monotonic() >= agent.lease_deadline(), math.inf)
        with self._lock:
            if frozen.link.state == "frozen":
                frozen.end(killed=True)
                self.change("start", "running")


class _Process:
    """Runs one boot after the other in a thread, as common.process.running.run does in a real process."""

    def __init__(self, name: str, create: Callable[[RedisLink], Lifecycle], link: RedisLink) -> None:
        self.link, self.begun = link, False
        self.boot: Lifecycle | None = None
        self.error = ""
        self.thread = threading.Thread(target=self._run, name=name, daemon=True)
        self._create, self._stop = create, threading.Event()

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
                until(lambda: self._stop.is_set() or boot.lost.is_set(), math.inf)
        finally:
            if self.link.state == "dead":
                boot.abandon()
            else:
                boot.end()
