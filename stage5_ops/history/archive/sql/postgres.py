"""Connections to PostgreSQL that stop waiting at a deadline. Only this module needs psycopg."""

import math
import time
from collections.abc import Generator
from typing import Any

import psycopg

GRACE = 1.0
"""How long after the deadline the server may still report its own timeout, in seconds."""


class TimedConnection(psycopg.Connection[Any]):
    """A server that is frozen still acknowledges packets, so neither its own limits nor those of TCP end a call."""

    deadline = math.inf
    """On the monotonic clock."""

    def wait(self, gen: Any, *args: Any, **options: Any) -> Any:
        return super().wait(self._until_deadline(gen), *args, **options)

    def _until_deadline(self, steps: Generator[Any, Any, Any]) -> Generator[Any, Any, Any]:
        try:
            wanted = next(steps)
            while True:
                # psycopg resumes this several times a second, also if the socket is not ready.
                ready = yield wanted
                if not ready and time.monotonic() > self.deadline + GRACE:
                    self.pgconn.finish()
                    raise psycopg.OperationalError("the server did not answer in time")
                wanted = steps.send(ready)
        except StopIteration as done:
            return done.value


def connect(params: dict[str, Any], timeout: float) -> TimedConnection:
    """Open a connection. Options in the URL override these defaults."""
    defaults: dict[str, Any] = {"connect_timeout": math.ceil(timeout), "application_name": "dts"}
    defaults["client_encoding"] = "utf8"
    if any("," in str(params.get(name, "")) for name in ("host", "hostaddr")):
        # Otherwise the first host that answers is used, even if it is a standby.
        defaults["target_session_attrs"] = "read-write"
    # No prepared statements: the best plan depends on the values, and PgBouncer may not support them.
    connection = TimedConnection.connect(**(defaults | params), prepare_threshold=None)
    connection.deadline = time.monotonic() + timeout
    return connection
