"""Reads a server's CA from the TLS handshake, for `dts login`. Nothing else is sent to the server."""

import hashlib
import os
import ssl
from contextlib import closing
from http.client import HTTPException
from typing import Any
from urllib.parse import urlsplit

from dts_client.errors import Unavailable
from dts_client.http import CONNECT_WITHIN
from dts_client.proxy import https_connection, proxy_advice, proxy_to_server
from dts_client.tls import handshake_error, unverified_context


def offered_certificates(url: str) -> dict[str, str]:
    """Return the chain that the server sends, unverified, as fingerprint → PEM. The CA is last. Raises Unavailable."""
    address = urlsplit(url)
    host, port = address.hostname or "", address.port or 443
    proxy = proxy_to_server(host, port, os.environ)
    context = unverified_context()
    try:
        with closing(https_connection(host, port, proxy, context, CONNECT_WITHIN)) as connection:
            connection.connect()
            inner: Any = connection.sock
            chain = list(map(ssl.DER_cert_to_PEM_cert, inner.get_unverified_chain()))
    except (OSError, HTTPException) as error:
        why = getattr(error, "strerror", "") or (error if proxy else "no answer to HTTPS")
        unreachable = Unavailable(f"can't reach the API at {url}: {why}{proxy_advice(proxy)}")
        raise handshake_error(error, url) or unreachable from error
    return {f"sha256:{hashlib.sha256(ssl.PEM_cert_to_DER_cert(pem)).hexdigest()}": pem for pem in chain}
