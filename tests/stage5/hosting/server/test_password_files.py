"""A password that the server gets from a file is not copied: server.json keeps the file's name."""

import os
from pathlib import Path
from zipfile import ZipFile

import pytest

from common.domain.errors import BadSetting
from common.settings import Settings
from stage5_ops.base.data_directory import DataDirectory
from stage5_ops.hosting.server.brokers import broker_settings
from stage5_ops.hosting.server.doctor import directory_variables
from tests.conftest import OwnRedis
from tests.stage5.hosting.server.running import ServerProcess
from tests.support.servers import ON_DISK

PASSWORD = "kept-in-one-file"
ARCHIVE = {"DTS_ARCHIVE_URL": "postgresql://db.invalid/dts", "DTS_ARCHIVE_FILES": "s3://dts/archive"}


def recorded(folder: Path, name: str, value: str, **variables: str) -> DataDirectory:
    """Record what a server does that starts in `folder`, and has the variable `name` in the file `secret` there."""
    (folder / "secret").write_text(f"{value}\n")
    directory = DataDirectory(folder / "data")
    directory.create()
    variables = {"DTS_REDIS_URL": "redis://redis.invalid/0", **ARCHIVE, **variables, name: "", f"{name}_FILE": "secret"}
    with pytest.MonkeyPatch.context() as patch:
        patch.chdir(folder)
        patch.setattr(os, "environ", variables)
        settings = Settings.load()
        directory.record_redis(settings)
        directory.record_archive(settings)
        directory.update(brokers=broker_settings(settings))
    return directory


def redis_url(directory: DataDirectory) -> str:
    with directory.store() as settings:
        return settings.redis_url


@pytest.mark.parametrize(
    ("name", "value", "variables"),
    [
        ("DTS_REDIS_PASSWORD", PASSWORD, {}),
        ("DTS_REDIS_URL", f"redis://:{PASSWORD}@redis.invalid/0", {}),
        ("DTS_REDIS_SENTINEL_PASSWORD", PASSWORD, {"DTS_REDIS_URL": "redis+sentinel://redis.invalid/dts"}),
        ("DTS_ARCHIVE_URL", f"postgresql://dts:{PASSWORD}@db.invalid/dts", {}),
        ("DTS_ARCHIVE_S3_SECRET_KEY", PASSWORD, {}),
        ("DTS_ZOOKEEPER_AUTH", f"dts:{PASSWORD}", {}),
        ("DTS_KAFKA_PASSWORD", PASSWORD, {"DTS_KAFKA_SECURITY": "SASL_SSL", "DTS_KAFKA_USER": "dts"}),
    ],
)
def test_commands_in_another_folder_read_the_password_from_its_file_also_after_a_change(
    tmp_path: Path, name: str, value: str, variables: dict[str, str]
) -> None:
    directory = recorded(tmp_path, name, value, **variables)
    assert PASSWORD not in (directory.path / "server.json").read_text()
    (tmp_path / "secret").write_text(value.replace(PASSWORD, "changed-password"))
    with directory_variables(directory.path) as found:
        assert "changed-password" in found.get(name, found["DTS_REDIS_URL"])


def test_a_file_that_is_gone_is_named_and_a_variable_replaces_it(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    directory = recorded(tmp_path, "DTS_REDIS_PASSWORD", PASSWORD)
    (tmp_path / "secret").unlink()
    with pytest.raises(BadSetting, match=r"can't read .*secret.*or set DTS_REDIS_PASSWORD"):
        redis_url(directory)
    monkeypatch.setenv("DTS_REDIS_PASSWORD", PASSWORD)
    assert redis_url(directory) == f"redis://:{PASSWORD}@redis.invalid/0"


def test_a_file_that_now_names_another_redis_is_refused(tmp_path: Path) -> None:
    directory = recorded(tmp_path, "DTS_REDIS_URL", "redis://old.invalid/0")
    (tmp_path / "secret").write_text("redis://new.invalid/0")
    with pytest.raises(BadSetting, match=r"is in redis://old\.invalid/0"):
        redis_url(directory)


@pytest.mark.long
def test_a_start_removes_an_earlier_copy_and_no_other_file_gets_one(own_redis: OwnRedis, tmp_path: Path) -> None:
    redis = own_redis(*ON_DISK, "--user", "dts", "on", f">{PASSWORD}", "~*", "&*", "+@all")
    (tmp_path / "secret").write_text(PASSWORD)
    env = {"DTS_REDIS_URL": redis.url, "DTS_REDIS_USER": "dts", "DTS_REDIS_PASSWORD_FILE": "../secret"}
    with ServerProcess(tmp_path / "home", env=env) as server:
        directory, with_copy = DataDirectory(server.data), redis.url.replace("//", f"//dts:{PASSWORD}@")
        directory.create()
        directory.update(redis_url=with_copy)
        assert redis_url(directory) == with_copy

        with server.start().client() as client:
            client.run("env")
        server.env = {name: value for name, value in server.env.items() if name not in env}
        server.succeeds("backup", "backup", "--data", server.data)
        assert with_copy in redis_url(directory)
    with ZipFile(server.home / "backup") as backup:
        backup.extractall(server.home / "unpacked")
    assert not [file for file in server.home.rglob("*") if file.is_file() and PASSWORD.encode() in file.read_bytes()]
