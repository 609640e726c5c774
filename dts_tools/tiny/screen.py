"""Prints the lines of all processes, each with its name, without disturbing what the learner is typing."""

import contextlib
import re
import sys
import threading
from collections import deque
from collections.abc import Callable

import click

PROMPT = "> "
COLOURS = {"agent": "green", "scheduler": "cyan", "manager": "magenta", "api": "yellow"}
WIDTH = len("scheduler-1")
KEPT_LINES = 5000
_CONTROL = re.compile(r"\x1b\[[0-9;]*[A-Za-z]|[\x00-\x08\x0b-\x1f\x7f-\x9f]")


class Screen:
    """The terminal. Threads may share it."""

    def __init__(self, *, colour: bool) -> None:
        self._colour = colour
        self._lock = threading.Lock()
        self._recent: deque[str] = deque(maxlen=KEPT_LINES)
        self._typed: Callable[[], str] | None = None

    def say(self, text: str, *, bold: bool = False) -> None:
        """Print a text of `dts tiny` itself."""
        text = _CONTROL.sub("", text)
        self._print(text, click.style(text, bold=True) if bold else text)

    def output(self, name: str, line: str) -> None:
        """Print a line of a process."""
        label, line = f"{name:<{WIDTH}} |", _CONTROL.sub("", line)
        self._print(f"{label} {line}", f"{click.style(label, fg=COLOURS.get(name.partition('-')[0]))} {line}")

    def recent(self) -> str:
        """Return what was printed since `forget`."""
        with self._lock:
            return "\n".join(self._recent)

    def forget(self) -> None:
        with self._lock:
            self._recent.clear()

    def ask(self) -> str:
        """Wait for a line of input. Raises EOFError at its end."""
        if not (sys.stdin.isatty() and sys.stdout.isatty()):
            line = input()
            self.say(PROMPT + line)
            return line
        import readline

        self._typed = readline.get_line_buffer
        try:
            return input(PROMPT)
        finally:
            self._typed = None

    def _print(self, plain: str, styled: str) -> None:
        # The terminal may be gone. The processes must still be read and stopped.
        with self._lock, contextlib.suppress(OSError):
            self._recent.append(plain)
            text = f"{styled if self._colour else plain}\n"
            if typed := self._typed:
                # On macOS, the buffer has the previous line, with its line break, until a key is pressed.
                begun = typed().rpartition("\n")[2]
                text = f"\r\x1b[K{text}{PROMPT}{begun}"
            sys.stdout.write(text)
            sys.stdout.flush()
