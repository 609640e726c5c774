"""A bank's API on this machine, which enforces a rate and sometimes answers 429 without a reason."""

import threading
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from dts_tools.lab.ports import LOOPBACK

PER_SECOND = 20
BUSY_EVERY = 15


class Bank(ThreadingHTTPServer):
    """GET /N answers 2 * N. Requests for `slow_account` set `is_waiting`, and get their answer after `may_answer`."""

    def __init__(self, slow_account: int) -> None:
        super().__init__((LOOPBACK, 0), _Handler)
        self.slow_account = slow_account
        self.is_waiting = threading.Event()
        self.may_answer = threading.Event()
        self.outcomes: Counter[str] = Counter()
        self._served: list[float] = []
        self._lock = threading.Lock()

    def admit(self) -> bool:
        """Count a request, and return whether it is served."""
        with self._lock:
            now = time.monotonic()
            self._served = [at for at in self._served if at > now - 1]
            if self.outcomes.total() % BUSY_EVERY == 0:
                outcome = "busy"
            elif len(self._served) >= PER_SECOND:
                outcome = "too fast"
            else:
                outcome = "served"
                self._served.append(now)
            self.outcomes[outcome] += 1
        return outcome == "served"


class _Handler(BaseHTTPRequestHandler):
    server: Bank

    def do_GET(self) -> None:
        account = int(self.path[1:])
        if self.server.admit():
            self.send_response(200)
        else:
            self.send_response(429)
            self.send_header("Retry-After", "1")
        if account == self.server.slow_account:
            self.server.is_waiting.set()
            self.server.may_answer.wait()
        # The caller may have been killed.
        with suppress(ConnectionError):
            self.end_headers()
            self.wfile.write(b"%d" % (2 * account))

    def log_request(self, *_: object) -> None:
        """Log nothing."""


@contextmanager
def running_bank(slow_account: int) -> Iterator[Bank]:
    with Bank(slow_account) as bank:
        threading.Thread(target=bank.serve_forever, args=[0.02]).start()
        try:
            yield bank
        finally:
            bank.may_answer.set()
            bank.shutdown()
