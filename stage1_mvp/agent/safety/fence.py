"""The fence: the small parent process of an agent, which ends the agent's tasks if the agent can't.

A frozen or killed agent can't end its own tasks, but its parent can. The two are connected by a socket, over which the
agent sends the deadline of its lease. When the deadline passes, or the socket closes because the agent has died, the
fence kills all its descendants and starts the agent again, as a new boot. As the child subreaper, the fence inherits
the processes that tasks leave behind, so none escapes. If the fence is killed, the agent sees the socket close, ends
its tasks and exits.

The fence loads all modules of the agent, and then forks the agent. So the two processes share the memory of these
modules, and a new boot starts at once.

A boot is one run of an agent, from its start until it stops or loses its lease. Each boot has a new id.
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

PR_SET_DUMPABLE = 4
PR_SET_NAME = 15
PR_SET_CHILD_SUBREAPER = 36
FENCE_PROCESS_NAME = b"dts-fence"
"""The name of the fence's process in `ps -e` and /proc/PID/comm."""
AGENT_PROCESS_NAME = b"dts-agent"
"""The name of the agent's process."""
HANDLED_SIGNALS = (signal.SIGTERM, signal.SIGINT, signal.SIGHUP, signal.SIGCHLD)
DEADLINE_MESSAGE = struct.Struct("<d")
"""The format of a deadline message: the monotonic time at which all tasks must be dead, or infinity if no task runs."""
TERMINATION_MEANS = "fence"
"""The value of TerminationProof.means if the fence has ended the processes of a boot."""
MAX_MESSAGE_BYTES = 128
"""The size of the longest message, in bytes. A message whose size differs from a deadline's is the id of the boot."""
CHILDREN_FILE = "/proc/thread-self/children"
RESTART_PAUSE = 0.5
"""Seconds to wait before the agent is started again."""
KILL_TIMEOUT = 10.0
"""How many seconds to wait for killed processes. A process that still exists after that time is stuck in the kernel."""


@dataclass(frozen=True, slots=True)
class KillResult:
    """How the fence has ended the processes of a boot."""

    boot_id: str
    proof: TerminationProof


@dataclass(frozen=True, slots=True)
class _AgentState:
    """Why the fence has stopped watching an agent."""

    exit_code: int | None
    """Negative if a signal has killed the agent. None if the agent is still alive."""
    reason: str

    @property
    def is_alive(self) -> bool:
        return self.exit_code is None


