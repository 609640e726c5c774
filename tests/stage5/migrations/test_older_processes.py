"""No store is migrated under a process of an earlier release."""

import json

import pytest
from redis import Redis

from common.clock import SystemClock
from common.domain.errors import BadSetting, Unready
from common.features.upgrades.formats import FORMAT, UNNUMBERED, read_format
from common.process.release import release
from common.registries.redis_lease import RedisLeaseRegistry
from common.settings import Settings
from common.store.keys import Keys
from common.store.leases import Leases
from common.store.tasks import TaskStore
from stage5_ops.migrations import older_processes
from stage5_ops.migrations.first_start import migrate
from stage5_ops.migrations.lock_store import MigrationLock
from tests.conftest import RedisServer

AN_HOUR = 3600


@pytest.fixture
def settings(redis_at: RedisServer, monkeypatch: pytest.MonkeyPatch) -> Settings:
    """Entries that last an hour count as renewed at once."""
    monkeypatch.setattr(older_processes, "EXPIRY_MARGIN", -2 * AN_HOUR)
    return Settings.load({}, redis_url=redis_at.url)


def announce_like_0_25(redis: Redis, process: str, seconds: float) -> None:
    expires = (TaskStore(redis).now() + seconds) * 1000
    redis.hset("features:processes", process, json.dumps({"expires": int(expires), "features": "jobs", "boot": "b"}))


def test_each_older_process_is_named_and_nothing_is_changed(redis: Redis, settings: Settings) -> None:
    announce_like_0_25(redis, "manager m1", AN_HOUR)
    announce_like_0_25(redis, "scheduler s1", AN_HOUR)
    Leases(redis, Keys()).take("a1", "boot", AN_HOUR, {"version": "0.25.0"})
    registry = RedisLeaseRegistry(redis, Keys(), AN_HOUR, SystemClock())
    registry.register("live-apis", "api-1", {"version": "0.25.0"})
    backups: list[TaskStore] = []
    with pytest.raises(BadSetting, match=r"are running: agent a1, api api-1, manager m1, scheduler s1\. Stop them"):
        migrate(settings, registry, backups.append)
    registry.close()
    assert (backups, redis.keys("store:*"), redis.keys("features:used")) == ([], [], [])


def test_joined_agents_and_stopped_or_new_processes_are_no_obstacle(redis: Redis, settings: Settings) -> None:
    announce_like_0_25(redis, "manager killed", -1)
    TaskStore(redis).announce("manager new", [], AN_HOUR)
    leases = Leases(redis, Keys())
    leases.take("joined", "boot", AN_HOUR, {"version": "0.25.0"})
    redis.hset("agent:joined", "joined", "1")
    leases.take("new", "boot", AN_HOUR, {"version": release()})
    leases.take("of-a-learner", "boot", AN_HOUR, {})
    migrate(settings)
    assert read_format(redis, Keys()) == FORMAT


def test_a_process_that_starts_during_the_backup_prevents_the_migration(redis: Redis, settings: Settings) -> None:
    with pytest.raises(BadSetting, match="manager late"):
        migrate(settings, None, lambda _: announce_like_0_25(redis, "manager late", AN_HOUR))
    assert redis.keys("store:*") == []


@pytest.mark.long
def test_the_migration_waits_for_the_entry_of_a_killed_process(redis: Redis, redis_at: RedisServer) -> None:
    announce_like_0_25(redis, "manager killed", 1)
    migrate(Settings.load({}, redis_url=redis_at.url))
    assert read_format(redis, Keys()) == FORMAT


def test_no_second_backup_replaces_the_one_from_before_an_interruption(redis: Redis, settings: Settings) -> None:
    with MigrationLock(TaskStore(redis)) as lock:
        lock.record_format(UNNUMBERED)
    backups: list[TaskStore] = []
    migrate(settings, None, backups.append)
    assert (backups, read_format(redis, Keys())) == ([], FORMAT)


def test_a_process_that_lacks_some_of_the_data_does_not_migrate(redis: Redis, settings: Settings) -> None:
    redis.set("archive:id", "elsewhere")
    with pytest.raises(Unready, match="together with its archive"):
        migrate(settings)
    redis.hset("restore:hold", "restoring", "interrupted")
    with pytest.raises(BadSetting, match="a restore has not finished"):
        migrate(settings)
    assert redis.keys("store:*") == []
