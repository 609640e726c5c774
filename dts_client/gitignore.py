"""Reads the rules of .gitignore files where git can't be asked."""

import os
import re
from collections.abc import Sequence
from fnmatch import fnmatchcase
from functools import cache
from pathlib import Path

from dts_client.bundle_format import InvalidBundle


class IgnoreFiles:
    """The rules of one work tree. Unlike git, it knows neither the tracked files nor the user's settings."""

    def __init__(self, top: Path) -> None:
        self._top, self._rules = top, cache(_rules)

    def ignores(self, path: Path) -> bool:
        """`path` is relative to the work tree. Raises InvalidBundle if rules can't be read."""
        return any(map(self._excludes, (*reversed(path.parents[:-1]), path)))

    def _excludes(self, path: Path) -> bool:
        is_folder = (self._top / path).is_dir() and not (self._top / path).is_symlink()
        for folder, name in (*((folder, ".gitignore") for folder in path.parents), (Path(), ".git/info/exclude")):
            names = path.relative_to(folder).parts
            for rule in reversed(self._rules(self._top / folder / name)):
                pattern = rule.removeprefix("!").removesuffix("/")
                parts = pattern.removeprefix("/").split("/") if "/" in pattern else ["**", pattern]
                if (is_folder or not rule.endswith("/")) and _matches(names, parts):
                    return not rule.startswith("!")
        return False


def _rules(file: Path) -> list[str]:
    """Return the rules in a file, with the wildcards of fnmatch."""
    try:
        text = os.fsdecode(file.read_bytes()).removeprefix("\ufeff")
    except (FileNotFoundError, NotADirectoryError):
        return []
    except OSError as error:
        raise InvalidBundle(f"{file} can't be read: {error.strerror}. Correct that, or name each file") from None
    lines = [re.sub(r"(?<!\\) +$", "", line) for line in text.splitlines() if line and not line.startswith("#")]
    if any("[:" in line for line in lines):
        raise InvalidBundle(f"only git can read classes like [:digit:] in {file}. Write a range, or name each file")
    # In brackets a character stands for itself, except for a leading `!`. No name has a NUL.
    return [re.sub(r"\\(.)", r"[\1]", line.replace("[^", "[!")).replace("[!]", "[\0!]") for line in lines]


def _matches(names: Sequence[str], pattern: Sequence[str]) -> bool:
    if not names or not pattern:
        return not names and not pattern
    if pattern[0] == "**":
        return len(pattern) == 1 or any(_matches(names[skipped:], pattern[1:]) for skipped in range(len(names)))
    return fnmatchcase(names[0], pattern[0]) and _matches(names[1:], pattern[1:])
