"""The key file: encryption, its loss, and rotation."""

import json
from pathlib import Path
from typing import Any

import pytest
from redis import Redis

from common.domain.errors import BadSetting, Unanswered
from common.store.tasks import TaskStore
from stage5_ops.access.secrets import rotation
from stage5_ops.access.secrets.key_file import add_keys, read_keys
from stage5_ops.access.secrets.server import ensure_key_file
from stage5_ops.access.secrets.store import KeyIds, SecretError, SecretStore
from tests.stage5.access.secrets.conftest import VALUE, Manager, key_file


def keys_in_use(backend: Manager) -> set[str]:
    return {one.record.key for one in SecretStore(backend.store).all()}


def rotate(backend: Manager, key: str = "") -> dict[str, Any]:
    return backend.secrets.rotate_secret_key(key, "me")


def test_a_value_can_only_be_opened_under_its_name_and_version(backend: Manager) -> None:
    backend.put("db")
    stored = json.loads(str(backend.redis.hget("secrets", "db")))
    backend.redis.hset("secrets", mapping={"copy": json.dumps(stored), "db": json.dumps(stored | {"version": 2})})
    for name in ("copy", "db"):
        with pytest.raises(SecretError, match=f"the secret {name} was changed by another program"):
            backend.value(name)


def test_without_a_key_file_nothing_is_stored(redis: Redis) -> None:
    with pytest.raises(SecretError, match=r"dts secret new-key FILE.*DTS_SECRET_KEYS"):
        Manager(redis, None).put("db")
    assert not redis.exists("secrets", "features:used")


def test_a_key_file_is_private_and_a_damaged_one_is_neither_quoted_nor_replaced(tmp_path: Path) -> None:
    path = key_file(tmp_path / "keys")
    assert path.stat().st_mode & 0o777 == 0o600
    path.write_text(damaged := path.read_text()[:-5])
    with pytest.raises(BadSetting, match=r"^line 2 of \S+ is not a key for secrets; put back a copy of the file$"):
        key_file(path)
    assert path.read_text() == damaged


def test_a_lost_key_file_fails_only_tasks_with_secrets_until_they_are_set_again_or_it_is_found(
    backend: Manager,
) -> None:
    for name in ("a", "b"):
        backend.put(name)
    lost = backend.file.read_text()
    backend.file.unlink()
    assert backend.start(backend.submit("plain"))
    assert backend.start(backend.submit("t", secrets={"A": "a"})) is None
    assert "the secret a can't be decrypted: the task-manager m1 has no keys" in backend.error("t")

    key_file(backend.file)
    backend.put("a", "another-value")
    assert backend.value("a") == "another-value"
    assert [one["keyMissingOn"] for one in backend.secrets.list_secrets()["secrets"]] == [[], ["m1"]]
    with pytest.raises(SecretError, match=r"its key \w+ is not in the key file .* dts secret set b"):
        backend.value("b")
    assert rotate(backend)["unreadable"] == ["b"]

    backend.file.write_text(backend.file.read_text() + lost)
    assert backend.value("b") == VALUE


def test_a_manager_with_another_file_stores_nothing(backend: Manager, tmp_path: Path) -> None:
    backend.put("db")
    with pytest.raises(SecretError, match=r"the task-manager m2 lacks the key .* copy the key file from m1"):
        Manager(backend.redis, key_file(tmp_path / "other"), "m2").put("new")


def test_a_rotation_changes_only_the_key_and_old_backups_stay_readable(backend: Manager) -> None:
    before = backend.put("db")
    old, backup = keys_in_use(backend), str(backend.redis.hget("secrets", "db"))
    state = rotate(backend)
    assert (state["state"], {state["key"]}) == ("done", keys_in_use(backend))
    assert keys_in_use(backend) != old
    (listed,) = backend.secrets.list_secrets()["secrets"]
    assert (listed["version"], listed["updatedAt"], backend.value("db")) == (1, before["updatedAt"], VALUE)
    backend.redis.hset("secrets", "db", backup)
    assert backend.value("db") == VALUE


