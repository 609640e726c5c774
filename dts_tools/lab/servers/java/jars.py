"""The jars of ZooKeeper and Kafka: their versions and checksums from `jars.toml`, and their folder."""

import hashlib
import os
import tomllib
from collections.abc import Sequence
from dataclasses import dataclass
from functools import cache
from pathlib import Path

from dts_tools.lab.errors import MissingServer

LIST = Path(__file__).with_name("jars.toml")
TOOLS_LIST = LIST.with_name("tool_jars.toml")


@dataclass(frozen=True, slots=True)
class Jar:
    """One file of a Maven repository; `size` is in bytes."""

    group: str
    artifact: str
    version: str
    size: int
    sha256: str
    extension: str = "jar"

    @property
    def name(self) -> str:
        """The name of the file."""
        return f"{self.artifact}-{self.version}.{self.extension}"

    @property
    def path(self) -> str:
        """The path in any Maven repository, local or remote."""
        return f"{self.group.replace('.', '/')}/{self.artifact}/{self.version}/{self.name}"

    def is_at(self, file: Path) -> bool:
        """Return whether `file` has the size and checksum of this jar. Raises OSError if it can't be read."""
        if not file.is_file() or file.stat().st_size != self.size:
            return False
        with file.open("rb") as content:
            return hashlib.file_digest(content, "sha256").hexdigest() == self.sha256


def pinned() -> dict[str, Sequence[Jar]]:
    """Return the jars of each server, by role."""
    return _read(LIST)


@cache
def _read(file: Path) -> dict[str, Sequence[Jar]]:
    return {
        role: tuple(Jar(*coordinates.split(":"), **pins) for coordinates, pins in jars.items())
        for role, jars in tomllib.loads(file.read_text()).items()
    }


def all_jars() -> list[Jar]:
    """Return all jars of the servers and their tools, without duplicates."""
    lists = (*pinned().values(), *_read(TOOLS_LIST).values())
    return list(dict.fromkeys(jar for jars in lists for jar in jars))


def default_folder() -> Path:
    """Return the default for DTS_JARS: a folder in this user's cache directory."""
    return Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "dts" / "jars"


def class_path(role: str, folder: Path) -> str:
    """Return the jars of a server for `java -cp`. Raises MissingServer if some are missing.

    It checks only names and sizes, because files get their names only after their checksums were verified.
    """
    return _join(role, pinned()[role], folder)


def tools_class_path(role: str, folder: Path) -> str:
    """Like `class_path`, for the command-line tools of a server."""
    return _join(f"this client of {role}", (*pinned()[role], *_read(TOOLS_LIST)[role]), folder)


def _join(program: str, jars: Sequence[Jar], folder: Path) -> str:
    missing = [jar for jar in jars if not _is_there(folder / jar.name, jar.size)]
    if missing:
        raise MissingServer(
            f"{program} can't start: {len(missing)} of its {len(jars)} jars are not in {folder}; "
            "`dts infra install` downloads them"
        )
    return os.pathsep.join(str(folder / jar.name) for jar in jars)


def _is_there(file: Path, size: int) -> bool:
    return file.is_file() and file.stat().st_size == size
