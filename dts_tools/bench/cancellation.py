"""Measures the time from cancelling a task until all its processes have ended."""

import os
import select
import signal
import subprocess
import time
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from pathlib import Path

import psutil

from common.domain.task import Submission
from common.executors.commands import DEFAULT_PATH
from common.executors.spawn import open_exit_fd
from dts_tools.bench.measurements import Reading, quantile
from dts_tools.bench.noop import noops
from dts_tools.bench.system import BY, WARM_UP, BenchSystem, Progress, Target, start_system
from dts_tools.lab.errors import WrongState
from dts_tools.lab.home import MARK
from dts_tools.lab.until import until

_SLEEP = "sleep 600.{number}"
_SCRUBBED = f'env -i PATH="$PATH" {MARK}="${MARK}" setsid'
"""Removes the variables by which dts finds a task's processes. The cluster's mark stays, so that the benchmark can
remove all processes even after a crash."""
_DAEMON = f"{_SCRUBBED} sh -c '{_SCRUBBED} {_SLEEP} &' >/dev/null 2>&1 &"
"""A double fork. The remaining process has its own session, no variables of its task and another parent."""
TREE = f"trap '' TERM; {_SLEEP} & setsid {_SLEEP} & setsid sh -c '{_SLEEP} & wait' & {_DAEMON} {_DAEMON} wait"
"""A shell and six descendants, which ignore SIGTERM. Five have left its process group; two of them are daemons."""
SIZE, SLEEPING = 7, 5
WITHIN = 10.0
"""The time limit in seconds for a process to end."""
NO_GRACE = {"DTS_GRACE": "0"}
"""Send SIGKILL right after SIGTERM, because waiting for the task is not part of the measurement."""


def measure_cancellation(place: Target, count: int, progress: Progress) -> list[Reading]:
    """Cancel one task after the other. Raises RuntimeError if a process survives."""
    times, floor = [], []
    with start_system(place, noops(WARM_UP), NO_GRACE) as system:
        for number in range(count):
            # These numbers identify the processes of this tree.
            unique = os.getpid() * 1_000_000 + number * 2
            times.append(_cancelled(system, unique))
            floor.append(_killed(_home(system), unique + 1))
            progress(number + 1, count)
    return [
        Reading("kill.p50", quantile(times, 0.50), quantile(floor, 0.50), tuple(times)),
        Reading("kill.max", max(times), max(floor)),
    ]


def _cancelled(system: BenchSystem, number: int) -> float:
    """Return the milliseconds from the call of `cancel` until all processes have ended."""
    (task_id,) = system.submit([Submission(content=TREE.format(number=number))])
    pids = _tree(number)
    return until_gone(pids, lambda: system.store.cancel([task_id], BY))


def _killed(home: Path, number: int) -> float:
    """Return the milliseconds that it takes to kill such a tree if all pids are known."""
    # The mark lets `dts down` find these processes if the benchmark is killed.
    env = {"PATH": DEFAULT_PATH, MARK: str(home)}
    leader = subprocess.Popen(["/bin/sh", "-c", TREE.format(number=number)], env=env, start_new_session=True)
    pids = _tree(number)
    milliseconds = until_gone(pids, lambda: _kill(pids))
    leader.wait()
    return milliseconds


def _kill(pids: Sequence[int]) -> None:
    for pid in pids:
        os.kill(pid, signal.SIGKILL)


def _tree(number: int) -> Sequence[int]:
    """Wait until all processes of a tree run, and return their pids. The number in their command lines names them."""
    token = _SLEEP.format(number=number).encode().replace(b" ", b"\0")

    def whole() -> list[int]:
        lines = {
            pid: line for pid in psutil.pids() if (line := _command_line(pid)) and token in line.replace(b" ", b"\0")
        }
        # Before a process has executed `sleep`, its shell may not have set its trap.
        ready = len(lines) == SIZE and sum(line.startswith(b"sleep\0") for line in lines.values()) == SLEEPING
        return list(lines) if ready else []

    return until(whole, what=f"the {SIZE} processes of tree {number}")


def _command_line(pid: int) -> bytes:
    try:
        return Path(f"/proc/{pid}/cmdline").read_bytes()
    except OSError:
        return b""


def until_gone(pids: Sequence[int], act: Callable[[], object]) -> float:
    """Call `act`, and return the milliseconds until all these processes have ended.

    Raises RuntimeError if one survives for WITHIN seconds.
    """
    with ExitStack() as at_the_end:
        waiting = select.poll()
        for pid in pids:
            if (descriptor := open_exit_fd(pid)) is None:
                raise RuntimeError(f"the process {pid} has ended too early, or this Linux is older than 5.3")
            at_the_end.callback(os.close, descriptor)
            waiting.register(descriptor, select.POLLIN)
        begun, left = time.perf_counter(), len(pids)
        act()
        while left:
            ended = waiting.poll(WITHIN * 1000)
            if not ended:
                raise RuntimeError(f"{left} of {len(pids)} processes of a task survived for {WITHIN:g} s")
            for descriptor, _ in ended:
                waiting.unregister(descriptor)
            left -= len(ended)
        return (time.perf_counter() - begun) * 1000


def _home(system: BenchSystem) -> Path:
    if system.world.home is None:
        raise WrongState("the tasks run on another machine, so their processes can't be measured")
    return system.world.home
