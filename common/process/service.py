"""Background services, and the host that runs each of them in a thread."""

import logging
import threading
import time
from abc import ABC, abstractmethod
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from common.clock import Clock
from common.domain.errors import DtsError, Unavailable
from common.domain.tracing import as_server

PAUSE_AFTER_ERROR = 0.5
"""Seconds before a failed step is repeated."""
INTERRUPTIBLE_WAIT = 2.0
"""How many seconds a step waits for work if it can be interrupted. Each wake-up costs processor time."""
SLEEP_UNTIL_WOKEN = 60.0
"""How many seconds a service sleeps if it has nothing to do until its `wakeup` is set."""
RECOVERY_PERIOD = 30.0
"""Seconds without a failure until a service counts as recovered from an unexpected error.

One successful step is not enough, because a failing service may do nothing in the steps between its errors.
"""


class Service(ABC):
    """A background service. A thread, a test or a simulation calls its `step` repeatedly.

    `step` is called by one thread at a time, and not after `close`. It may raise errors:
    after a DtsError the host waits, any other error is logged with its stack trace, and then the next step
    follows. `step` returns how many seconds to wait before the next one, or 0 if it blocks itself.
    """

    name = "service"
    wakeup: threading.Event | None = None
    """Setting it ends the sleep between two steps. If it is set during a step, the next step follows at once."""
    interrupt: Callable[[], None] | None = None
    """Ends a wait within `step`. A stopping host calls it from its own thread, until that step has returned."""
    idle_rest: Callable[[], float] | None = None
    """Returns how many seconds the service may sleep because the store has no work for it, or 0 if there is work.

    New work sets `wakeup`, which ends that sleep.
    """

    @abstractmethod
    def step(self) -> float:
        """Do a small part of the work. Must not block for more than a second or two."""

    def may_idle(self) -> bool:
        """Return whether the service may sleep while the store has no work for it.

        A service overrides this to stay awake while it has work in its own memory.
        """
        return True

    def close(self) -> None:  # noqa: B027 - most services have nothing to finish
        """Finish started work. May block for as long as the service's settings allow."""

    def after_crash(self) -> None:  # noqa: B027 - most services have none
        """Release the files, sockets and threads that end with a crashed process. Only simulated crashes need this."""


def seconds_until_tick(period: float, now: float) -> float:
    """Return the seconds until the next multiple of `period`. Threads that wake together cost much less."""
    return period - now % period


def next_tick(period: float) -> float:
    """Return the seconds from now until the next multiple of `period`, for a periodic step to return."""
    return seconds_until_tick(period, time.monotonic())


def interrupt_of(source: object) -> Callable[[], None] | None:
    """Return the function that interrupts a blocking read of this queue, or None if the queue has none."""
    return getattr(source, "interrupt", None)


@dataclass(slots=True, eq=False)
class ServiceHealth:
    """How the steps of a running service have gone. Times are monotonic. Stage 5 reports lasting failures."""

    name: str
    step_began: float | None = None
    """None between two steps. It is a real time, because a step does not hang when a test skips time."""
    error: Exception | None = None
    """The last error, until the service has recovered."""
    first_failure: float = 0.0
    last_failure: float = 0.0

    def record_step_end(self, error: Exception | None, now: float) -> None:
        """Record the end of a step, with its error or None. A success may clear the last error."""
        self.step_began = None
        if error:
            if not self.error:
                self.first_failure = now
            self.last_failure = now
            self.error = error
            return
        # A DtsError, such as a Redis outage, is over as soon as a step succeeds. Any other error may be a bug that
        # only some steps hit, so it is cleared only after RECOVERY_PERIOD without failures.
        error_was_expected = isinstance(self.error, DtsError)
        if error_was_expected or now - self.last_failure >= RECOVERY_PERIOD:
            self.error = None


