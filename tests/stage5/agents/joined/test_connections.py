"""Whom a joined agent connects to, through which proxy, and whom it trusts."""

import socket
import threading
from collections.abc import Iterator
from contextlib import closing, contextmanager
from datetime import UTC, datetime, timedelta
from http.client import HTTPConnection
from pathlib import Path

import pytest

from common.clock import SystemClock
from common.domain.errors import BadSetting, Unanswered, Unavailable
from dts_client.errors import Untrusted
from dts_tools.lab.ports import LOOPBACK
from dts_tools.lab.until import until
from stage5_ops.agents.enrollment.token_format import JoinToken
from stage5_ops.agents.joined.address import ServerAddress
from stage5_ops.agents.joined.directory import AgentDirectory, Membership
from stage5_ops.agents.joined.http import HttpConnection, Route
from stage5_ops.agents.joined.join import Enrollment
from stage5_ops.base.agent_api.errors import WrongServer
from stage5_ops.hosting.server.certificates import CertificateAuthority
from tests.stage5.agents.joined.proxies import ConnectProxy, ReverseProxy
from tests.support.certificates import CertificateFiles
from tests.support.tls_proxy import tls_proxy

PROXY = {"HTTPS_PROXY": "proxy.test:3128"}


@pytest.fixture
def server() -> Iterator[ReverseProxy]:
    """A web server that answers 404."""
    with ReverseProxy(0) as proxy:
        proxy.before = lambda _: 404
        yield proxy


@contextmanager
def https(server: ReverseProxy, folder: Path, hours: int = 0) -> Iterator[tuple[int, CertificateAuthority]]:
    """Serve it with a new CA, on a machine whose clock is so many hours ahead."""
    now, file = datetime.now(UTC) + timedelta(hours=hours), folder / "server.pem"
    ca = CertificateAuthority.open(folder / "keys", now)
    ca.issue(file, [LOOPBACK, "dts.test"], now)
    with tls_proxy(server.port, CertificateFiles(None, file, file)) as port:  # type: ignore[arg-type]
        yield port, ca


def join(folder: Path, url: str, fingerprint: str, environ: dict[str, str] | None = None) -> None:
    directory = AgentDirectory(folder / "agent")
    directory.identity.mkdir(parents=True, exist_ok=True)
    token = JoinToken(JoinToken.new().secret, fingerprint)
    Enrollment(directory, environ or {}, SystemClock()).join(Membership(url, "db1"), token)


@pytest.mark.long
@pytest.mark.parametrize(
    "url",
    ["http://dts.test", "http://127.0.0.1.test", "dts.test:8443", "https://", "https://a:b@dts.test", "ftp://x",
     "https://dts.test:99999", "https://dts.test/?a", "https://[::1", "https://a b", "https://a..b", "dts_join_abc"],
)  # fmt: skip
def test_an_unsafe_or_invalid_url_is_refused_without_repeating_it(url: str) -> None:
    with pytest.raises(BadSetting) as refusal:
        ServerAddress.parse(url)
    assert "dts_join" not in str(refusal.value)


@pytest.mark.long
def test_equal_urls_are_written_in_one_way() -> None:
    assert ServerAddress.parse(" HTTPS://DTS.test:8443/Ops/dts/ ").url == "https://dts.test:8443/Ops/dts"
    assert ServerAddress.parse("http://[::1]:8080/").host == "::1"


@pytest.mark.long
@pytest.mark.parametrize(
    ("host", "no_proxy", "direct"),
    [
        ("dts.corp.test", "", False),
        ("dts.corp.test", "other.test, .corp.test", True),
        ("dts.corp.test", "CORP.test:8443", True),
        ("dts.corp.test", "corp.test:443,orp.test", False),
        ("dts.corp.test", "*", True),
        ("10.1.2.3", "10.0.0.0/8", True),
        ("11.1.2.3", "10.0.0.0/8", False),
        ("localhost", "", True),
    ],
)
def test_no_proxy_names_the_servers_that_are_reached_directly(host: str, no_proxy: str, direct: bool) -> None:
    route = ServerAddress.parse(f"https://{host}:8443").route("", PROXY | {"NO_PROXY": no_proxy})
    assert route.open(1).host == (host if direct else "proxy.test")


@pytest.mark.long
def test_an_unusable_proxy_is_named_without_its_password() -> None:
    with pytest.raises(BadSetting, match="HTTPS_PROXY") as refusal:
        ServerAddress.parse("https://dts.test").route("", {"https_proxy": "socks5://me:hunter2@proxy.test"})
    assert "hunter2" not in str(refusal.value)


