"""A joined agent learns the addresses of its servers, and leaves a server that fails."""

import socket
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import replace
from pathlib import Path

import pytest

from common.clock import SystemClock
from common.domain.errors import BadSetting, Unanswered
from dts_tools.lab.ports import LOOPBACK
from dts_tools.lab.until import until
from stage1_mvp.agent.safety.lease import LeaseHolder, LeaseKeeper
from stage5_ops.agents.joined.address import ServerAddress
from stage5_ops.agents.joined.client import GatewayClient
from stage5_ops.agents.joined.directory import AgentDirectory, Membership
from stage5_ops.agents.joined.http import HttpConnection, Peer, Response, Routes
from stage5_ops.agents.joined.known_servers import KnownServers
from stage5_ops.agents.joined.lease import GatewayLeases
from stage5_ops.agents.presence.store import renew_every
from stage5_ops.base.agent_api.errors import OVERLOADED, WrongServer
from stage5_ops.base.agent_api.protocol import OUTPUT, POLL, RENEW, LeaseAnswer
from tests.stage5.agents.joined.proxies import ReverseProxy
from tests.stage5.agents.joined.test_connections import https, join
from tests.support.patience import PATIENCE

pytestmark = pytest.mark.long

MEMBER = Membership("https://first", "db1")
Pair = tuple[ReverseProxy, ReverseProxy]


@pytest.fixture
def directory(tmp_path: Path) -> AgentDirectory:
    (tmp_path / "identity").mkdir()
    return AgentDirectory(tmp_path)


@pytest.fixture
def pair() -> Iterator[Pair]:
    with ReverseProxy(0) as first, ReverseProxy(0) as second:
        first.before = second.before = lambda _: 200
        yield first, second


def test_learned_addresses_outlast_a_restart_until_they_are_forgotten(directory: AgentDirectory) -> None:
    KnownServers(directory, MEMBER, {}).learn(["https://a", "https://b", "http://127.0.0.1:1", "http://c", "?"])
    servers = KnownServers(directory, MEMBER, {})
    assert servers.routes.name == "https://first, https://a, https://b"
    servers.learn(["https://b"])
    assert servers.routes.name == KnownServers(directory, MEMBER, {}).routes.name == "https://first, https://b"
    assert KnownServers(directory, replace(MEMBER, url="https://moved"), {}).routes.name == "https://moved"


def test_tasks_get_all_servers_with_a_failed_one_last(directory: AgentDirectory) -> None:
    servers = KnownServers(directory, MEMBER, {"HTTPS_PROXY": "http://proxy:3128"})
    servers.learn(["https://a", "https://b/x,y"])
    servers.routes.failed(Peer(servers.routes._routes[0], ""))
    assert servers.for_tasks() == ("https://a,https://b/x%2Cy,https://first", MEMBER.ca)


def test_nothing_is_learned_from_a_single_server(directory: AgentDirectory) -> None:
    servers = KnownServers(directory, MEMBER, {})
    servers.learn(["https://a"])
    assert (servers.routes.name, list(directory.identity.iterdir())) == ("https://first", [])


def test_addresses_are_used_even_if_their_file_is_unusable(directory: AgentDirectory) -> None:
    (directory.identity / "addresses.json").mkdir()
    servers = KnownServers(directory, MEMBER, {})
    servers.learn(["https://first", "https://a"])
    assert servers.routes.name == "https://first, https://a"


@pytest.mark.parametrize("urls", ["https://a,b", "https://a:1,b:1", "https://a,", "https://a,http://127.0.0.1"])
def test_each_address_of_a_list_needs_https(urls: str) -> None:
    with pytest.raises(BadSetting):
        ServerAddress.parse_list(urls)


def test_learned_servers_that_are_silent_or_untrusted_get_no_request(directory: AgentDirectory, pair: Pair) -> None:
    ours, other = pair
    with (
        https(ours, directory.path / "ours") as (port, ca),
        https(other, directory.path / "other") as (other_port, _),
        socket.create_server((LOOPBACK, 0)) as silent,
    ):
        servers = KnownServers(directory, Membership(f"https://{LOOPBACK}:{port}", "db1", ca.path.read_text()), {})
        servers.learn([f"https://{LOOPBACK}:{learned}" for learned in (silent.getsockname()[1], other_port)])
        ours.before = lambda path: int(path[1:])
        with closing(HttpConnection(servers.routes)) as connection:
            assert [connection.send(path, b"", PATIENCE).status for path in ("/502", "/200")] == [502, 200]
    assert not other.seen


