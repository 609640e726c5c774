"""RedisFaultProxy: a proxy that reads the Redis protocol, so that a fault can happen at a chosen command."""

import contextlib
import socket
import threading
import time
from collections import defaultdict, deque
from collections.abc import Callable
from typing import BinaryIO

from dts_tools.course.same_user import from_same_user
from dts_tools.lab.cluster.fault_proxy import FaultProxy
from dts_tools.lab.servers.redis import redis_url
from dts_tools.lab.until import WaitTimeout, until

Command = list[str]
"""A command as a list of words, like ["BRPOP", "queue:tasks", "1"]."""
LONGEST = 60.0
"""How long a command is held back at most, in seconds."""
NOTHING = (b"*-1\r\n", b"$-1\r\n", b"_\r\n", b"*0\r\n", b"$0\r\n\r\n")
"""Empty answers. A command that changes something never has one of these."""
LOOKS = {"AUTH", "CLIENT", "COMMAND", "EXISTS", "HELLO", "INFO", "LLEN", "PING", "SCRIPT", "SELECT", "WATCH"}
"""Commands that neither change nor return a task."""


class RedisFaultProxy(FaultProxy):
    """Forwards one program's connections to Redis, command by command.

    It logs in with `password` for programs of this user, so a student's program needs only a host and a port.
    Programs of other users reach Redis without a login, and are refused there.

    Attributes:
        holds: called with each command before it is sent to Redis. The command waits while this returns True.
        cuts: called with each command that Redis has executed, before the answer is forwarded. If this returns True,
            the answer is discarded and the connection is closed. Commands without an effect and a result are skipped.
        delays: called with each command that Redis has executed. The answer waits while this returns True.
        seen: the last commands for which `cuts` was called, or would have been, newest last.
        reports: called with each of those commands, its answer, whether that is discarded, and when it came.
        answers: how many answers have come from Redis.
    """

    def __init__(self, to: int, password: str = "") -> None:
        self._password = password
        self.holds: Callable[[Command], bool] | None = None
        self.cuts: Callable[[Command], bool] | None = None
        self.delays: Callable[[Command], bool] | None = None
        self.seen: deque[Command] = deque(maxlen=1000)
        self.reports: Callable[[Command, bytes, bool, float], None] = lambda *_: None
        self.answers = 0
        self._there = to
        self._asked: defaultdict[socket.socket, deque[Command]] = defaultdict(deque)
        """For each connection the commands that Redis has not answered yet."""
        self._deciding = threading.Lock()
        super().__init__(to)

    @property
    def url(self) -> str:
        """The address for programs. It contains no password."""
        return redis_url(self.port)

    def take_away(self) -> None:
        """Close and refuse all connections, as if the server was stopped."""
        self._there, self._to = self._to, 0
        self.drop()

    def bring_back(self) -> None:
        """Accept connections again."""
        self._to = self._there

    def pause(self) -> None:
        """Hold back all commands from now on, and wait until Redis has answered to those that were sent before."""
        with self._deciding:
            self.holds = lambda _: True
        with contextlib.suppress(WaitTimeout):
            until(lambda: not any(list(self._asked.values())), within=3)

    def release(self, holds: Callable[[Command], bool] | None = None) -> None:
        """Hold back only what `holds` says from now on, and wait until Redis has answered to a command."""
        before = self.answers
        self.holds = holds
        self.await_answer(before)

    def await_answer(self, before: int) -> None:
        """Wait until more than `before` answers have come from Redis, for 3 seconds at most."""
        with contextlib.suppress(WaitTimeout):
            until(lambda: self.answers > before, within=3)

    def _server_for(self, client: socket.socket) -> socket.socket:
        trusted = self._password and from_same_user(client)
        server = super()._server_for(client)
        if trusted:
            # After an error here, the forwarding fails too, and closes both connections.
            with contextlib.suppress(OSError), server.makefile("rb") as answer:
                server.sendall(f"AUTH {self._password}\r\n".encode())
                answer.readline()
        return server

    def _requests(self, client: socket.socket, server: socket.socket) -> None:
        with contextlib.suppress(OSError, ValueError), client.makefile("rb") as stream:
            while raw := _value(stream):
                command = _words(raw)
                self._admit(client, command)
                self._whole.wait()
                server.sendall(raw)
        self._hang_up(client, server)
        # A command that was held back until after the end of its connection gets no answer.
        self._asked.pop(client, None)

    def _answers(self, server: socket.socket, client: socket.socket) -> None:
        with contextlib.suppress(OSError, ValueError), server.makefile("rb") as stream:
            while raw := _value(stream):
                self.answers += 1
                asked = self._asked[client]
                # Redis also sends messages that are no answers.
                command = asked.popleft() if asked and raw[:1] != b">" else []
                if command and self._strikes(command, raw):
                    break
                self._wait_while_delayed(command)
                self._whole.wait()
                client.sendall(raw)
        self._hang_up(client, server)
        self._asked.pop(client, None)

    def _admit(self, client: socket.socket, command: Command) -> None:
        """Wait until a command is no longer held back, and count it as sent."""

        def sent() -> bool:
            with self._deciding:
                if self.holds and self.holds(command):
                    return False
                self._asked[client].append(command)
                return True

        try:
            until(sent, within=LONGEST)
        except WaitTimeout:
            self._asked[client].append(command)

    def _wait_while_delayed(self, command: Command) -> None:
        with contextlib.suppress(WaitTimeout):
            until(lambda: not (self.delays and command and self.delays(command)), within=LONGEST)

    def _strikes(self, command: Command, answer: bytes) -> bool:
        if answer in NOTHING or command[0].upper() in LOOKS:
            return False
        self.seen.append(command)
        at = time.monotonic()
        lost = bool(self.cuts and self.cuts(command))
        self.reports(command, answer, lost, at)
        return lost


def _value(stream: BinaryIO) -> bytes:
    """Return the next value as raw bytes, or b'' at the end (https://redis.io/docs/latest/develop/reference/protocol-spec)."""
    line = stream.readline()
    kind, size = line[:1], line[1:-2]
    if kind in b"$=!" and line and size != b"-1":
        return line + stream.read(int(size) + 2)
    if kind in b"*~>%" and line and size != b"-1":
        parts = int(size) * (2 if kind == b"%" else 1)
        return line + b"".join(_value(stream) for _ in range(parts))
    return line


def _words(raw: bytes) -> Command:
    """Return the words of a command. A command that was typed into a terminal can be a plain line."""
    if raw[:1] != b"*":
        return raw.decode(errors="replace").split() or ["?"]
    words, rest = [], raw.partition(b"\r\n")[2]
    while rest:
        size, _, rest = rest.partition(b"\r\n")
        end = int(size[1:])
        words.append(rest[:end].decode(errors="replace"))
        rest = rest[end + 2 :]
    return words or ["?"]
