"""One process of a tiny version. It uses only process groups and pipes, so it also works on macOS."""

import os
import signal
import subprocess
import sys
import threading
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path

WITH_LIFELINE = (
    "/bin/sh",
    "-c",
    'exec 3<&0 </dev/null; (read _ <&3; kill -9 0) >/dev/null 2>&1 & echo; exec "$@" 3<&-',
    "sh",
)
"""Runs a command beside a shell that kills their process group when its input is closed.

The kernel closes it when `dts tiny` ends in any way. So nothing is left, not even the commands of a killed agent.
"""


def spawn(command: Sequence[str], folder: Path, environment: Mapping[str, str]) -> subprocess.Popen[bytes]:
    """Start a command in a new session. Closing its `stdin` kills it and the processes that it has started."""
    child = subprocess.Popen(
        [*WITH_LIFELINE, *command],
        cwd=folder,
        env=environment,
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        start_new_session=True,
    )
    if child.stdout:
        # The shell's empty line says that the lifeline exists. A process that is frozen earlier would stay for ever.
        os.read(child.stdout.fileno(), 1)
    return child


def python(module: str, *arguments: str) -> list[str]:
    """Return the command that runs a module, with unbuffered output."""
    return [sys.executable, "-u", "-P", "-m", module, *arguments]


class TinyProcess:
    """A thread passes each line of the process to `on_line`, and its exit code to `on_crash` unless it was killed."""

    def __init__(
        self, child: subprocess.Popen[bytes], on_line: Callable[[str], None], on_crash: Callable[[int], None]
    ) -> None:
        self._child = child
        self._frozen = self._killed = False
        self._first_lines: list[str] = []
        self._reader = threading.Thread(target=self._read, args=(on_line, on_crash), daemon=True)
        self._reader.start()

    @property
    def state(self) -> str:
        """One of running, frozen and dead."""
        return "dead" if self._child.poll() is not None else "frozen" if self._frozen else "running"

    def began_with(self, text: str) -> bool:
        """Return whether one of its first lines contains the text."""
        return any(text in line for line in self._first_lines)

    def kill(self) -> None:
        """Send SIGKILL to this process alone. Commands that it has started keep running, as after a real crash."""
        self._killed = True
        self._child.kill()
        self._child.wait()

    def freeze(self) -> None:
        self._child.send_signal(signal.SIGSTOP)
        self._frozen = True

    def thaw(self) -> None:
        self._child.send_signal(signal.SIGCONT)
        self._frozen = False

    def close(self) -> None:
        """End the process and all that it has started."""
        self.kill()
        if self._child.stdin:
            self._child.stdin.close()
        self._reader.join(5)

    def _read(self, on_line: Callable[[str], None], on_crash: Callable[[int], None]) -> None:
        if self._child.stdout:
            with self._child.stdout as output:
                for raw in output:
                    line = raw.decode(errors="replace").rstrip()
                    on_line(line)
                    if len(self._first_lines) < 100:
                        self._first_lines.append(line)
        code = self._child.wait()
        if not self._killed:
            on_crash(code)
