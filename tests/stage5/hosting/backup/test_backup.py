"""`dts backup` writes everything of dts, from every kind of installation, and nothing else."""

import re
import shlex
import zipfile
from pathlib import Path

import pytest

from common.redis_client.connect import connect
from common.store.keys import Keys
from common.store.tasks import TaskStore
from dts_tools.lab.profile import Profile
from dts_tools.lab.servers.redis import redis_binary
from stage5_ops.access.tokens.keys import TokenKeys
from stage5_ops.base.data_directory import DataDirectory
from stage5_ops.hosting.backup.errors import BackupError, TargetInUse
from stage5_ops.hosting.backup.saving import save
from stage5_ops.hosting.backup.store import paused, snapshot
from tests.conftest import OwnRedis
from tests.stage5.hosting.backup.conftest import NO_SYNC_DELAY
from tests.stage5.hosting.backup.helpers import HOSTED, assert_same_data, driver_on, dts, dts_json, fill, working
from tests.support.doc_pages import ROOT
from tests.support.sentinels import sentinel_group
from tests.support.servers import REAL, RedisProcess


@pytest.mark.long
@pytest.mark.parametrize("direction", ["Redis to Valkey", "Valkey to Redis"])
def test_all_data_moves_between_the_embedded_server_and_redis(
    direction: str, source: RedisProcess, file: Path, tmp_path: Path
) -> None:
    directory = DataDirectory(tmp_path / "data")
    places = [("--redis-url", source.url), ("--data", directory.path)]
    origin, destination = places if direction == "Redis to Valkey" else reversed(places)
    with directory.store(create=True) as settings, connect(settings.redis_url) as valkey:
        assert "valkey_version" in valkey.info()
        fill(source.client() if origin is places[0] else valkey)
    assert dts_json("backup", file, *origin)["snapshot"]
    dts("restore", file, *destination)
    with directory.store() as settings, connect(settings.redis_url) as valkey:
        assert_same_data(*((source.client(), valkey) if origin is places[0] else (valkey, source.client())))
    assert (file.stat().st_mode & 0o777, list(file.parent.iterdir())) == (0o600, [file])


@pytest.mark.long
@pytest.mark.parametrize("namespace", ["", "prod:", "{dts}:"])
def test_other_namespaces_databases_and_programs_are_left_out(
    namespace: str, source: RedisProcess, target: RedisProcess, file: Path
) -> None:
    url = source.url.replace("/0", "/3")
    driver_on(source.client(), namespace).submit("secret-of-database-0")
    with connect(url) as redis:
        for other in {"", "prod:", "prod:eu:", "{dts}:"} - {namespace}:
            driver_on(redis, other).submit("secret-of-others")
        redis.set(f"{namespace}session:1", "secret-of-a-program")
        driver_on(redis, namespace).submit("ours")
    assert "of other programs, namespaces" in dts("backup", file, "--redis-url", url, namespace=namespace)
    with zipfile.ZipFile(file) as archive:
        assert b"secret-of" not in archive.read("store.jsonl")
    driver_on(target.client(), "neighbour:").submit("theirs")
    dts("restore", file, "--redis-url", target.url, namespace="new:")
    assert [task.task_id for task in TaskStore(target.client(), Keys("new:")).page().tasks] == ["ours"]
    assert TaskStore(target.client(), Keys("neighbour:")).get("theirs")


@pytest.mark.long
def test_a_restore_brings_back_no_login_link(source: RedisProcess, target: RedisProcess, file: Path) -> None:
    links = TokenKeys(Keys("")).links
    driver_on(source.client(), "").submit()
    source.client().hset(links, "sales", "{}")
    dts("backup", file, "--redis-url", source.url)
    dts("restore", file, "--redis-url", target.url)
    assert not target.client().exists(links)


def test_a_wrong_namespace_gives_no_empty_backup(source: RedisProcess, file: Path) -> None:
    driver_on(source.client(), "prod:").submit()
    assert "Check DTS_NAMESPACE" in dts("backup", file, "--redis-url", source.url, code=2)
    assert list(file.parent.iterdir()) == []


