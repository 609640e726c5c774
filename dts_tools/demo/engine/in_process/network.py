"""The connections of roles to fakeredis. They can break or hang like real ones."""

import secrets
import threading
from contextlib import AbstractContextManager
from typing import Any

from fakeredis import FakeRedis, FakeRedisConnection
from redis import Redis, exceptions
from redis.backoff import NoBackoff
from redis.retry import Retry

from common.clock import Clock
from common.redis_client.connect import ANSWER_WITHIN, CLIENT_OPTIONS
from dts_tools.demo.engine.in_process.clock import MovableClock, fakeredis_time
from dts_tools.demo.engine.in_process.fake_server import SharedFakeServer

TIMEOUT_CHECK_INTERVAL = 0.1
"""How often a hanging command checks its time limit, in seconds, because the clock may jump."""


class NetworkPart:
    """Something that commands and answers pass through, such as the cable. Thread-safe."""

    def __init__(self) -> None:
        self.state = "running"
        self._changed = threading.Condition()

    def change(self, fault: str, state: str) -> None:
        """Go into the state that follows this fault."""
        with self._changed:
            self.state = state
            self._changed.notify_all()

    def pass_through(self, within: float | None, clock: Clock) -> None:
        """Wait while it is frozen, at most `within` seconds. Raises the errors that redis-py raises for a network."""
        began = clock.monotonic()
        with self._changed:
            while self.state == "frozen":
                if within is not None and clock.monotonic() - began >= within:
                    raise exceptions.TimeoutError("Timeout reading from socket")
                self._changed.wait(None if within is None else TIMEOUT_CHECK_INTERVAL)
            if self.state != "running":
                raise exceptions.ConnectionError("Connection refused")


class FakeRedisServer(NetworkPart):
    """fakeredis as a member of a stage. It keeps its data while it is stopped or dead."""

    def __init__(self) -> None:
        super().__init__()
        self.data = _PausableServer()
        self.clock = MovableClock()

    def paused(self) -> AbstractContextManager[object]:
        """During the block, only the calling thread can run commands."""
        return self.data.lock

    def jump(self, seconds: float) -> None:
        """Move the clock ahead. Keys and blocking commands whose time is over then expire."""
        with self.paused():
            self.clock.jump(seconds)
            for database in self.data.dbs.values():
                database.condition.notify_all()


class _PausableServer(SharedFakeServer):
    """A server whose lock is reentrant, so that the thread that holds it can run commands."""

    def __setattr__(self, name: str, value: object) -> None:
        # The constructor passes the lock on, so it can't be replaced afterwards.
        super().__setattr__(name, threading.RLock() if name == "lock" else value)


class RedisLink(NetworkPart):
    """All connections of one process to Redis. Its state is the state of that process.

    So a frozen role stops at its next command or answer, and a dead one can't send any.
    """

    def __init__(
        self, server: FakeRedisServer, *cables: NetworkPart, clock: Clock | None = None, direct: bool = False
    ) -> None:
        """`clock` measures the time limits of commands. A `direct` link works even while the server is down."""
        super().__init__()
        self.route = [] if direct else [*cables, server]
        self.clock = clock or MovableClock()
        self.server_clock = server.clock
        self._server = server
        self._name = secrets.token_hex(8)

    def client(self, answer_within: float = ANSWER_WITHIN, **_: Any) -> Redis:
        """Return a client. It takes the options of `connect`, but never repeats a command."""
        connection = type("_Connection", (_Connection,), {"link": self, "answer_within": answer_within})
        client = FakeRedis(
            server=self._server.data, connection_class=connection, client_name=self._name, **CLIENT_OPTIONS
        )
        client.set_retry(Retry(NoBackoff(), 0))
        return client

    def unblock(self) -> None:
        """End the blocking commands of this process, so that its threads can end at once."""
        with RedisLink(self._server, direct=True).client() as redis:
            for client in redis.client_list():
                if client["name"] == self._name:
                    redis.client_unblock(int(client["id"]))


class _Connection(FakeRedisConnection):
    link: RedisLink
    answer_within: float

    def send_packed_command(self, command: Any, check_health: bool = True) -> None:
        self._travel()
        # fakeredis runs the command now, in this thread. A health check sends another one within this call.
        outer_clock = fakeredis_time.clock
        fakeredis_time.clock = self.link.server_clock
        try:
            super().send_packed_command(command, check_health)  # type: ignore[no-untyped-call]
        finally:
            fakeredis_time.clock = outer_clock

    def read_response(self, *args: Any, **options: Any) -> Any:
        self._travel()
        return super().read_response(*args, **options)

    def _travel(self) -> None:
        try:
            self.link.pass_through(None, self.link.clock)
            for part in self.link.route:
                part.pass_through(self.answer_within, self.link.clock)
        except exceptions.RedisError:
            self.disconnect()  # type: ignore[no-untyped-call]
            raise
