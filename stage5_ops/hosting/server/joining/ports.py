"""Tests the private ports of a cluster's members."""

import socket
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor

from stage5_ops.base.cluster import PrivateAddress

CONNECT_WITHIN = 8.0
FIREWALL = "Let the firewalls pass these TCP ports between all servers, and repeat this command with the same token"


def private_ports(private_address: str) -> list[PrivateAddress]:
    """Return where the Valkey, the Sentinel and the RPC of a member listen. Raises BadSetting."""
    first = PrivateAddress.parse(private_address)
    return [first, first.sentinel, first.rpc]


def unreachable(addresses: Sequence[PrivateAddress], seconds: float = CONNECT_WITHIN) -> list[str]:
    """Return those that accept no connection. Sends nothing, and blocks for up to `seconds`."""

    def if_closed(address: PrivateAddress) -> str:
        try:
            socket.create_connection(address, seconds).close()
        except OSError:
            return str(address)
        return ""

    with ThreadPoolExecutor(len(addresses) or 1) as pool:
        return list(filter(None, pool.map(if_closed, addresses)))
