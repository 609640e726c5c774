"""The connections of roles to fakeredis. They can break or hang like real ones."""

import secrets
import threading
from typing import Any

from fakeredis import FakeRedis, FakeRedisConnection, FakeServer
from redis import Redis, exceptions
from redis.backoff import NoBackoff
from redis.retry import Retry

from common.transports.redis.client import ANSWER_WITHIN, CLIENT_OPTIONS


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

    def pass_through(self, within: float | None) -> None:
        """Wait while it is frozen, at most `within` seconds. Raises the errors that redis-py raises for a network."""
        with self._changed:
            if not self._changed.wait_for(lambda: self.state != "frozen", within):
                raise exceptions.TimeoutError("Timeout reading from socket")
            if self.state != "running":
                raise exceptions.ConnectionError("Connection refused")


class FakeRedisServer(NetworkPart):
    """fakeredis as a member of a stage. It keeps its data while it is stopped or dead."""

    def __init__(self) -> None:
        super().__init__()
        self.data = FakeServer()


class RedisLink(NetworkPart):
    """All connections of one process to Redis. Its state is the state of that process.

    So a frozen role stops at its next command or answer, and a dead one can't send any.
    """

    def __init__(self, server: FakeRedisServer, *cables: NetworkPart) -> None:
        super().__init__()
        self.route = [*cables, server]
        self._data, self._name = server.data, secrets.token_hex(8)

    def client(self, answer_within: float = ANSWER_WITHIN, **_: Any) -> Redis:
        """Return a client. It takes the options of `connect`, but never repeats a command."""
        connection = type("_Connection", (_Connection,), {"link": self, "answer_within": answer_within})
        client = FakeRedis(server=self._data, connection_class=connection, client_name=self._name, **CLIENT_OPTIONS)
        client.set_retry(Retry(NoBackoff(), 0))
        return client

    def unblock(self) -> None:
        """End the blocking commands of this process, so that its threads can end at once."""
        with FakeRedis(server=self._data, **CLIENT_OPTIONS) as redis:
            for client in redis.client_list():
                if client["name"] == self._name:
                    redis.client_unblock(int(client["id"]))


class _Connection(FakeRedisConnection):
    link: RedisLink
    answer_within: float

    def send_packed_command(self, command: Any, check_health: bool = True) -> None:
        self._travel()
        super().send_packed_command(command, check_health)  # type: ignore[no-untyped-call]

    def read_response(self, *args: Any, **options: Any) -> Any:
        self._travel()
        return super().read_response(*args, **options)

    def _travel(self) -> None:
        try:
            self.link.pass_through(None)
            for part in self.link.route:
                part.pass_through(self.answer_within)
        except exceptions.RedisError:
            self.disconnect()  # type: ignore[no-untyped-call]
            raise
