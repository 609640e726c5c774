"""Leases: one boot at a time, for a limited time."""

import pytest
from redis import Redis

from common.store.keys import Keys
from common.store.leases import Leases
from dts_tools.lab.until import until


@pytest.fixture
def leases(redis: Redis, keys: Keys) -> Leases:
    return Leases(redis, keys)


def test_a_lease_names_its_holder_and_expires(leases: Leases, redis: Redis) -> None:
    assert leases.take("agent-1", "boot-1", 60, {"host": "here", "pid": 7})
    holder = redis.hgetall("agent:agent-1")
    assert holder | {"boot": "boot-1", "host": "here", "pid": "7"} == holder
    assert 0 < redis.pttl("agent:agent-1") <= 60_000
    assert leases.renew("agent-1", "boot-1", 0.05)
    until(lambda: leases.take("agent-1", "boot-2", 60, {}), what="the lease to expire")


def test_a_held_lease_can_not_be_taken_by_others(leases: Leases, redis: Redis) -> None:
    assert leases.take("agent-1", "boot-1", 60, {"host": "here"})
    assert not leases.take("agent-1", "boot-2", 60, {"host": "there"})
    assert not leases.renew("agent-1", "boot-2", 60)
    assert redis.hget("agent:agent-1", "host") == "here"


def test_taking_it_again_renews_it(leases: Leases, redis: Redis) -> None:
    assert leases.take("agent-1", "boot-1", 30, {})
    assert leases.take("agent-1", "boot-1", 60, {})
    assert redis.pttl("agent:agent-1") > 30_000


def test_only_the_holder_can_renew_a_lease(leases: Leases, redis: Redis) -> None:
    assert not leases.renew("agent-1", "boot-1", 60)
    assert redis.exists("agent:agent-1") == 0
    assert leases.take("agent-1", "boot-1", 30, {})
    assert leases.renew("agent-1", "boot-1", 60)
    assert redis.pttl("agent:agent-1") > 30_000


def test_only_the_holder_can_release_a_lease(leases: Leases) -> None:
    assert leases.take("agent-1", "boot-1", 60, {})
    leases.release("agent-1", "boot-2")
    assert not leases.take("agent-1", "boot-2", 60, {})
    leases.release("agent-1", "boot-1")
    leases.release("agent-1", "boot-1")
    assert leases.take("agent-1", "boot-2", 60, {})


def test_leases_of_different_agents_are_independent(leases: Leases) -> None:
    assert leases.take("agent-1", "boot-1", 60, {})
    assert leases.take("agent-2", "boot-2", 60, {})
    leases.release("agent-1", "boot-1")
    assert leases.renew("agent-2", "boot-2", 60)