@pytest.mark.long
@pytest.mark.parametrize("own_redis", [REAL, "embedded"], indirect=True)
def test_the_documented_user_can_back_up_restore_and_resume(
    source: RedisProcess, target: RedisProcess, file: Path
) -> None:
    (rule,) = re.findall(r"^ACL SETUSER dts on .*\+sync.*", (ROOT / "docs" / "security.md").read_text(), re.MULTILINE)
    words = shlex.split(rule.replace("${PASSWORD:?}", "s3cret").replace("~*", "~prod:*").replace("&*", "&prod:*"))
    for server in (source, target):
        server.client().execute_command(*words)  # type: ignore[no-untyped-call]
    old, new = (server.url.replace("//", "//dts:s3cret@") for server in (source, target))
    driver_on(source.client(), "prod:").running(task_id="t")
    saved = dts_json("backup", file, "--redis-url", old, namespace="prod:")
    assert (saved["snapshot"], saved["source"]) == (True, f"{source.url} (namespace prod:)")
    assert "s3cret" not in dts("restore", file, "--redis-url", new, namespace="prod:")
    assert dts_json("resume", "--redis-url", new, namespace="prod:")["resumed"]


@pytest.mark.needs("redis-server")
@pytest.mark.long
def test_sentinels_lead_to_the_master_and_its_replica_gets_the_restore(file: Path, tmp_path: Path) -> None:
    with sentinel_group(redis_binary(Profile.REAL), tmp_path, *NO_SYNC_DELAY) as group:
        driver_on(group.master().client()).submit("t")
        assert dts_json("backup", file, "--redis-url", group.url)["snapshot"]
        dts("restore", file, "--redis-url", f"{group.url}?replicas=1", namespace="copy:")
        assert group.other(group.master()).client().exists("copy:task:t")


@pytest.mark.long
def test_a_server_that_writes_its_snapshot_to_disk_first_can_be_backed_up(own_redis: OwnRedis, file: Path) -> None:
    source = own_redis("--repl-diskless-sync", "no")
    driver_on(source.client()).submit()
    saved = dts_json("backup", file, "--redis-url", source.url)
    assert (saved["snapshot"], saved["tasks"]) == (True, 1)


@pytest.mark.parametrize("own_redis", [REAL, "embedded"], indirect=True)
@pytest.mark.long
def test_a_redis_without_sync_is_copied_in_one_step(own_redis: OwnRedis, target: RedisProcess, file: Path) -> None:
    url = own_redis(*HOSTED).url.replace("/0", "/3")
    with connect(url) as redis:
        fill(redis)
        assert "Check DTS_NAMESPACE" in dts("backup", file, "--redis-url", url, namespace="wrong:", code=2)
        assert "its other clients waited" in dts("backup", file, "--redis-url", url)
        dts("restore", file, "--redis-url", target.url)
        assert_same_data(redis, target.client())


