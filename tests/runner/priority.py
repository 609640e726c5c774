"""Gives the timed tests the processor first, so that they can run beside the others.

`nice` can't do that: Linux shares the processor equally between sessions, and each server of a test has its own.
So there are two control groups. They need root and the controller `cpu` of version 1.
"""

import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import psutil

CONTROLLER = Path("/sys/fs/cgroup/cpu")
SHARES = {"timed": 4096, "other": 1024}
"""The other tests keep a fifth of the processor, because they only survive short stalls."""


@contextmanager
def priority_groups() -> Iterator[Path | None]:
    """Yield the folder of the two groups, or None if this machine or user can't have them."""
    folder = _own_group() / f"dts-tests-{os.getpid()}"
    try:
        folder.mkdir()
    except OSError:
        yield None
        return
    # Sessions outside of these groups, like the shared servers, have 1024 each.
    (folder / "cpu.shares").write_text(str(sum(SHARES.values())))
    for name, shares in SHARES.items():
        (folder / name).mkdir()
        (folder / name / "cpu.shares").write_text(str(shares))
    try:
        yield folder
    finally:
        for group in (*(folder / name for name in SHARES), folder):
            # A process that a test has left behind keeps its group.
            with suppress(OSError):
                group.rmdir()


def enter_group(folder: Path, *, timed: bool) -> None:
    """Move this process into one of the groups, with its fork servers and other children."""
    group = folder / ("timed" if timed else "other")
    if _own_group() == group:
        return
    for process in (psutil.Process(), *psutil.Process().children(recursive=True)):
        with suppress(ProcessLookupError):
            (group / "cgroup.procs").write_text(str(process.pid))


def _own_group() -> Path:
    for line in Path("/proc/self/cgroup").read_text().splitlines():
        _, controllers, path = line.split(":", 2)
        if "cpu" in controllers.split(","):
            return CONTROLLER / path.lstrip("/")
    return CONTROLLER
