"""A running `dts server` is backed up, and goes on in another directory."""

from pathlib import Path

import pytest

from dts_client import Client
from stage5_ops.base.target import directory_target
from stage5_ops.hosting.backup.store.hold import HoldControl
from tests.stage5.hosting.server.running import ServerProcess

pytestmark = pytest.mark.long


def test_schedules_history_and_tokens_are_there_and_nothing_starts_until_the_resume(file: Path, tmp_path: Path) -> None:
    with ServerProcess(tmp_path / "old") as old, ServerProcess(tmp_path / "new") as new:
        old.start()
        old.succeeds("login", old.url, "--token-file", old.data / "admin-token")
        old.succeeds("schedule", "add", "hello", "--every", "1h", "echo hello")
        old.succeeds("submit", "--task-id", "before", "--wait", "echo before")
        old.succeeds("backup", file, "--data", old.data)
        assert "Run numbers continue from the backup" in new.succeeds("restore", file, "--data", new.data)
        new.start()
        assert f"dts server resume --data {new.data}" in new.log + new.errors
        new.succeeds("login", new.url, "--token-file", old.data / "admin-token")
        assert "hello" in new.succeeds("schedule", "list")
        with new.client() as client:
            assert client.schedule("hello")
        assert new.succeeds("logs", "before") == "before\n"
        assert "until `dts server resume`" in new.succeeds("submit", "--task-id", "after", "true")
        assert "until `dts server resume`" in new.succeeds("get", "after", "--explain")
        new.succeeds("server", "resume", "--data", new.data)
        with Client(new.url, old.token) as client:
            assert client.wait("after", timeout=60).status == "SUCCESS"


def test_a_server_refuses_an_unfinished_restore(tmp_path: Path) -> None:
    with ServerProcess(tmp_path / "home") as server:
        with directory_target(server.data, create=True) as target:
            HoldControl(target.store).begin_restore("interrupted", "")
        assert "Run `dts restore` again" in server.refused()