@pytest.mark.long
@pytest.mark.parametrize("hours", [-1, 1])
def test_the_pinned_ca_is_trusted_if_clocks_are_an_hour_apart(server: ReverseProxy, tmp_path: Path, hours: int) -> None:
    with https(server, tmp_path, hours) as (port, ca), pytest.raises(WrongServer, match="404"):
        join(tmp_path, f"https://{LOOPBACK}:{port}", ca.fingerprint)
    assert server.seen == ["/agent/v1/join"]


@pytest.mark.long
def test_a_clock_that_is_days_behind_is_named(server: ReverseProxy, tmp_path: Path) -> None:
    with https(server, tmp_path, 72) as (port, ca), pytest.raises(Untrusted, match="Check the clocks"):
        join(tmp_path, f"https://{LOOPBACK}:{port}", ca.fingerprint)


def test_the_token_is_not_sent_to_a_server_with_another_ca(server: ReverseProxy, tmp_path: Path) -> None:
    real = CertificateAuthority.open(tmp_path / "real")
    with https(server, tmp_path) as (port, _):
        with pytest.raises(Untrusted, match="does not have the CA that the token names"):
            join(tmp_path, f"https://{LOOPBACK}:{port}", real.fingerprint)
        with pytest.raises(Untrusted, match="not signed by a CA that this agent trusts"):
            join(tmp_path, f"https://{LOOPBACK}:{port}", "")
    assert not server.seen


@pytest.mark.long
def test_the_token_is_not_sent_to_a_server_that_only_shows_the_ca(server: ReverseProxy, tmp_path: Path) -> None:
    real, file = CertificateAuthority.open(tmp_path / "real"), tmp_path / "other.pem"
    CertificateAuthority.open(tmp_path / "other").issue(file, [LOOPBACK])
    file.write_text(file.read_text() + real.path.read_text())
    with tls_proxy(server.port, CertificateFiles(None, file, file)) as port, pytest.raises(Untrusted, match="signed"):  # type: ignore[arg-type]
        join(tmp_path, f"https://{LOOPBACK}:{port}", real.fingerprint)
    assert not server.seen


def test_the_proxy_gets_its_login_and_looks_up_the_name(server: ReverseProxy, tmp_path: Path) -> None:
    with https(server, tmp_path) as (port, ca), ConnectProxy(port) as proxy:
        environ = {"HTTPS_PROXY": f"http://me:p%40ss@{LOOPBACK}:{proxy.port}"}
        with pytest.raises(WrongServer, match=rf"through the proxy {LOOPBACK}:{proxy.port}\) answered HTTP 404"):
            join(tmp_path, "https://dts.test", ca.fingerprint, environ)
        assert proxy.seen == [("dts.test:443", "Basic bWU6cEBzcw==")] * 2
        with pytest.raises(Untrusted, match="is for other host names"):
            join(tmp_path, "https://other.test", ca.fingerprint, environ)


@pytest.mark.long
def test_a_lookup_that_hangs_does_not_outlast_the_time_limit() -> None:
    answered = threading.Event()

    class Hanging(HTTPConnection):
        def connect(self) -> None:
            answered.wait()

    with pytest.raises(Unavailable, match="no connection within"):
        HttpConnection(Route("it", lambda _: Hanging("dts.test"))).send("/", b"", 0.05)
    answered.set()


@pytest.mark.long
def test_a_connection_that_was_closed_while_idle_is_replaced_at_once(
    server: ReverseProxy, monkeypatch: pytest.MonkeyPatch
) -> None:
    # On a busy machine, the server can take longer to close it.
    monkeypatch.setattr("stage5_ops.agents.joined.http.STALE_WITHIN", 15)
    with closing(HttpConnection(ServerAddress.parse(server.url).route("", {}))) as connection:
        assert connection.send("/a", b"", 30).status == 404
        server.loses = lambda _: len(server.seen) == 2
        assert connection.send("/b", b"", 30).status == 404


@pytest.mark.long
def test_closing_ends_a_request_that_waits() -> None:
    errors: list[Exception] = []

    def send() -> None:
        with pytest.raises(Unanswered) as error:
            connection.send("/", b"", 600)
        errors.append(error.value)

    with socket.create_server((LOOPBACK, 0)) as silent:
        connection = HttpConnection(ServerAddress.parse(f"http://{LOOPBACK}:{silent.getsockname()[1]}").route("", {}))
        threading.Thread(target=send).start()
        with silent.accept()[0] as line:
            line.recv(1)
            connection.close()
            until(lambda: errors, what="the request to end")


def test_plain_http_is_only_for_this_machine() -> None:
    assert not ServerAddress.parse("http://127.0.0.1:8080").secure
    with pytest.raises(BadSetting, match="plain HTTP would show tasks and secrets"):
        ServerAddress.parse("http://dts.invalid:8080")
