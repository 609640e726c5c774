"""Task-managers with key files, and their API, in this process."""

import json
from pathlib import Path
from typing import Any

import pytest
from redis import Redis

from common.clock import SystemClock
from common.domain.attempt import Attempt
from common.domain.ids import IdGenerator
from common.domain.task import Submission, Task
from common.features.upgrades.versions import FEATURES, STAGE_5_FEATURES
from common.service.store_service import StoreService
from common.store.assign import Assignment
from common.store.leases import Leases
from stage5_ops.access.secrets.key_file import add_keys, new_key
from stage5_ops.access.secrets.keyring import Keyring
from stage5_ops.access.secrets.models import SecretChange
from stage5_ops.access.secrets.operations import StoreSecrets
from stage5_ops.access.secrets.vault import Vault
from stage5_ops.automation.descendants.gate import TokenGate
from tests.stage4.api.conftest import ApiBackend, api, make_api

__all__ = ["api", "make_api"]

VALUE, BOOT = "correct-horse-battery", "boot-1"


def key_file(path: Path) -> Path:
    """Add a key to a file."""
    add_keys(path, lambda found: [new_key(found)])
    return path


def add_keyring(store: Any, keys: Path | None, name: str = "m1") -> Keyring:
    """Make a store that of a task-manager of stage 5."""
    keyring = Keyring(store, keys, name)
    store.secret_gate = TokenGate(store, keyring)
    store.announce("scheduler s1", [*STAGE_5_FEATURES, *FEATURES], 600)
    keyring.step()
    return keyring


class Manager(ApiBackend):
    """A task-manager. Several can share one Redis."""

    def __init__(self, redis: Redis, keys: Path | None, name: str = "m1") -> None:
        super().__init__(redis)
        self.keyring, self.file = add_keyring(self.store, keys, name), keys or Path()
        self.service = StoreService(self.store, IdGenerator(SystemClock()))
        self.secrets = StoreSecrets.on(self.service)

    def put(self, name: str, value: str | None = VALUE, **access: Any) -> dict[str, Any]:
        change = SecretChange.of({"value": value} | (access or {"anyTask": True}))
        return self.secrets.put_secret(name, change, "api-1/admin") or {}

    def value(self, name: str) -> str:
        return Vault(self.store).reveal([name])[name]

    def submit(self, task_id: str, **fields: Any) -> str:
        self.service.submit_all([Submission.of(task_id=task_id, content="true", **fields)], "api-1")
        return task_id

    def assign(self, task_id: str, **labels: str) -> Attempt:
        Leases(self.redis, self.keys).take("db1", BOOT, 600, {"slots": 4, "labels": json.dumps(labels)})
        ((_, attempt),) = self.store.assign([Assignment(task_id, "db1", BOOT)], "leader", 1)
        return Attempt(task_id, attempt)

    def start(self, task_id: str, **labels: str) -> Task | None:
        """Return what the start gate gives to an agent with these labels."""
        return self.store.start([self.assign(task_id, **labels)], "db1", BOOT)[0][1]

    def error(self, task_id: str) -> str:
        """Return why a task has failed for good."""
        task = self.store.get(task_id)
        assert task
        assert task.status == "FAILED"
        assert task.result
        return task.result.error


@pytest.fixture
def backend(redis: Redis, tmp_path: Path) -> Manager:
    return Manager(redis, key_file(tmp_path / "keys"))
