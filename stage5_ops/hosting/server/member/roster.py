"""Roster: the members of a cluster with their states, for `dts server list`.

It asks each member's own Valkey and Sentinel, so it also works while the store has no primary.
"""

import threading
import time
from contextlib import closing
from dataclasses import dataclass
from enum import StrEnum

from stage5_ops.base.cluster import PrivateAddress
from stage5_ops.base.data_directory import DataDirectory, State
from stage5_ops.hosting.server.member.node_store import Nodes
from stage5_ops.system.problems.servers_store import ExpectedServer

NEEDED = 3
SETTLE_WITHIN = 15.0
"""How many seconds to wait for members that are catching up, if all of them answer."""


class MemberState(StrEnum):
    """The state of a member's copy of the store."""

    PRIMARY = "primary"
    REPLICA = "replica"
    BEHIND = "not in sync"
    BLIND = "clock stepped back"
    AWAY = "away"


@dataclass(frozen=True, slots=True)
class Roster:
    """The members, sorted by their private addresses."""

    states: dict[ExpectedServer, MemberState]

    @property
    def is_complete(self) -> bool:
        """Whether one member is the primary, and all others are its replicas."""
        return [state for state in self.states.values() if state is not MemberState.REPLICA] == [MemberState.PRIMARY]

    @property
    def is_redundant(self) -> bool:
        return self.is_complete and len(self.states) >= NEEDED

    def verdict(self, data_option: str) -> str:
        """Say whether a machine may fail, and what to do if not."""
        if self.is_redundant:
            return "Any one machine may fail."
        if self.is_complete:
            return f"A failover needs {NEEDED} servers. To add the next one, run: dts server token{data_option}"
        if away := [server.name for server, state in self.states.items() if state is MemberState.AWAY]:
            effect = ", so it starts no work" if len(away) + 1 >= len(self.states) >= NEEDED else ""
            return (
                f"This machine can't reach {', '.join(away)}{effect}. "
                "Check the service dts-server there, and the network. "
                "`dts docs deployment#when-a-server-fails` says how to replace a server."
            )
        if blind := [server.name for server, state in self.states.items() if state is MemberState.BLIND]:
            return f"The clock of {', '.join(blind)} has stepped back, which prevents a failover. Restart dts there."
        return "The servers are copying the data, or choosing a primary. If that lasts, read their logs."


def read_roster(directory: DataDirectory) -> Roster:
    """Ask the members of this directory's cluster. Blocks for up to SETTLE_WITHIN. Raises BadSetting."""
    until = time.monotonic() + SETTLE_WITHIN
    with closing(Nodes(directory.store_password())) as nodes:
        while True:
            servers = _servers(nodes, directory.state())
            roster = Roster({server: _state(nodes, server, len(servers)) for server in servers})
            if roster.is_complete or MemberState.AWAY in roster.states.values() or time.monotonic() > until:
                return roster
            threading.Event().wait(0.3)


def _servers(nodes: Nodes, state: State) -> list[ExpectedServer]:
    """If no copy of the store answers, the addresses in the directory stand for the names."""
    known = [state.private_address, *state.peers]
    stored = next(filter(None, (nodes.servers(address, state.namespace) for address in known)), None)
    servers = stored or [ExpectedServer(address, "", "", address) for address in known]
    return sorted(servers, key=lambda server: server.private_address)


def _state(nodes: Nodes, server: ExpectedServer, members: int) -> MemberState:
    address = PrivateAddress.parse(server.private_address)
    # A busy machine can miss one short time limit.
    valkey = nodes.valkey(address) or nodes.valkey(address)
    view = nodes.view(address) or nodes.view(address)
    if not (valkey and view):
        return MemberState.BEHIND if valkey or view else MemberState.AWAY
    if view.blind:
        return MemberState.BLIND
    if valkey.is_primary:
        return MemberState.PRIMARY
    return MemberState.REPLICA if valkey.linked and (valkey.promotable or members < NEEDED) else MemberState.BEHIND
