"""The files that make up a student's programs, without libraries, caches and other copies."""

import hashlib
import os
import re
import shutil
from collections.abc import Iterator, Mapping
from pathlib import Path

from dts_tools.course.folder import COMMANDS, PROGRESS

COPIES = "passed"
"""The directory in a student's folder that has the copies of programs that have passed."""
STEPS = "passed-steps.txt"
"""The file in a copy that lists the steps which it has passed. It gives no points."""
GIT_IGNORE = ".gitignore"
"""A copy has no such file, because it would overrule the one that makes git keep built programs in `COPIES`."""
POM = "pom.xml"
TARGET = "target"
"""Maven's output. It is no part of the programs, because each check builds it from the sources."""
LARGEST_SOURCE = 1_000_000
"""A file with more bytes is not read as source code."""
_CACHES = ("__pycache__", "__MACOSX")


def is_file(path: Path) -> bool:
    """Return whether there is a regular file. Unlike `Path.is_file`, it raises no error for a closed directory."""
    return os.path.isfile(path)  # noqa: PTH113


def is_library(directory: Path) -> bool:
    """Return whether a directory holds installed packages."""
    return directory.name == "node_modules" or is_file(directory / "pyvenv.cfg")


def is_maven_output(directory: Path) -> bool:
    """Return whether it is the target/ of a Maven project."""
    return directory.name == TARGET and is_file(directory.parent / POM)


def program_files(folder: Path, commands: Mapping[str, str]) -> Iterator[Path]:
    """Yield the paths of the programs' files, relative to the folder. Links to directories are not followed."""
    found = set()
    for parent, directories, names in os.walk(folder):
        here = Path(parent)
        directories[:] = sorted(name for name in directories if not _is_left_out(here / name, folder))
        for name in sorted(names):
            if name not in (PROGRESS, STEPS, GIT_IGNORE) and not name.endswith(".log") and is_file(here / name):
                found.add(path := (here / name).relative_to(folder))
                yield path
    # A compiler may put the finished program into its cache, like target/debug/agent.
    for word in sorted(set(re.findall(r"[\w./-]+", " ".join(commands.values())))):
        path = Path(word)
        inside = path.parts and not path.is_absolute() and ".." not in path.parts
        if any(is_maven_output(folder / parent) for parent in path.parents):
            continue
        if inside and path not in found and is_file(folder / path) and not is_library(folder / path.parts[0]):
            found.add(path)
            yield path


def copy_file(source: Path, target: Path) -> None:
    """Copy a file with its permissions and times, and create its directory. Raises OSError."""
    target.parent.mkdir(parents=True, exist_ok=True)
    shutil.copy2(source, target)


def fingerprint(folder: Path, commands: Mapping[str, str]) -> str:
    """Return a text that is the same for folders with the same programs. Raises OSError."""
    whole = hashlib.sha256()
    for path in program_files(folder, commands):
        whole.update(os.fsencode(path))
        for block in _blocks(folder / path):
            whole.update(block)
    return whole.hexdigest()


def mentions(folder: Path, commands: Mapping[str, str], word: str) -> bool:
    """Return whether a file of the programs has this word, in any case."""
    wanted = word.lower().encode()
    for path in program_files(folder, commands):
        # A pom.xml or a README may name the libraries of later stages.
        if path.name == POM or path.suffix == ".md":
            continue
        before = b""
        for block in _blocks(folder / path):
            if wanted in (before + block).lower():
                return True
            before = block[-len(wanted) :]
    return False


def _blocks(file: Path) -> Iterator[bytes]:
    # A link in a folder that was handed in may lead anywhere on this machine.
    if file.is_symlink():
        yield os.fsencode(file.readlink())
        return
    with file.open("rb") as stream:
        while block := stream.read(1 << 20):
            yield block


def _is_left_out(directory: Path, folder: Path) -> bool:
    is_cache = directory.name in _CACHES or is_file(directory / "CACHEDIR.TAG")
    is_copy = directory == folder / COPIES or is_file(directory / COMMANDS)
    is_hidden = directory.name.startswith(".") and directory.name != ".mvn"
    return is_hidden or is_cache or is_copy or is_library(directory) or is_maven_output(directory)
