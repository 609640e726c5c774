"""The Redis servers for tests: a fake one in this process, or a private server that a test can stop and freeze."""

import os
import signal
import subprocess
from pathlib import Path
from typing import Any, Protocol

import pytest
from fakeredis import FakeRedis
from redis import Redis

from common.redis_client.connect import ANSWER_WITHIN, CLIENT_OPTIONS, connect
from dts_tools.demo.engine.in_process.fake_server import SharedFakeServer
from dts_tools.lab.ports import LOOPBACK, free_ports, is_free
from dts_tools.lab.servers.redis import redis_answers, redis_command
from dts_tools.lab.until import until


class RedisServer(Protocol):
    """A Redis server, and its clients."""

    @property
    def kind(self) -> str:
        """The profile: fake, embedded or real."""
        ...

    def client(self, **options: Any) -> Redis:
        """Return a new client, with the options of `connect`."""
        ...

    def empty(self) -> None:
        """Delete all data."""
        ...


USUAL = os.environ.get("TEST_REDIS") or "embedded"
"""The profile of the Redis for most tests: the Valkey that pip brings or, with TEST_REDIS=real, the redis-server."""
NEEDS_REDIS = pytest.mark.needs("redis-server")
REAL = pytest.param("real", marks=NEEDS_REDIS)
"""The parameter for tests that compare the kinds of servers."""
DATABASES = 64
"""The number of databases in the shared Redis. Each worker uses its own."""


class FakeRedisServer:
    """A Redis inside this process."""

    kind = "fake"

    def __init__(self) -> None:
        self._server = SharedFakeServer()

    def client(self, **options: Any) -> Redis:
        return FakeRedis(server=self._server, **CLIENT_OPTIONS)

    def empty(self) -> None:
        self.client().flushall()


class SharedDatabase:
    """One database of a shared server. Tests must not stop, freeze or configure it."""

    answer_within = 30.0
    """The time limit of its clients, in seconds. It answers late only if the machine stalls."""

    def __init__(self, kind: str, port: int, database: int = 0) -> None:
        self.kind, self.port, self.database = kind, port, database
        self._clients: list[Redis] = []
        self._cleaner: Redis | None = None

    @property
    def url(self) -> str:
        return self.url_by(self.port)

    def url_by(self, port: int) -> str:
        """Return the URL of the same database through another port that leads here."""
        return f"redis://{LOOPBACK}:{port}/{self.database}"

    def client(self, **options: Any) -> Redis:
        client = connect(self.url, **{"answer_within": self.answer_within} | options)
        self._clients.append(client)
        return client

    def empty(self) -> None:
        for client in self._clients:
            client.close()
        self._clients.clear()
        # A new connection for each test would take ten times as long.
        self._cleaner = self._cleaner or connect(self.url, answer_within=self.answer_within)
        self._cleaner.flushdb()


ON_DISK = ("--appendonly", "yes", "--appendfsync", "always")
"""The options of a Redis that `dts server` and stage 5 accept by default."""
IN_MEMORY = {"DTS_DURABILITY": "fast"}
"""The setting with which they accept a Redis that has no files, like those that tests share."""


class RedisProcess(SharedDatabase):
    """A server process on a free port. It ends with this process."""

    answer_within = ANSWER_WITHIN

    def __init__(self, kind: str, binary: Path, directory: Path, *options: str) -> None:
        super().__init__(kind, 0)
        self._binary, self._directory, self._options = binary, directory, options

    def start(self, *, loaded: bool = True) -> None:
        """Start the server on its previous port. Returns when it answers or, with `loaded` false, when it listens."""

        def there(port: int) -> bool:
            return redis_answers(port, self._process.pid) if loaded else not is_free(port)

        for port in [self.port] if self.port else free_ports():
            command = [*redis_command(self._binary, port, self._directory), "--appendonly", "no", *self._options]
            self._process = subprocess.Popen(command, stdout=subprocess.DEVNULL)
            self._guard = kill_when_we_die(self._process.pid)
            until(lambda port=port: self._dead or there(port))  # type: ignore[misc]
            if not self._dead:
                self.port = port
                return
            self.kill()
        raise AssertionError(f"{self._binary} does not start")

    def stop(self) -> None:
        """Stop it normally."""
        self._end(signal.SIGTERM)

    def kill(self) -> None:
        """Kill it, to simulate a crash."""
        self._end(signal.SIGKILL)

    def freeze(self) -> None:
        """Freeze it: connections stay open, but get no answers."""
        os.kill(self._process.pid, signal.SIGSTOP)

    def thaw(self) -> None:
        """Let it continue."""
        os.kill(self._process.pid, signal.SIGCONT)

    @property
    def _dead(self) -> bool:
        return self._process.poll() is not None

    def _end(self, sign: signal.Signals) -> None:
        if not self._dead:
            self._process.send_signal(sign)
            self._process.send_signal(signal.SIGCONT)
        self._process.wait(timeout=10)
        self._guard.kill()
        self._guard.wait()
        assert self._guard.stdin
        self._guard.stdin.close()


def kill_when_we_die(pid: int) -> subprocess.Popen[bytes]:
    """Kill a process when this one ends, even by SIGKILL: its pipe is closed then."""
    return subprocess.Popen(["sh", "-c", f"read _; kill -9 {pid}"], stdin=subprocess.PIPE, start_new_session=True)
