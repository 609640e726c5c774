"""Machines played by network namespaces. They are connected to each other, and to nothing else. Needs root."""

import os
import re
import secrets
import select
import socket
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path
from typing import Self

from dts_tools.lab.until import until
from stage5_ops.base.children import die_with
from stage5_ops.hosting.server.certificates import CertificateAuthority
from tests.stage5.automation.notifications.servers import serving
from tests.stage5.deployment_files import DEPLOY
from tests.stage5.processes import Words, run_dts

SERVER = "192.0.2.1"
"""The server's address, from a range that is reserved for examples."""
DOCUMENT = Path(__file__).parents[4] / "docs" / "agents.md"


class Network:
    """A machine `server`, whose firewall admits only `port`, and the machines that `add` plugs into its bridge."""

    def __init__(self, port: int) -> None:
        self._port, self._prefix = port, f"dts-test-{secrets.token_hex(4)}"
        self._stack, self._machines = ExitStack(), 0

    def __enter__(self) -> Self:
        with ExitStack() as undo:
            undo.callback(self._stack.close)
            self._create("server")
            self.run("server", "ip link add name lan up type bridge")
            self.run("server", f"ip address add {SERVER}/24 dev lan")
            self.run("server", f"iptables -A INPUT -i lan -p tcp --dport {self._port} -j ACCEPT")
            self.run("server", "iptables -A INPUT -i lan -j REJECT")
            undo.pop_all()
        return self

    def __exit__(self, *_: object) -> None:
        self._stack.close()

    def add(self, name: str) -> None:
        self._create(name)
        self.run(
            "server", f"ip link add name {name} up master lan type veth peer name eth0 netns {self._prefix}-{name}"
        )
        self.run(name, f"ip address add 192.0.2.{self._machines}/24 dev eth0")
        self.run(name, "ip link set eth0 up")

    def on(self, name: str) -> list[str]:
        """Return the words before a command that run it on this machine. Unlike `ip netns exec`, they keep cgroups."""
        return ["nsenter", f"--net=/run/netns/{self._prefix}-{name}"]

    def variables(self, name: str) -> dict[str, str]:
        """Return the variables with which tests.stage5.processes starts a process on this machine."""
        return {"TEST_NETWORK": f"/run/netns/{self._prefix}-{name}"}

    def dts(self, name: str, words: Words, env: dict[str, str], given: str = "") -> subprocess.CompletedProcess[str]:
        """Run a command of dts on this machine."""
        return run_dts(words, env | self.variables(name), Path("/"), given)

    @contextmanager
    def relay(self, name: str) -> Iterator[int]:
        """Yield a port of the test's own machine, whose connections the machine `name` makes to the server's port."""

        def handle(near: socket.socket) -> None:
            # This moves only the thread of this connection.
            with Path(f"/run/netns/{self._prefix}-{name}").open() as namespace:
                os.setns(namespace, os.CLONE_NEWNET)
            with socket.create_connection((SERVER, self._port)) as far:
                while True:
                    for end in select.select([near, far], [], [])[0]:
                        if not (data := end.recv(65_536)):
                            return
                        (far if end is near else near).sendall(data)

        with serving(handle) as port:
            yield port

    def run(self, name: str, command: str) -> str:
        return subprocess.check_output([*self.on(name), *command.split()], text=True)

    def listening(self, name: str) -> list[str]:
        """Return the addresses at which programs on this machine accept TCP connections."""
        return [line.split()[3] for line in self.run(name, "ss --listening --tcp --numeric --no-header").splitlines()]

    def _create(self, name: str) -> None:
        subprocess.run(["ip", "netns", "add", f"{self._prefix}-{name}"], check=True)
        self._stack.callback(subprocess.run, ["ip", "netns", "delete", f"{self._prefix}-{name}"], check=True)
        self._machines += 1
        self.run(name, "ip link set lo up")


def shipped_nginx(certificate: Path) -> str:
    """Return the configuration that comes with dts, with this file as certificate and key."""
    return re.sub(r"/etc/ssl/dts/(fullchain|privkey)\.pem", str(certificate), (DEPLOY / "nginx/dts.conf").read_text())


@contextmanager
def nginx(network: Network, home: Path) -> Iterator[Path]:
    """Run nginx on the server, with the configuration in the documentation. Yields the CA of its certificate."""
    home.mkdir()
    authority = CertificateAuthority.open(home)
    authority.issue(home / "certificate.pem", [SERVER])
    (documented,) = re.findall(r"`(proxy_pass .*?)`", DOCUMENT.read_text())
    server = re.sub(r"upstream dts \{[^}]*\}|proxy_ssl_.*", "", shipped_nginx(home / "certificate.pem"))
    server = re.sub(r"proxy_pass .*", documented, server)
    with run_nginx(home, server, network.on("server")):
        yield authority.path


@contextmanager
def run_nginx(home: Path, server: str, wrapper: Sequence[str] = ()) -> Iterator[None]:
    """Run nginx with this `server` block, and with its files in `home`."""
    home.mkdir(exist_ok=True)
    folders = "".join(f"{kind}_temp_path {kind};" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
    # One process, so that nothing is left if the test is killed.
    main = "daemon off; master_process off; pid pid; events {}"
    (home / "nginx.conf").write_text(f"{main} http {{ access_log access.log; {folders}\n{server}}}")
    command = [*wrapper, "nginx", "-p", str(home), "-c", "nginx.conf", "-e", "error.log"]
    with subprocess.Popen(command, preexec_fn=partial(die_with, os.getpid())) as process:  # noqa: PLW1509
        try:
            # It writes this file when it listens.
            until((home / "pid").exists, within=60, what="nginx")
            yield
        finally:
            process.kill()
