"""An operator deletes or changes the registry's data by hand. The registry repairs it."""

from collections.abc import Iterator
from contextlib import closing, suppress
from typing import Protocol

import pytest
from kazoo.client import KazooClient
from kazoo.exceptions import NotEmptyError
from redis import Redis

from common.clock import SystemClock
from common.domain.term import Term
from common.registries.zookeeper.registry import ZooKeeperRegistry
from dts_tools.lab.until import until
from dts_tools.testing.contracts.observers import ELECTION, GROUP, TermRecorder, WatchRecorder, boots
from tests.common.registries.registry_server import LONG_SESSION, SESSION, RegistryServer, raw_client
from tests.support.servers import USUAL

RUBBISH = (b"", b"\xff\xfe\x00", b'{"boot":', b'["boot"]', b"1" * 5000, b"[" * 50_000, b'{"boot": {"b1": []}}')


class Editor(Protocol):
    """Changes the data of a registry from outside."""

    place: RegistryServer

    def delete_group(self) -> None: ...
    def delete_office(self) -> None: ...
    def write(self, member: str, text: bytes) -> None: ...


class ZooKeeperEditor:
    def __init__(self, backend: RegistryServer, client: KazooClient) -> None:
        self.place, self.client = backend, client
        self.root = "/" + backend.settings["DTS_ZOOKEEPER"].partition("/")[2]

    def delete_group(self) -> None:
        self._delete(f"{self.root}/{GROUP}")

    def delete_office(self) -> None:
        self._delete(f"{self.root}/{ELECTION}")

    def _delete(self, path: str) -> None:
        # Nodes may be created again before all are deleted.
        with suppress(NotEmptyError):
            self.client.delete(path, recursive=True)

    def write(self, member: str, text: bytes) -> None:
        path = f"{self.root}/{GROUP}/{member}"
        self.client.ensure_path(path)
        self.client.set(path, text)


class RedisEditor:
    def __init__(self, backend: RegistryServer, redis: Redis) -> None:
        self.place, self.redis = backend, redis

    def delete_group(self) -> None:
        self.redis.delete(f"registry:{GROUP}", f"registry:{GROUP}:info")

    def delete_office(self) -> None:
        self.redis.delete(f"office:{ELECTION}")

    def write(self, member: str, text: bytes) -> None:
        # With ZADD NX, an existing member keeps its expiry.
        self.redis.zadd(f"registry:{GROUP}", {member: 9_999_999_999_999}, nx=True)
        self.redis.hset(f"registry:{GROUP}:info", member, text)


@pytest.fixture(params=[pytest.param("in_zookeeper", marks=pytest.mark.long), "in_redis"])
def editor(request: pytest.FixtureRequest) -> Iterator[Editor]:
    backend: RegistryServer = request.getfixturevalue(request.param)
    if request.param == "in_redis":
        yield RedisEditor(backend, request.getfixturevalue("redis_of")(USUAL).client())
        return
    with raw_client(backend.settings["DTS_ZOOKEEPER"].partition("/")[0]) as client:
        yield ZooKeeperEditor(backend, client)


def test_the_members_of_a_deleted_group_register_again(editor: Editor) -> None:
    registries, seen = [editor.place.handle() for _ in range(3)], WatchRecorder()
    for number, registry in enumerate(registries):
        registry.register(GROUP, f"agent-{number}", {"boot": f"b{number}"})
    present = {f"agent-{number}": f"b{number}" for number in range(3)}
    until(lambda: boots(registries[0]) == present)
    registries[0].watch(GROUP, seen)
    until(lambda: seen.told == [present])
    for _ in range(3):
        editor.delete_group()
        until(lambda: boots(registries[0]) == present)
        until(lambda: seen.told[-1] == present)
    # The watch works as before.
    registries[2].close()
    until(lambda: seen.told[-1] == {"agent-0": "b0", "agent-1": "b1"})


def test_after_the_election_is_deleted_the_leader_gets_a_new_term_with_a_larger_epoch(editor: Editor) -> None:
    registries, everybody = [editor.place.handle() for _ in range(2)], [TermRecorder() for _ in range(2)]
    for number, (registry, leading) in enumerate(zip(registries, everybody, strict=True)):
        registry.campaign(ELECTION, f"scheduler-{number}", leading)

    observer = editor.place.handle(LONG_SESSION)

    def leading_now() -> Term | None:
        terms = [leading.terms[-1] for leading in everybody if leading.leads]
        known = observer.leader(ELECTION)
        return terms[0] if known and [term.epoch for term in terms] == [known[1]] else None

    for _ in range(3):
        old = until(leading_now)
        assert old
        editor.delete_office()
        until(old.lost.is_set)
        new = until(leading_now)
        assert new
        assert new.epoch > old.epoch


