"""Blocking commands that another thread can interrupt, so that they may wait long."""

import socket
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Any

from redis import Redis, exceptions

from common.redis_client.internals import socket_of
from common.redis_client.replication import ReplicatedClient


class Interruption:
    """Ends a thread's wait for a reply by shutting down its connection. That works while Redis is down, too."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._connection: Any = None
        self._interrupted = False

    def __call__(self) -> None:
        """End the wait, if there is one now. Thread-safe."""
        with self._lock, suppress(OSError):
            # redis-py's `disconnect` would take the parser away from the thread that reads.
            if sock := socket_of(self._connection):
                self._interrupted = True
                # The method of a TLS socket would do the same with its session.
                socket.socket.shutdown(sock, socket.SHUT_RDWR)

    @contextmanager
    def allow_interrupting(self, connection: Any) -> Iterator[None]:
        """Let other threads interrupt reads on this connection in a `with` block, which then ends without an error."""
        with self._lock:
            self._connection = connection
            self._interrupted = False
        try:
            yield
        except exceptions.ConnectionError:
            if not self._interrupted:
                raise
        finally:
            with self._lock:
                self._connection = None


class BlockingCommands:
    """Runs the blocking commands of one thread, on a blocking client. They raise what redis-py raises.

    An interrupted command returns None, like one whose time is over. Redis may still have carried it out.
    """

    def __init__(self, redis: Redis) -> None:
        self._redis = redis
        self.interrupt = Interruption() if isinstance(redis, ReplicatedClient) else None
        """None for the clients of fakeredis and of the simulation, which have no sockets."""

    def pop(self, key: str, seconds: float) -> Any:
        """Wait up to `seconds` for an element of a list, and remove and return it."""
        if self.interrupt is None:
            # A simulated client has no socket, so its wait can't be interrupted.
            return self._redis.brpop([key], timeout=seconds)
        return self._run_interruptibly(self.interrupt, "BRPOP", key, seconds)

    def move(self, source: str, target: str, seconds: float) -> Any:
        """Wait up to `seconds` for an element of the list `source`, move it to the list `target`, and return it."""
        # BRPOPLPUSH is deprecated, but all supported servers have it.
        if self.interrupt is None:
            # A simulated client has no socket, so its wait can't be interrupted.
            return self._redis.brpoplpush(source, target, timeout=seconds)
        return self._run_interruptibly(self.interrupt, "BRPOPLPUSH", source, target, seconds)

    def _run_interruptibly(self, interruption: Interruption, *command: Any) -> Any:
        """Run a blocking command, and return its reply. Returns None if another thread calls `interruption`."""
        return self._redis.execute_command(*command, within=interruption.allow_interrupting)  # type: ignore[no-untyped-call]
