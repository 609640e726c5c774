"""Whether others on the network can read a connection. The values of secrets never use such a one."""

import socket
import ssl
from functools import lru_cache
from ipaddress import ip_address, ip_network

EXPOSED_ARGUMENT = "exposed"
"""The argument of a call which says that an earlier hop of its request was not private."""
SECRET_ARGUMENT = "secret_change"  # noqa: S105
"""The name of the argument that has the value of a secret. A call with it is only sent on a private connection."""


def is_private(sock: socket.socket, networks: tuple[str, ...] = ()) -> bool:
    """Return whether a connection uses TLS, stays on this machine, or has its peer in one of the private networks."""
    if isinstance(sock, ssl.SSLSocket) or sock.family == socket.AF_UNIX:
        return True
    try:
        own_host = sock.getsockname()[0]
        peer_host = sock.getpeername()[0]
    except OSError:
        return False
    # A connection to one of the machine's own addresses uses the loopback interface, too.
    return own_host == peer_host or is_loopback(peer_host) or is_declared_private(peer_host, networks)


@lru_cache(256)
def is_declared_private(address: str, networks: tuple[str, ...]) -> bool:
    """Return whether a text is an IP address in one of these networks, other than a loopback address."""
    try:
        parsed = ip_address(address)
    except ValueError:
        return False
    parsed = getattr(parsed, "ipv4_mapped", None) or parsed
    return not parsed.is_loopback and any(parsed in ip_network(network) for network in networks)


def is_loopback(address: str) -> bool:
    """Return whether a text is an IP address of the loopback interface."""
    try:
        parsed = ip_address(address)
    except ValueError:
        return False
    return (getattr(parsed, "ipv4_mapped", None) or parsed).is_loopback


@lru_cache(256)
def is_local_peer(address: str) -> bool:
    """Return whether a client with this address came by the loopback interface, or by a Unix socket, which has none."""
    try:
        ip_address(address)
    except ValueError:
        return True
    return is_loopback(address)


@lru_cache(256)
def is_on_this_machine(address: str) -> bool:
    """Return whether "host:port" has an IP address of this machine. Sends nothing, and looks up no name."""
    host = address.rpartition(":")[0].strip("[]")
    try:
        family = socket.AF_INET6 if ip_address(host).version == 6 else socket.AF_INET
        with socket.socket(family) as probe:
            # A socket can only be bound to an address of its own machine.
            probe.bind((host, 0))
    except ValueError, OSError:
        return host in ("localhost", socket.gethostname())
    return True
