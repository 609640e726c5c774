"""Logs the functions that a process calls. During a recording, each Python of the environment loads a copy of it.

coverage.py uses the same events of `sys.monitoring`, but saves its data when a process ends. Most servers and agents of
the tests are killed, so this module appends each function to the log at its first call.

Each worker of pytest has a symbolic link to the log of the test file that it runs. Its descendants find the link by
the worker's pid, which they inherit as a resource limit: tests replace the environment, and daemons lose their parent.
"""

import os
import resource
import sys

# Tests replace these functions in `os`.
from posix import close, readlink, write
from posix import open as open_descriptor
from types import CodeType

WORKER_LIMIT = resource.RLIMIT_RTTIME
"""It limits only processes with real-time priority, and the tests have none."""
IS_FUNCTION = 1
"""The flag CO_OPTIMIZED, which the code of modules and classes lacks."""
WAITS = frozenset({"wait", "select", "poll"})
"""A server that outlives a test file looks at the link whenever it calls a library's function with such a name."""
FREE_TOOLS = (3, 4)
"""The ids that `sys.monitoring` reserves for nobody. A test of this module needs the second."""


class Tracer:
    """Writes lines like `common/store/tasks.py TaskStore.get` to the file to which `link` points."""

    def __init__(self, root: str, link: str) -> None:
        self._root = root + "/"
        self._libraries = sys.prefix + "/"
        self._link = link
        self._log = ""
        self._logged: set[str] = set()

    def start(self) -> None:
        self.follow_link()
        tool = next(tool for tool in FREE_TOOLS if sys.monitoring.get_tool(tool) is None)
        sys.monitoring.use_tool_id(tool, "dts tests")
        sys.monitoring.register_callback(tool, sys.monitoring.events.PY_START, self._on_call)
        sys.monitoring.set_events(tool, sys.monitoring.events.PY_START)
        os.register_at_fork(after_in_child=self.follow_link)

    def follow_link(self) -> None:
        """If the worker has gone on to another test file, log all functions again."""
        try:
            log = readlink(self._link)
        except OSError:
            return
        if log != self._log:
            self._log = log
            self._logged = set()
            sys.monitoring.restart_events()

    def _on_call(self, code: CodeType, _offset: int) -> object:
        file = code.co_filename
        if file.startswith(self._root) and not file.startswith(self._libraries):
            if code.co_flags & IS_FUNCTION:
                outermost = code.co_qualname.partition(".<locals>")[0]
                self._append(f"{file.removeprefix(self._root)} {outermost}\n")
        elif code.co_name in WAITS:
            self.follow_link()
            return None
        return sys.monitoring.DISABLE

    def _append(self, line: str) -> None:
        if line in self._logged:
            return
        self._logged.add(line)
        # The file is not kept open, because dts closes and counts descriptors.
        try:
            log = open_descriptor(self._log, os.O_WRONLY | os.O_APPEND)
            try:
                write(log, line.encode())
            finally:
                close(log)
        except OSError:
            # This process belongs to another user, runs in a sandbox, or is being tested at a limit.
            return


def link_of_worker(folder: str) -> str:
    """Return the link of the worker that this process descends from."""
    return f"{folder}/worker-{resource.getrlimit(WORKER_LIMIT)[0]}"


def become_worker() -> None:
    resource.setrlimit(WORKER_LIMIT, (os.getpid(), resource.getrlimit(WORKER_LIMIT)[1]))


def trace_descendant(root: str, folder: str) -> None:
    """Trace this process if it descends from a worker of the recording in `folder`."""
    link = link_of_worker(folder)
    if os.path.islink(link):  # noqa: PTH114 - each process would have to load pathlib
        Tracer(root, link).start()