@pytest.mark.long
def test_keys_of_every_type_are_copied_if_their_format_is_unknown(
    own_redis: OwnRedis, target: RedisProcess, file: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    source = own_redis(*HOSTED)
    fill(source.client())
    monkeypatch.setattr(paused, "_NEWEST_TYPE_OF_7_2", -1)
    dts("backup", file, "--redis-url", source.url)
    dts("restore", file, "--redis-url", target.url)
    assert_same_data(source.client(), target.client())


@pytest.mark.long
def test_a_large_redis_without_sync_is_not_paused(
    own_redis: OwnRedis, file: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    redis = own_redis(*HOSTED).client()
    driver_on(redis).submit()
    monkeypatch.setattr(paused, "MAX_KEYS", 1)
    with pytest.raises(BackupError, match=r"too large to copy in one step.*Export a snapshot") as raised:
        save(TaskStore(redis), file, lambda _: redis.hincrby("reports:refused", "SAME"))
    assert "+sync" not in str(raised.value)


@pytest.mark.long
def test_a_copy_that_takes_too_long_is_ended(own_redis: OwnRedis, monkeypatch: pytest.MonkeyPatch) -> None:
    redis = own_redis("--busy-reply-threshold", "10").client()
    monkeypatch.setattr(paused, "SCRIPT", "while true do end")
    monkeypatch.setattr(paused, "KILL_AFTER", 0.1)
    with pytest.raises(BackupError, match="killed"):
        paused.dump_in_one_step(redis, "*")
    assert redis.ping()


@pytest.mark.long
def test_a_redis_without_snapshots_is_read_only_while_nothing_changes(
    source: RedisProcess, target: RedisProcess, file: Path
) -> None:
    redis = source.client()
    fill(redis)
    redis.execute_command("ACL", "SETUSER", "default", "-sync", "-dump")  # type: ignore[no-untyped-call]
    with pytest.raises(BackupError, match=r"needs \+sync \+replconf.*Or stop everything that writes"):
        save(TaskStore(redis), file, lambda _: redis.hincrby("reports:refused", "SAME"))
    assert list(file.parent.iterdir()) == []
    assert "only because nothing changed" in dts("backup", file, "--redis-url", source.url)
    dts("restore", file, "--redis-url", target.url)
    assert_same_data(redis, target.client())


@pytest.mark.needs("redis-server")
@pytest.mark.parametrize("own_redis", ["embedded"], indirect=True)
def test_a_snapshot_that_no_local_server_reads_is_explained(
    source: RedisProcess, file: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    redis = source.client()
    driver_on(redis).submit()
    # Only Redis 7.0 is left, which can't read the format of Valkey 9.
    monkeypatch.setattr(snapshot, "wheel_binary", lambda: None)
    monkeypatch.setattr(paused, "MAX_KEYS", 1)
    with pytest.raises(BackupError, match=r"can read the snapshot \(redis-server .*Put a redis-server on PATH"):
        save(TaskStore(redis), file, lambda _: redis.hincrby("reports:refused", "SAME"))


def test_a_file_is_replaced_only_with_force(source: RedisProcess, file: Path) -> None:
    file.write_text("yesterday")
    assert "replace it with --force" in dts("backup", file, "--redis-url", source.url, code=4)
    assert file.read_text() == "yesterday"
    dts("backup", file, "--redis-url", source.url, "--force")
    assert "is intact" in dts("restore", file, "--check")


def test_a_file_that_appears_during_the_backup_is_kept(source: RedisProcess, file: Path) -> None:
    with pytest.raises(TargetInUse):
        save(TaskStore(source.client()), file, lambda _: file.write_text("another backup"))
    assert [one.read_text() for one in file.parent.iterdir()] == ["another backup"]


@pytest.mark.long
def test_a_failed_backup_keeps_the_old_file(source: RedisProcess, file: Path) -> None:
    file.write_text("yesterday")
    source.kill()
    dts("backup", file, "--redis-url", source.url, "--force", code=5)
    assert [one.read_text() for one in file.parent.iterdir()] == ["yesterday"]


def test_wrong_usage_names_the_way_out(source: RedisProcess, file: Path) -> None:
    there = ("--redis-url", source.url)
    assert "--data DIR, or set DTS_REDIS_URL" in dts("backup", file, code=2)
    assert "not a data directory" in dts("backup", file, "--data", file.parent / "missing", code=2)
    assert "can't be combined" in dts("backup", file, "--data", file.parent, *there, code=2)
    assert "Name a new file" in dts("backup", file.parent, *there, "--force", code=2)
    assert "No such file or directory. Choose another path" in dts("backup", file / "below", *there, code=2)
    assert "name a file" in dts("backup", "-", *there, code=2)
    assert list(file.parent.iterdir()) == []


def test_secret_keys_are_left_out_only_if_asked_for(file: Path, tmp_path: Path) -> None:
    old, new = DataDirectory(tmp_path / "old"), DataDirectory(tmp_path / "new")
    old.create()
    old.keys.mkdir()
    (old.keys / "rpc-secret").write_text("s3cret")
    printed = dts("backup", file, "--data", old.path, "--without-keys")
    assert "are left out" in printed
    assert "must join again" in printed
    with zipfile.ZipFile(file) as archive:
        assert archive.namelist() == ["store.jsonl", "manifest.json"]
    assert "contains the secret keys" in dts("backup", file, "--data", old.path, "--force")
    dts("restore", file, "--data", new.path)
    secret = new.keys / "rpc-secret"
    assert (secret.read_text(), secret.stat().st_mode & 0o777) == ("s3cret", 0o600)
    (old.keys / "rpc-secret").write_text("newer")
    assert "has other keys" in dts("restore", file, "--data", old.path, code=4)
    assert (old.keys / "rpc-secret").read_text() == "newer"


@pytest.mark.long
@pytest.mark.parametrize("options", [NO_SYNC_DELAY, HOSTED], ids=["with SYNC", "without SYNC"])
def test_a_backup_is_of_one_moment(options: list[str], own_redis: OwnRedis, target: RedisProcess, file: Path) -> None:
    source = own_redis(*options)
    with working(source.client()) as store:
        saved = dts_json("backup", file, "--redis-url", source.url)
    restored = dts_json("restore", file, "--redis-url", target.url)
    hashes = [key for key in target.client().scan_iter("task:*") if key.count(":") == 1]
    assert saved["tasks"] == sum(restored["counts"].values()) == len(hashes) < sum(store.counts().values())
    dts("doctor", "--history", "--redis-url", target.url)
