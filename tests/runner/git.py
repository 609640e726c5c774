"""Asks git what has changed."""

import subprocess
from pathlib import Path


class GitError(Exception):
    """git is missing, or has refused a command."""


def git(root: Path, *words: str) -> bytes:
    try:
        done = subprocess.run(["git", *words], cwd=root, capture_output=True, check=False)
    except FileNotFoundError:
        raise GitError("git is not installed") from None
    if done.returncode:
        raise GitError(f"`git {' '.join(words)}` has failed: {done.stderr.decode().strip()}")
    return done.stdout


def changed_paths(root: Path, commit: str) -> list[str]:
    """Return the files that differ from a commit: edited, deleted and new ones, also if they were not added yet."""
    edited = _paths(git(root, "diff", "-z", "--name-only", "--no-renames", commit, "--"))
    new = _paths(git(root, "ls-files", "-z", "--others", "--exclude-standard"))
    return sorted({*edited, *new})


def present_paths(root: Path) -> list[str]:
    """Return the files that git does not ignore."""
    listed = _paths(git(root, "ls-files", "-z", "--cached", "--others", "--exclude-standard"))
    return [path for path in listed if (root / path).is_file()]


def committed_paths(root: Path, commit: str) -> set[str]:
    return set(_paths(git(root, "ls-tree", "-z", "-r", "--name-only", commit)))


def _paths(listed: bytes) -> list[str]:
    return listed.decode().split("\0")[:-1]
