"""Webhooks go through the proxy in the environment, and their addresses are still checked."""

import socket
from collections.abc import Iterator
from typing import Any

import pytest

from dts_tools.lab.ports import LOOPBACK
from stage5_ops.automation.notifications.delivery.proxies import Proxies
from tests.stage5.automation.notifications.conftest import NotificationHarness
from tests.stage5.automation.notifications.receiver import WebhookReceiver, receiving
from tests.stage5.automation.notifications.servers import ForwardProxy, server_context, serving
from tests.support.certificates import CertificateFiles


@pytest.fixture
def proxy(monkeypatch: pytest.MonkeyPatch) -> Iterator[ForwardProxy]:
    """A proxy, on a machine whose DNS knows only localhost."""
    look_up = socket.getaddrinfo

    def only_local(host: str, *rest: Any, **more: Any) -> Any:
        if host not in (LOOPBACK, "localhost"):
            raise socket.gaierror(socket.EAI_NONAME, "unknown")
        return look_up(LOOPBACK, *rest, **more)

    monkeypatch.setattr(socket, "getaddrinfo", only_local)
    proxy = ForwardProxy()
    with serving(proxy.handle) as port:
        proxy.url = f"http://{LOOPBACK}:{port}"
        yield proxy


@pytest.fixture
def secure(proxy: ForwardProxy, certificate: CertificateFiles) -> Iterator[WebhookReceiver]:
    """A receiver with TLS behind the proxy."""
    with receiving(server_context(certificate)) as receiver:
        proxy.port = receiver.port
        yield receiver


@pytest.mark.long
def test_the_tunnel_leads_to_the_address_that_was_checked(
    harness: NotificationHarness, proxy: ForwardProxy, secure: WebhookReceiver
) -> None:
    harness.set(environ={"HTTPS_PROXY": proxy.url.replace("http://", "HTTP://ann:p%40ss@")})
    assert harness.tests(f"https://localhost:{secure.port}/hook", Authorization="Bearer abc")["state"] == "sent"
    target = f"{LOOPBACK}:{secure.port}"
    assert proxy.requests == [
        [f"CONNECT {target} HTTP/1.1", f"Host: {target}", "Proxy-Authorization: Basic YW5uOnBAc3M="]
    ]
    ((headers, _),) = secure.got
    assert headers["host"] == f"localhost:{secure.port}"
    assert "proxy-authorization" not in headers


def test_a_private_address_is_refused_before_the_proxy_is_asked(
    harness: NotificationHarness, proxy: ForwardProxy, secure: WebhookReceiver
) -> None:
    harness.set(environ={"HTTPS_PROXY": proxy.url, "HTTP_PROXY": proxy.url}, notify_networks=())
    for url in (secure.url, f"https://localhost:{secure.port}/", f"http://localhost:{secure.port}/"):
        assert "has a private address" in harness.tests(url)["error"]
    assert proxy.requests == []


@pytest.mark.long
@pytest.mark.usefixtures("secure")
def test_the_proxy_looks_up_only_chats_and_listed_hosts(harness: NotificationHarness, proxy: ForwardProxy) -> None:
    harness.set(environ={"https_proxy": proxy.url})
    assert "DTS_NOTIFY_PROXY_HOSTS" in harness.tests("https://hooks.example/a")["error"]
    assert harness.tests("https://hooks.slack.com/services/a")["state"] == "sent"
    harness.set(environ={"https_proxy": proxy.url}, notify_proxy_hosts=("*.Example",))
    assert harness.tests("https://hooks.example/a")["state"] == "sent"
    assert proxy.targets == ["CONNECT hooks.slack.com:443", "CONNECT hooks.example:443"]


@pytest.mark.long
def test_plain_http_is_forwarded_unless_a_name_must_be_pinned(
    harness: NotificationHarness, proxy: ForwardProxy, receiver: WebhookReceiver
) -> None:
    proxy.port = receiver.port
    harness.set(environ={"HTTP_PROXY": proxy.url.removeprefix("http://")})
    assert harness.tests(receiver.url)["state"] == "sent"
    assert harness.tests(f"http://localhost:{receiver.port}/")["state"] == "sent"
    assert proxy.targets == [f"POST {receiver.url}", f"CONNECT {LOOPBACK}:{receiver.port}"]


@pytest.mark.long
def test_a_host_in_no_proxy_is_reached_directly(
    harness: NotificationHarness, proxy: ForwardProxy, secure: WebhookReceiver
) -> None:
    harness.set(environ={"HTTPS_PROXY": proxy.url, "NO_PROXY": "example.com, 127.0.0.0/8"})
    assert harness.tests(secure.url)["state"] == "sent"
    assert proxy.requests == []


@pytest.mark.long
def test_trouble_with_the_proxy_is_named_without_its_password(
    harness: NotificationHarness, proxy: ForwardProxy, secure: WebhookReceiver
) -> None:
    def error(url: str) -> str:
        harness.set(environ={"HTTPS_PROXY": url.replace("://", "://ann:hunter2@")})
        return str(harness.tests(secure.url)["error"])

    proxy.status = 407
    assert error(proxy.url) == "the proxy answered 407: check the user and the password in HTTPS_PROXY"
    assert error(proxy.url.replace("http", "socks5")).startswith("HTTPS_PROXY must be like http://user:password@proxy")
    with socket.socket() as deaf:
        deaf.bind((LOOPBACK, 0))
        refused = error(f"http://{LOOPBACK}:{deaf.getsockname()[1]}")
    assert refused == "the proxy in HTTPS_PROXY can't be reached: connection refused"
    assert secure.got == []


@pytest.mark.long
@pytest.mark.parametrize(
    ("no_proxy", "host", "direct"),
    [
        ("*", "a.example", True),
        ("A.example", "a.example", True),
        (".example", "a.example", True),
        ("*.example", "b.a.example", True),
        ("a.example:443", "a.example", True),
        ("a.example:8443", "a.example", False),
        ("a.example", "mega.example", False),
        ("192.0.2.0/24", "192.0.2.7", True),
        ("[2001:db8::1]", "2001:db8::1", True),
        ("2001:db8::443", "2001:db8::443", True),
        ("bücher.example", "xn--bcher-kva.example", True),
        ("", "a.example", False),
        ("", "localhost", True),
    ],
)
def test_no_proxy_names_hosts_domains_and_networks(no_proxy: str, host: str, direct: bool) -> None:
    proxies = Proxies({"HTTPS_PROXY": "http://proxy.example:3128", "no_proxy": no_proxy})
    assert (proxies.proxy_for("https", host, 443) is None) == direct


@pytest.mark.long
def test_an_empty_no_proxy_in_lower_case_overrides_that_in_upper_case() -> None:
    proxies = Proxies({"HTTPS_PROXY": "http://proxy.example:3128", "no_proxy": "", "NO_PROXY": "*"})
    assert proxies.proxy_for("https", "a.example", 443)
