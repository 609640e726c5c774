"""The client behind HTTPS_PROXY, with a CA from a plain `openssl req -x509`."""

import ssl
from collections.abc import Iterator
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from common.tls import Tls
from dts_client.clock import SystemClock
from dts_client.errors import NotAllowed, NotConnected, Unanswered, Untrusted
from dts_client.http import Http
from dts_client.proxy import proxy_to_server
from dts_tools.lab.ports import LOOPBACK
from tests.stage5.agents.joined.proxies import ConnectProxy, ReverseProxy
from tests.support.certificates import create_certificate


@dataclass
class Network:
    server: ReverseProxy
    """It answers each request with 403."""
    proxy: ConnectProxy
    ca: Path | None

    def post(self, host: str = "dts.test") -> None:
        with closing(Http(f"https://{host}", "", SystemClock(), self.ca)) as http:
            http.ask("POST", "/tasks", {}, again=False)


@pytest.fixture
def network(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Network]:
    files = create_certificate(tmp_path, names=f"DNS:dts.test,IP:{LOOPBACK}")
    server = ReverseProxy(0)
    server.before = lambda _: 403
    server.socket = Tls("api", None, files.certificate, files.key).server().wrap_socket(server.socket, server_side=True)
    with server, ConnectProxy(server.port) as proxy:
        monkeypatch.setenv("https_proxy", f"http://me:hunter2@{LOOPBACK}:{proxy.port}")
        monkeypatch.setattr("dts_client.http.REST", 0)
        yield Network(server, proxy, files.ca)


def test_the_proxy_gets_its_login_and_no_request_for_loopback(network: Network) -> None:
    for host in ("dts.test", f"{LOOPBACK}:{network.server.port}"):
        with pytest.raises(NotAllowed):
            network.post(host)
    assert network.proxy.seen == [("dts.test:443", "Basic bWU6aHVudGVyMg==")]


@pytest.mark.parametrize("host", ["localhost.", "dts.localhost", "127.1.2.3", "::1", "::ffff:127.0.0.1", "10.1.2.3"])
def test_loopback_and_no_proxy_are_direct_even_if_the_proxy_is_invalid(host: str) -> None:
    assert not proxy_to_server(host, 443, {"HTTPS_PROXY": "socks5://proxy.test", "NO_PROXY": "10.0.0.0/8"})


def test_a_name_may_end_with_a_dot_that_its_certificate_lacks(network: Network) -> None:
    with pytest.raises(NotAllowed):
        network.post("dts.test.")


def test_a_refusal_of_the_proxy_names_the_way_around_it(network: Network) -> None:
    network.proxy.refusal = 407
    with pytest.raises(NotConnected, match=r"407.*login in HTTPS_PROXY.*NO_PROXY") as raised:
        network.post()
    assert "hunter2" not in str(raised.value)


def test_a_request_whose_tunnel_breaks_is_not_repeated(network: Network) -> None:
    network.server.loses = lambda _: True
    with pytest.raises(Unanswered):
        network.post()
    assert network.server.seen == ["/tasks"]


def test_the_certificate_is_checked_through_the_proxy(network: Network) -> None:
    with pytest.raises(Untrusted, match="other host names"):
        network.post("other.test")
    network.ca = None
    with pytest.raises(Untrusted, match="not signed by a CA"):
        network.post()


def test_a_plain_ca_is_trusted_with_the_defaults_of_python_3_13(
    network: Network, monkeypatch: pytest.MonkeyPatch
) -> None:
    create = ssl.create_default_context

    def strict(*args: Any, **options: Any) -> ssl.SSLContext:
        context = create(*args, **options)
        context.verify_flags |= ssl.VERIFY_X509_STRICT
        return context

    monkeypatch.setattr(ssl, "create_default_context", strict)
    monkeypatch.setenv("SSL_CERT_FILE", str(network.ca))
    for ca in (network.ca, None):
        network.ca = ca
        with pytest.raises(NotAllowed):
            network.post()
