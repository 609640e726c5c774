"""Whether a value may travel on the connection of an HTTP request. Internal."""

from collections.abc import Mapping
from typing import Any

from common.rpc.privacy import is_local_peer, is_private
from stage4_api.api.https import TlsConnection


def is_confidential(environ: Mapping[str, Any]) -> bool:
    """Return whether a WSGI request came over TLS, a socket or loopback.

    --behind-proxy is not enough, because a proxy on another machine forwards the request over the network as text.
    """
    # If a proxy says that its own client used plain HTTP, the last hop does not matter.
    if any(scheme.strip().lower() != "https" for scheme in environ.get("HTTP_X_FORWARDED_PROTO", "https").split(",")):
        return False
    if sock := environ.get("gunicorn.socket"):
        return isinstance(sock, TlsConnection) or is_private(sock)
    return environ["wsgi.url_scheme"] == "https" or is_local_peer(environ.get("REMOTE_ADDR", ""))
