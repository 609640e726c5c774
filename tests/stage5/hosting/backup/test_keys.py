"""A backup has the keys of its secrets. Without them it exits with 0 only if that was asked for."""

import json
import zipfile
from pathlib import Path
from typing import Any

import pytest

from dts_tools.lab.until import until
from stage5_ops.access.secrets.key_file import add_keys, new_key
from tests.conftest import OwnRedis
from tests.stage5.hosting.server.running import ServerProcess

pytestmark = pytest.mark.long

VALUE = "the password of the bank"


def start_with_secret(server: ServerProcess) -> None:
    with server.start("--no-agent").client() as client:
        client.put_secret("bank", VALUE, any_task=True)


def secret_after_restore(file: Path, home: Path) -> str:
    """Restore a backup on a machine that has nothing else, and return what a task gets as the secret."""
    with ServerProcess(home / "new") as server:
        server.succeeds("restore", file, "--data", server.data)
        server.start()
        server.succeeds("server", "resume", "--data", server.data)
        with server.client() as client:
            client.run(f'printf %s "$BANK" > {home}/seen', secrets={"BANK": "bank"})
    return (home / "seen").read_text()


def test_a_task_reads_its_secret_after_a_plain_backup_and_restore(file: Path, tmp_path: Path) -> None:
    file.write_text("yesterday")
    file.chmod(0o644)
    with ServerProcess(tmp_path / "old") as old:
        start_with_secret(old)
        old.succeeds("backup", file, "--data", old.data, "--force")
    assert file.stat().st_mode & 0o777 == 0o600
    assert secret_after_restore(file, tmp_path) == VALUE


def test_a_key_file_outside_of_the_data_directory_is_included_or_missed_loudly(file: Path, tmp_path: Path) -> None:
    key_file = tmp_path / "secret-keys"
    add_keys(key_file, lambda found: [new_key(found)])
    with ServerProcess(tmp_path / "old", env={"DTS_SECRET_KEYS": str(key_file)}) as old:
        start_with_secret(old)
        del old.env["DTS_SECRET_KEYS"]
        old.succeeds("backup", file, "--data", old.data)
        key_file.unlink()
        lacking = old.succeeds("backup", tmp_path / "lacking", "--data", old.data, code=1)
        assert "lacks the key of these secrets: bank. Set DTS_SECRET_KEYS" in lacking
        assert "the keys that encrypt secrets" not in lacking
    assert secret_after_restore(file, tmp_path) == VALUE


def test_a_backup_of_only_a_redis_needs_the_key_file_or_the_option(
    file: Path, tmp_path: Path, own_redis: OwnRedis
) -> None:
    settings = {"DTS_REDIS_URL": own_redis().url, "DTS_API_DRAIN": "0", "DTS_DURABILITY": "fast"}
    with ServerProcess(tmp_path / "old", env=settings) as old:
        with old.start("--no-agent", "--no-archive").client() as client:
            client.put_secret("bank", VALUE, any_task=True)
        assert "--without-keys" in old.succeeds("backup", file, code=1)
        old.succeeds("backup", file, "--force", "--without-keys")
        with zipfile.ZipFile(file) as archive:
            assert not [name for name in archive.namelist() if name.startswith("keys/")]
        old.env["DTS_SECRET_KEYS"] = str(old.data / "keys" / "secret-keys")
        old.succeeds("backup", file, "--force")
        with ServerProcess(tmp_path / "new") as new:
            assert "need their key file" not in new.succeeds("restore", file, "--data", new.data)


def test_the_keys_are_not_kept_as_an_artifact_however_they_get_there(tmp_path: Path) -> None:
    with ServerProcess(tmp_path) as server, server.start().client() as client:
        client.put_secret("bank", VALUE, any_task=True)
        server.env |= {"DTS_API_URL": server.url, "DTS_API_TOKEN": server.token}
        backup = f"dts backup --data '{server.data}'"
        script = f"""
            set -e
            cd "$TASK_ARTIFACTS"
            {backup} direct
            cp direct copied
            cp '{server.data}/keys/secret-keys' key-file
            {backup} harmless --without-keys
            for name in copied key-file harmless; do tar cf $name.tar $name; done
        """
        task = client.wait(client.submit(script), 120)
        assert task.result
        assert task.status == "FAILED"
        assert "--without-keys" in task.result.error

        def listed() -> dict[str, Any]:
            return dict(json.loads(server.run("artifacts", task.task_id, "--json").stdout))

        until(lambda: listed()["state"] == "complete", within=60)
        found = listed()
    assert [file["path"] for file in found["files"]] == ["harmless", "harmless.tar"]
    refused = ["copied", "copied.tar", "direct", "key-file", "key-file.tar"]
    assert {file["path"]: file["reason"] for file in found["skipped"]} == dict.fromkeys(refused, "KEYS")