class Fence:
    """Starts the agent, watches its deadline, and starts it again if it dies.

    `last_kill` describes the last boot that the fence has ended, so that the next boot can prove that no process of
    that boot is left. `children_fd` is for a file that lists the children of the fence, for agents that can't see the
    fence in /proc. It is None if the kernel has no such list. `is_subreaper` is False if the system does not let the
    fence adopt orphans. Then no proof is certain.
    """

    def __init__(self) -> None:
        """Prepare this process to supervise an agent: adopt orphaned processes, and take over the signals."""
        self.is_subreaper = become_subreaper()
        self.last_kill: KillResult | None = None
        self._boot_id = ""
        self._stopping = False
        self._agent_pid = 0
        self.children_fd: int | None = None
        with contextlib.suppress(OSError):
            self.children_fd = os.open(CHILDREN_FILE, os.O_RDONLY | os.O_CLOEXEC)
        # Signals arrive as bytes in a pipe, so that one `select` waits for them, the agent and the deadline.
        self._signal_reader, self._signal_writer = os.pipe()
        os.set_blocking(self._signal_reader, False)
        os.set_blocking(self._signal_writer, False)
        signal.set_wakeup_fd(self._signal_writer, warn_on_full_buffer=False)
        self._original_handlers = {}
        for number in HANDLED_SIGNALS:
            # Under `nohup`, SIGHUP is ignored, and it must stay ignored in the agent.
            if number == signal.SIGHUP and signal.getsignal(number) == signal.SIG_IGN:
                continue
            # The handler does nothing, but Python writes a signal to the pipe only if it has a handler.
            self._original_handlers[number] = signal.signal(number, lambda *_: None)

    def run(self) -> socket.socket | int:
        """Start the agent again and again, until it exits by itself or is stopped.

        This call returns in more than one process. In the fence, it returns the agent's exit code. In each agent, which
        is a fork of the fence, it returns the agent's end of the socket.
        """
        while True:
            link = self._fork_agent()
            in_agent = self._agent_pid == 0
            if in_agent:
                return link
            agent = self._wait_for_exit_or_deadline(link)
            # An agent that is still alive has missed its deadline. It is killed first, and then all its tasks.
            known_children = {self._agent_pid} if agent.is_alive else set()
            proof = kill_descendants(known_children)
            link.close()
            # `proof` records whether all those processes are certainly gone, so that their tasks can safely run again.
            proof = self._check_certainty(proof)
            if agent.exit_code is not None:
                # A negative exit code means that a signal has killed the agent.
                exited_by_itself = agent.exit_code >= 0
                if exited_by_itself:
                    return agent.exit_code
                if self._stopping:
                    signal_number = -agent.exit_code
                    return 128 + signal_number  # as a shell reports it
            log.warning("%s; %d processes were killed", agent.reason, proof.killed)
            self._record_kill(proof)
            if self._stopping or self._wait_for_stop_signal(RESTART_PAUSE):
                return 0
            log.warning("the agent is started again, as a new boot")

    def _check_certainty(self, proof: TerminationProof) -> TerminationProof:
        """Return `proof`, the record of a kill. Mark it as uncertain if a task process may have escaped.

        Only a subreaper can be sure: Linux makes it the parent of each descendant whose own parent has died.
        """
        if not proof.certain:
            log.error("some processes of tasks still run, because this user can't kill them")
        if not self.is_subreaper:
            # Orphans were adopted by another process, so the fence may have missed them.
            return replace(proof, certain=False)
        return proof

    def _record_kill(self, proof: TerminationProof) -> None:
        """Remember which run (boot) of the agent was killed, and the `proof` that its processes are gone.

        The next agent is a fork of this process, so it inherits `last_kill`, and publishes it in its lease.
        """
        if not self._boot_id:
            # The agent died before it sent its boot id, so it ran no tasks. The proof of the previous boot stays.
            return
        self.last_kill = KillResult(self._boot_id, proof)
        self._boot_id = ""

    def _fork_agent(self) -> socket.socket:
        """Fork the agent as a child of this process, the fence, and connect the two by a socket pair.

        The call returns in both processes, each with its own end of the pair.
        """
        fence_end, agent_end = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        # The fork begins with the fence's handlers, which would swallow a signal. So signals wait until it has its own.
        mask = signal.pthread_sigmask(signal.SIG_BLOCK, HANDLED_SIGNALS)
        self._agent_pid = os.fork()
        is_parent = self._agent_pid != 0
        if is_parent:
            signal.pthread_sigmask(signal.SIG_SETMASK, mask)
            agent_end.close()
            return fence_end
        fence_end.close()
        set_process_name(AGENT_PROCESS_NAME)
        # In its own process group, the agent gets Ctrl-C only from the fence, and not also from the terminal.
        os.setpgid(0, 0)
        # Undo the fence's signal handling, which the fork has copied.
        signal.set_wakeup_fd(-1)
        for number, handler in self._original_handlers.items():
            signal.signal(number, handler)
        signal.pthread_sigmask(signal.SIG_SETMASK, mask)
        os.close(self._signal_reader)
        os.close(self._signal_writer)
        return agent_end

    def _wait_for_exit_or_deadline(self, link: socket.socket) -> _AgentState:
        """Wait until the agent dies or misses its deadline."""
        deadline = math.inf
        while True:
            ready, _, _ = select.select([link.fileno(), self._signal_reader], [], [], _timeout_until(deadline))
            if self._signal_reader in ready:
                self._forward_signals()
            if link.fileno() in ready:
                message = link.recv(MAX_MESSAGE_BYTES)
                if not message:
                    # The socket is closed, so the agent has exited or was killed.
                    return _AgentState(self._wait_for_agent(), "the agent died")
                if len(message) == DEADLINE_MESSAGE.size:
                    (deadline,) = DEADLINE_MESSAGE.unpack(message)  # later with each renewal of the lease
                else:
                    self._boot_id = message.decode()
            elif time.monotonic() >= deadline:
                return _AgentState(None, "the agent let its lease run out")
            elif (exit_code := self._reap_children()) is not None:
                return _AgentState(exit_code, "the agent died")

    def _forward_signals(self) -> None:
        """Send the received stop signals to the agent. After such a signal, the agent is not started again."""
        for number in self._read_stop_signals():
            # A closed terminal sends SIGHUP, often twice. That stops the agent, but is never the second signal.
            if number == signal.SIGHUP and self._stopping:
                continue
            self._stopping = True
            try:
                os.kill(self._agent_pid, signal.SIGTERM if number == signal.SIGHUP else number)
            except ProcessLookupError:
                pass

    def _read_stop_signals(self) -> list[int]:
        """Return the signals that have arrived since the last call, except SIGCHLD. Never blocks."""
        try:
            numbers = os.read(self._signal_reader, 512)
        except BlockingIOError:
            return []
        return [number for number in numbers if number != signal.SIGCHLD]

    def _wait_for_agent(self) -> int | None:
        """Block until the agent has died, and return its exit code. Returns None if it was reaped already."""
        try:
            _, status = os.waitpid(self._agent_pid, 0)
        except ChildProcessError:
            return None
        return os.waitstatus_to_exitcode(status)

    def _reap_children(self) -> int | None:
        """Reap dead children, including the orphaned processes of tasks. Never blocks.

        Returns the agent's exit code if the agent is among them, and otherwise None.
        """
        while True:
            try:
                pid, status = os.waitpid(-1, os.WNOHANG)
            except ChildProcessError:
                return None
            if pid == self._agent_pid:
                return os.waitstatus_to_exitcode(status)
            if pid == 0:  # All remaining children are alive.
                return None

    def _wait_for_stop_signal(self, seconds: float) -> bool:
        """Wait up to `seconds` for a signal to stop. Returns whether one has arrived."""
        until = time.monotonic() + seconds
        while (seconds_left := until - time.monotonic()) > 0:
            select.select([self._signal_reader], [], [], seconds_left)
            if self._read_stop_signals():
                return True
        return False


