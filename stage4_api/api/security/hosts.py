"""Recognizes host names of this machine. Processes that don't load Flask can import this module too."""

from dts_client.tls import is_loopback


def is_local(host: str) -> bool:
    """Return whether a host name always means this machine."""
    return is_loopback(host) or host.endswith(".localhost")
