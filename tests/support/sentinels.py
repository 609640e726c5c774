"""A Redis master with a replica and three Sentinels on this machine. Tests can kill and freeze each of them."""

import contextlib
import os
import signal
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from pathlib import Path

import pytest
from redis import Redis, exceptions

from dts_tools.lab.ports import LOOPBACK, free_ports
from dts_tools.lab.servers.redis import redis_answers
from dts_tools.lab.until import until
from tests.support.servers import REAL, RedisProcess, kill_when_we_die

PROFILES = (REAL, "embedded")
"""Debian's Redis and the embedded Valkey. They differ in WAIT, in their files and in how they load them."""
on_both_servers = pytest.mark.parametrize("own_redis", PROFILES, indirect=True)
SERVICE = "dts-test"
DOWN_AFTER = 1.0
"""After how many silent seconds a Sentinel considers a server down."""
DURABLE = (
    *("--appendonly", "yes", "--appendfsync", "always"),
    # For this long, a disconnected master still accepts writes, because it believes that its replica is connected.
    *("--min-replicas-to-write", "1", "--min-replicas-max-lag", "2"),
    *("--repl-diskless-sync-delay", "0"),
)
"""The options of both servers for the durable profile."""


class Sentinel:
    """One Sentinel. It changes its configuration file itself."""

    def __init__(
        self,
        binary: Path,
        directory: Path,
        master: int,
        options: Sequence[str] = (),
        host: str = LOOPBACK,
        *,
        down_after: float = DOWN_AFTER,
    ) -> None:
        self._binary, self._config = binary, directory / "sentinel.conf"
        directory.mkdir()
        self.port = next(iter(free_ports()))
        lines = [
            f"port {self.port}",
            f"bind {LOOPBACK}",
            f"dir {directory}",
            *options,
            f"sentinel monitor {SERVICE} {host} {master} 2",
            f"sentinel down-after-milliseconds {SERVICE} {int(down_after * 1000)}",
            f"sentinel failover-timeout {SERVICE} 3000",
        ]
        self._config.write_text("\n".join(lines) + "\n")
        self._runs = False
        self._process: subprocess.Popen[bytes]

    def start(self) -> None:
        """Start it, unless it runs."""
        if self._runs:
            os.kill(self._process.pid, signal.SIGCONT)
            return
        command = [str(self._binary), str(self._config), "--sentinel"]
        self._process = subprocess.Popen(command, stdout=subprocess.DEVNULL)
        self._runs = True
        self._guard = kill_when_we_die(self._process.pid)
        until(lambda: redis_answers(self.port, self._process.pid), within=30, what="a Sentinel that answers")

    def client(self) -> Redis:
        return Redis(port=self.port, decode_responses=True, socket_timeout=2)

    def freeze(self) -> None:
        os.kill(self._process.pid, signal.SIGSTOP)

    def stop(self) -> None:
        """Stop it. It has saved its state already."""
        self.kill()

    def kill(self) -> None:
        if not self._runs:
            return
        self._runs = False
        self._process.kill()
        self._process.wait(timeout=10)
        self._guard.kill()
        self._guard.wait()
        assert self._guard.stdin
        self._guard.stdin.close()


class SentinelGroup:
    """Two servers and their Sentinels. `servers` are in the order of their start. The first one began as the master."""

    def __init__(self, servers: Sequence[RedisProcess], sentinels: Sequence[Sentinel]) -> None:
        self.servers, self.sentinels = servers, sentinels

    @property
    def url(self) -> str:
        hosts = ",".join(f"{LOOPBACK}:{one.port}" for one in self.sentinels)
        return f"redis+sentinel://{hosts}/{SERVICE}"

    def master(self) -> RedisProcess:
        """Return the master that most Sentinels name."""
        named = [one.port for one in map(self._named, self.sentinels) if one]
        port = max(set(named), key=named.count)
        return next(server for server in self.servers if server.port == port)

    def other(self, server: RedisProcess) -> RedisProcess:
        return next(one for one in self.servers if one is not server)

    def await_takeover(self, old: RedisProcess) -> RedisProcess:
        """Wait until another server is the master, according to itself and to the Sentinels."""
        new = self.other(old)

        def stands() -> bool:
            with contextlib.closing(Redis(port=new.port, decode_responses=True, socket_timeout=2)) as client:
                return self.master() is new and client.info("replication")["role"] == "master"

        until(stands, within=30, what="another master")
        return new

    def rejoin(self, old: RedisProcess, new: RedisProcess) -> None:
        """Start a server again as a replica. Otherwise, the Sentinels would need some seconds to make it one."""
        old.start()
        old.client().replicaof(LOOPBACK, str(new.port))

    def await_whole(self) -> None:
        """Wait until the master has its replica, and all Sentinels know each other and both servers."""

        def whole() -> bool:
            reply = [self._named(one) for one in self.sentinels]
            return all(one and one.others == len(self.sentinels) - 1 and one.replicas >= 1 for one in reply) and (
                self._replicas() == 1
            )

        until(whole, within=30, what="a master with its replica, and Sentinels that know each other")

    def _replicas(self) -> int:
        with contextlib.closing(Redis(port=self.master().port, decode_responses=True, socket_timeout=2)) as client:
            found = client.info("replication")
            return sum(one.get("state") == "online" for name, one in found.items() if name.startswith("slave"))

    @staticmethod
    def _named(sentinel: Sentinel) -> _Named | None:
        try:
            with contextlib.closing(sentinel.client()) as client:
                reply = client.execute_command("SENTINEL MASTER", SERVICE)  # type: ignore[no-untyped-call]
        except exceptions.RedisError, OSError:
            return None
        return _Named(int(reply["port"]), int(reply["num-other-sentinels"]), int(reply["num-slaves"]))


class _Named:
    def __init__(self, port: int, others: int, replicas: int) -> None:
        self.port, self.others, self.replicas = port, others, replicas


@contextlib.contextmanager
def sentinel_group(binary: Path, directory: Path, *options: str) -> Iterator[SentinelGroup]:
    """Run all of them during the block. `options` are for both servers."""
    with ExitStack() as cleanup:
        servers: list[RedisProcess] = []
        for name in ("one", "two"):
            (directory / name).mkdir()
            follow = ("--replicaof", f"{LOOPBACK} {servers[0].port}") if servers else ()
            server = RedisProcess("real", binary, directory / name, *options, *follow)
            server.start()
            cleanup.callback(server.kill)
            servers.append(server)
        sentinels = []
        for number in range(3):
            sentinel = Sentinel(binary, directory / f"sentinel-{number}", servers[0].port)
            sentinel.start()
            cleanup.callback(sentinel.kill)
            sentinels.append(sentinel)
        found = SentinelGroup(servers, sentinels)
        found.await_whole()
        yield found
