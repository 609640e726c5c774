"""Students' programs reach Redis without its password, and programs of other users don't."""

import os
import socket
import subprocess
from collections.abc import Iterator
from contextlib import closing

import pytest

from dts_tools.course.redis_proxy import RedisFaultProxy
from dts_tools.course.same_user import from_same_user
from dts_tools.course.servers import private_servers
from dts_tools.lab.ports import LOOPBACK

NOBODY = 65534


@pytest.fixture(scope="module")
def cable() -> Iterator[RedisFaultProxy]:
    with private_servers(["redis"]) as servers, closing(servers.cable()) as cable:
        yield cable


def ping(url: str, user: int | None = None) -> str:
    command = ["redis-cli", "-u", url, "PING"]
    return subprocess.run(
        command, user=user, env={"PATH": os.defpath}, capture_output=True, text=True, check=False
    ).stdout


@pytest.mark.needs("redis-cli")
def test_a_program_of_the_student_needs_only_host_and_port(cable: RedisFaultProxy) -> None:
    assert cable.url == f"redis://{LOOPBACK}:{cable.port}/0"
    assert ping(cable.url) == "PONG\n"


@pytest.mark.needs("root", "redis-cli")
def test_a_program_of_another_user_is_refused(cable: RedisFaultProxy) -> None:
    assert ping(cable.url, NOBODY).startswith("NOAUTH")


@pytest.mark.parametrize("host", [LOOPBACK, f"::ffff:{LOOPBACK}"])
def test_a_connection_has_a_user_only_while_it_is_open(host: str) -> None:
    with socket.create_server((LOOPBACK, 0)) as server:
        with socket.create_connection((host, server.getsockname()[1])):
            accepted, _ = server.accept()
            assert from_same_user(accepted)
        with accepted:
            assert not from_same_user(accepted)
