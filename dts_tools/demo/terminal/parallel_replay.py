"""Replays several stages side by side, each in its own process, and prints them in order."""

import ctypes
import multiprocessing
import os
import signal
from collections.abc import Callable, Sequence
from contextlib import suppress
from multiprocessing.connection import Connection, wait
from typing import Any

from rich.console import Console
from rich.text import Text

from common.domain.errors import DtsError
from dts_tools.demo.terminal.replay import ReplayResult

PR_SET_PDEATHSIG = 1

Replay = Callable[[Console], ReplayResult]
"""Replays one stage, and prints it on this console."""


def replay_all(replays: Sequence[tuple[int, Replay]], console: Console) -> list[ReplayResult]:
    """Run the replays of these stages, one on each core at a time. Call it before any thread is started."""
    cores = len(os.sched_getaffinity(0))
    if len(replays) == 1 or cores == 1:
        return [replay(console) for _, replay in replays]
    children = [_Child(stage, replay) for stage, replay in replays]
    # The first is printed while it runs, and the last stage takes longest.
    waiting = [children[0], children[-1], *children[1:-1]]
    running: dict[Any, _Child] = {}
    try:
        for shown in children:
            shown.print_lines(console)
            while shown.result is None:
                while waiting and len(running) < cores:
                    child = waiting.pop(0)
                    running[child.start()] = child
                _receive_messages(running)
                shown.print_lines(console)
    finally:
        for child in running.values():
            child.interrupt()
        for child in running.values():
            child.join()
    return [child.result for child in children if child.result]


def _receive_messages(running: dict[Any, _Child]) -> None:
    """Wait for messages on the pipes of these children, and remove the children that have finished."""
    for pipe in wait(list(running)):
        if not running[pipe].receive():
            running.pop(pipe).join()


class _Child:
    """The process of one replay. It sends its lines, and then its result."""

    def __init__(self, stage: int, replay: Replay) -> None:
        self.result: ReplayResult | None = None
        self._stage = stage
        self._replay = replay
        self._lines: list[Text] = []

    def start(self) -> Connection:
        """Start the process, and return the pipe that is readable when `receive` has something to do."""
        self._pipe, sender = multiprocessing.Pipe(duplex=False)
        self._process = multiprocessing.get_context("fork").Process(target=self._run, args=[sender, os.getpid()])
        with sender:
            self._process.start()
        return self._pipe

    def receive(self) -> bool:
        """Receive one message. Returns False if it was the last one."""
        try:
            message = self._pipe.recv()
        except EOFError:
            self._process.join()
            message = ReplayResult(self._stage, failure=f"its process ended with exit code {self._process.exitcode}")
        if isinstance(message, ReplayResult):
            self.result = message
        else:
            self._lines.append(message)
        return self.result is None

    def print_lines(self, console: Console) -> None:
        for line in self._lines:
            console.print(line, soft_wrap=True)
        self._lines.clear()

    def interrupt(self) -> None:
        self._process.terminate()

    def join(self) -> None:
        self._process.join()
        self._pipe.close()

    def _run(self, sender: Connection, parent: int) -> None:
        # Ctrl-C reaches only the parent, which passes it on. A second signal would interrupt the cleanup.
        os.setpgid(0, 0)
        signal.signal(signal.SIGTERM, signal.default_int_handler)
        ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, int(signal.SIGTERM), 0, 0, 0)
        if os.getppid() != parent:
            return
        with suppress(KeyboardInterrupt, BrokenPipeError):
            try:
                sender.send(self._replay(_SendingConsole(sender)))
            except DtsError as error:
                sender.send(ReplayResult(self._stage, failure=str(error)))


class _SendingConsole(Console):
    """Sends each line to the parent process."""

    def __init__(self, sender: Connection) -> None:
        super().__init__()
        self._sender = sender

    def print(self, *lines: Any, **_: Any) -> None:
        for line in lines:
            self._sender.send(line)
