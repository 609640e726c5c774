"""The fence: the small parent process of an agent, which ends the agent's tasks if the agent can't.

A frozen or killed agent can't end its own tasks, but its parent can. The two are connected by a socket, over which the
agent sends the deadline of its lease. When the deadline passes, or the socket closes because the agent has died, the
fence kills all its descendants and starts the agent again, as a new boot. As the child subreaper, the fence inherits
the processes that tasks leave behind, so none escapes. If the fence is killed, the agent sees the socket close, ends
its tasks and exits.

The fence loads all modules of the agent, and then forks the agent. So the two processes share the memory of these
modules, and a new boot starts at once.
"""

import contextlib
import ctypes
import logging
import math
import os
import select
import signal
import socket
import struct
import time
from collections.abc import Set
from dataclasses import dataclass, replace

from common.domain.result import TerminationProof

log = logging.getLogger("dts.fence")

PR_SET_DUMPABLE, PR_SET_NAME, PR_SET_CHILD_SUBREAPER = 4, 15, 36
FENCE, AGENT = b"dts-fence", b"dts-agent"
"""The names of the two processes in `ps -e` and /proc/PID/comm."""
HANDLED_SIGNALS = (signal.SIGTERM, signal.SIGINT, signal.SIGHUP, signal.SIGCHLD)
DEADLINE = struct.Struct("<d")
"""The format of a deadline message: the monotonic time at which all tasks must be dead, or infinity if no task runs."""
BY = "fence"
"""Value of TerminationProof.by if the fence has ended the processes of a boot."""
NAME = 128
"""The size of the longest message, in bytes. A message whose size differs from a deadline's is the id of the boot."""
CHILDREN = "/proc/thread-self/children"
RESTART_PAUSE = 0.5
"""Seconds to wait before the agent is started again."""
GONE_WITHIN = 10.0
"""How many seconds to wait for killed processes. A process that still exists after that time is stuck in the kernel."""


@dataclass(frozen=True, slots=True)
class KillResult:
    """How the fence has ended the processes of a boot."""

    boot: str
    proof: TerminationProof


class Fence:
    """Starts the agent, watches its deadline, and starts it again if it dies.

    `ended` describes the last boot that the fence has ended, so that the next boot can prove that no process of that
    boot is left. `children` is the descriptor of a file that lists the children of the fence, for agents that can't see
    the fence in /proc. It is None if the kernel has no such list. `subreaper` is False if the system does not let
    the fence adopt orphans. Then no proof is certain.
    """

    def __init__(self) -> None:
        self.subreaper = become_subreaper()
        self.ended: KillResult | None = None
        self._boot = ""
        self._stopping = False
        self._pid = 0
        self.children: int | None = None
        with contextlib.suppress(OSError):
            self.children = os.open(CHILDREN, os.O_RDONLY | os.O_CLOEXEC)
        # Signals arrive as bytes in a pipe, so that one `select` waits for them, the agent and the deadline.
        self._signals, self._wake = os.pipe()
        os.set_blocking(self._signals, False)
        os.set_blocking(self._wake, False)
        signal.set_wakeup_fd(self._wake, warn_on_full_buffer=False)
        # Under `nohup`, SIGHUP is ignored, and it must stay ignored in the agent.
        handled = [
            number
            for number in HANDLED_SIGNALS
            if number != signal.SIGHUP or signal.getsignal(number) != signal.SIG_IGN
        ]
        self._usual = {number: signal.signal(number, lambda *_: None) for number in handled}

    def run(self) -> socket.socket | int:
        """Start the agent again and again, until it exits by itself or is stopped.

        This call returns in more than one process. In the fence, it returns the agent's exit code. In each agent, which
        is a fork of the fence, it returns the agent's end of the socket.
        """
        while True:
            link = self._start()
            if not self._pid:
                return link
            code, why = self._watch(link)
            proof = end_descendants({self._pid} if code is None else set())
            link.close()
            if not proof.certain:
                log.error("some processes of tasks still run, because this user can't kill them")
            if not self.subreaper:
                proof = replace(proof, certain=False)
            if code is not None and (code >= 0 or self._stopping):
                return code if code >= 0 else 128 - code
            log.warning("%s; %d processes were killed", why, sum(count for _, count in proof.signals))
            if self._boot:
                # An agent that died before it sent its boot id has run no tasks. In that case, `ended` keeps describing
                # the previous boot.
                self.ended, self._boot = KillResult(self._boot, proof), ""
            if self._stopping or self._rest(RESTART_PAUSE):
                return 0
            log.warning("the agent is started again, as a new boot")

    def _start(self) -> socket.socket:
        """Fork an agent. In both processes, the call returns that process's end of the socket."""
        ours, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        self._pid = os.fork()
        if self._pid:
            theirs.close()
            return ours
        ours.close()
        set_process_name(AGENT)
        # In its own process group, the agent gets Ctrl-C only from the fence, and not also from the terminal.
        os.setpgid(0, 0)
        signal.set_wakeup_fd(-1)
        for number, usual in self._usual.items():
            signal.signal(number, usual)
        os.close(self._signals)
        os.close(self._wake)
        return theirs

    def _watch(self, link: socket.socket) -> tuple[int | None, str]:
        """Wait until the agent dies or misses its deadline. Returns its exit code (None if it lives) and the reason."""
        deadline = math.inf
        while True:
            wait = None if deadline == math.inf else max(0.0, deadline - time.monotonic())
            ready, _, _ = select.select([link.fileno(), self._signals], [], [], wait)
            if self._signals in ready:
                self._pass_on()
            if link.fileno() in ready:
                message = link.recv(NAME)
                if not message:
                    # The socket is closed, so the agent has exited or was killed.
                    return self._reap(block=True), "the agent died"
                if len(message) == DEADLINE.size:
                    (deadline,) = DEADLINE.unpack(message)  # later with each renewal of the lease
                else:
                    self._boot = message.decode()
            elif time.monotonic() >= deadline:
                return None, "the agent let its lease run out"
            elif (code := self._reap(block=False)) is not None:
                return code, "the agent died"

    def _pass_on(self) -> None:
        """Pass signals on to the agent."""
        for number in self._received():
            self._stopping = True
            try:
                os.kill(self._pid, number)
            except ProcessLookupError:
                pass

    def _received(self) -> list[int]:
        try:
            return [number for number in os.read(self._signals, 512) if number != signal.SIGCHLD]
        except BlockingIOError:
            return []

    def _reap(self, *, block: bool) -> int | None:
        """Return the agent's exit code, which is negative for a signal, or None if the agent has not died.

        Without `block`, this also reaps the orphaned processes of tasks.
        """
        while True:
            try:
                pid, status = os.waitpid(self._pid if block else -1, 0 if block else os.WNOHANG)
            except ChildProcessError:
                return None
            if pid == self._pid:
                return os.waitstatus_to_exitcode(status)
            if pid == 0:
                return None

    def _rest(self, seconds: float) -> bool:
        """Wait before the next start. Returns whether a signal to stop came meanwhile."""
        until = time.monotonic() + seconds
        while (left := until - time.monotonic()) > 0:
            select.select([self._signals], [], [], left)
            if self._received():
                return True
        return False


