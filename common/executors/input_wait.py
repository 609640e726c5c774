"""InputWait: how an attempt waits for its input, like the output of a needed task, before its command starts.

The wait has a limit. The leader evicts an agent whose attempt runs 30 seconds past its `timeout`, and that would also
stop the agent's other tasks. So the attempt gives up a little earlier, and its task goes back into the queue.
"""

import errno
import select
import threading
from collections.abc import Callable
from concurrent.futures import Future, wait

from common.clock import Clock
from common.contracts import Cancellation
from common.domain.errors import Unavailable

CANCEL_POLL_INTERVAL = 0.05
"""Seconds between two checks for a cancellation while a request waits for its reply."""
ALLOWED_OVERRUN = 25.0
"""An attempt waits this many seconds longer than its task's `timeout`."""


class InputWait:
    """The wait of one attempt. After its limit, a request raises TimeoutError, which is an OSError."""

    def __init__(self, wanted: str, timeout: float, cancelled: Cancellation, clock: Clock) -> None:
        """`wanted` names the input for the error, like "its files". `timeout` is the task's."""
        self._wanted = wanted
        self._limit = timeout + ALLOWED_OVERRUN
        self._cancelled = cancelled
        self._clock = clock
        self._began = clock.monotonic()

    def request[T](self, send: Callable[[], T]) -> T:
        """Make a request in another thread. Raises Unavailable if the attempt is cancelled before the reply.

        A silent server must not hold the attempt: if it outlasted the lease, the fence would kill the agent's `wait`
        tasks too.
        """
        self.check_limit()
        reply: Future[T] = Future()

        def send_and_keep_reply() -> None:
            try:
                reply.set_result(send())
            except BaseException as error:  # noqa: BLE001 - raised in the caller's thread
                reply.set_exception(error)

        threading.Thread(target=send_and_keep_reply, name="request", daemon=True).start()
        while not wait([reply], CANCEL_POLL_INTERVAL).done:
            if self._cancelled.is_set():
                raise Unavailable("the attempt was cancelled")
            self.check_limit()
        return reply.result()

    def pause(self, seconds: float) -> None:
        """Wait before the next request, or until the attempt is cancelled."""
        poll = select.poll()
        poll.register(self._cancelled.fileno(), select.POLLIN)
        poll.poll(seconds * 1000)

    def check_limit(self) -> None:
        """Raise TimeoutError if the attempt has waited too long."""
        if self._clock.monotonic() - self._began > self._limit:
            problem = f"it did not get {self._wanted} within {self._limit:g} s, so the command did not start"
            raise TimeoutError(errno.ETIMEDOUT, f"{problem}; see `dts doctor`, or raise the task's `timeout`")
