"""`dts server token` and `dts server join`, with real servers."""

import json
import pwd
import socket
from collections.abc import Iterator
from contextlib import ExitStack, suppress
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import pytest

from common.domain.errors import BadSetting, Unavailable
from stage5_ops.agents.enrollment.token_format import JoinToken
from stage5_ops.base.agent_api.errors import Refused
from stage5_ops.base.data_directory import DataDirectory
from stage5_ops.hosting.server.addresses import Address
from stage5_ops.hosting.server.joining import applicant
from stage5_ops.hosting.server.joining.applicant import Applicant, ask
from stage5_ops.hosting.server.joining.ports import private_ports
from stage5_ops.hosting.server.joining.protocol import JOIN, OFFER
from stage5_ops.hosting.server.shared_keys import SharedKeys
from stage5_ops.hosting.systemd.account import acting_as
from tests.conftest import OwnRedis
from tests.stage5.access.secrets.conftest import key_file
from tests.stage5.hosting.server.running import ServerProcess
from tests.support.servers import ON_DISK

pytestmark = pytest.mark.long
HTTPS = ("--listen", "0.0.0.0:0", "--name", "localhost", "--no-agent")


@pytest.fixture
def stack() -> Iterator[ExitStack]:
    with ExitStack() as held:
        yield held


def private_address(held: ExitStack) -> str:
    while True:
        with suppress(BadSetting):
            first = str(Address("127.0.0.1", 0).reserve(held))
            for port in private_ports(first):
                Address(*port).reserve(held)
            return first


def invite(server: ServerProcess) -> tuple[str, str]:
    created = json.loads(server.succeeds("server", "token", "--data", server.data, "--json"))
    return created["url"], created["token"]


def join(server: ServerProcess, *words: str, code: int = 0) -> str:
    files = ("--data", server.data, "--env-file", server.home / "env")
    return server.succeeds("server", "join", *files, "--listen", "0.0.0.0:0", *words, code=code)


def start_joined(server: ServerProcess) -> None:
    server.wrapper = ("sh", "-c", 'set -a; . "$0"; exec "$@"', str(server.home / "env"))
    server.start(*HTTPS)


def test_a_single_server_says_what_it_lacks_and_leaves_no_valid_token(tmp_path: Path) -> None:
    with ServerProcess(tmp_path).start(*HTTPS) as server:
        refusal = server.succeeds("server", "token", "--data", server.data, code=4)
        assert "archive is in its data directory" in refusal
        assert "not a cluster yet" in refusal
        assert "\trevoked\t" in server.succeeds("agent", "tokens", "--data", server.data)


@pytest.mark.needs("root")
def test_a_server_joins_on_an_external_redis_also_after_a_lost_answer(
    own_redis: OwnRedis, tmp_path: Path, stack: ExitStack, monkeypatch: pytest.MonkeyPatch
) -> None:
    keys = key_file(tmp_path / "elsewhere")
    env = {"DTS_REDIS_URL": own_redis(*ON_DISK).url, "DTS_SECRET_KEYS": str(keys)}
    first = stack.enter_context(ServerProcess(tmp_path / "a", env=env)).start(*HTTPS, "--no-archive")
    second, (url, token) = stack.enter_context(ServerProcess(tmp_path / "b")), invite(first)
    assert "only at an https://" in join(second, url.replace("https", "http"), token, code=2)
    assert "token was not sent" in join(second, url, f"{token[:-64]}{'0' * 64}", code=5)
    assert "has the data of a server" in join(first, url, token, code=2)
    assert "leave out --private-address" in join(second, url, token, "--private-address", "127.0.0.1", code=2)

    def interrupt(*_: object) -> None:
        raise InterruptedError

    with monkeypatch.context() as patch:
        patch.setattr(applicant, "add_settings", interrupt)
        with pytest.raises(InterruptedError):
            Applicant(DataDirectory(second.data), second.home / "env", listen="0.0.0.0:0").join(url, token)
    assert "has begun to join" in second.refused()
    assert "was used already" in join(ServerProcess(tmp_path / "c"), url, token, code=4)
    assert "--name localhost --no-agent" in join(second, url, token)
    assert (second.data / "keys/secret-keys").read_bytes() == keys.read_bytes()
    start_joined(second)
    assert "with this token already" in join(second, url, token)
    first.succeeds("login", second.url, "--ca", first.data / "keys/ca.pem", "--token-file", first.data / "admin-token")
    assert first.succeeds("audit", "--verb", "server.join").count("server.join") == 2

    # Root joins for the account of a system service.
    top = Path(stack.enter_context(TemporaryDirectory()))
    top.chmod(0o777)
    as_nobody = partial(acting_as, "nobody")
    Applicant(DataDirectory(top / "data"), tmp_path / "env", listen="0.0.0.0:0", as_owner=as_nobody).join(
        *invite(second)
    )
    assert {path.stat().st_uid for path in top.rglob("*")} == {pwd.getpwnam("nobody").pw_uid}


def test_a_member_joins_after_mistakes_that_left_its_token_unused(
    tmp_path: Path, stack: ExitStack, monkeypatch: pytest.MonkeyPatch
) -> None:
    env = {"DTS_ARCHIVE_URL": f"sqlite:///{tmp_path}/archive.db", "DTS_ARCHIVE_FILES": str(tmp_path / "files")}
    (tmp_path / "files").mkdir()
    taken, own = private_address(stack), private_address(stack)
    first = stack.enter_context(ServerProcess(tmp_path / "a", env=env)).start(*HTTPS, "--private-address", taken)
    second, (url, token) = stack.enter_context(ServerProcess(tmp_path / "b")), invite(first)
    assert "add --private-address" in join(second, url, token, code=2)
    assert "member that is running" in join(second, url, token, "--private-address", taken, code=2)
    with socket.create_server(("127.0.0.1", private_ports(own)[2].port)):
        assert "the next two ports" in join(second, url, token, "--private-address", own, code=2)
    parsed = JoinToken.parse(token, server=True)
    with pytest.raises(Refused, match=f"can't reach {own}.*firewalls"):
        ask(JOIN, url, parsed, "c" * 32, own)
    offer = ask(OFFER, url, parsed, "c" * 32)
    lacking: dict[str, dict[str, Any]] = {
        r"dts-scheduler\[s3\]": {"extras": ["s3"]},
        "does not have": {"paths": [str(tmp_path / "missing")]},
        "loopback address": {"members": ["10.0.0.1:7379"]},
        "firewalls": {"open_ports": [private_address(stack)]},
    }
    for message, fields in lacking.items():
        with monkeypatch.context() as patch:
            patch.setattr(applicant, "find_spec", lambda _: None)
            patch.setattr(applicant, "ask", lambda *_, fields=fields: offer.model_copy(update=fields))
            with pytest.raises((BadSetting, Unavailable), match=message):
                Applicant(DataDirectory(second.data), second.home / "env", own).join(url, token)
    assert "\tvalid\t0/1" in first.succeeds("agent", "tokens", "--data", first.data)
    assert not second.data.exists()

    join(second, url, token, "--private-address", own)
    assert SharedKeys(second.data / "keys").read() == SharedKeys(first.data / "keys").read()
    start_joined(second)
    assert "\tused\t1/1" in second.succeeds("agent", "tokens", "--data", second.data)
