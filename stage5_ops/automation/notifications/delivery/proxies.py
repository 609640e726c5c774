"""Chooses the proxy for a webhook by HTTPS_PROXY, HTTP_PROXY and NO_PROXY."""

from collections.abc import Iterable, Mapping

from dts_client.proxy import Proxy, ascii_host, configured_proxy
from stage5_ops.automation.notifications.delivery.addresses import is_loopback

__all__ = ["Proxies", "Proxy"]


class Proxies:
    """The proxies in an environment. As in other programs, variables in lower case win. Thread-safe."""

    def __init__(self, environ: Mapping[str, str], trusted: Iterable[str] = ()) -> None:
        """`trusted` are the hosts that the proxy may look up; `*.example.com` stands for all below that domain."""
        self._environ = dict(environ)
        self._trusted = [ascii_host(host) for host in trusted]

    def proxy_for(self, scheme: str, host: str, port: int) -> Proxy | None:
        """Return the proxy for a server, or None. Raises ValueError, without the password, if it can't be used."""
        proxy = configured_proxy(scheme, host, port, self._environ)
        # For a proxy on another machine, a loopback address would mean that machine.
        return None if proxy and is_loopback(host) and not is_loopback(proxy.host) else proxy

    def may_look_up(self, host: str) -> bool:
        """Return whether the proxy may look up this name, so that its address is not checked."""
        return any(
            host.endswith(pattern[1:]) if pattern.startswith("*.") else host == pattern for pattern in self._trusted
        )
