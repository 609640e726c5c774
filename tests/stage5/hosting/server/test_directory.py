"""The data directory, and the repair of its store's file."""

import json
import os
import stat
from pathlib import Path

import pytest
from click.testing import CliRunner

from common.domain.errors import BadSetting, Unready
from common.redis_client.connect import connect
from stage5_ops.base.data_directory import DataDirectory, DirectoryInUse
from stage5_ops.base.data_option import default_path
from stage5_ops.hosting.server.addresses import Address
from stage5_ops.hosting.server.commands import server

NOBODY = 65534


@pytest.fixture
def directory(tmp_path: Path) -> DataDirectory:
    return DataDirectory(tmp_path / "data")


def filled(directory: DataDirectory) -> Path:
    """Store the keys 0 to 99, and return the file that has them."""
    with directory.store(create=True) as settings, connect(settings.redis_url) as redis:
        assert redis.config_get("appendfsync") == {"appendfsync": "always"}

        for number in range(100):
            redis.set(str(number), "x" * 200)
    (file,) = directory.valkey.glob("appendonlydir/*.incr.aof")
    return file


def stored_keys(directory: DataDirectory) -> int:
    with directory.store() as settings, connect(settings.redis_url) as redis:
        return redis.dbsize()


@pytest.mark.long
def test_the_admin_token_is_printed_or_the_way_to_get_one(directory: DataDirectory) -> None:
    command = ["admin-token", "--data", str(directory.path)]
    assert "Start `dts server`" in str(CliRunner().invoke(server, command).exception)
    directory.create()
    assert f"--role admin --all-projects --data {directory.path}" in str(CliRunner().invoke(server, command).exception)
    directory.admin_token.write_text("secret\n")
    assert CliRunner().invoke(server, command).stdout == "secret\n"
    assert json.loads(CliRunner().invoke(server, [*command, "--json"]).stdout) == {"token": "secret"}


@pytest.mark.long
def test_the_default_directory_depends_on_the_user(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(os, "geteuid", lambda: 0)
    assert default_path() == Path("/var/lib/dts-server")
    monkeypatch.setattr(os, "geteuid", lambda: 1000)
    monkeypatch.setenv("XDG_STATE_HOME", "/state")
    assert default_path() == Path("/state/dts-server")
    monkeypatch.setenv("XDG_STATE_HOME", "")
    assert default_path() == Path.home() / ".local/state/dts-server"


@pytest.mark.long
def test_an_empty_directory_is_made_private_and_one_with_other_files_is_left_alone(tmp_path: Path) -> None:
    for name in ("empty", "used"):
        (tmp_path / name).mkdir()
        (tmp_path / name).chmod(0o755)
    (tmp_path / "used/notes.txt").touch()
    DataDirectory(tmp_path / "empty").create()
    with pytest.raises(BadSetting, match=r"has other files \(notes.txt\)"):
        DataDirectory(tmp_path / "used").create()
    assert [stat.S_IMODE((tmp_path / name).stat().st_mode) for name in ("empty", "used")] == [0o700, 0o755]
    with pytest.raises(BadSetting, match="is a file"):
        DataDirectory(tmp_path / "used/notes.txt").create()


@pytest.mark.needs("root")
def test_a_directory_of_another_user_is_refused(directory: DataDirectory) -> None:
    directory.path.mkdir()
    os.chown(directory.path, NOBODY, NOBODY)
    with pytest.raises(BadSetting, match=r"belongs to the user nobody.*runuser -u nobody"):
        directory.create()
    assert not list(directory.path.iterdir())


@pytest.mark.long
def test_a_newer_format_is_refused_and_unknown_fields_of_this_one_are_kept(directory: DataDirectory) -> None:
    directory.create()
    file = directory.path / "server.json"
    file.write_text('{"format": 1, "later": true}')
    directory.update(listen="127.0.0.1:1")
    assert json.loads(file.read_text())["later"] is True
    file.write_text('{"format": 5}')
    with pytest.raises(BadSetting, match=r"has format 5.*install that version again"):
        directory.create()
    assert file.read_text() == '{"format": 5}'


@pytest.mark.long
def test_two_commands_never_start_a_store_on_the_same_files(directory: DataDirectory) -> None:
    with directory.store(create=True), pytest.raises(DirectoryInUse, match="Wait for its end"), directory.store():
        pass


@pytest.mark.long
@pytest.mark.parametrize(
    "end",
    [
        b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$9\r\nval",
        b"*1\r\n$5\r\nMULTI\r\n*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1\r\nv\r\n",
        b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$90000\r\n" + b"x" * 50_000,
        bytes(20_000),
        b"\xff\xfe garbage",
    ],
    ids=["half a command", "half a transaction", "half a long value", "zeros", "garbage"],
)
def test_a_half_written_end_is_cut_after_a_copy_was_made(directory: DataDirectory, end: bytes) -> None:
    file = filled(directory)
    file.write_bytes(damaged := file.read_bytes() + end)
    assert stored_keys(directory) == 100
    assert [copy.read_bytes() for copy in (directory.path / "damaged").iterdir()] == [damaged]


@pytest.mark.long
def test_damage_in_the_middle_is_cut_only_on_request(directory: DataDirectory) -> None:
    file = filled(directory)
    whole = file.read_bytes()
    file.write_bytes(damaged := whole[:5000] + bytes(500) + whole[5500:])
    with pytest.raises(Unready, match=r"Nothing was changed.*dts server repair --data"):
        stored_keys(directory)
    assert file.read_bytes() == damaged
    assert "a copy of the whole file" in CliRunner().invoke(server, ["repair", "--data", str(directory.path)]).output
    assert 10 < stored_keys(directory) < 30


@pytest.mark.long
@pytest.mark.parametrize("text", ["8080", ":8080", "host", "host:70000", "http://host:80", "::1:80", "host:٨٠"])
def test_an_address_that_is_not_host_and_port_is_refused(text: str) -> None:
    with pytest.raises(BadSetting, match="is not HOST:PORT"):
        Address.parse(text)


def test_only_its_owner_uses_a_directory(directory: DataDirectory, monkeypatch: pytest.MonkeyPatch) -> None:
    directory.path.mkdir()
    monkeypatch.setattr(os, "geteuid", lambda: os.getuid() + 1)
    with pytest.raises(BadSetting, match="belongs to the user"):
        directory.create()
    assert not list(directory.path.iterdir())