def test_a_poll_leaves_a_server_at_which_another_request_has_failed(pair: Pair) -> None:
    (first, second), over = pair, threading.Event()
    first.before = lambda path: 200 if path == "/poll" and over.wait(2 * PATIENCE) else 503
    routes = Routes(ServerAddress.parse(first.url).route("", {}))
    with (
        ThreadPoolExecutor() as pool,
        closing(HttpConnection(routes)) as polls,
        closing(HttpConnection(routes)) as lease,
    ):
        poll = pool.submit(polls.send, "/poll", b"", 2 * PATIENCE)
        until(lambda: first.seen, what="the poll")
        assert lease.send("/renew", b"", PATIENCE).status == 503
        routes.replace([ServerAddress.parse(server.url).route("", {}) for server in pair])
        until(lambda: lease.send("/renew", b"", PATIENCE).status == 200, what="the other server")
        assert isinstance(poll.exception(PATIENCE), Unanswered)
        over.set()
        until(lambda: polls.send("/next", b"", PATIENCE).status == 200 and "/next" in second.seen, what="the next poll")


def test_an_overloaded_server_is_left_only_if_it_refuses_a_renewal(pair: Pair) -> None:
    first, _ = pair
    first.before = lambda _: 503
    first.more_headers = {OVERLOADED: "1", "Retry-After": "2"}
    routes = Routes(ServerAddress.parse(first.url).route("", {}))
    with closing(HttpConnection(routes)) as connection:
        assert connection.send(POLL.path, b"", PATIENCE).retry_after == 2
        opened = connection._http
        routes.replace([ServerAddress.parse(server.url).route("", {}) for server in pair])
        assert all(connection.send(call.path, b"", PATIENCE).overloaded for call in (POLL, OUTPUT, RENEW))
        assert connection._http is opened
        until(lambda: connection.send(RENEW.path, b"", PATIENCE).status == 200, what="the other server")


class Failover(SystemClock):
    """A clock, and a connection whose requests fail for 15 s, each after `hangs` seconds."""

    name = "the servers"

    def __init__(self, begins: float, hangs: float) -> None:
        self.seconds, self._begins, self._hangs = 0.0, begins, hangs

    def monotonic(self) -> float:
        return self.seconds

    def send(self, path: str, body: bytes, timeout: float) -> Response:
        if self._begins <= self.seconds < self._begins + 15:
            self.seconds += min(timeout, self._hangs)
            return Response(503, b"")
        urls = ["https://a", "https://b"]
        return Response(
            200,
            LeaseAnswer(
                agent="db1", labels={}, seconds=30, renew_every=renew_every(30, 2), output_every=0, servers=urls
            ).encode(),
        )

    def close(self) -> None:
        pass


@pytest.mark.parametrize("hangs", [0, 2, 60])
@pytest.mark.parametrize("begins", [0.1, 4.9, 9.9])
def test_the_lease_outlasts_a_failover_of_15_seconds(begins: float, hangs: float) -> None:
    servers = Failover(begins, hangs)
    leases = GatewayLeases(GatewayClient(lambda: servers, servers), servers)
    holder = LeaseHolder("db1", "first-boot", {"slots": 1, "types": "SHELL"}, 30)
    keeper = LeaseKeeper(
        leases,
        holder,
        servers,
        request_timeout=3,
        on_lost=pytest.fail,
        on_deadline=lambda _: None,
        timing=leases.timing,
    )
    assert keeper.acquire(lambda _: True)
    while servers.seconds < 60:
        pause = keeper.step()
        servers.seconds += pause + 0.001
        assert servers.seconds < keeper.deadline()


def test_joining_skips_a_server_that_is_off(pair: Pair, tmp_path: Path) -> None:
    with https(pair[0], tmp_path) as (port, ca), socket.socket() as off:
        off.bind((LOOPBACK, 0))
        with pytest.raises(WrongServer, match="did not answer like a dts server"):
            join(tmp_path, f"https://{LOOPBACK}:{off.getsockname()[1]},https://{LOOPBACK}:{port}", ca.fingerprint)
    assert pair[0].seen == ["/agent/v1/join"]