@pytest.mark.long
def test_invalid_properties_are_repaired_by_their_member_and_break_nothing(editor: Editor) -> None:
    registry, other, seen = editor.place.handle(), editor.place.handle(), WatchRecorder()
    registration = registry.register(GROUP, "agent-1", {"boot": "b1"})
    until(lambda: boots(other) == {"agent-1": "b1"})
    other.watch(GROUP, seen)
    for garbage in RUBBISH[:-1]:
        editor.write("agent-1", garbage)
        until(lambda: boots(other) == {"agent-1": "b1"})
        until(lambda: seen.told and seen.told[-1] == {"agent-1": "b1"})
    registration.close()
    until(lambda: boots(other) == {})


def test_an_invalid_member_has_no_properties_and_hides_no_others(editor: Editor) -> None:
    registry, seen = editor.place.handle(), WatchRecorder()
    registry.register(GROUP, "agent-1", {"boot": "b1"})
    until(lambda: boots(registry) == {"agent-1": "b1"})
    registry.watch(GROUP, seen)
    until(lambda: seen.told)
    for number, garbage in enumerate(RUBBISH):
        editor.write(f"odd-{number}", garbage)
    odd = {f"odd-{number}" for number in range(len(RUBBISH))}
    until(lambda: seen.told[-1].keys() == {"agent-1", *odd})
    members = editor.place.handle(LONG_SESSION).members(GROUP)
    assert members["agent-1"] == {"boot": "b1"}
    assert all(info == {} for name, info in members.items() if name in odd - {"odd-6"})
    # Registering there replaces it.
    registry.register(GROUP, "odd-0", {"boot": "b9"})
    until(lambda: boots(registry)["odd-0"] == "b9")


def test_unknown_nodes_in_an_election_are_ignored(in_zookeeper: RegistryServer) -> None:
    registry, leading = in_zookeeper.handle(LONG_SESSION), TermRecorder()
    hosts, _, chroot = in_zookeeper.settings["DTS_ZOOKEEPER"].partition("/")
    with raw_client(hosts) as client:
        for name in ("rubbish", "by-hand-0000000000", "-0000000001", "x-00000000000000000002", "日本-0000000000"):
            client.create(f"/{chroot}/{ELECTION}/election/{name}", b"\xff", makepath=True)
        registry.campaign(ELECTION, "scheduler-1", leading)
        until(lambda: leading.leads)
        assert registry.leader(ELECTION) == ("scheduler-1", leading.terms[0].epoch)


@pytest.mark.long
def test_a_key_of_another_type_is_waited_for(in_redis: RegistryServer, redis_of: object) -> None:
    redis = redis_of(USUAL).client()  # type: ignore[operator]
    redis.set(f"office:{ELECTION}", "rubbish")
    redis.set(f"registry:{GROUP}", "rubbish")
    registry, leading, seen = in_redis.handle(SESSION), TermRecorder(), WatchRecorder()
    registry.register(GROUP, "agent-1", {"boot": "b1"})
    registry.watch(GROUP, seen)
    registry.campaign(ELECTION, "agent-1", leading)
    redis.delete(f"office:{ELECTION}", f"registry:{GROUP}")
    until(lambda: leading.leads and seen.told and seen.told[-1] == {"agent-1": "b1"})
    redis.hset(f"office:{ELECTION}", mapping={"epoch": "rubbish", "until": "9" * 400})
    old = leading.terms[0]
    until(old.lost.is_set)
    until(lambda: leading.leads)
    assert leading.terms[-1].epoch > old.epoch


def test_zookeeper_reports_a_deleted_node_long_before_the_next_check(in_zookeeper: RegistryServer) -> None:
    hosts = in_zookeeper.settings["DTS_ZOOKEEPER"]
    server, _, root = hosts.partition("/")
    node = f"/{root}/{GROUP}/agent-1"
    with closing(ZooKeeperRegistry(hosts, 120, SystemClock())) as registry, raw_client(server) as client:
        registry.register(GROUP, "agent-1", {"boot": "b1"})
        until(lambda: client.exists(node))
        for _ in range(2):
            client.delete(node)
            until(lambda: client.exists(node), what="the node to be back")
