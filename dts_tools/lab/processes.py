"""Finds and signals processes. They are identified by pid and start time, because the kernel reuses pids.

It reads /proc directly. psutil computes start times from the wall clock, so they change when the clock is set, and a
later `dts` command could not recognise the process. Only systems without /proc use psutil (`without_proc.py`).
"""

import contextlib
import os
import signal
import subprocess
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from common.executors.containment.processes import all_pids, has_variables, proc_file
from common.process.linux import is_linux
from dts_tools.lab import without_proc
from dts_tools.lab.until import WaitTimeout, until

FENCE, AGENT = "dts-fence", "dts-agent"
"""The names of an agent's two processes in /proc. Other children of a fence, left by tasks, have other names."""
HIDDEN, UNSEEN = "?", -1
"""State and start time of a live process that /proc hides (hidepid). Agents prevent others from reading theirs."""
NEAR = 4096
"""If /proc hides an agent, it is searched among this many pids after that of its fence."""


@dataclass(frozen=True, slots=True)
class Process:
    """A process: its pid, and its start time in clock ticks since the machine was booted."""

    pid: int
    started: int

    def alive(self) -> bool:
        """Return whether the process runs or is frozen. Zombies don't count."""
        state = self._state()
        # If only the first thread has ended, the process looks like a zombie, but still has its ports and files.
        return state not in ("", "Z", "X") or (state == "Z" and _threads(self.pid) > 1)

    def frozen(self) -> bool:
        """Return whether the process was stopped by SIGSTOP."""
        return self._state() == "T"

    def hidden(self) -> bool:
        """Return whether the process is alive, but /proc does not show its state."""
        return self._state() == HIDDEN

    def lacks(self, variable: str) -> bool:
        """Return whether it is certain that we did not start the process with this environment variable."""
        try:
            os.kill(self.pid, 0)
        except OSError as error:
            return isinstance(error, PermissionError)
        # Agents hide their environment, and a process title may overwrite it.
        environment = b"\0" + environment_of(self.pid)
        return b"=" in environment and os.fsencode(f"\0{variable}=") not in environment

    def send(self, sign: signal.Signals) -> None:
        """Send a signal, unless the process has ended."""
        if self.alive():
            with contextlib.suppress(ProcessLookupError):
                os.kill(self.pid, sign)

    def _state(self) -> str:
        state, started = _stat(self.pid)
        return state if started in (self.started, UNSEEN) else ""


def find(pid: int) -> Process | None:
    """Return the process that has this pid now, or None."""
    state, started = _stat(pid)
    return Process(pid, started) if state else None


def fenced_child(process: Process) -> Process | None:
    """Return the agent behind a fence, or None if `process` is not a fence or has no agent now."""
    if _stat(process.pid) == (HIDDEN, UNSEEN):
        return _hidden_agent(process.pid)
    if _name(process.pid) != FENCE:
        return None
    return next((child for child in children(process) if _name(child.pid) == AGENT), None)


def children(process: Process) -> list[Process]:
    """Return the processes that the first thread of `process` has started."""
    if not is_linux():
        return [child for pid in without_proc.children(process.pid) if (child := find(pid))]
    try:
        pids = Path(f"/proc/{process.pid}/task/{process.pid}/children").read_text().split()
    except OSError:
        return []
    return [child for pid in pids if (child := find(int(pid)))]


def environment_of(pid: int) -> bytes:
    """Return the variables with which a process was started, each ended by a zero byte; empty if they are hidden."""
    return proc_file(pid, "environ") if is_linux() else without_proc.environment(pid)


def command_line_of(pid: int) -> list[str]:
    """Return the words of a process's command line; [] if it has ended."""
    if not is_linux():
        return without_proc.command_line(pid)
    return proc_file(pid, "cmdline").decode(errors="replace").split("\0")[:-1]