def _timeout_until(deadline: float) -> float | None:
    """Return the timeout for a `select` that ends at this monotonic time. None means no timeout."""
    if deadline == math.inf:
        return None
    return max(0.0, deadline - time.monotonic())


def kill_descendants(known_children: Set[int] = frozenset()) -> TerminationProof:
    """Kill all descendants of this process until none is left. Blocks for up to KILL_TIMEOUT seconds.

    It kills in rounds, because a process may fork meanwhile. `known_children` go first, before the slow /proc search.

    The proof that no descendant is left comes from the kernel, which reports that this process, the subreaper, has no
    child. /proc would not prove that, because it can hide processes (hidepid).
    """
    killed: set[int] = set()
    started_at = time.monotonic()
    alive = set(known_children)
    while True:
        all_gone = _reap_and_check_childless()
        if all_gone or time.monotonic() >= started_at + KILL_TIMEOUT:
            break
        for pid in alive:
            # Skip processes of other users, which can't be killed.
            with contextlib.suppress(ProcessLookupError, PermissionError):
                os.kill(pid, signal.SIGKILL)
        killed |= alive
        alive = _descendants(os.getpid())
    if not killed:
        return TerminationProof(TERMINATION_MEANS, certain=all_gone)
    seconds = time.monotonic() - started_at
    signals = (("KILL", len(killed)),)
    return TerminationProof(TERMINATION_MEANS, certain=all_gone, signals=signals, seconds=seconds, after_kill=seconds)


def _descendants(root: int) -> set[int]:
    """Return all descendants of this process, whose id is `root`.

    Its children come from the kernel's list, and their descendants from /proc.
    """
    children_of: dict[int, list[int]] = {root: own_children()}
    for name in os.listdir("/proc"):
        if not name.isdigit():
            continue
        pid = int(name)
        parent = _read_parent(pid)
        if parent is not None:
            children_of.setdefault(parent, []).append(pid)
    descendants: set[int] = set()
    to_visit = [root]
    while to_visit:
        pid = to_visit.pop()
        for child in children_of.get(pid, ()):
            if child not in descendants:
                descendants.add(child)
                to_visit.append(child)
    return descendants


def _read_parent(pid: int) -> int | None:
    """Return the id of a process's parent, or None if the process is gone or hidden."""
    try:
        with open(f"/proc/{pid}/stat", "rb") as file:
            stat = file.read()
        # The line is "pid (name) state parent …". The name may contain anything, even spaces and parentheses.
        _, _, after_name = stat.rpartition(b")")
        return int(after_name.split()[1])
    except OSError, IndexError:
        return None


def own_children() -> list[int]:
    """Return the children of this thread, even if /proc hides them.

    The list is empty if the kernel doesn't offer it.
    """
    try:
        with open(CHILDREN_FILE, "rb") as file:
            return list(map(int, file.read().split()))
    except OSError:
        return []


def _reap_and_check_childless() -> bool:
    """Reap all children that have ended. Returns whether no child is left. Never blocks."""
    while True:
        try:
            pid, _ = os.waitpid(-1, os.WNOHANG)
        except ChildProcessError:
            return True
        if pid == 0:  # All remaining children are alive.
            return False


def make_undumpable() -> None:
    """Prevent other processes of this user, such as tasks, from reading this process's memory and environment.

    Programs that this process starts are not protected (prctl(2), PR_SET_DUMPABLE). Linux only.
    """
    ctypes.CDLL(None).prctl(PR_SET_DUMPABLE, 0, 0, 0, 0)


def become_subreaper() -> bool:
    """Become the parent of all descendants whose own parent has died (prctl(2), PR_SET_CHILD_SUBREAPER). Linux only.

    Then no process of a task can escape being killed by going into the background. Returns whether that worked, and
    logs an error if it did not.
    """
    libc = ctypes.CDLL(None, use_errno=True)
    if libc.prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) == 0:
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
