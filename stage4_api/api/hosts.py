"""Host names of this machine, for processes that don't load Flask, too. Internal."""

from dts_client.tls import is_loopback


def is_local(host: str) -> bool:
    """Return whether a host name always means this machine."""
    return is_loopback(host) or host.endswith(".localhost")
