"""Decides which files the folders and patterns of `files` leave out."""

import os
import shutil
import subprocess
import tempfile
from contextlib import ExitStack
from functools import cache
from pathlib import Path

from dts_client.bundle_format import InvalidBundle
from dts_client.gitignore import IgnoreFiles

_OF_ANOTHER_COMMAND = ("GIT_DIR", "GIT_WORK_TREE", "GIT_INDEX_FILE", "GIT_COMMON_DIR", "GIT_LITERAL_PATHSPECS")
"""Git sets these for its hooks. They may name another repository."""


def git_environment() -> dict[str, str]:
    """Return the variables with which git finds the repository by its working directory."""
    return {name: value for name, value in os.environ.items() if name not in _OF_ANOTHER_COMMAND}


def work_tree(folder: Path) -> Path | None:
    """Return the top of the git work tree that has this folder."""
    return next((top for top in (folder, *folder.parents) if os.path.lexists(top / ".git")), None)


def is_tracked(path: Path) -> bool:
    """Return whether git tracks this file, and so does not apply .gitignore to it."""
    if not shutil.which("git"):
        return False
    command = ["git", "-c", "core.fsmonitor=", "--literal-pathspecs", "ls-files", "--", path.name]
    return bool(
        subprocess.run(command, cwd=path.parent, env=git_environment(), capture_output=True, check=False).stdout
    )


class Ignored:
    """The ignored paths below `root`. The folders of a path must not be links. `cleanup` ends the git processes."""

    def __init__(self, root: Path, cleanup: ExitStack) -> None:
        self._root = root
        self._work_tree = cache(work_tree)
        self._git = cache(lambda top: _rules(top, cleanup))

    def by_git(self, path: Path) -> bool:
        """Whether git ignores it. A .gitignore also counts outside a repository. Raises InvalidBundle if git fails."""
        top = self._work_tree(path.parent)
        if not top and any((self._root / up / ".gitignore").exists() for up in path.relative_to(self._root).parents):
            top = self._root
        return top is not None and self._git(top).ignores(path.relative_to(top))

    def by_default(self, path: Path) -> bool:
        """Whether it is hidden, a cache or a folder of installed packages, and in no repository that git can read."""
        top = self._work_tree(path.parent)
        return (not top or isinstance(self._git(top), IgnoreFiles)) and (
            path.name.startswith(".")
            or path.name in ("__pycache__", "node_modules")
            or os.path.lexists(path / "pyvenv.cfg")
        )


def _rules(top: Path, cleanup: ExitStack) -> "_Git | IgnoreFiles":
    """Return git, unless it is missing or refuses a deployed checkout."""
    if not shutil.which("git"):
        return IgnoreFiles(top)
    git = _Git(top, cleanup)
    try:
        git.ignores(Path(".gitignore"))
    except InvalidBundle:
        # Git distrusts the settings of another user's repository, so dts does not set `safe.directory`.
        own = os.name == "posix" and all(path.stat().st_uid == os.geteuid() for path in (top, *top.glob(".git")))
        # In a copy of a submodule or a linked work tree, the file .git names a folder that was not copied.
        if own and not (top / ".git").is_file():
            raise
        return IgnoreFiles(top)
    return git


class _Git:
    """One `git check-ignore`, which answers for all paths of a work tree."""

    def __init__(self, top: Path, cleanup: ExitStack) -> None:
        self._top = top
        scratch = Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="dts-git-")))
        self._errors = scratch / "errors"
        env = git_environment()
        try:
            with self._errors.open("wb") as errors:
                if not work_tree(top):
                    subprocess.run(["git", "init", "--quiet"], cwd=scratch, env=env, capture_output=True, check=False)
                    env |= {"GIT_DIR": str(scratch / ".git"), "GIT_WORK_TREE": str(top)}
                process = subprocess.Popen(
                    ["git", "-c", "core.fsmonitor=", "check-ignore", "--stdin", "-z", "--verbose", "--non-matching"],
                    cwd=top,
                    env=env | {"GIT_FLUSH": "1"},
                    bufsize=0,
                    stdin=subprocess.PIPE,
                    stdout=subprocess.PIPE,
                    stderr=errors,
                )
        except OSError as error:
            raise self._failure(f"git can't be started ({error.strerror}). Install git") from None
        cleanup.enter_context(process)
        assert process.stdin and process.stdout  # noqa: S101, PT018  both are pipes
        self._paths, self._answers = process.stdin, process.stdout

    def ignores(self, path: Path) -> bool:
        # Four fields: the file with the matching rule, its line, the rule, and the path.
        answer = b""
        try:
            self._paths.write(b"./" + os.fsencode(path.as_posix()) + b"\0")
            while answer.count(b"\0") < 4 and (more := self._answers.read(4096)):
                answer += more
        except BrokenPipeError:
            pass
        # Git only warns of a .gitignore that it can't read, and then ignores too little.
        errors = " ".join(self._errors.read_text(errors="replace").split())
        if answer.count(b"\0") < 4 or ".gitignore" in errors or "info/exclude" in errors:
            raise self._failure(f'git failed with "{errors[:500]}". Correct that')
        return answer.split(b"\0")[2][:1] not in (b"", b"!")

    def _failure(self, why: str) -> InvalidBundle:
        return InvalidBundle(f"can't check which files in {self._top} are ignored: {why}, or name each file")
