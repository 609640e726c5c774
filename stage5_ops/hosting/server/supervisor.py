"""Supervisor: runs parts as forks of this process, restarts those that die, and stops them in order.

No other thread of it takes locks, so that it can fork at any time. The kernel kills the parts if it is killed.
"""

import logging
import math
import os
import select
import signal
import sys
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import NoReturn

from common.domain.errors import DtsError
from common.startup.options import StartupError
from stage1_mvp.agent.safety.fence import set_process_name
from stage5_ops.base.children import describe_exit, die_with
from stage5_ops.base.valkey import Valkey
from stage5_ops.hosting.server.member.member import Member

log = logging.getLogger("dts.server")

FIRST_PAUSE, LONGEST_PAUSE = 0.25, 30.0
STABLE_AFTER = 30.0
"""After so many seconds of running, a part's earlier failures no longer count."""
DISK_CHECK_INTERVAL = 1.0
STOP_CHECK_INTERVAL = 0.5
REFUSED = 2
"""The exit code of a part that can't run with its settings."""
REVOKED = 77
"""The exit code of an agent that was revoked. It is not started again."""
STOP_SIGNALS = (signal.SIGTERM, signal.SIGINT, signal.SIGHUP)


@dataclass(slots=True)
class Backoff:
    """When to start a process again. The pause doubles with each failure in a row. Times are monotonic."""

    due: float = 0.0
    started: float = 0.0
    pause: float = 0.0

    def failed(self, now: float) -> float:
        """Record the end of the process, and return the seconds until its next start."""
        in_a_row = self.pause and now - self.started < STABLE_AFTER
        self.pause = min(2 * self.pause, LONGEST_PAUSE) if in_a_row else FIRST_PAUSE
        self.due = now + self.pause
        return self.pause


@dataclass(slots=True)
class Part:
    """A process of the server. `run` blocks until SIGTERM, after which it has `stop_within` seconds to end."""

    name: str
    run: Callable[[], None]
    stop_within: float
    pid: int = 0
    refused: bool = False
    """Whether it last ended because it can't run with its settings."""
    backoff: Backoff = field(default_factory=Backoff)


