"""Runs commands with less than half of redis-py's processor time."""

import os
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from typing import Any

from hiredis import pack_command
from redis import ConnectionPool, exceptions

MAX_IDLE_CONNECTIONS = 32
"""After a burst, further connections go back to the pool. Its other users could otherwise find it empty."""


class DirectExecutor:
    """Runs commands on connections that it takes from a pool and keeps. Thread-safe.

    It leaves out what the pool and `Redis.execute_command` do each time for redis-py's own metrics. The connections
    decide about logging in, TLS, time limits and repeats. Closing the pool disconnects them.
    """

    def __init__(self, pool: ConnectionPool, *, keeps_connections: bool = True) -> None:
        self._pool = pool
        # Other pools may have to decide each time, like that of connections to the current master (sentinel.py).
        self._keeps_connections = keeps_connections and type(pool) is ConnectionPool
        self._idle: deque[Any] = deque()

    def __getattr__(self, name: str) -> Any:
        """For pipelines, this object acts as the connection pool."""
        return getattr(self._pool, name)

    def run(
        self, command: Sequence[Any], preceded_by: Sequence[Any] = (), meanwhile: Callable[[], object] | None = None
    ) -> Any:
        """Send a command, and return its reply. Raises what redis-py raises.

        `preceded_by` is a blocking command that is sent first, in the same round trip. If it fails, the server still
        runs `command`, and the error is raised afterwards.
        `meanwhile` is called between sending and reading the reply. A retry calls it again.
        """
        commands = [preceded_by, command] if preceded_by else [command]
        replies = self.run_all(commands, meanwhile)
        # If both commands have failed, raise the error of `command`, which is the last.
        for reply in reversed(replies):
            if isinstance(reply, exceptions.ResponseError):
                raise reply
        return replies[-1]

    def run_all(self, commands: Sequence[Sequence[Any]], meanwhile: Callable[[], object] | None = None) -> list[Any]:
        """Send commands in one round trip, and return their replies. That of a refused one is its ResponseError.

        `meanwhile` is called while the server works.
        """
        packed = [b"".join(map(pack_command, map(tuple, commands)))]
        connection = self.get_connection()

        def send_and_read() -> list[Any]:
            connection.send_packed_command(packed)
            replies: list[Any] = []
            try:
                if meanwhile:
                    meanwhile()
                for _ in commands:
                    try:
                        replies.append(connection.read_response())
                    except exceptions.ResponseError as error:
                        replies.append(error)
            except BaseException:
                # Nobody reads the replies that are on their way, so the connection can't be used again.
                connection.disconnect()
                raise
            return replies

        try:
            return list(connection.retry.call_with_retry(send_and_read, lambda _: connection.disconnect()))
        finally:
            self.release(connection)

    @contextmanager
    def connection(self) -> Iterator[Any]:
        """Lend a connection from the pool. Commands sent on it are not retried after a connection error."""
        connection = self.get_connection()
        try:
            yield connection
        finally:
            self.release(connection)

    def release(self, connection: Any) -> None:
        """Keep a connection for the next command, or return it to the pool."""
        if self._keeps_connections and len(self._idle) < MAX_IDLE_CONNECTIONS and not connection.should_reconnect():
            self._idle.append(connection)
        else:
            # This closes the connection if the server has announced its shutdown.
            self._pool.release(connection)

    def get_connection(self) -> Any:
        """Return a connection that is ready, and that no other thread uses."""
        try:
            connection = self._idle.pop()
        except IndexError:
            return self._pool.get_connection()
        if connection.pid != os.getpid():
            # It belongs to the process from which this one was forked.
            return self.get_connection()
        if not _is_ready(connection):
            connection.disconnect()
            # The pool connects it again.
            self._pool.release(connection)
            return self._pool.get_connection()
        return connection


def run_alone(pool: ConnectionPool, command: Sequence[Any]) -> Any:
    """Send one command on a connection that goes back to the pool, and return the reply."""
    return DirectExecutor(pool, keeps_connections=False).run(command)


def _is_ready(connection: Any) -> bool:
    """Return whether it is connected, and has no data that nobody has read."""
    try:
        return connection.is_connected and not connection.can_read()
    except exceptions.ConnectionError, exceptions.TimeoutError, OSError:
        # The server has closed it.
        return False
