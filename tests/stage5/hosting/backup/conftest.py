"""Servers that send snapshots at once, and commands without settings from outside."""

import os
from pathlib import Path

import pytest

from tests.conftest import OwnRedis
from tests.support.servers import RedisProcess

NO_SYNC_DELAY = ("--repl-diskless-sync-delay", "0")


@pytest.fixture(autouse=True)
def _own_folder(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    for name in [name for name in os.environ if name.startswith("DTS_")]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("DTS_HOME", str(tmp_path / "home"))
    monkeypatch.setattr("stage5_ops.base.data_directory.default_path", lambda: tmp_path / "default")


@pytest.fixture
def source(own_redis: OwnRedis) -> RedisProcess:
    """The server to back up."""
    return own_redis(*NO_SYNC_DELAY)


@pytest.fixture
def target(own_redis: OwnRedis) -> RedisProcess:
    """An empty server."""
    return own_redis(*NO_SYNC_DELAY)


@pytest.fixture
def file(tmp_path: Path) -> Path:
    """The place for a backup, in a folder of its own."""
    (tmp_path / "backups").mkdir()
    return tmp_path / "backups" / "dts.backup"