class Supervisor:
    """Handles this process' signals from its creation on. `private` are descriptors that the parts close."""

    def __init__(self, private: Sequence[int]) -> None:
        self.parts: list[Part] = []
        self.valkey: Valkey | None = None
        """The store to keep running. Set it after its first start, unless there is a `member`."""
        self.member: Member | None = None
        self.starting = False
        """While it is set, the caller stops the server if a part refuses its settings."""
        self._store_backoff, self._disk_full = Backoff(started=time.monotonic()), False
        self._stop_requests = 0
        self._draining = False
        # Signals arrive as bytes in a pipe, so that one `select` waits for them and for Valkey's output.
        self._signals, wake = os.pipe2(os.O_NONBLOCK | os.O_CLOEXEC)
        self._private = [*private, self._signals, wake]
        signal.set_wakeup_fd(wake, warn_on_full_buffer=False)
        for number in (*STOP_SIGNALS, signal.SIGCHLD):
            # Under `nohup`, SIGHUP is ignored.
            if number != signal.SIGHUP or signal.getsignal(number) != signal.SIG_IGN:
                signal.signal(number, self._on_signal)

    def stopping(self) -> bool:
        """Return whether a signal has asked the server to stop."""
        return self._stop_requests > 0

    def hurried(self) -> bool:
        """Return whether a second signal has asked the server not to wait for tasks."""
        return self._stop_requests > 1

    def goes_on(self) -> bool:
        """Restart what has died, without waiting, and return whether the server is to keep running."""
        self.step(0)
        return not self.stopping()

    def add(self, *parts: Part) -> None:
        """Start these parts, and keep them running."""
        self.parts += parts
        for part in parts:
            self._start(part)

    def step(self, seconds: float) -> None:
        """Wait for a signal for up to `seconds`, then restart what has died and is due."""
        waiting = [part.backoff.due for part in self.parts if not part.pid]
        if self.valkey and not self.valkey.process:
            waiting.append(self._store_backoff.due)
        if self.member:
            waiting.append(self.member.due)
        self._wait(min([seconds, *(due - time.monotonic() for due in waiting)]))
        self._keep_store()
        for part in list(self.parts):
            if (code := self._reap(part)) == REVOKED:
                self.parts.remove(part)
                continue
            if code is not None:
                part.refused, pause = code == REFUSED, part.backoff.failed(time.monotonic())
                if part.refused and self.starting:
                    continue
                log.error("the %s %s; restarting it in %g s", part.name, describe_exit(code), pause)
            if not (part.pid or self._gives_up()) and time.monotonic() >= part.backoff.due:
                self._start(part)

    def drain(self, name: str, limit: float | None) -> None:
        """Stop a part that first finishes its work, and keep the other parts and the store running meanwhile.

        Its `stop_within` begins only with a second signal, or after `limit` seconds.
        """
        part = next((part for part in self.parts if part.name == name), None)
        if not part:
            return
        self.parts.remove(part)
        if not part.pid:
            return
        os.kill(part.pid, signal.SIGTERM)
        self.serve_while(lambda: self._reap(part) is None, limit)
        self._end([part], sent=1)

    def serve_while(self, is_needed: Callable[[], bool], limit: float | None) -> None:
        """Keep the parts and the store running during a stop, at most until a second signal or for `limit` seconds."""
        end = math.inf if limit is None else time.monotonic() + limit
        self._draining = True
        while is_needed() and not self.hurried() and time.monotonic() < end:
            self.step(STOP_CHECK_INTERVAL)
        self._draining = False

    def stop(self, *names: str) -> None:
        """Stop these parts, and wait for their end."""
        self._end([part for part in self.parts if part.name in names], sent=0)

    def _end(self, parts: Sequence[Part], sent: int) -> None:
        """Wait for the end of parts that have had `sent` signals. Further ones are passed on, so that they hurry."""
        parts = [part for part in parts if part.pid]
        began = time.monotonic()
        while parts := [part for part in parts if self._reap(part) is None]:
            again, sent = sent < max(1, self._stop_requests), max(1, self._stop_requests)
            for part in parts:
                if time.monotonic() - began > part.stop_within:
                    log.warning("the %s did not stop within %g s, and is killed", part.name, part.stop_within)
                    os.kill(part.pid, signal.SIGKILL)
                elif again:
                    os.kill(part.pid, signal.SIGTERM)
            self._wait(STOP_CHECK_INTERVAL)

    def _gives_up(self) -> bool:
        """Return whether a part or a store that has died stays down."""
        return self.hurried() if self._draining else self.stopping()

    def _on_signal(self, number: int, _: object) -> None:
        if number == signal.SIGHUP:
            # A closed terminal sends it, often twice. That stops the server, but is never the second signal.
            self._stop_requests = max(1, self._stop_requests)
        elif number != signal.SIGCHLD:
            self._stop_requests += 1

    def _wait(self, seconds: float) -> None:
        process = self.valkey.process if self.valkey else None
        output = [process.stdout.fileno()] if process and process.stdout and process.poll() is None else []
        if self._signals in select.select([self._signals, *output], [], [], max(0.0, seconds))[0]:
            os.read(self._signals, 512)
        if self.valkey:
            self.valkey.log_output()
        if self.member:
            self.member.step()

    def _keep_store(self) -> None:
        valkey, backoff = self.valkey, self._store_backoff
        if valkey and valkey.process and (code := valkey.process.poll()) is not None:
            valkey.stop()
            log.error("the store %s; restarting it in %g s", describe_exit(code), backoff.failed(time.monotonic()))
        if not valkey or valkey.process or self._gives_up() or time.monotonic() < backoff.due:
            return
        if not self.has_room(valkey):
            backoff.due, backoff.pause = time.monotonic() + DISK_CHECK_INTERVAL, 0.0
            return
        backoff.started = time.monotonic()
        try:
            if self.member and not self.member.prepare_valkey():
                backoff.due = time.monotonic() + FIRST_PAUSE
                return
            valkey.start(self._gives_up)
        except (DtsError, OSError) as error:
            valkey.stop()
            log.error("%s. Retrying in %g s", error, backoff.failed(time.monotonic()))  # noqa: TRY400  no bug

    def has_room(self, valkey: Valkey) -> bool:
        """Return whether the store's disk has room, and log when that changes."""
        was_full, self._disk_full = self._disk_full, valkey.disk_is_full()
        if self._disk_full and not was_full:
            log.error(
                "the disk of the data directory is full. Free some space, but keep the files of dts. "
                "Or shorten DTS_ARCHIVE_RETENTION and restart the server"
            )
        elif was_full and not self._disk_full:
            log.info("the disk has free space again")
        return not self._disk_full

    def _reap(self, part: Part) -> int | None:
        """Return the exit code of a part that has just ended."""
        pid, status = os.waitpid(part.pid, os.WNOHANG) if part.pid else (0, 0)
        if not pid:
            return None
        part.pid = 0
        return os.waitstatus_to_exitcode(status)

    def _start(self, part: Part) -> None:
        parent, part.backoff.started = os.getpid(), time.monotonic()
        # Until the fork has reset the handlers, its signals would be mistaken for those of the supervisor.
        mask = signal.pthread_sigmask(signal.SIG_BLOCK, STOP_SIGNALS)
        try:
            part.pid = os.fork()
            if not part.pid:
                self._become(part, parent, mask)
        except OSError as error:
            pause = part.backoff.failed(time.monotonic())
            log.error("can't start the %s: %s; retrying in %g s", part.name, error.strerror, pause)  # noqa: TRY400
        finally:
            signal.pthread_sigmask(signal.SIG_SETMASK, mask)

    def _become(self, part: Part, parent: int, mask: set[int | signal.Signals]) -> NoReturn:
        code = 1
        try:
            die_with(parent)
            # In its own process group it gets no Ctrl-C from the terminal, so the parts stop in order.
            os.setpgid(0, 0)
            set_process_name(f"dts-{part.name}".encode())
            signal.set_wakeup_fd(-1)
            for number in (*STOP_SIGNALS, signal.SIGCHLD):
                signal.signal(number, signal.SIG_DFL)
            signal.pthread_sigmask(signal.SIG_SETMASK, mask)
            for handle in self._private:
                os.close(handle)
            os.dup2(sys.stdout.fileno(), 2)
            part.run()
            code = 0
        except SystemExit as leaving:
            code = leaving.code if isinstance(leaving.code, int) else 1
        except (DtsError, StartupError) as error:
            log.critical("the %s can't run: %s", part.name, error)
            code = REFUSED
        except Exception:
            log.exception("the %s failed with an error that dts did not expect", part.name)
        finally:
            # The callers' cleanup belongs to the supervisor.
            os._exit(code)
