"""Finds the processes of tasks on this machine by their environment variables."""

import os
from collections.abc import Iterator
from pathlib import Path

from common.executors.containment.processes import proc_file
from dts_tools.demo.engine.snapshot import TaskProcess


def task_processes(home: Path) -> list[TaskProcess]:
    """Return the task processes whose temporary directory is below `home`, sorted by pid."""
    return sorted(_found(os.path.realpath(home) + "/"), key=lambda process: process.pid)


def _found(below: str) -> Iterator[TaskProcess]:
    for pid in map(int, filter(str.isdigit, os.listdir("/proc"))):  # noqa: PTH208
        try:
            environment = proc_file(pid, "environ")
            if b"\0TASK_ID=" not in b"\0" + environment:
                continue
            values = dict(part.partition(b"=")[::2] for part in environment.split(b"\0"))
            # The path may contain a link.
            if not os.path.realpath(os.fsdecode(values[b"TMPDIR"])).startswith(below):
                continue
            task_id, attempt = values[b"TASK_ID"].decode(), int(values[b"TASK_ATTEMPT"])
            yield TaskProcess(task_id, attempt, pid, Path(f"/proc/{pid}/comm").read_text().strip())
        except OSError, KeyError, ValueError:
            # The process has ended, belongs to another user, or is not a task.
            continue
