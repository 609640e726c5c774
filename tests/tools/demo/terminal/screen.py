"""A terminal with a simulated user."""

import codecs
import contextlib
import fcntl
import os
import pty
import re
import select
import struct
import subprocess
import termios
import time
from collections.abc import Mapping, Sequence
from typing import Self

from dts_tools.lab.until import until
from tests.tools.demo.terminal.conftest import DTS

FOREGROUND = ("env", "--default-signal=INT", "setsid", "--ctty")
"""Starts a program like a shell does: in the foreground of the terminal, with default signal handlers."""
CONTROL = re.compile(r"\x1b\[[0-9;?]*[a-zA-Z]|\r")
UNFINISHED = re.compile(r"\x1b(?:\[[0-9;?]*)?\Z")
"""The beginning of a control sequence, at the end of what was read so far."""


class Screen:
    """One run of `dts` on a terminal. Each expected text must come after the previous one."""

    def __init__(self, args: Sequence[str], environment: Mapping[str, str], size: tuple[int, int] = (40, 100)) -> None:
        self._terminal, inside = pty.openpty()
        fcntl.ioctl(inside, termios.TIOCSWINSZ, struct.pack("HHHH", *size, 0, 0))
        self._before = termios.tcgetattr(inside)
        self._process = subprocess.Popen(
            [*FOREGROUND, DTS, *args],
            stdin=inside,
            stdout=inside,
            stderr=inside,
            env={**environment, "TERM": "xterm-256color"},
        )
        os.close(inside)
        self.raw = ""
        """The whole output so far."""
        self._text = self._unfinished = ""
        self._decoder = codecs.getincrementaldecoder("utf-8")(errors="replace")

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        if self._process.poll() is None:
            self._process.kill()
        self._process.wait()
        os.close(self._terminal)

    def press(self, keys: str) -> None:
        os.write(self._terminal, keys.encode())

    def interrupt(self) -> None:
        """Send Ctrl-C. The terminal signals its foreground processes, if there are any."""
        until(lambda: self._in_foreground() or self._process.poll() is not None, 30, what="a program in the foreground")
        self.press("\x03")

    def _in_foreground(self) -> bool:
        return os.tcgetpgrp(self._terminal) > 0

    def as_it_was(self) -> bool:
        """Return whether the terminal echoes keys again, and shows the cursor."""
        cursor = self.raw.rpartition("\x1b[?25")[2][:1]
        return cursor != "l" and termios.tcgetattr(self._terminal) == self._before

    def reads_for(self, seconds: float) -> None:
        """Read the output for this many seconds, or until the program ends."""
        deadline = time.monotonic() + seconds
        while (left := deadline - time.monotonic()) > 0 and self._process.poll() is None:
            self._read(min(left, 0.02))

    def shows(self, text: str, within: float = 30.0) -> None:
        """Wait until `text` appears, also across a wrapped line. Earlier output is not searched again."""
        deadline, pattern = time.monotonic() + within, r"(?: | ?\r?\n *)".join(map(re.escape, text.split(" ")))
        while not (found := re.search(pattern, self._text)):
            if not self._read(deadline - time.monotonic()):
                raise AssertionError(f"waited for {text!r} on the screen; it shows {self._text[-3000:]}")
        self._text = self._text[found.end() :]

    def ends(self, within: float = 30.0) -> int:
        """Wait for the end, and return the exit code."""
        deadline = time.monotonic() + within
        while self._read(deadline - time.monotonic()):
            pass
        try:
            return self._process.wait(max(0.1, deadline - time.monotonic()))
        except subprocess.TimeoutExpired:
            raise AssertionError(f"still there after {within:g} s; its screen shows {self.raw[-2000:]}") from None

    def _read(self, seconds: float) -> bool:
        ready, _, _ = select.select([self._terminal], [], [], max(0.0, seconds))
        data = b""
        if ready:
            # Reading fails if no process has the terminal open.
            with contextlib.suppress(OSError):
                data = os.read(self._terminal, 65536)
        # A read may end in the middle of a character or of a control sequence.
        text = self._decoder.decode(data)
        self.raw += text
        text = self._unfinished + text
        self._unfinished = "".join(UNFINISHED.findall(text))
        self._text += CONTROL.sub("", text.removesuffix(self._unfinished))
        return bool(data)