def spawn(argv: Sequence[str], env: Mapping[str, str], cwd: Path, log: Path) -> subprocess.Popen[bytes]:
    """Start a command in its own session, so that Ctrl-C in the terminal does not reach it. Its output goes to `log`.

    The caller must poll the returned object, or the process stays a zombie after its end. Raises OSError.
    """
    with log.open("ab") as output:
        return subprocess.Popen(
            argv, env=env, cwd=cwd, stdin=subprocess.DEVNULL, stdout=output, stderr=output, start_new_session=True
        )


def marked(name: str, value: str) -> list[Process]:
    """Return all other processes that were started with the environment variable `name` set to `value`.

    Children inherit the variable, so this also finds those whose parent has died. Processes of other users are
    ignored.
    """
    return matching(lambda pid: pid != os.getpid() and _has_variable(pid, name, value))


def matching(wanted: Callable[[int], bool]) -> list[Process]:
    """Return all processes for whose pid `wanted` returns true."""
    # Ask again, because the pid may have gone to another process before `find` read its start time.
    pids = all_pids() if is_linux() else without_proc.all_pids()
    return [process for pid in pids if wanted(pid) and (process := find(pid)) and wanted(pid)]


STOP_NOW = ((signal.SIGTERM, 1.0), (signal.SIGTERM, 7.0), (signal.SIGKILL, 5.0))
"""Signals, with the seconds to wait after each. An agent finishes its tasks after the first SIGTERM, and ends them
after the second. If a task ignores SIGTERM, that takes DTS_GRACE (5 s by default).
"""
FAST_SHUTDOWN = ((signal.SIGINT, 30.0), (signal.SIGKILL, 5.0))
"""For PostgreSQL, which waits for all its clients after SIGTERM."""
KILL = ((signal.SIGKILL, 5.0),)
GO_ON = ((signal.SIGCONT, 5.0),)
"""For processes that end by themselves unless they are frozen."""


def end(processes: Iterable[Process], steps: Sequence[tuple[signal.Signals, float]] = STOP_NOW) -> list[Process]:
    """Send the signals of `steps` to all processes until they have ended. Returns those that are still alive."""
    left = [process for process in processes if process.alive()]
    for sign, patience in steps:
        for process in left:
            process.send(sign)
            process.send(signal.SIGCONT)
        left = _survivors(left, patience)
    return left


def _survivors(processes: list[Process], within: float) -> list[Process]:
    def alive() -> list[Process]:
        return [process for process in processes if process.alive()]

    with contextlib.suppress(WaitTimeout):
        until(lambda: not alive(), within=within if processes else 0)
    return alive()


def _has_variable(pid: int, name: str, value: str) -> bool:
    if is_linux():
        return has_variables(pid, {name: value})
    return os.fsencode(f"\0{name}={value}\0") in b"\0" + environment_of(pid)


def _hidden_agent(fence: int) -> Process | None:
    """Find the agent of a fence if /proc hides both: only the agent leads a process group in the fence's session."""
    for pid in range(fence + 1, fence + NEAR):
        with contextlib.suppress(OSError):
            if os.getsid(pid) == fence and os.getpgid(pid) == pid:
                return Process(pid, UNSEEN)
    return None


def _is_ours(pid: int) -> bool:
    """Return whether the process exists, can be signalled and leads its process group, like all members do."""
    try:
        os.kill(pid, 0)
        return os.getpgid(pid) == pid
    except OSError:
        return False


def _stat(pid: int) -> tuple[str, int]:
    """Return the process's state letter and start time; the letter is '' if there is no such process."""
    if not is_linux():
        return without_proc.stat(pid)
    if not (text := proc_file(pid, "stat")):
        return (HIDDEN, UNSEEN) if _is_ours(pid) else ("", 0)
    # The name in parentheses may itself contain spaces and parentheses, so split after the last one.
    fields = text.rpartition(b")")[2].split()
    return fields[0].decode(), int(fields[19])


def _name(pid: int) -> str:
    try:
        return Path(f"/proc/{pid}/comm").read_text().removesuffix("\n")
    except OSError:
        return ""


def _threads(pid: int) -> int:
    try:
        return len(list(Path(f"/proc/{pid}/task").iterdir()))
    except OSError:
        return 0
