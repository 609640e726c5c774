"""A registry with a thousand members. The cost of a change depends only on the change."""

import json
from collections.abc import Callable, Mapping
from typing import Any

import pytest
from kazoo.client import KazooClient
from redis import Redis

from common.contracts import MemberInfo
from common.registries.zookeeper.registry import ZooKeeperRegistry
from dts_tools.lab.until import until
from dts_tools.testing.contracts.observers import GROUP, WatchRecorder, boots
from tests.common.registries.registry_server import LONG_SESSION, RegistryServer, raw_client
from tests.support.servers import USUAL, RedisProcess

pytestmark = pytest.mark.long

MANY = 1000


def info(number: int) -> MemberInfo:
    return {"boot": f"b{number}", "slots": 8, "host": "host-1", "pid": number, "labels": {"zone": "a"}}


THOUSAND: Mapping[str, MemberInfo] = {f"agent-{number}": info(number) for number in range(MANY)}


def fill_zookeeper(client: KazooClient, root: str) -> None:
    client.ensure_path(f"{root}/{GROUP}")
    made = [
        client.create_async(f"{root}/{GROUP}/{member}", json.dumps(said).encode(), ephemeral=True)
        for member, said in THOUSAND.items()
    ]
    for one in made:
        one.get()


def fill_redis(redis: Redis) -> None:
    redis.hset(f"registry:{GROUP}:info", mapping={member: json.dumps(said) for member, said in THOUSAND.items()})
    redis.zadd(f"registry:{GROUP}", dict.fromkeys(THOUSAND, 9_999_999_999_999))


def changes_are_reported(backend: RegistryServer, seen: WatchRecorder) -> None:
    """One member joins, one is replaced and one leaves. Each change is reported with all members."""
    registry = backend.handle(LONG_SESSION)
    all_boots = {member: said["boot"] for member, said in THOUSAND.items()}
    registry.register(GROUP, "agent-late", {"boot": "late"})
    until(lambda: seen.told[-1] == {**all_boots, "agent-late": "late"})
    registry.register(GROUP, "agent-7", {"boot": "new"})
    until(lambda: seen.told[-1] == {**all_boots, "agent-late": "late", "agent-7": "new"})
    registry.close()
    until(lambda: seen.told[-1] == {member: boot for member, boot in all_boots.items() if member != "agent-7"})


def test_a_thousand_in_zookeeper(in_zookeeper: RegistryServer, monkeypatch: pytest.MonkeyPatch) -> None:
    hosts, _, chroot = in_zookeeper.settings["DTS_ZOOKEEPER"].partition("/")
    registry, seen, read = in_zookeeper.handle(LONG_SESSION), WatchRecorder(), []
    assert isinstance(registry, ZooKeeperRegistry)
    zk = registry._link.zk
    get = zk.get_async

    def counted(path: str, **options: Any) -> Any:
        read.append(path)
        return get(path, **options)

    with raw_client(hosts) as client:
        fill_zookeeper(client, f"/{chroot}")
        assert registry.members(GROUP) == THOUSAND
        registry.watch(GROUP, seen)
        until(lambda: seen.told and len(seen.told[-1]) == MANY)
        monkeypatch.setattr(zk, "get_async", counted)
        changes_are_reported(in_zookeeper, seen)
        assert 0 < len(read) < 20


def test_a_thousand_in_redis(in_redis: RegistryServer, redis_of: Callable[[str], RedisProcess]) -> None:
    registry, seen = in_redis.handle(LONG_SESSION), WatchRecorder()
    fill_redis(redis_of(USUAL).client())
    assert registry.members(GROUP) == THOUSAND
    registry.watch(GROUP, seen)
    until(lambda: seen.told and boots(registry) == seen.told[-1])
    changes_are_reported(in_redis, seen)
