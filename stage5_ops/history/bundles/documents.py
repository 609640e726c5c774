"""Bundles in REST and RPC."""

from typing import TypedDict


class BundleFile(TypedDict):
    """A file of a bundle."""

    path: str
    size: int
    sha256: str
    executable: bool


class Bundle(TypedDict):
    """The files that a job or task brings. `size` is the sum of their sizes."""

    bundleId: str
    size: int
    files: list[BundleFile]


class BundleProgress(TypedDict):
    """Whether the bundle is stored. If not, send the piece at `offset` next."""

    done: bool
    offset: int


class ReplacedFiles(TypedDict):
    """The ids of the tasks that got the bundle now, that had it already, and that still run with their old one."""

    changed: list[str]
    same: list[str]
    running: list[str]
