"""Three ZooKeeper nodes and three brokers, started from the files in stage5_ops/deploy on addresses of loopback."""

import os
import re
import shutil
import signal
import socket
import subprocess
from abc import ABC, abstractmethod
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from pathlib import Path

import psutil

from dts_tools.lab.servers.java.jars import default_folder
from dts_tools.lab.servers.jvm import java
from dts_tools.lab.until import until
from stage5_ops.base.children import die_with
from tests.stage5.deployment_files import DEPLOY

CLUSTER_ID = "ZHRzLXRocmVlLWJyb2tlcg"


def on_loopback(text: str) -> str:
    """Replace the addresses 10.0.0.x by some that only this process uses, so that the ports can stay."""
    high, low = divmod(os.getpid(), 256)
    return text.replace("10.0.0.", f"127.{1 + high % 254}.{low}.")


class Node(ABC):
    """One server of three. Changes only what its file tells an admin to change, and the data directory."""

    role: str
    port: int
    file: str

    def __init__(self, number: int, home: Path, subnet: str = "") -> None:
        """`subnet` is like "10.0.1.", for a node that is started in a network namespace."""
        subnet = subnet or on_loopback("10.0.0.")
        self.number = number
        self.name = f"{self.role}-{number}"
        self.host = f"{subnet}{number}"
        self._home = home / self.name
        self._data = self._home / self.role
        self._process: subprocess.Popen[bytes] | None = None
        self._home.mkdir(parents=True)
        shipped = (DEPLOY / self.role / self.file).read_text()
        text = re.sub(r"(node\.id=|://10\.0\.0\.)1", rf"\g<1>{number}", shipped)
        (self._home / self.file).write_text(text.replace("10.0.0.", subnet).replace("/var/lib", str(self._home)))

    @property
    def pid(self) -> int:
        assert self._process, f"{self.name} does not run"
        return self._process.pid

    @abstractmethod
    def start(self) -> None:
        """Doesn't wait, because a node serves only together with a second one. See `wait_until_serving`."""

    @abstractmethod
    def serves(self) -> bool: ...

    def runs(self) -> bool:
        return self._process is not None and self._process.poll() is None

    def kill(self) -> None:
        if self._process:
            self._process.kill()
            self._process.wait()
            self._process = None

    def freeze(self) -> None:
        os.kill(self.pid, signal.SIGSTOP)

    def thaw(self) -> None:
        os.kill(self.pid, signal.SIGCONT)

    def wipe(self) -> None:
        """Kill the node and delete its data. The next start is like the first."""
        self.kill()
        shutil.rmtree(self._data)

    def restart(self) -> None:
        self.kill()
        self.start()

    def listening(self) -> set[tuple[str, int]]:
        sockets = psutil.Process(self.pid).net_connections()
        addresses = [found.laddr for found in sockets if found.status == psutil.CONN_LISTEN]
        return {(address.ip.removeprefix("::ffff:"), address.port) for address in addresses}

    def _java(self, heap: int, *words: str) -> subprocess.Popen[bytes]:
        command = [*java(self.role, default_folder(), heap), *words]
        with_us = partial(die_with, os.getpid())
        with (self._home / f"{self.role}.log").open("ab") as log:
            return subprocess.Popen(
                command,
                cwd=self._home,
                stdout=log,
                stderr=log,
                start_new_session=True,
                preexec_fn=with_us,  # noqa: PLW1509
            )


class ZooKeeperNode(Node):
    role = "zookeeper"
    port = 2181
    file = "zoo.cfg"

    def start(self) -> None:
        self._data.mkdir(exist_ok=True)
        (self._data / "myid").write_text(f"{self.number}\n")
        self._process = self._java(64, "org.apache.zookeeper.server.quorum.QuorumPeerMain", f"./{self.file}")

    def serves(self) -> bool:
        return b"Mode: " in self._status()

    def leads(self) -> bool:
        return b"Mode: leader" in self._status()

    def _status(self) -> bytes:
        with suppress(OSError), socket.create_connection((self.host, self.port), timeout=10) as connection:
            connection.sendall(b"srvr")
            with connection.makefile("rb") as answer:
                return answer.read()
        return b""


class Broker(Node):
    role = "kafka"
    port = 9092
    file = "server.properties"

    def start(self) -> None:
        if not self._data.exists():
            options = ("--cluster-id", CLUSTER_ID, "--config", self.file)
            assert self._java(128, "kafka.tools.StorageTool", "format", *options).wait(120) == 0
        self._process = self._java(384, "kafka.Kafka", self.file)

    def serves(self) -> bool:
        with suppress(OSError), socket.create_connection((self.host, self.port), timeout=10):
            return True
        return False


def addresses(nodes: Sequence[Node]) -> str:
    """The value for DTS_ZOOKEEPER or DTS_KAFKA."""
    return ",".join(f"{node.host}:{node.port}" for node in nodes)


def wait_until_serving(nodes: Sequence[Node]) -> None:
    for node in nodes:
        until(node.serves, within=180, every=0.5, what=node.name)


@contextmanager
def three[N: "Node"](kind: type[N], home: Path) -> Iterator[list[N]]:
    """Start `three(ZooKeeperNode, home)` or `three(Broker, home)`. Raises MissingServer."""
    nodes = [kind(number, home) for number in (1, 2, 3)]
    with ExitStack() as stack:
        for node in nodes:
            stack.callback(node.kill)
            node.start()
        wait_until_serving(nodes)
        yield nodes
