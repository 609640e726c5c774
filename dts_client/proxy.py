"""Reads HTTPS_PROXY and NO_PROXY, for clients, joined agents and notifications."""

import ssl
import unicodedata
from base64 import b64encode
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from http.client import HTTPSConnection
from ipaddress import ip_address, ip_network
from urllib.parse import unquote, urlsplit

from dts_client.errors import BadSetting

THIS_MACHINE = "localhost 127.0.0.0/8 ::1 ::ffff:127.0.0.0/104 0.0.0.0 ::"
"""A proxy would take these hosts for its own machine."""


@dataclass(frozen=True, slots=True)
class Proxy:
    """An HTTP proxy."""

    variable: str
    """The environment variable that names it, for error messages."""
    host: str
    port: int
    headers: Mapping[str, str] = field(repr=False)
    """Its login, if it needs one."""

    @property
    def address(self) -> str:
        """Its host and port, as in a URL."""
        return _address(self.host, self.port)


def configured_proxy(scheme: str, host: str, port: int, environ: Mapping[str, str]) -> Proxy | None:
    """Return the proxy that `environ` names for a server. Raises ValueError, without the password.

    As in other programs, variables in lower case win.
    """
    variable = f"{scheme.upper()}_PROXY"
    url, no_proxy = (environ.get(name.lower(), environ.get(name, "")).strip() for name in (variable, "NO_PROXY"))
    if not url or bypasses_proxy(host, port, no_proxy):
        return None
    with suppress(ValueError):
        parts = urlsplit(url if "://" in url else f"http://{url}")
        name, rest = parts.hostname or "", parts.path + parts.query + parts.fragment
        if (
            parts.scheme == "http"
            and name.encode("idna")
            and name.isprintable()
            and " " not in name
            and "@" not in rest
        ):
            login = f"{unquote(parts.username or '')}:{unquote(parts.password or '')}".encode()
            headers = {"Proxy-Authorization": f"Basic {b64encode(login).decode()}"} if parts.username else {}
            return Proxy(variable, name, parts.port or 80, headers)
    raise ValueError(
        f"{variable} must be like http://user:password@proxy.example.com:3128; or add the host to NO_PROXY"
    )


def proxy_to_server(host: str, port: int, environ: Mapping[str, str], *, scheme: str = "https") -> Proxy | None:
    """Return the proxy for a server; never one for loopback. Raises BadSetting."""
    if bypasses_proxy(host.removesuffix("."), port, THIS_MACHINE):
        return None
    try:
        return configured_proxy(scheme, host, port, {name: value for name, value in environ.items() if value})
    except ValueError as error:
        raise BadSetting(str(error)) from None


def https_connection(
    host: str, port: int, proxy: Proxy | None, context: ssl.SSLContext, timeout: float
) -> HTTPSConnection:
    """Return a connection that is not open yet. With a proxy, that looks up the host."""
    if not proxy:
        return HTTPSConnection(host, port, timeout=timeout, context=context)
    connection = HTTPSConnection(proxy.host, proxy.port, timeout=timeout, context=context)
    connection.set_tunnel(host, port, {"Host": _address(host, port), **proxy.headers})
    return connection


def proxy_advice(proxy: Proxy | None) -> str:
    """Return the end of a message about a failed connection; '' if it was direct."""
    if not proxy:
        return ""
    return (
        f" (through the proxy {proxy.address}). Check the address and the login in {proxy.variable}, "
        "or add the server's host to NO_PROXY"
    )


def bypasses_proxy(host: str, port: int, no_proxy: str) -> bool:
    """Return whether a value of NO_PROXY lists *, the host, a domain above it, or a network with it."""
    entries = no_proxy.replace(",", " ").split()
    return any(_matches(ascii_host(entry), ascii_host(host), port) for entry in entries)


def ascii_host(host: str) -> str:
    """Return an international host name as DNS has it: xn--bcher-kva.example for bücher.example."""
    # Python's codec `idna` follows the rules of 2003, by which straße.de would be another domain, strasse.de.
    labels = unicodedata.normalize("NFKC", host).lower().replace("。", ".").split(".")
    return ".".join(label if label.isascii() else f"xn--{label.encode('punycode').decode()}" for label in labels)


def _address(host: str, port: int) -> str:
    return f"[{host}]:{port}" if ":" in host else f"{ascii_host(host)}:{port}"


def _matches(entry: str, host: str, port: int) -> bool:
    name = entry.removesuffix(f":{port}").strip("[]").lstrip("*.")
    # The whole entry first, because an IPv6 address can end like a port.
    for network in (entry, name):
        with suppress(ValueError):
            if ip_address(host) in ip_network(network, strict=False):
                return True
    return entry == "*" or host == name or host.endswith(f".{name}")
