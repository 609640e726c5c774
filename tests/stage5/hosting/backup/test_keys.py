"""A backup has the keys of its secrets. Without them it exits with 0 only if that was asked for."""

import zipfile
from pathlib import Path

import pytest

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
        old.succeeds("backup", file, "--data", old.data)
        del old.env["DTS_SECRET_KEYS"]
        lacking = old.succeeds("backup", tmp_path / "lacking", "--data", old.data, code=1)
        assert "lacks the key of these secrets: bank" in lacking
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


def test_a_backup_job_keeps_the_keys_out_of_its_artifacts(tmp_path: Path) -> None:
    with ServerProcess(tmp_path) as server, server.start().client() as client:
        command = f"dts backup $TASK_ARTIFACTS/dts.backup --data {server.data}"
        refused = client.wait(client.submit(command), 60)
        assert (refused.status, refused.result and refused.result.exit_code) == ("FAILED", 2)
        assert "every viewer could download the secret keys" in client.log(refused)
        assert client.wait(client.submit(f"{command} --without-keys"), 60).status == "SUCCESS"
