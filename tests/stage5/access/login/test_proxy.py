"""The login reads HTTPS_PROXY and NO_PROXY as the rest of dts does."""

import socket
from collections.abc import Iterator

import pytest

from stage5_ops.access.login.errors import ProviderUnavailable
from stage5_ops.access.login.oidc.http import JsonClient
from tests.stage5.agents.http.application import Application, serving, whole

PROVIDER = "https://sso.corp.invalid/keys"


@pytest.fixture
def proxy(monkeypatch: pytest.MonkeyPatch) -> Iterator[Application]:
    """A proxy that refuses its login. Other addresses fail before anything is sent to them."""
    resolve = socket.getaddrinfo

    def only_loopback(host: str, *arguments: int, **options: int) -> object:
        if host != "127.0.0.1":
            raise socket.gaierror(socket.EAI_NONAME, f"no way to {host}")
        return resolve(host, *arguments, **options)

    monkeypatch.setattr(socket, "getaddrinfo", only_loopback)
    with serving() as application:
        application.answers(whole(status=407))
        monkeypatch.setenv("https_proxy", application.url.replace("//", "//ann:horse@"))
        monkeypatch.setenv("no_proxy", "example.invalid")
        yield application


def test_a_proxy_that_refuses_is_named_without_its_password(proxy: Application) -> None:
    with pytest.raises(ProviderUnavailable, match=r"407.*through the proxy") as failure:
        JsonClient("").request(PROVIDER)
    assert "horse" not in str(failure.value)
    assert [request.line.split()[:2] for request in proxy.received] == [["CONNECT", "sso.corp.invalid:443"]]


def test_a_domain_in_no_proxy_is_reached_directly(proxy: Application, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("no_proxy", "*.corp.invalid")
    with pytest.raises(ProviderUnavailable, match=r"no way to sso\.corp\.invalid$"):
        JsonClient("").request(PROVIDER)
    assert proxy.received == []


def test_an_invalid_proxy_is_explained(proxy: Application, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("https_proxy", proxy.url.replace("http", "socks5"))
    with pytest.raises(ProviderUnavailable, match="HTTPS_PROXY must be like"):
        JsonClient("").request(PROVIDER)
