"""Whether a value may travel on the connection of an HTTP request."""

import re
from collections.abc import Iterable, Mapping
from typing import Any
from wsgiref.types import StartResponse, WSGIApplication, WSGIEnvironment

from common.rpc.privacy import is_declared_private, is_local_peer, is_private
from stage4_api.api.security.hosts import is_local
from stage4_api.api.serving.https import TlsConnection
from stage5_ops.access.proxies import PROXY_ADDRESS

_NETWORKS = "dts.private_networks"
_PROXY_HEADERS = ("HTTP_X_FORWARDED_FOR", "HTTP_X_FORWARDED_HOST", "HTTP_X_REAL_IP", "HTTP_FORWARDED", "HTTP_VIA")


class PrivateNetworks:
    """A WSGI middleware that passes DTS_PRIVATE_NETWORKS to `is_confidential`."""

    def __init__(self, app: WSGIApplication, networks: tuple[str, ...]) -> None:
        self._app = app
        self._networks = networks

    def __call__(self, environ: WSGIEnvironment, start_response: StartResponse) -> Iterable[bytes]:
        environ[_NETWORKS] = self._networks
        return self._app(environ, start_response)


def is_confidential(environ: Mapping[str, Any]) -> bool:
    """Return whether a WSGI request came over TLS, a socket, loopback or a network in DTS_PRIVATE_NETWORKS.

    --behind-proxy is not enough, because a proxy on another machine forwards the request over the network as text.
    """
    if _proxy_received_plain_http(environ):
        return False
    sock = environ.get("gunicorn.socket")
    has_tls = isinstance(sock, TlsConnection) if sock else environ["wsgi.url_scheme"] == "https"
    if has_tls:
        return True
    if is_declared_private(_peer(environ), environ.get(_NETWORKS, ())):
        return _began_privately(environ)
    return is_private(sock) if sock else is_local_peer(_peer(environ))


def advice(environ: Mapping[str, Any]) -> str:
    """Return what the sender of a request that is not confidential can do about it."""
    if _proxy_received_plain_http(environ):
        return "Use the proxy's https:// address"
    if not _began_privately(environ):
        return "Use https://, or 127.0.0.1 on the server's machine. A proxy must send `X-Forwarded-Proto: https`"
    return (
        f"Use https:// all the way to this API. Or, if nobody else can read the traffic from {_peer(environ)}, as on "
        "a container's bridge, add that address to the server's DTS_PRIVATE_NETWORKS"
    )


def _proxy_received_plain_http(environ: Mapping[str, Any]) -> bool:
    schemes = environ.get("HTTP_X_FORWARDED_PROTO", "https").split(",")
    return any(scheme.strip().lower() != "https" for scheme in schemes)


def _began_privately(environ: Mapping[str, Any]) -> bool:
    """Return whether the client has used HTTPS to a proxy, or a loopback address.

    The peer's address can't show that: if a port is published to all, rootless podman and Docker Desktop give remote
    clients the same address as local ones. A client that forges these headers exposes only its own traffic.
    """
    if "HTTP_X_FORWARDED_PROTO" in environ:
        return not _proxy_received_plain_http(environ)
    if any(header in environ for header in _PROXY_HEADERS):
        return False
    host = re.sub(r":\d+$", "", environ.get("HTTP_HOST", ""))
    return is_local(host.strip("[]").lower())


def _peer(environ: Mapping[str, Any]) -> str:
    """Return the address of the last hop. With DTS_API_PROXIES, REMOTE_ADDR is that of the proxy's client."""
    return str(environ.get(PROXY_ADDRESS) or environ.get("REMOTE_ADDR", ""))
