"""A single RPC connection: values, errors and invalid data."""

import contextlib
import pickle
import socket
import threading
from collections.abc import Iterator
from contextlib import closing
from typing import Any

import pytest
import rpyc
from rpyc.core import brine, consts
from rpyc.core.channel import Channel
from rpyc.core.stream import SocketStream

from common.domain.errors import CorruptTask, InvalidTask, Unanswered, Unavailable, UnknownMethod
from common.rpc.connections import RpcConnection
from common.rpc.protocol import client_handshake, dial
from common.rpc.server import RpcServer
from common.rpc.transport import CALL_REQUEST_TYPE
from dts_tools.lab.until import until
from tests.common.rpc.conftest import SECRET, SERVICE, Serve


def connection_to(server: RpcServer, patience: float = 30) -> RpcConnection:
    return RpcConnection(server.address, SECRET, SERVICE, patience)


@pytest.fixture
def conn(serve: Serve) -> Iterator[RpcConnection]:
    with closing(connection_to(serve())) as opened:
        yield opened


@pytest.mark.parametrize("value", [{}, {"a": [1, 2.5, None, True, "ü\u2028\x00"]}, {"much": "x" * 3_000_000}])
def test_json_values_are_returned_unchanged(conn: RpcConnection, value: dict[str, Any]) -> None:
    assert conn.call("echo", value, 30) == value


def test_errors_of_dts_keep_their_type_and_message(serve: Serve) -> None:
    def refuse(_: Any) -> None:
        raise InvalidTask("timeout: must be above 0")

    def corrupt(_: Any) -> None:
        raise CorruptTask("task 'x' can't be read back")

    with closing(connection_to(serve(refuse=refuse, spoilt=corrupt))) as conn:
        with pytest.raises(InvalidTask, match="timeout: must be above 0"):
            conn.call("refuse", {}, 30)
        with pytest.raises(CorruptTask, match="can't be read back"):
            conn.call("spoilt", {}, 30)
        assert conn.usable


def test_a_method_of_another_version_is_reported_as_such(conn: RpcConnection) -> None:
    with pytest.raises(UnknownMethod, match=r"does not support invented_later\. Finish the upgrade"):
        conn.call("invented_later", {}, 30)
    assert conn.usable


def test_the_text_of_an_error_does_not_decide_its_type(serve: Serve) -> None:
    def refuse(_: Any) -> None:
        raise InvalidTask("unknown method FETCH")

    with closing(connection_to(serve(refuse=refuse))) as conn, pytest.raises(InvalidTask):
        conn.call("refuse", {}, 30)


def test_an_unexpected_error_is_reported_without_details(serve: Serve, caplog: pytest.LogCaptureFixture) -> None:
    def fail(_: Any) -> None:
        raise RuntimeError("password=hunter2")

    with closing(connection_to(serve(fail=fail))) as conn:
        with pytest.raises(Unanswered) as raised:
            conn.call("fail", {}, 30)
        assert "hunter2" not in str(raised.value)
        assert "hunter2" in caplog.text
        assert conn.call("echo", {"still": "there"}, 30) == {"still": "there"}


def test_an_answer_that_is_not_json_is_an_error_too(serve: Serve) -> None:
    with closing(connection_to(serve(odd=lambda _: object()))) as conn, pytest.raises(Unanswered):
        conn.call("odd", {}, 30)


def test_an_unknown_method_is_refused(conn: RpcConnection) -> None:
    with pytest.raises(UnknownMethod, match="shutdown"):
        conn.call("shutdown", {}, 30)


def test_a_silent_provider_causes_a_timeout(serve: Serve, released: threading.Event) -> None:
    hanging = serve(hang=lambda _: released.wait(60))
    raised = pytest.raises(Unanswered, match=r"has not answered hang within 0\.2 s")
    with closing(connection_to(hanging)) as conn, raised:
        conn.call("hang", {}, 0.2)


def test_a_client_without_the_secret_is_refused(serve: Serve, caplog: pytest.LogCaptureFixture) -> None:
    with pytest.raises(Unavailable, match="can't be trusted"):
        RpcConnection(serve().address, "another", SERVICE, 30)
    until(lambda: "does not know the secret" in caplog.text)