def end_descendants(known: Set[int] = frozenset()) -> TerminationProof:
    """Kill all descendants of this process until none is left. Blocks for up to GONE_WITHIN seconds.

    `known` are the ids of children to kill first. The proof that no descendant is left comes from the kernel, which
    reports that this process, the subreaper, has no child. /proc would not prove that, because it can hide processes
    (hidepid).
    """
    killed: set[int] = set()
    began = time.monotonic()
    alive = set(known)
    while not (gone := _childless()) and time.monotonic() < began + GONE_WITHIN:
        for pid in alive:
            # Skip processes of other users, which can't be killed.
            with contextlib.suppress(ProcessLookupError, PermissionError):
                os.kill(pid, signal.SIGKILL)
        killed |= alive
        alive = _descendants(os.getpid())
    if not killed:
        return TerminationProof(BY, certain=gone)
    took = time.monotonic() - began
    return TerminationProof(BY, gone, (("KILL", len(killed)),), seconds=took, after_kill=took)


def _descendants(root: int) -> set[int]:
    """Return all descendants of this process, whose id is `root`.

    Its children come from the kernel's list, and their descendants from /proc.
    """
    children: dict[int, list[int]] = {root: own_children()}
    for name in os.listdir("/proc"):
        if name.isdigit():
            try:
                with open(f"/proc/{name}/stat", "rb") as stat:
                    # The program's name, in parentheses, may contain anything. Only numbers follow it.
                    parent = int(stat.read().rpartition(b")")[2].split()[1])
            except (OSError, IndexError):
                continue
            children.setdefault(parent, []).append(int(name))
    found: set[int] = set()
    front = [root]
    while front:
        front = [child for pid in front for child in children.get(pid, ()) if child not in found]
        found.update(front)
    return found


def own_children() -> list[int]:
    """Return the children of this thread, even if /proc hides them.

    The list is empty if the kernel doesn't offer it.
    """
    try:
        with open(CHILDREN, "rb") as listed:
            return list(map(int, listed.read().split()))
    except OSError:
        return []


def _childless() -> bool:
    """Reap all children that have ended. Returns whether none is left."""
    try:
        while os.waitpid(-1, os.WNOHANG)[0]:
            pass
    except ChildProcessError:
        return True
    return False


def make_undumpable() -> None:
    """Prevent other processes of this user, such as tasks, from reading this process's memory and environment.

    Programs that this process starts are not protected (prctl(2), PR_SET_DUMPABLE). Linux only.
    """
    ctypes.CDLL(None).prctl(PR_SET_DUMPABLE, 0, 0, 0, 0)


def become_subreaper() -> bool:
    """Become the parent of all descendants whose own parent has died (prctl(2), PR_SET_CHILD_SUBREAPER). Linux only.

    Returns whether that worked, and logs an error if it did not.
    """
    if ctypes.CDLL(None, use_errno=True).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) == 0:
        return True
    log.error(
        "the fence can't become the subreaper (%s), so tasks can outlive their agent, and no end is certain. "
        "Run the agent without an emulator, and allow the system call prctl",
        os.strerror(ctypes.get_errno()),
    )
    return False


def set_process_name(name: bytes) -> None:
    """Set the name of this process in `ps -e` (prctl(2), PR_SET_NAME). Linux only."""
    ctypes.CDLL(None).prctl(PR_SET_NAME, name, 0, 0, 0)
