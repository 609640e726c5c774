"""RPC by TLS: encryption, and authentication of both sides."""

import socket
import ssl
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, closing
from pathlib import Path
from typing import Any

import pytest

from common.clock import SystemClock
from common.domain.errors import BadSetting, Unavailable
from common.process.service import ServiceHost
from common.rpc.connections import RpcConnection
from common.rpc.server import RpcServer
from common.tls import Tls
from dts_tools.lab.cluster.fault_proxy import FaultProxy
from tests.common.rpc.conftest import SECRET, SERVICE
from tests.support.certificates import CertificateFiles, create_certificate

Start = Callable[[Tls], RpcServer]


@pytest.fixture(scope="module")
def ours(tmp_path_factory: pytest.TempPathFactory) -> CertificateFiles:
    return create_certificate(tmp_path_factory.mktemp("certificates"))


@pytest.fixture
def start() -> Iterator[Start]:
    with ExitStack() as cleanup:

        def started(tls: Tls) -> RpcServer:
            clock = SystemClock()
            methods: Mapping[str, Callable[[Mapping[str, Any]], Any]] = {"echo": dict}
            server = RpcServer("127.0.0.1:0", SECRET, SERVICE, methods, clock, tls=tls.server())
            host = ServiceHost([server], clock)
            host.start()
            cleanup.callback(host.stop)
            return server

        yield started


def serving(ours: CertificateFiles) -> Tls:
    return Tls("rpc", certificate=ours.certificate, key=ours.key)


def line(address: str, tls: ssl.SSLContext | None) -> RpcConnection:
    return RpcConnection(address, SECRET, SERVICE, 30, tls)


def test_large_values_are_transferred_and_encrypted(start: Start, ours: CertificateFiles) -> None:
    server = start(serving(ours))
    with closing(FaultProxy(int(server.address.rpartition(":")[2]))) as way:
        seen = way.recorded()
        with closing(line(f"localhost:{way.port}", Tls("rpc", ca=ours.ca).client())) as opened:
            for size in (1, 20_000, 300_000):
                value = {"word": "plainly legible " * size}
                assert opened.call("echo", value, 20) == value
                assert opened.usable
    assert seen
    assert b"legible" not in bytes(seen)


def test_a_named_ca_replaces_those_of_the_machine(
    start: Start, ours: CertificateFiles, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("SSL_CERT_FILE", str(ours.ca))
    address = start(serving(ours)).address.replace("127.0.0.1", "localhost")
    line(address, Tls("rpc").client()).close()
    with pytest.raises(Unavailable, match="certificate verify failed"):
        line(address, Tls("rpc", ca=create_certificate(tmp_path).ca).client())


@pytest.mark.long
def test_a_provider_with_another_name_is_refused(start: Start, ours: CertificateFiles, tmp_path: Path) -> None:
    server = start(serving(ours))
    port = server.address.rpartition(":")[2]
    strangers = create_certificate(tmp_path)
    with pytest.raises(Unavailable, match=r"can't be trusted: .*certificate verify failed"):
        line(f"localhost:{port}", Tls("rpc", ca=strangers.ca).client())
    elsewhere = create_certificate(ours.ca.parent, "elsewhere", "DNS:elsewhere.internal")
    other = start(serving(elsewhere))
    with pytest.raises(Unavailable, match=r"can't be trusted: .*ostname"):
        line(f"localhost:{other.address.rpartition(':')[2]}", Tls("rpc", ca=ours.ca).client())


@pytest.mark.timed
@pytest.mark.long
def test_a_client_without_tls_is_refused(start: Start, ours: CertificateFiles) -> None:
    server = start(serving(ours))
    with pytest.raises(Unavailable, match="expect TLS"):
        RpcConnection(server.address, SECRET, SERVICE, 1)
    with closing(line(server.address, Tls("rpc", ca=ours.ca).client())) as opened:
        assert opened.call("echo", {"after": "it"}, 30) == {"after": "it"}


@pytest.mark.long
def test_with_a_ca_a_manager_accepts_only_clients_with_a_certificate(start: Start, ours: CertificateFiles) -> None:
    both = Tls("rpc", ours.ca, ours.certificate, ours.key)
    server = start(both)
    with closing(line(server.address, both.client())) as opened:
        assert opened.call("echo", {}, 30) == {}
    with pytest.raises(Unavailable):
        line(server.address, Tls("rpc", ca=ours.ca).client())


def test_a_manager_without_a_certificate_does_not_start(ours: CertificateFiles) -> None:
    with pytest.raises(
        BadSetting, match="DTS_RPC_CA: a server with TLS also needs DTS_RPC_CERTIFICATE and DTS_RPC_KEY"
    ):
        Tls("rpc", ca=ours.ca).server()


def test_a_stopping_server_closes_its_connections(start: Start, ours: CertificateFiles) -> None:
    server = start(serving(ours))
    with closing(line(server.address, Tls("rpc", ca=ours.ca).client())) as opened:
        assert opened.usable
        server.close()
        with pytest.raises(Unavailable):
            opened.call("echo", {}, 30)
    with pytest.raises(OSError, match="refused"), closing(socket.create_connection(("127.0.0.1", _port(server)))):
        pass


def _port(server: RpcServer) -> int:
    return int(server.address.rpartition(":")[2])
