"""Tags the processes of an attempt with a number that all their descendants inherit.

The number is the timer slack (prctl(2)), by which the kernel may delay a wake-up. It is normally 50 µs, and a tag adds
up to 10 µs. Unlike a variable, it survives `env -i`, `sudo` and the start of a container. Unlike a resource limit, it
belongs to a thread, so slots can start their programs at the same time.

Reading or changing the tag of another process needs CAP_SYS_NICE, which root has.
"""

import contextlib
import ctypes
from collections.abc import Callable
from functools import cache
from pathlib import Path

from common.executors.containment.processes import proc_file

TAGS = range(50_001, 60_000)
NO_TAG = 0
_PR_SET_TIMERSLACK = 29


def tag_thread(tag: int) -> None:
    """Tag the processes that this thread starts from now on, by setting the timer slack, which they inherit."""
    _prctl()(_PR_SET_TIMERSLACK, tag, 0, 0, 0)


def tag_process(pid: int, tag: int) -> None:
    """Set the tag of a process that has no children yet, if that is permitted."""
    with contextlib.suppress(OSError), Path(f"/proc/{pid}/timerslack_ns").open("wb", buffering=0) as file:
        file.write(b"%d" % tag)


def read_tag(pid: int) -> int:
    """Return the tag of a process, or NO_TAG if it has none that can be read."""
    slack = int(proc_file(pid, "timerslack_ns") or 0)
    return slack if slack in TAGS else NO_TAG


@cache
def _prctl() -> Callable[..., int]:
    """Return the C function prctl(2)."""
    # PyDLL does not release the GIL. Acquiring it again would take longer than the call itself.
    return ctypes.PyDLL(None).prctl
