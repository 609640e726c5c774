"""To which addresses notifications may be sent. Their URLs come from users, who must not reach internal servers."""

import ipaddress
from collections.abc import Iterable, Sequence

Address = ipaddress.IPv4Address | ipaddress.IPv6Address
Network = ipaddress.IPv4Network | ipaddress.IPv6Network
NAT64 = ipaddress.IPv6Network("64:ff9b::/96")


def parse_networks(texts: Iterable[str]) -> list[Network]:
    """Parse networks like 10.1.0.0/16, or single addresses. Raises ValueError."""
    return [ipaddress.ip_network(text.strip()) for text in texts]


def is_allowed_address(address: str, allowed: Sequence[Network] = ()) -> bool:
    """Return whether an address is public, or in one of the allowed networks. Connects to nothing."""
    found = _embedded_ipv4(ipaddress.ip_address(address.partition("%")[0]))
    if any(found in network for network in allowed):
        return True
    return found.is_global and not found.is_multicast


def is_address(host: str) -> bool:
    """Return whether a host is an IP address, and not a name."""
    try:
        ipaddress.ip_address(host)
    except ValueError:
        return False
    return True


def is_loopback(host: str) -> bool:
    """Return whether a host name or an address stands for this machine. Looks up no name."""
    try:
        return _embedded_ipv4(ipaddress.ip_address(host)).is_loopback
    except ValueError:
        return host.lower().removesuffix(".") == "localhost"


def _embedded_ipv4(address: Address) -> Address:
    """Return the IPv4 address that an IPv6 address stands for, if it does."""
    if isinstance(address, ipaddress.IPv4Address):
        return address
    if address in NAT64:
        return ipaddress.IPv4Address(int(address) & 0xFFFFFFFF)
    return address.ipv4_mapped or address.sixtofour or address
