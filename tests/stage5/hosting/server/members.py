"""Servers on loopback that form a cluster."""

import random
import re
import shutil
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path

import psutil

from dts_tools.lab.until import until
from stage5_ops.base.data_directory import DataDirectory
from stage5_ops.hosting.server.member.node_store import Nodes, ValkeyState
from tests.stage5.hosting.server.running import ServerProcess

ENV = {"DTS_API_DRAIN": "0", "DTS_DURABILITY": "durable", "DTS_SESSION": "10"}


class MemberProcess(ServerProcess):
    """Each has a loopback address of its own, so that its three ports are free."""

    def __init__(self, home: Path) -> None:
        shared = home.parent
        archive = {"DTS_ARCHIVE_URL": f"sqlite:///{shared}/archive.db", "DTS_ARCHIVE_FILES": f"{shared}/files"}
        super().__init__(home, env=ENV | archive)
        self.address = "127.{}.{}.{}:7379".format(*random.SystemRandom().sample(range(1, 255), 3))
        self.directory = DataDirectory(self.data)

    def launch(self, *options: str) -> None:
        super().launch("--no-agent", *options)

    def join(self, other: MemberProcess) -> None:
        copy_membership(other.directory, self.directory, self.address)

    @contextmanager
    def frozen(self, *, only_supervisor: bool = False) -> Iterator[None]:
        """Like a lost link, this answers nothing and closes no connection."""
        assert self.process
        processes = [psutil.Process(self.process.pid), *([] if only_supervisor else self.descendants())]
        for process in processes:
            process.suspend()
        try:
            yield
        finally:
            for process in processes:
                process.resume()

    def known_to_sentinel(self) -> list[str]:
        """Return the hosts of the other Sentinels and of the replicas that its Sentinel has recorded."""
        text = (self.directory.sentinel / "sentinel.conf").read_text()
        return re.findall(r"known-(?:sentinel|replica) dts (\S+)", text)

    def valkey(self) -> ValkeyState | None:
        with closing(Nodes(self.directory.store_password())) as nodes:
            return nodes.valkey(self.address)


def copy_membership(member: DataDirectory, new: DataDirectory, address: str) -> None:
    """Write what `dts server join` writes, and the admin token."""
    state = member.state()
    new.create()
    shutil.copytree(member.keys, new.keys)
    shutil.copy(member.admin_token, new.path)
    peers = sorted({state.private_address, *state.peers} - {address})
    new.update(installation=state.installation, private_address=address, peers=peers, token_created=True)


def new_members(stack: ExitStack, home: Path, count: int) -> list[MemberProcess]:
    return [stack.enter_context(MemberProcess(home / f"server-{number + 1}")) for number in range(count)]


def settled(*members: MemberProcess) -> MemberProcess:
    """Wait until one is the primary and each of the others could replace it. Returns the primary."""

    def primary() -> MemberProcess | None:
        states = {member: state for member in members if (state := member.valkey())}
        ready = sum(state.linked and state.promotable for state in states.values()) == len(members) - 1
        return next((member for member, state in states.items() if state.is_primary and ready), None)

    return until(primary, within=90)