def test_a_rotation_waits_until_every_manager_has_the_key(backend: Manager, tmp_path: Path) -> None:
    backend.put("db")
    add_keys(tmp_path / "copy", lambda _: read_keys(backend.file))
    other = Manager(backend.redis, tmp_path / "copy", "m2")
    state = rotate(backend)
    assert (state["state"], state["have"], state["lack"]) == ("waiting", ["m1"], ["m2"])
    assert rotate(other) == state
    backend.put("meanwhile")
    assert other.value("meanwhile") == other.value("db") == VALUE

    add_keys(other.file, lambda _: read_keys(backend.file))
    assert rotate(other)["state"] == rotate(backend, state["key"])["state"] == "done"
    assert keys_in_use(backend) == {state["key"]}
    assert len(read_keys(backend.file)) == len(read_keys(other.file)) == 2


def test_a_rotation_uses_a_key_that_was_added_by_hand(backend: Manager) -> None:
    backend.put("db")
    added = read_keys(key_file(backend.file))[-1]
    assert rotate(backend)["key"] == added.id


@pytest.mark.parametrize("done", [False, True], ids=["before", "after"])
@pytest.mark.parametrize("step", range(1, 6))
def test_a_rotation_that_is_interrupted_at_any_write_loses_nothing_and_goes_on(
    backend: Manager, monkeypatch: pytest.MonkeyPatch, step: int, done: bool
) -> None:
    for name in "ab":
        backend.put(name)
    old, writes = keys_in_use(backend), iter(range(1, 99))

    def interrupted(write: Any) -> Any:
        def call(*given: Any) -> Any:
            now = next(writes) == step
            result = write(*given) if done or not now else None
            if now:
                raise Unanswered("killed")
            return result

        return call

    with monkeypatch.context() as patch:
        for name in ("swap", "swap_key_ids"):
            patch.setattr(SecretStore, name, interrupted(getattr(SecretStore, name)))
        with pytest.raises(Unanswered):
            rotate(backend)
    assert backend.value("a") == backend.value("b") == VALUE
    state = rotate(backend)
    assert (state["state"], keys_in_use(backend)) == ("done", {state["key"]})
    assert keys_in_use(backend) != old
    # Only a rotation that had ended is followed by another.
    assert len(read_keys(backend.file)) == (3 if (step, done) == (5, True) else 2)


def test_many_secrets_take_several_calls(backend: Manager, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(rotation, "BATCH", 1)
    for name in "ab":
        backend.put(name)
    state = rotate(backend)
    assert (state["state"], rotate(backend, state["key"])["state"]) == ("encrypting", "done")


def test_a_value_that_was_encrypted_before_a_rotation_is_not_stored_after_it(backend: Manager) -> None:
    backend.put("db")
    secrets, key = SecretStore(backend.store), backend.keyring.current()
    rotate(backend)
    read = secrets.read(["db"])["db"]
    late = read.record.model_copy(update={"key": key.id, "sealed": key.seal("db", 1, "late")})
    assert secrets.swap(read, late) == "CONFLICT"


def test_only_the_first_server_of_a_store_makes_a_key(backend: Manager, tmp_path: Path) -> None:
    for name in ("first", "second"):
        ensure_key_file(tmp_path / name, backend.store, alone=False)
    assert SecretStore(backend.store).key_ids().current == read_keys(tmp_path / "first")[0].id
    assert not (tmp_path / "second").exists()


def test_a_manager_does_not_replace_a_key_that_it_has_not_seen(redis: Redis) -> None:
    secrets = SecretStore(TaskStore(redis))
    seen = secrets.key_ids()
    assert secrets.swap_key_ids(seen, KeyIds("first", ""))
    assert not secrets.swap_key_ids(seen, KeyIds("second", ""))
    assert secrets.key_ids() == KeyIds("first", "")