def test_a_frozen_server_is_not_called_untrusted(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("common.rpc.protocol.HANDSHAKE_TIMEOUT", 0.2)
    with socket.create_server(("127.0.0.1", 0)) as frozen, pytest.raises(Unavailable, match="frozen or overloaded"):
        RpcConnection(f"127.0.0.1:{frozen.getsockname()[1]}", SECRET, SERVICE, 30)


def test_a_full_server_does_not_blame_the_secret(serve: Serve, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("common.rpc.server.MAX_CONNECTIONS", 0)
    with pytest.raises(Unavailable, match=r"^can't reach .* overloaded"):
        connection_to(serve())


def test_a_client_that_is_too_slow_does_not_blame_the_secret(
    serve: Serve, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    def late_handshake(sock: socket.socket, secret: str, service: str) -> None:
        until(lambda: "a connection was closed" in caplog.text, what="the server to give up")
        client_handshake(sock, secret, service)

    monkeypatch.setattr("common.rpc.protocol.HANDSHAKE_TIMEOUT", 0.2)
    monkeypatch.setattr("common.rpc.protocol.client_handshake", late_handshake)
    with pytest.raises(Unavailable, match="overloaded") as refusal:
        connection_to(serve())
    assert "SECRET" not in str(refusal.value) + caplog.text


def test_a_client_of_another_service_is_refused(serve: Serve) -> None:
    with pytest.raises(Unavailable, match="can't be trusted"):
        RpcConnection(serve().address, SECRET, "another", 30)


def test_a_server_without_the_secret_is_detected() -> None:
    with (
        _garbage_server(b"DTSRPC\x00\x01" + bytes(32) + bytes(32)) as address,
        pytest.raises(Unavailable, match="secret"),
    ):
        dial(address, SECRET, SERVICE)


def test_another_protocol_version_is_reported() -> None:
    with (
        _garbage_server(b"DTSRPC\x00\x07" + bytes(32)) as address,
        pytest.raises(Unavailable, match="uses version 7 of the RPC protocol; this version of dts uses 1"),
    ):
        dial(address, SECRET, SERVICE)


def test_a_server_with_another_protocol_is_reported() -> None:
    with (
        _garbage_server(b"HTTP/1.1 400 Bad Request\r\n\r\n") as address,
        pytest.raises(Unavailable, match="does not use the RPC protocol"),
    ):
        dial(address, SECRET, SERVICE)


def test_a_refused_connection_means_that_nothing_was_carried_out() -> None:
    with socket.socket() as deaf:
        # The port stays bound, so that no other server gets it.
        deaf.bind(("127.0.0.1", 0))
        with pytest.raises(Unavailable, match="can't reach") as raised:
            dial(f"127.0.0.1:{deaf.getsockname()[1]}", SECRET, SERVICE)
    assert not raised.value.may_have_happened


def test_a_plain_rpyc_client_gets_nothing(serve: Serve) -> None:
    host, port = serve().address.split(":")
    with pytest.raises((EOFError, OSError)), rpyc.connect(host, int(port), config={"sync_request_timeout": 5}) as plain:
        plain.root.answer("echo", b"{}")


HOSTILE = {
    "the root": (consts.HANDLE_GETROOT, (consts.LABEL_VALUE, ())),
    "an attribute": (consts.HANDLE_GETATTR, (consts.LABEL_VALUE, ("answer", "__globals__"))),
    "a pickle": (consts.HANDLE_PICKLE, (consts.LABEL_VALUE, (pickle.dumps(print), 2))),
    "a reference to an object of theirs": (CALL_REQUEST_TYPE, (consts.LABEL_REMOTE_REF, ("builtins.dict", 1, 2))),
    "a reference to an object of ours": (CALL_REQUEST_TYPE, (consts.LABEL_LOCAL_REF, ("builtins.dict", 1, 2))),
    "a tuple of references": (CALL_REQUEST_TYPE, (consts.LABEL_TUPLE, ((consts.LABEL_REMOTE_REF, ("a", 1, 2)),))),
    "too few arguments": (CALL_REQUEST_TYPE, (consts.LABEL_VALUE, ("echo",))),
    "arguments of other kinds": (CALL_REQUEST_TYPE, (consts.LABEL_VALUE, (b"echo", "{}"))),
    "a request of no known kind": (99, (consts.LABEL_VALUE, ("echo", b"{}"))),
}


@pytest.mark.long
@pytest.mark.parametrize("asked", HOSTILE.values(), ids=HOSTILE)
def test_even_with_the_secret_a_client_gets_only_values(serve: Serve, asked: tuple[int, Any]) -> None:
    channel = _authenticated(serve())
    channel.send(bytes([consts.MSG_REQUEST]) + brine.dump((1, asked)))
    raw = channel.recv()
    assert raw[0] == consts.MSG_EXCEPTION
    assert brine.load(raw[1:]) == (1, "refused")
    channel.close()


@pytest.mark.long
@pytest.mark.parametrize("raw", [b"", b"\x01", b"\x01\xff\xff\xff", b"\x07rubbish", b"\x01" + b"\x10" * 5000])
def test_invalid_data_ends_only_its_own_connection(serve: Serve, raw: bytes) -> None:
    server = serve()
    channel = _authenticated(server)
    channel.send(raw)
    channel.stream.sock.settimeout(30)
    if raw:
        assert channel.stream.sock.recv(1) == b""
    channel.close()
    with closing(connection_to(server)) as conn:
        assert conn.call("echo", {"well": True}, 30) == {"well": True}


def test_a_message_with_an_excessive_size_is_refused(serve: Serve) -> None:
    channel = _authenticated(serve())
    channel.stream.write(Channel.FRAME_HEADER.pack(4_000_000_000, 0))
    channel.stream.sock.settimeout(30)
    assert channel.stream.sock.recv(1) == b""
    channel.close()


@pytest.mark.parametrize(
    "said",
    [
        pytest.param(lambda seq: brine.dump((seq, (consts.LABEL_VALUE, b"not json"))), id="no json"),
        pytest.param(lambda seq: brine.dump((seq, (consts.LABEL_VALUE, b"[]"))), id="no envelope"),
        pytest.param(lambda seq: brine.dump((seq, (consts.LABEL_VALUE, 7))), id="no bytes"),
        pytest.param(lambda seq: brine.dump((seq, (consts.LABEL_REMOTE_REF, ("x", 1, 2)))), id="a reference"),
        pytest.param(lambda seq: b"\xff\xff", id="no message"),  # noqa: ARG005
    ],
)
def test_an_invalid_answer_is_detected(said: Any) -> None:
    from common.rpc.protocol import server_handshake

    with socket.create_server(("127.0.0.1", 0)) as listener:

        def answer() -> None:
            sock, _ = listener.accept()
            server_handshake(sock, SECRET, SERVICE)
            channel = Channel(SocketStream(sock), compress=False)
            seq, _ = brine.load(channel.recv()[1:])
            channel.send(bytes([consts.MSG_REPLY]) + said(seq))
            sock.close()

        thread = threading.Thread(target=answer, daemon=True)
        thread.start()
        address = f"127.0.0.1:{listener.getsockname()[1]}"
        with closing(RpcConnection(address, SECRET, SERVICE, 30)) as conn, pytest.raises(Unanswered):
            conn.call("echo", {}, 30)
        thread.join(30)


@pytest.mark.long
@pytest.mark.timed
def test_an_incomplete_answer_causes_a_timeout() -> None:
    from common.rpc.protocol import server_handshake

    with socket.create_server(("127.0.0.1", 0)) as listener:
        done = threading.Event()

        def answer() -> None:
            sock, _ = listener.accept()
            server_handshake(sock, SECRET, SERVICE)
            Channel(SocketStream(sock), compress=False).recv()
            sock.sendall(Channel.FRAME_HEADER.pack(1000, 0) + b"half")
            done.wait(60)
            sock.close()

        thread = threading.Thread(target=answer, daemon=True)
        thread.start()
        address = f"127.0.0.1:{listener.getsockname()[1]}"
        with (
            closing(RpcConnection(address, SECRET, SERVICE, 0.3)) as conn,
            pytest.raises(Unanswered, match="closed the connection"),
        ):
            conn.call("echo", {}, 30)
        done.set()
        thread.join(30)


def _authenticated(server: RpcServer) -> Channel:
    host, port = server.address.split(":")
    sock = socket.create_connection((host, int(port)), 30)
    client_handshake(sock, SECRET, SERVICE)
    return Channel(SocketStream(sock), compress=False)


class _garbage_server:  # noqa: N801 - read as a verb
    """A server that sends these bytes to every client."""

    def __init__(self, said: bytes) -> None:
        self._said = said

    def __enter__(self) -> str:
        self._listener = socket.create_server(("127.0.0.1", 0))
        self._thread = threading.Thread(target=self._answer, daemon=True)
        self._thread.start()
        return f"127.0.0.1:{self._listener.getsockname()[1]}"

    def __exit__(self, *_: object) -> None:
        self._listener.close()
        self._thread.join(30)

    def _answer(self) -> None:
        sock, _ = self._listener.accept()
        with sock:
            sock.sendall(self._said)
            sock.settimeout(30)
            with contextlib.suppress(ConnectionError):
                while sock.recv(1000):
                    pass
