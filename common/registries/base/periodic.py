"""PeriodicThread: a thread that repeats a step until it is closed, and can be woken early."""

import logging
import threading
from collections.abc import Callable

from common.clock import Clock
from common.domain.errors import DtsError, Unavailable
from common.domain.tracing import as_server

PAUSE_AFTER_ERROR = 0.2
"""Seconds before a failed step is repeated."""
JOIN_TIMEOUT = 2.0
"""How long closing waits for the thread, in seconds. After that, it ends in the background."""

log = logging.getLogger("dts.registry")


class PeriodicThread:
    """Repeats `step`, which returns the seconds until the next one. At the end it calls `finish`.

    After an error it waits and continues; repeated errors are logged once. `finish` is repeated as long as it
    raises Unavailable, because its entries would otherwise stay on a server that was down for a moment.
    """

    def __init__(self, name: str, step: Callable[[], float], finish: Callable[[], None], clock: Clock) -> None:
        """Prepare a thread that repeats `step`, and calls `finish` at the end. `step` returns the seconds to sleep."""
        self._step = step
        self._finish = finish
        self._clock = clock
        self._stopping = threading.Event()
        self._wakeup = threading.Event()
        self._skip_finish_retries = threading.Event()
        self._last_error = ""
        self._name = name
        # as_server: the thread acts with this process's own rights, not those of a request.
        self._thread = threading.Thread(target=as_server(self._run), name=name, daemon=True)

    def start(self) -> None:
        self._thread.start()

    def wake(self) -> None:
        """Run the next step now. Thread-safe."""
        self._wakeup.set()

    def request_stop(self) -> None:
        """Start no more steps. Does not block."""
        self._stopping.set()
        self._wakeup.set()

    def abandon(self) -> None:
        """Don't repeat `finish`, because its entries will expire soon. Does not block."""
        self._skip_finish_retries.set()

    def join(self, timeout: float = JOIN_TIMEOUT) -> bool:
        """Wait for the thread to end, and return whether it has. Does not wait if called by the thread itself."""
        if self._thread.ident is not None and threading.current_thread() is not self._thread:
            self._thread.join(timeout)
        return not self._thread.is_alive()

    @property
    def is_stopping(self) -> bool:
        return self._stopping.is_set()

    def _run(self) -> None:
        """Repeat the step until a stop is requested. Then clean up, with retries while the server is unavailable."""
        while not self.is_stopping:
            pause = self._run_step()
            self._clock.wait(self._wakeup, pause)
            self._wakeup.clear()
        while not self._try_finish():
            self._clock.wait(self._skip_finish_retries, PAUSE_AFTER_ERROR)

    def _try_finish(self) -> bool:
        """Call the cleanup function. Returns False if it must be retried."""
        try:
            self._finish()
        except Unavailable as error:
            if not self._skip_finish_retries.is_set():
                self._log_error(error)
                return False
            log.warning("%s: its entry could not be removed, and will expire: %s", self._name, error)
        except Exception:
            log.exception("%s: its cleanup failed", self._name)
        return True

    def _run_step(self) -> float:
        """Run one step, and log its error or its recovery. Returns the seconds to sleep before the next one."""
        try:
            pause = self._step()
        except Exception as error:  # noqa: BLE001
            # The outermost loop: it continues after any error.
            self._log_error(error)
            return PAUSE_AFTER_ERROR
        if self._last_error:
            self._last_error = ""
            log.info("%s: working again", self._name)
        return pause

    def _log_error(self, error: Exception) -> None:
        """Log an error, unless it repeats the last one. All outages count as the same error."""
        problem = "away" if isinstance(error, Unavailable) else repr(error)
        if problem == self._last_error:
            return
        self._last_error = problem
        if isinstance(error, DtsError):
            log.warning("%s: waiting: %s", self._name, error)
        else:
            log.error("%s: step failed, and is tried again until it works", self._name, exc_info=error)
