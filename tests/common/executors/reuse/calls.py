"""Calls that bring their code with them, so that any agent and any user can run them."""

from pathlib import Path
from typing import Any

from common.domain.result import Result
from common.domain.task import Task
from dts_tools.lab.until import until
from tests.support.queue_client import WITHIN, QueueClient

_IMPORTS = "import os, signal, subprocess, sys, threading, time\n"
PID = "value = os.getpid()"


def call_of(code: str, **fields: Any) -> dict[str, Any]:
    """Return a task with `reuse` that runs `code`, and returns its variable `value`."""
    args = ["exec(code, globals()) or value", {"code": _IMPORTS + code, "value": None}]
    return {"type": "CALL", "content": "builtins:eval", "args": args, "reuse": True, **fields}


class Family:
    """A call with a child, and with a daemon that has left its session and variables. Only the first attempt hangs."""

    def __init__(self, directory: Path) -> None:
        self._file = directory / "pids"
        daemon = f"env -i setsid sh -c 'sleep 600 & echo $! >> {self._file}'"
        self.code = (
            "if os.environ['TASK_ATTEMPT'] == '1':\n"
            f"    os.system({daemon!r})\n"
            "    child = subprocess.Popen(['sleep', '600'])\n"
            f"    with open({str(self._file)!r}, 'a') as file: file.write(f'{{child.pid}} {{os.getpid()}} ')\n"
            "    time.sleep(600)"
        )

    def pids(self) -> list[int]:
        """Wait until all run. Returns the daemon, the child and the worker."""
        until(lambda: self._file.exists() and len(self._file.read_text().split()) == 3, WITHIN)
        return [int(word) for word in self._file.read_text().split()]


class Caller(QueueClient):
    """A user who submits such calls."""

    last = ""
    """The id of the last call."""

    def start(self, code: str, **fields: Any) -> str:
        self.last = self.push(**call_of(code, **fields))
        return self.last

    def outcome(self, task_id: str) -> tuple[Result, str]:
        """Wait for the end, and return the result and the output."""
        task: Task = self.ended(task_id)
        assert task.result
        return task.result, self.log(task_id, task.attempt)

    def call(self, code: str, **fields: Any) -> tuple[Result, str]:
        return self.outcome(self.start(code, **fields))

    def value(self, code: str, **fields: Any) -> Any:
        """Return the value of a call that must succeed."""
        (task,) = self.succeeded(self.start(code, **fields))
        assert task.result
        return task.result.returned

    def worker(self, **fields: Any) -> int:
        """Return the pid of the worker that runs the next call with these fields."""
        return int(self.value(PID, **fields))
