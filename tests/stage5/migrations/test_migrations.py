"""A store of an earlier format is converted once, whole, and whatever happens to the process meanwhile."""

import json
from collections.abc import Iterator
from itertools import count
from pathlib import Path
from typing import Any

import pytest
from redis import Redis

from common.domain.errors import Outdated, Unready
from common.features.upgrades.formats import FORMAT, UNNUMBERED, needs_migration, read_format
from common.features.upgrades.versions import FEATURES, NUMBERED_FORMAT, STAGE_5_FEATURES
from common.store.keys import Keys
from common.store.scripts import Scripts
from common.store.tasks import TaskStore
from stage5_ops.migrations.catalog import MIGRATIONS
from stage5_ops.migrations.lock_store import LOCK_SECONDS, MigrationLock
from stage5_ops.migrations.store.epoch_and_features import REMOVED_FEATURES
from tests.conftest import OwnRedis
from tests.stage5.automation.open_work.nights import DAY, MONDAY, Nights
from tests.stage5.hosting.backup.helpers import contents, driver_on, dts
from tests.support.clock import StoreClock
from tests.support.migrations import migrate
from tests.support.mistakes import by_older_release

ABOVE_ALL_EPOCHS = "9" * 19


class Killed(BaseException):
    pass


def fill_like_an_earlier_release(redis: Redis) -> TaskStore:
    """Store something for each migration."""
    nights = Nights(redis)
    nights.nightly("pay", params=DAY)
    nights.put_job({"jobId": "push", "task": {"content": "x"}})
    nights.put_job({"jobId": "release", "workflow": {"tasks": {"push": {"job": "push"}}}, "approval": {}})
    with by_older_release():
        nights.put_job({"jobId": "imported", "task": {"content": "cd; /opt/backup"}})
    for job_id in ("pay", "push", "release"):
        redis.hdel(f"job:{job_id}", "trusted")
    redis.delete(*redis.keys("work:*"), *redis.keys("works:*"), "scheduler:epoch", "store:format")
    failure = {"params": json.dumps({"day": MONDAY}), "schedule": "pay", "reason": "missed", "kind": "job"}
    failure |= dict.fromkeys(["plannedAt", "createdAt", "failedAt", "since"], f"{MONDAY}T02:00:00.000Z")
    redis.hset("work:pay", "undone:d1", json.dumps(failure))
    redis.zadd("work:pay:undone", {"d1": 1})
    redis.zadd("works:undone", {"pay": 1})
    redis.mset({"leader:epoch": ABOVE_ALL_EPOCHS, "leader:epoch:current": "42"})
    redis.sadd("features:used", "notify-0.3", "releases")
    for name, due_at in (("due", 1), ("due:0.3", 2), ("due:0.6", 3)):
        redis.zadd(f"notifications:{name}", {f"message-{due_at}": due_at})
    return nights.store


def assert_is_migrated(redis: Redis) -> None:
    assert redis.hgetall("store:format") == {"number": str(FORMAT)}
    assert (redis.get("scheduler:epoch"), redis.keys("leader:*")) == ("42", [])
    assert {NUMBERED_FORMAT, "steps", "jobs"} <= redis.smembers("features:used") <= FEATURES | STAGE_5_FEATURES
    assert redis.keys("notifications:due*") == ["notifications:due"]
    assert redis.zrange("notifications:due", 0, -1) == ["message-1", "message-2", "message-3"]
    trusted = [job_id for job_id in ("pay", "push", "release") if redis.hget(f"job:{job_id}", "trusted") != ""]
    assert trusted == ["push", "release"]
    assert redis.hget("job:push", "trusted") == redis.hget("job:push", "digest")
    assert redis.hkeys("works:dated") == ["pay"]
    assert [json.loads(record)["day"] for record in redis.hvals("work:pay:records")] == [MONDAY]
    assert not redis.exists("work:pay:undone", "works:undone")
    assert not redis.hexists("work:pay", "undone:d1")
    assert "#!/bin/sh" in str(redis.hget("job:imported", "spec"))


def test_the_list_leads_to_the_format() -> None:
    formats = [migration.format for migration in MIGRATIONS]
    assert formats == [number for number in range(UNNUMBERED + 1, FORMAT + 1) if number != 6]
    assert (FEATURES | STAGE_5_FEATURES).isdisjoint(REMOVED_FEATURES)


def test_a_store_with_only_plain_tasks_gets_the_number_without_a_migration(redis: Redis) -> None:
    driver_on(redis).running(task_id="plain")
    assert not needs_migration(redis, Keys())
    assert (read_format(redis, Keys()), redis.smembers("features:used")) == (FORMAT, {NUMBERED_FORMAT})


@pytest.mark.parametrize("key", ["leader:epoch", "features:used", "schedules:next", "restore:hold"])
def test_other_data_without_a_number_needs_the_migrations(redis: Redis, key: str) -> None:
    redis.set(key, "1")
    assert needs_migration(redis, Keys())
    assert redis.keys() == [key]


