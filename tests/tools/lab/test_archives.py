"""Servers in Java start from a class archive, or without it if it can't be used."""

import os
from pathlib import Path

import pytest

from dts_tools.lab.servers import archives
from dts_tools.lab.servers.java.jars import default_folder, pinned
from dts_tools.lab.servers.java.runtime import find_java
from dts_tools.lab.servers.jvm import archive_of

ROLE = "zookeeper"


@pytest.fixture
def jars(tmp_path: Path) -> Path:
    """The jars of ZooKeeper, without an archive."""
    folder = tmp_path / "with a space"
    folder.mkdir()
    for jar in pinned()[ROLE]:
        (folder / jar.name).symlink_to(Path(os.environ.get("DTS_JARS") or default_folder()) / jar.name)
    return folder


def mapped(jars: Path) -> bool:
    """Start a server, and return whether it uses the archive."""
    with archives._server(ROLE, jars, "-Ddts.test=yes") as process:
        return str(archive_of(ROLE, jars, find_java())) in Path(f"/proc/{process.pid}/maps").read_text()


@pytest.mark.long
def test_a_server_that_does_not_start_is_not_waited_for(jars: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("JAVA_TOOL_OPTIONS", "-XX:NoSuchOption")
    assert not archives.write(ROLE, jars)
    assert archives.missing(ROLE, jars)


@pytest.mark.long
def test_a_server_starts_from_its_archive(jars: Path) -> None:
    assert archives.missing(ROLE, jars)
    assert archives.write(ROLE, jars)
    assert not archives.missing(ROLE, jars)
    assert mapped(jars)
    archive_of(ROLE, jars, find_java()).write_bytes(b"not an archive" * 1000)
    assert not mapped(jars)
    assert not [path for path in jars.iterdir() if path.suffix not in (".jar", ".jsa")]
