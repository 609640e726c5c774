"""Worker: the agent's handle of one worker process. warm/worker.py describes the messages."""

import contextlib
import fcntl
import marshal
import math
import os
import select
import socket
import time
from dataclasses import replace
from typing import Any, NamedTuple

from common.contracts import Cancellation, Output
from common.domain.result import LARGEST_VALUE, Result
from common.executors.containment.process_group import ProcessGroup
from common.executors.process import run_started
from common.executors.spawn import Command, Start, StartedProcess, open_exit_fd, start_in_group
from common.executors.warm.worker import OUTDATED

_CHUNK = 65536
_LONGEST_ANSWER = 8 * LARGEST_VALUE
_FIRST_WAIT = 10
"""Milliseconds before a call listens for its cancellation. Most calls end sooner, and so need no descriptor for it."""
_LATER_WAIT = 3_600_000
_LATER_WAIT_WITHOUT_PIDFD = 20


class Answer(NamedTuple):
    """A worker's answer to a call. The function can write to the socket too, so nothing in it is certain."""

    state: str = ""
    why: str = ""
    dirty: str = ""
    report: str = ""
    returned: str = ""


NO_ANSWER = Answer()


class _Never:
    """A Cancellation that is never set."""

    reason = ""

    def __init__(self) -> None:
        self._event = os.eventfd(0)

    def is_set(self) -> bool:
        return False

    def fileno(self) -> int:
        return self._event


NEVER = _Never()


class NotBegun(Exception):
    """The worker has died before it read the call."""


class Worker:
    """A worker in its process group, which `command` starts. Used by one thread at a time.

    Raises OSError or ValueError if it can't start. After that, `run_to_end` must be called once.
    """

    def __init__(self, command: Command, process_group: ProcessGroup, settings: dict[str, Any], start: Start) -> None:
        self.process_group = process_group
        self._command = command
        self._longest = _LONGEST_ANSWER + settings["most"]
        self._unsent, self._received, self._reset = _message(settings), b"", False
        self._control, theirs = socket.socketpair()
        try:
            with theirs:
                number = theirs.fileno()
                given = replace(command, argv=[*command.argv, str(number)], descriptors=(*command.descriptors, number))
                self._reading, self._process = start_in_group(given, process_group, start)
        except OSError, ValueError:
            self._control.close()
            raise
        self._control.setblocking(False)
        self._socket = self._control.fileno()
        self._exit_fd = open_exit_fd(self._process.pid)
        self._poll = select.poll()
        # In this order: if `poll` finds an answer, it also finds all output that was written before it.
        for fd in (self._socket, self._reading, self._exit_fd):
            if fd is not None:
                self._poll.register(fd, select.POLLIN)

    def call(self, request: tuple[Any, ...], deadline: float, cancelled: Cancellation, output: Output) -> Answer:
        """Send a call, and pass on its output until the answer comes. Raises NotBegun.

        Returns NO_ANSWER at the monotonic time `deadline`, after a cancellation, and if the worker ends.
        """
        self._unsent, self._received = self._unsent + _message(request), b""
        cancelled_fd, longest = None, _FIRST_WAIT
        try:
            self._send()
            while (left := deadline - time.monotonic()) > 0:
                ready = dict(self._poll.poll(min(longest, math.ceil(left * 1000))))
                goes_on = self._serve(ready, output)
                if self._received.endswith(b"\n"):
                    return self.answer()
                if not goes_on or cancelled.is_set():
                    break
                if cancelled_fd is None and (cancelled_fd := _descriptor_of(cancelled)) is not None:
                    self._poll.register(cancelled_fd, select.POLLIN)
                    longest = _LATER_WAIT_WITHOUT_PIDFD if self._exit_fd is None else _LATER_WAIT
        except (BrokenPipeError, ConnectionResetError) as error:
            # A socket is only reset if it is closed with unread data.
            raise NotBegun from error
        finally:
            if cancelled_fd is not None:
                self._poll.unregister(cancelled_fd)
        return NO_ANSWER

    def answer(self) -> Answer:
        """Return the answer to the last call, or NO_ANSWER."""
        fields = self._received.decode(errors="replace").split("\t")
        if len(fields) != len(Answer._fields) or not fields[-1].endswith("\n"):
            return NO_ANSWER
        fields[-1] = fields[-1][:-1]
        return Answer(*fields)

    def never_began(self) -> bool:
        """Return whether it is certain that the last call has not begun. Call it after `run_to_end`."""
        return bool(self._unsent) or self._reset or self.answer().state == OUTDATED

    def dismiss(self) -> None:
        """Signal to the worker that no more calls follow. It then exits by itself."""
        with contextlib.suppress(OSError):
            self._control.shutdown(socket.SHUT_WR)

    def run_to_end(self, cancelled: Cancellation, output: Output, waited: float, **changes: Any) -> Result:
        """Dismiss it, and treat it as the process of an attempt that began `waited` seconds ago, with all its children.

        `changes` are that attempt's fields of Command.
        """
        self.dismiss()
        try:
            started = StartedProcess(self._process, self._reading, self._exit_fd, self.process_group)
            watched = NEVER if _descriptor_of(cancelled) is None else cancelled
            return run_started(replace(self._command, **changes), started, watched, output, waited)
        finally:
            try:
                self._received += self._control.recv(_LONGEST_ANSWER)
            except OSError as error:
                self._reset = isinstance(error, ConnectionResetError)
            self._control.close()

    def _serve(self, ready: dict[int, int], output: Output) -> bool:
        """Handle the events of `poll`. Returns whether an answer can still come."""
        goes_on = self._exit_fd not in ready and (
            self._exit_fd is not None or bool(ready) or not self._process.exited()
        )
        events = ready.get(self._socket, 0)
        if events & ~select.POLLOUT:
            data = self._control.recv(_CHUNK)
            self._received += data
            goes_on = goes_on and bool(data) and len(self._received) < self._longest
        elif events:
            self._send()
        if self._reading in ready:
            # With an answer, take all that the pipe has. A task can enlarge it to 1 MiB, or as root to more.
            data = os.read(self._reading, _capacity(self._reading) if events else _CHUNK)
            output.write(data)
            goes_on = goes_on and bool(data)
        return goes_on

    def _send(self) -> None:
        """Send what the socket takes at once. A stopped worker must not block the time limit."""
        try:
            sent = self._control.send(self._unsent, socket.MSG_NOSIGNAL)
        except BlockingIOError:
            sent = 0
        self._unsent = self._unsent[sent:]
        self._poll.modify(self._socket, select.POLLIN | select.POLLOUT if self._unsent else select.POLLIN)


def _descriptor_of(cancelled: Cancellation) -> int | None:
    """Return None if the agent has no descriptor left. That must not end a call that has begun."""
    try:
        return cancelled.fileno()
    except OSError:
        return None


def _capacity(pipe: int) -> int:
    return fcntl.fcntl(pipe, fcntl.F_GETPIPE_SZ)


def _message(value: object) -> bytes:
    data = marshal.dumps(value, 2)  # type: ignore[arg-type]
    return len(data).to_bytes(4, "little") + data
