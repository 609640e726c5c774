"""Servers that replicate their own store."""

from collections.abc import Iterator
from contextlib import ExitStack, suppress
from pathlib import Path

import pytest

from common.domain.errors import Unavailable
from common.transports.redis.client import redis_errors
from dts_tools.lab.until import until
from stage5_ops.system.problems.servers_store import ExpectedServer, ExpectedServers
from tests.stage5.hosting.server.members import MemberProcess, new_members, settled


@pytest.fixture
def machines(tmp_path: Path) -> Iterator[list[MemberProcess]]:
    with ExitStack() as stack:
        yield new_members(stack, tmp_path, 4)


@pytest.fixture
def three(machines: list[MemberProcess]) -> list[MemberProcess]:
    first, *others = machines[:3]
    first.start("--private-address", first.address)
    for member in others:
        member.join(first)
        member.launch()
    assert settled(first, *(member.wait_until_ready() for member in others)) is first
    return machines[:3]


def write(member: MemberProcess, word: str) -> None:
    def confirmed() -> bool:
        with suppress(Unavailable), member.store() as store, redis_errors():
            store.redis.sadd("words", word)
            return True
        return False

    until(confirmed, within=60)


def words(member: MemberProcess) -> set[str]:
    with member.store() as store:
        return set(map(str, store.redis.smembers("words")))


def servers(member: MemberProcess) -> list[ExpectedServer]:
    with member.store() as store:
        return ExpectedServers(store).all()


@pytest.mark.long
def test_one_server_grows_to_three_and_then_any_one_may_fail(machines: list[MemberProcess]) -> None:
    first, second, third, _ = machines
    first.start().client().submit("true", task_id="early")
    first.stop()
    assert first.directory.state().format == 2
    first.start("--private-address", first.address, "--advertise", "https://one.internal:8443/")
    assert first.directory.state().format == 3
    assert [server[2:] for server in servers(first)] == [("https://one.internal:8443", first.address)]

    second.join(first)
    second.start()
    assert not until(lambda: (state := second.valkey()) and state.linked and state).promotable
    second.kill()
    first.kill()
    write(first.start(), "alone")

    third.join(first)
    assert settled(first, second.start(), third.start()) is first
    write(third, "three")
    password = first.directory.store_password()
    assert password not in first.log + third.log + str([process.cmdline() for process in first.descendants()])
    stores = [process for process in first.descendants() if "valkey" in process.name()]
    listening = {tuple(one.laddr) for process in stores for one in process.net_connections() if one.status == "LISTEN"}
    assert listening == {(first.address.partition(":")[0], port) for port in (7379, 7380)}

    first.kill()
    primary = settled(second, third)
    write(second, "two")
    assert settled(first.start(), second, third) is primary
    assert "as a replica of" in first.log

    primary.stop()
    assert "is the primary now" in primary.log
    write(primary, "handed over")
    assert words(first) == {"alone", "three", "two", "handed over"}
    assert first.client().get("early")