class ServiceHost:
    """Runs each service in its own thread. They are started in order and stopped in reverse.

    So while a service closes, it can still use those that were started before it.
    """

    def __init__(self, services: Sequence[Service], clock: Clock, health: list[ServiceHealth] | None = None) -> None:
        """Each service has an entry in `health` while it runs."""
        self._services = list(services)
        if health is None:
            health = []
        self._runners = [_Runner(service, clock, health) for service in services]

    def start(self) -> None:
        """Start all services. Does not block."""
        for runner in self._runners:
            runner.start()

    def stop(self) -> None:
        """Stop and close all services one after the other, last first. Blocks until all are closed."""
        for runner in reversed(self._runners):
            runner.stop()

    def abandon(self) -> None:
        """Stop all threads without closing the services, as in a crash. Blocks until they have ended."""
        for runner in self._runners:
            runner.request_stop()
        for runner in self._runners:
            runner.join()
        for service in self._services:
            service.after_crash()


class _Runner:
    """The thread of one service. It repeats the service's step, and sleeps between the steps."""

    def __init__(self, service: Service, clock: Clock, all_health: list[ServiceHealth]) -> None:
        self._all_health = all_health
        self.stopping = threading.Event()
        self._wakeup = service.wakeup or threading.Event()
        self._service = service
        self._clock = clock
        self._log = logging.getLogger(f"dts.{service.name}")
        self._thread = threading.Thread(target=as_server(self._repeat_steps), name=service.name, daemon=True)
        self._last_error = ""

    def start(self) -> None:
        self._thread.start()

    def request_stop(self) -> None:
        self.stopping.set()
        self._wakeup.set()
        if self._service.interrupt:
            self._service.interrupt()

    def join(self) -> None:
        while self._thread.is_alive():
            timeout = 0.05 if self._service.interrupt else None
            self._thread.join(timeout)
            if self._thread.is_alive():
                # Interrupt again, because the last interrupt may have come before the step began to wait.
                self.request_stop()

    def stop(self) -> None:
        self.request_stop()
        self.join()
        try:
            self._service.close()
        except Exception:  # noqa: BLE001
            # The other services must still be closed, for example to release the lease.
            self._log.exception("failed to close")

    def _repeat_steps(self) -> None:
        health = ServiceHealth(self._service.name)
        self._all_health.append(health)
        while not self.stopping.is_set():
            try:
                health.step_began = time.monotonic()
                pause = self._service.step()
                health.record_step_end(None, self._clock.monotonic())
                self._log_recovery()
                self._sleep(pause)
            except Exception as error:  # noqa: BLE001
                # The outermost loop: the service continues after any error.
                health.record_step_end(error, self._clock.monotonic())
                self._log_error(error)
                self._clock.wait(self.stopping, PAUSE_AFTER_ERROR)
        self._all_health.remove(health)

    def _sleep(self, seconds: float) -> None:
        """Sleep for the `seconds` that the last step has returned, or longer if the service is idle."""
        idle_period = self._idle_period()
        # A step returns 0 if it has more work. The exception is a service that waits inside its step, such as a queue
        # consumer: it returns 0 even when it is idle. Only such a service has an `interrupt` function.
        has_more_work = seconds == 0 and not self._service.interrupt
        idle_period_applies = idle_period > 0 and idle_period >= seconds
        if idle_period_applies and not has_more_work:
            # Sleep until a multiple of the period, so that idle services wake together, which costs less.
            seconds = seconds_until_tick(idle_period, self._clock.monotonic())
        if seconds <= 0:
            return
        was_woken = self._clock.wait(self._wakeup, seconds)
        if was_woken:
            self._wakeup.clear()

    def _idle_period(self) -> float:
        """Return the seconds between two steps of an idle service, or 0 if the service is not idle."""
        service = self._service
        # `idle_rest` is an optional function. It returns how long the service may sleep, or 0 if there is work.
        if service.idle_rest and service.may_idle():
            return service.idle_rest()
        return 0

    def _log_error(self, error: Exception) -> None:
        # Log a repeated error only once, because two lines a second would hide all others.
        # All outages count as the same error, whatever their texts.
        problem = "away" if isinstance(error, Unavailable) else repr(error)
        if problem == self._last_error:
            return
        self._last_error = problem
        if isinstance(error, DtsError):
            self._log.warning("waiting: %s", error)
        else:
            self._log.error("step failed, and is tried again until it works", exc_info=error)

    def _log_recovery(self) -> None:
        """After a successful step, log that the service works again if the previous step had failed."""
        if self._last_error:
            self._last_error = ""
            self._log.info("working again")
