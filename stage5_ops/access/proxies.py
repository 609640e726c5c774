"""Takes a client's address from X-Forwarded-For, if the request comes from a proxy in DTS_API_PROXIES."""

from collections.abc import Iterable, Sequence
from contextlib import suppress
from ipaddress import IPv6Address, ip_address, ip_network
from wsgiref.types import StartResponse, WSGIApplication, WSGIEnvironment

from common.domain.errors import BadSetting

PROXY_ADDRESS = "dts.proxy_address"
"""The key in the WSGI environment that keeps the original REMOTE_ADDR."""


class TrustedProxies:
    """A WSGI middleware. Raises BadSetting if a proxy is neither an IP address nor a network."""

    def __init__(self, app: WSGIApplication, proxies: Sequence[str]) -> None:
        self._app = app
        try:
            self._networks = [ip_network(proxy) for proxy in proxies]
        except ValueError as error:
            raise BadSetting(f"DTS_API_PROXIES: {error}; write 10.0.0.9 or 10.0.0.0/24") from error

    def __call__(self, environ: WSGIEnvironment, start_response: StartResponse) -> Iterable[bytes]:
        with suppress(ValueError):
            if self._is_proxy(environ.get("REMOTE_ADDR", "")):
                environ[PROXY_ADDRESS] = environ["REMOTE_ADDR"]
                # The proxy adds the last entry. Its client may have invented the others.
                last = environ.get("HTTP_X_FORWARDED_FOR", "").rpartition(",")[2].strip()
                without_zone = last.partition("%")[0]
                environ["REMOTE_ADDR"] = str(ip_address(without_zone))
        return self._app(environ, start_response)

    def _is_proxy(self, peer: str) -> bool:
        address = ip_address(peer)
        if isinstance(address, IPv6Address):
            address = address.ipv4_mapped or address
        return any(address in network for network in self._networks)
