"""Mounts: the file system of one sandbox, as options of bubblewrap.

It begins empty. Each path is mounted where it really is, and the links that lead to it are made again. So no file has
a second path that could be forgotten when it is hidden.
"""

# Each attempt uses this, and texts take a fraction of the time of paths.
# ruff: noqa: PTH100, PTH112, PTH115, PTH120

import os
from collections.abc import Callable, Iterable
from functools import cache

from stage5_ops.agents.users import account

PRIVATE = ("/tmp", "/var/tmp", "/dev/shm")  # noqa: S108
"""Empty directories in memory, which the task can write to."""
READ_ONLY_HOME = f"/{account.READ_ONLY_HOME}"
"""The home of a task that has not asked for a sandbox."""
_HOME = [
    option
    for name in account.CACHES
    for option in ("--dir", f"/var/tmp/{name}", "--symlink", f"/var/tmp/{name}", f"{READ_ONLY_HOME}/{name}")  # noqa: S108
]
_READ, _WRITE, _HIDE = "--ro-bind", "--bind", ""
_MOST_LINKS = 40


class Mounts:
    """The rule with the longest path decides. Of two rules for the same path, the later one does.

    `can_enter` returns whether the task's user can enter a directory: bubblewrap has only the rights of that user.
    """

    def __init__(self, can_enter: Callable[[str], bool]) -> None:
        self._can_enter = cache(can_enter)
        # Most paths begin alike.
        self._link_target = cache(_link_target)
        self._rules: dict[str, str] = {}
        self._links: dict[str, str] = {}

    def show(self, paths: Iterable[str], *, writable: bool = False) -> None:
        """Show these files and directories. Those that don't exist are left out."""
        for path in filter(os.path.exists, paths):
            self._rules[_resolve(path, self._link_target, self._links)] = _WRITE if writable else _READ

    def hide(self, paths: Iterable[str]) -> None:
        """Hide these files and directories, also if they are in one that is shown."""
        for path in filter(os.path.exists, paths):
            self._rules[_resolve(path, self._link_target, {})] = _HIDE

    def has(self, directory: str) -> bool:
        """Return whether a task can work in this directory."""
        real = os.path.realpath(directory)
        return real in ("/", *PRIVATE) or self._rule_for(real) != _HIDE

    def is_shown(self, path: str) -> bool:
        """Return whether this path of the sandbox is a file of the machine."""
        return self._rule_for(path) != _HIDE

    def leads_to_shown(self, path: str) -> bool:
        """Like `is_shown`, but follows the links that the sandbox has, like /bin. It looks at no file."""
        return self.is_shown(_resolve(path, lambda step: self._links.get(step, ""), {}))

    def options(self) -> list[str]:
        """Return the options that build the file system."""
        # A task of root needs no capability to change most settings of the kernel.
        options = ["--proc", "/proc", _READ, "/proc/sys", "/proc/sys", "--dev", "/dev", "--dir", "/run"]
        for path in PRIVATE:
            options += ["--tmpfs", path]
        options += _HOME
        # What a task wrote to an empty directory in place of a hidden one would vanish.
        read_only = ["--remount-ro", "/"]
        for path, rule in sorted(self._rules.items()):
            parent = os.path.dirname(path)
            if path == "/" or rule == self._rule_for(parent) or not self._can_enter(parent):
                continue
            if rule != _HIDE:
                options += [rule, path, path]
            elif os.path.isdir(path):
                options += ["--tmpfs", path]
                read_only += ["--remount-ro", path]
            else:
                options += [_READ, os.devnull, path]
        for path, target in self._links.items():
            if self._rule_for(path) == _HIDE and path not in PRIVATE:
                options += ["--symlink", target, path]
        return [*options, *read_only]

    def _rule_for(self, path: str) -> str:
        while path and path not in self._rules:
            path = path.rpartition("/")[0]
        return _HIDE if path in ("", "/") else self._rules[path]


def _resolve(path: str, link_target: Callable[[str], str], links: dict[str, str]) -> str:
    """Return the real path, and add the links on the way to `links`."""
    real, names, followed = "", os.path.abspath(path).split("/"), 0
    while names:
        name = names.pop(0)
        step = f"{real}/{name}"
        if name in ("", "."):
            continue
        if name == "..":
            real = real.rpartition("/")[0]
        elif followed < _MOST_LINKS and (target := link_target(step)):
            links[step] = target
            real, names, followed = "" if target.startswith("/") else real, target.split("/") + names, followed + 1
        else:
            real = step
    return real or "/"


def _link_target(path: str) -> str:
    """Return '' if the path is not a link."""
    try:
        return os.readlink(path)
    except OSError:
        return ""
