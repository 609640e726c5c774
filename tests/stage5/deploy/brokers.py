"""Three machines with ZooKeeper and Kafka, started from the files in stage5_ops/deploy on addresses of loopback."""

import os
import re
import socket
import subprocess
from collections.abc import Iterator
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


class BrokerMachine:
    """Changes only what the files tell an admin to change, and the data directories."""

    def __init__(self, number: int, home: Path) -> None:
        self.number, self.host, self._home = number, on_loopback(f"10.0.0.{number}"), home
        self._processes: list[subprocess.Popen[bytes]] = []
        (home / "zookeeper").mkdir(parents=True)
        (home / "zookeeper/myid").write_text(f"{number}\n")
        for file in (DEPLOY / "zookeeper/zoo.cfg", DEPLOY / "kafka/server.properties"):
            text = re.sub(r"(node\.id=|://10\.0\.0\.)1", rf"\g<1>{number}", file.read_text())
            (home / file.name).write_text(on_loopback(text).replace("/var/lib", str(home)))
        options = ("--cluster-id", CLUSTER_ID, "--config", "server.properties")
        assert self._java("kafka", 128, "kafka.tools.StorageTool", "format", *options).wait(120) == 0

    def start(self) -> None:
        self._processes = [
            self._java("zookeeper", 64, "org.apache.zookeeper.server.quorum.QuorumPeerMain", "./zoo.cfg"),
            self._java("kafka", 384, "kafka.Kafka", "server.properties"),
        ]

    def kill(self) -> None:
        for process in self._processes:
            process.kill()
            process.wait()

    def listening(self) -> set[tuple[str, int]]:
        sockets = [found for process in self._processes for found in psutil.Process(process.pid).net_connections()]
        addresses = [found.laddr for found in sockets if found.status == psutil.CONN_LISTEN]
        return {(address.ip.removeprefix("::ffff:"), address.port) for address in addresses}

    def leads_zookeeper(self) -> bool:
        with suppress(OSError), socket.create_connection((self.host, 2181), timeout=10) as connection:
            connection.sendall(b"srvr")
            with connection.makefile("rb") as answer:
                return b"Mode: leader" in answer.read()
        return False

    def _java(self, role: str, heap: int, *words: str) -> subprocess.Popen[bytes]:
        command, with_us = [*java(role, default_folder(), heap), *words], partial(die_with, os.getpid())
        with (self._home / f"{role}.log").open("ab") as log:
            return subprocess.Popen(command, cwd=self._home, stdout=log, stderr=log, preexec_fn=with_us)  # noqa: PLW1509


@contextmanager
def three_machines(home: Path) -> Iterator[list[BrokerMachine]]:
    """Raises MissingServer."""
    machines = [BrokerMachine(number, home / f"machine-{number}") for number in (1, 2, 3)]
    with ExitStack() as stack:
        for machine in machines:
            stack.callback(machine.kill)
            machine.start()
        until(lambda: all((one.host, 9092) in one.listening() for one in machines), within=180, what="the brokers")
        yield machines
