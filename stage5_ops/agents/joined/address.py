"""ServerAddress: the URL of a server, the proxy on the way to it, and the CA that it must have."""

import contextlib
import hashlib
import re
import ssl
from collections.abc import Mapping
from dataclasses import dataclass
from functools import partial
from http.client import HTTPConnection
from typing import Any, Self
from urllib.parse import SplitResult, quote, urlsplit

from common.domain.errors import BadSetting
from dts_client.errors import Untrusted
from dts_client.proxy import https_connection, proxy_to_server
from dts_client.tls import is_loopback, trusting, unverified_context
from stage5_ops.agents.joined.http import CONNECT_WITHIN, Route, connect


@dataclass(frozen=True, slots=True)
class ServerAddress:
    """A checked URL. Its methods raise BadSetting if HTTPS_PROXY in `environ` is invalid."""

    url: str
    host: str
    port: int
    prefix: str
    secure: bool

    @classmethod
    def parse(cls, url: str) -> Self:
        """Raises BadSetting, whose message never repeats the text: it could be a token in the wrong argument."""
        parts = _split(url.strip())
        if not parts or parts.scheme not in ("http", "https") or not parts.hostname:
            raise BadSetting("the server's address is not a URL like https://dts.example.com:8443")
        if "@" in parts.netloc or parts.query or parts.fragment:
            raise BadSetting("the server's URL can't have a user, a password, ? or #")
        secure, prefix = parts.scheme == "https", quote(parts.path.rstrip("/"), safe="/%:@!$&'()*+,;=")
        if not secure and not is_loopback(parts.hostname):
            raise BadSetting(
                f"plain HTTP would show tasks and secrets to the network between here and {parts.hostname}; use https://"
            )
        port = parts.port or (443 if secure else 80)
        return cls(f"{parts.scheme}://{parts.netloc.lower()}{prefix}", parts.hostname, port, prefix, secure)

    @classmethod
    def parse_list(cls, urls: str) -> list[Self]:
        """Parse URLs that are separated by commas. A comma in a path separates only if a scheme follows it."""
        addresses = list(dict.fromkeys(map(cls.parse, re.split(r",(?=\s*\w+://)", urls))))
        if any("," in address.host for address in addresses) or len({address.secure for address in addresses}) > 1:
            raise BadSetting("each of the servers' addresses must begin with https://")
        return addresses

    def route(self, ca: str, environ: Mapping[str, str]) -> Route:
        """Return the way to the server. `ca` is PEM text; if it is empty, the CAs of this machine are trusted."""
        if not self.secure:
            return Route(self.url, lambda timeout: HTTPConnection(self.host, self.port, timeout), self.prefix)
        return self._route(trusting(ca), environ)

    def fetch_ca(self, fingerprint: str, environ: Mapping[str, str], timeout: float = CONNECT_WITHIN) -> str:
        """Return the CA with this fingerprint, as PEM, from a handshake after which nothing is sent.

        Anybody can show that certificate. Only a later connection that trusts nothing else proves who the server is.
        Raises Unavailable, or Untrusted if the server doesn't offer it.
        """
        context = unverified_context()
        with contextlib.closing(connect([self._route(context, environ)], timeout)[1]) as http:
            line: Any = http.sock
            chain = list(map(ssl.DER_cert_to_PEM_cert, line.get_unverified_chain()))
        for pem in chain:
            if f"sha256:{hashlib.sha256(ssl.PEM_cert_to_DER_cert(pem)).hexdigest()}" == fingerprint:
                return str(pem)
        raise Untrusted(
            f"{self.url} does not have the CA that the token names, so the token was not sent. Is it for another "
            "server? If a proxy with its own certificate is in front of the server, give that one's CA with --ca FILE"
        )

    def _route(self, context: ssl.SSLContext, environ: Mapping[str, str]) -> Route:
        proxy = proxy_to_server(self.host, self.port, environ)
        through = f" (through the proxy {proxy.address})" if proxy else ""
        return Route(self.url + through, partial(https_connection, self.host, self.port, proxy, context), self.prefix)


def _split(url: str) -> SplitResult | None:
    """Return the parts of a URL; None if it has blanks, or an invalid host or port."""
    try:
        parts = urlsplit(url)
        (parts.hostname or "").encode("idna")
        return parts if parts.port != 0 and url.isprintable() and " " not in url else None
    except ValueError:
        return None
