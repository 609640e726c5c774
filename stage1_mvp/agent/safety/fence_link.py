"""FenceLink: the agent's connection to its fence."""

import contextlib
import gc
import math
import os
import socket
import sys
import threading
from collections.abc import Callable

from common.process import memory
from stage1_mvp.agent.safety import fence
from stage1_mvp.agent.safety.init import fork_from_init


class FenceLink:
    """Sends the fence the deadline of the lease, and notices if the fence dies. Thread-safe.

    Without a fence (in tests, or on other systems than Linux) it does nothing.
    """

    def __init__(
        self,
        line: socket.socket | None = None,
        ended: fence.KillResult | None = None,
        children: int | None = None,
        *,
        subreaper: bool = True,
    ) -> None:
        """`line` is the socket to the fence. For `ended`, `children` and `subreaper` see Fence."""
        self.subreaper = subreaper
        self._line, self.ended, self.children = line, ended, children
        self._cut: Callable[[], None] = lambda: None
        self._lock, self._disconnected = threading.Lock(), False
        # Read the id now: after the death of the fence, the parent is another process.
        self._parent = os.getppid()
        if line is not None:
            threading.Thread(target=self._watch, args=[line], name="fence-link", daemon=True).start()

    @property
    def pid(self) -> int:
        """The id of the process to signal in order to stop the agent: the fence if there is one, or else this
        process.
        """
        return self.fence or os.getpid()

    @property
    def fence(self) -> int | None:
        """The process id of the fence; None without a fence."""
        return None if self._line is None else self._parent

    def send_boot(self, boot: str) -> None:
        """Send the id of this process' boot."""
        self._send(boot.encode())

    def send_deadline(self, deadline: float) -> None:
        """Send the monotonic time after which no task may run here, because the lease is over."""
        self._send(fence.DEADLINE.pack(deadline))

    def report_idle(self) -> None:
        """Notify the fence that no task runs, so that it enforces no deadline until it gets the next one."""
        self.send_deadline(math.inf)

    def disconnected(self) -> bool:
        """Return whether the fence has died."""
        return self._disconnected

    def on_disconnect(self, act: Callable[[], None]) -> None:
        """Set the function to call when the fence dies. If the fence has died already, `act` is called at once."""
        with self._lock:
            self._cut, missed = act, self._disconnected
        if missed:
            act()

    def _send(self, message: bytes) -> None:
        if self._line is not None:
            # If the fence has died, the thread in `_watch` notices that.
            with contextlib.suppress(OSError):
                self._line.send(message)

    def _watch(self, line: socket.socket) -> None:
        with contextlib.suppress(OSError):
            line.recv(1)
        with self._lock:
            self._disconnected, act = True, self._cut
        act()


def start_fence() -> FenceLink:
    """Turn this process into a fence. The call returns only in the agents that the fence forks.

    The fence exits with the agent's exit code. Call this function before any thread is started. On other systems than
    Linux, it returns at once, without a fence.
    """
    if not sys.platform.startswith("linux"):
        return FenceLink()
    fork_from_init()
    fence.make_undumpable()
    fence.set_process_name(fence.FENCE)
    # Freeze all objects. Otherwise the agent's garbage collector would write to the memory that the agent shares with
    # the fence, and the kernel would copy that memory.
    gc.collect()
    gc.freeze()
    memory.trim()
    parent = fence.Fence()
    found = parent.run()
    if isinstance(found, socket.socket):
        link = FenceLink(found, parent.ended, parent.children, subreaper=parent.subreaper)
        # Until a boot sets its own action, there are no tasks to end.
        link.on_disconnect(lambda: os._exit(1))
        return link
    sys.stderr.flush()
    # Skip the exit handlers, which belong to the agent.
    os._exit(found)