def test_the_store_of_a_newer_release_is_refused_and_unchanged(own_redis: OwnRedis) -> None:
    server = own_redis()
    redis = server.client()
    redis.hset("store:format", "number", FORMAT + 1)
    with pytest.raises(Outdated, match=f"the store has format {FORMAT + 1}.*A newer release has used it"):
        needs_migration(redis, Keys())
    assert "A newer release has used it" in dts("submit", "true", "--redis-url", server.url, code=2)
    assert redis.keys() == ["store:format"]


def test_an_earlier_store_is_migrated_once_and_shows_each_step(redis: Redis) -> None:
    store = fill_like_an_earlier_release(redis)
    lines = migrate(store)
    assert_is_migrated(redis)
    expected = {f"migrating to format {migration.format} of {FORMAT}" for migration in MIGRATIONS}
    assert {line.partition(":")[0] for line in lines} == expected
    assert migrate(store) == []


def test_repeating_all_migrations_changes_nothing(redis: Redis) -> None:
    store = fill_like_an_earlier_release(redis)
    migrate(store)
    before = contents(redis)
    redis.delete("store:format")
    migrate(store)
    assert contents(redis) == before


def test_a_migration_that_dies_after_any_script_continues(redis: Redis, monkeypatch: pytest.MonkeyPatch) -> None:
    real_call = Scripts.call
    calls_left: Iterator[int] = iter(())

    def call(*args: Any, **kwargs: Any) -> Any:
        answer = real_call(*args, **kwargs)
        if next(calls_left, None) == 0:
            raise Killed
        return answer

    monkeypatch.setattr(Scripts, "call", call)
    for survived in count():
        redis.flushdb()
        store = fill_like_an_earlier_release(redis)
        calls_left = iter(range(survived, -1, -1))
        try:
            migrate(store)
            break
        except Killed:
            redis.delete("store:migration")
        is_untouched = redis.exists("leader:epoch") and not redis.exists("store:format")
        assert is_untouched or redis.sismember("features:used", NUMBERED_FORMAT), "0.25.0 would start on this store"
        migrate(store)
        assert_is_migrated(redis)
    assert survived > 2 * len(MIGRATIONS)


def test_a_full_store_is_migrated(own_redis: OwnRedis) -> None:
    redis = own_redis().client()
    store = fill_like_an_earlier_release(redis)
    redis.config_set("maxmemory", 1)
    migrate(store)
    assert_is_migrated(redis)


@pytest.mark.parametrize(("first", "second", "epoch"), [("7", None, "7"), (ABOVE_ALL_EPOCHS, None, None)])
def test_the_epoch_is_found_without_features_and_during_a_hold(
    redis: Redis, first: str, second: None, epoch: str | None
) -> None:
    redis.set("leader:epoch", first)
    migrate(TaskStore(redis))
    assert (redis.get("scheduler:epoch"), redis.get("leader:epoch:current")) == (epoch, second)


def test_one_process_migrates_and_a_frozen_one_records_nothing(redis: Redis, clock: StoreClock) -> None:
    store = fill_like_an_earlier_release(redis)
    with MigrationLock(store) as frozen:
        with pytest.raises(Unready, match="another process is migrating"):
            migrate(store)
        clock.advance(LOCK_SECONDS + 1)
        migrate(store)
        with pytest.raises(Unready):
            frozen.record_format(3)
    assert_is_migrated(redis)


def test_a_backup_of_an_earlier_store_is_whole_and_is_migrated_by_its_restore(
    own_redis: OwnRedis, tmp_path: Path
) -> None:
    source, target, file = own_redis(), own_redis(), tmp_path / "old.backup"
    fill_like_an_earlier_release(source.client())
    dts("backup", file, "--redis-url", source.url)
    assert b"dts-backup 1 " in file.read_bytes(), "the earlier release must be able to restore it"
    dts("restore", file, "--redis-url", target.url)
    # A restored system may hold its elections elsewhere, so its epochs begin again.
    assert target.client().set("scheduler:epoch", "42", get=True) == "0"
    assert_is_migrated(target.client())


def test_a_backup_of_a_newer_store_is_refused_before_anything_is_written(own_redis: OwnRedis, tmp_path: Path) -> None:
    source, target, file = own_redis(), own_redis(), tmp_path / "new.backup"
    source.client().hset("store:format", "number", FORMAT + 1)
    dts("backup", file, "--redis-url", source.url)
    assert b"dts-backup 4 " in file.read_bytes()
    assert f"has a store of format {FORMAT + 1}" in dts("restore", file, "--redis-url", target.url, code=1)
    assert target.client().keys() == []


def test_the_hold_of_an_earlier_release_ends_only_after_the_migration(own_redis: OwnRedis) -> None:
    server = own_redis()
    server.client().hset("restore:hold", mapping={"since": "2026-01-01T00:00:00.000Z", "backupAt": ""})
    assert "is not migrated yet" in dts("resume", "--redis-url", server.url, code=4)
    migrate(TaskStore(server.client()))
    assert "Resumed" in dts("resume", "--redis-url", server.url)
