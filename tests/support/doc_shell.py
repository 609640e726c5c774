"""Runs the commands in the documentation in a shell on a terminal."""

import os
import pty
import re
import select
import subprocess
import termios
import time
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Self

LOOKS = re.compile(
    r"redis-cli .*\b(H|L|Z|S)?(GET|MGET|GETALL|RANGE|CARD)\b|dts (get|list|logs|trace|ps|dlq|server list)\b"
    r"|^api [^ ]+( \||$)|^figures |^dts status 2>|stage4_api ask .* counts"
)
"""Commands that change nothing. They are repeated until their output matches, like a reader would do."""

HERE = re.compile(r"<<'?(\w+)'?$")
"""The end of a command whose input follows, up to a line with that word."""

TOOK = re.compile(r"  \d+\.\d s$")

_ENDED = "\x01"


@dataclass(frozen=True, slots=True)
class DocumentedCommand:
    """A command on a page, with the documented output. `…` stands for any text."""

    command: str
    printed: str

    @property
    def only_looks(self) -> bool:
        return bool(LOOKS.match(self.command))

    def fits(self, output: str) -> bool:
        return _pattern(_stripped(self.printed)).fullmatch(_stripped(output)) is not None


@dataclass(frozen=True, slots=True)
class Excerpt:
    """Some of the lines that a command prints, in order. `…` stands for any text within a line.

    Each line may end with a duration.
    """

    command: str
    lines: Sequence[str]

    def missing_from(self, output: str) -> str:
        """Return the first line that is missing or out of order, or ''."""
        seen = iter(_stripped(output).splitlines())
        for line in self.lines:
            if not any(_pattern(line).fullmatch(TOOK.sub("", printed)) for printed in seen):
                return line
        return ""


def excerpts_on(page: Path) -> Iterator[Excerpt]:
    """Return the `text` blocks that follow a comment with their command."""
    marked = r"^<!-- printed by: (.+) -->\n```text\n(.*?)^```"
    for command, block in re.findall(marked, page.read_text(), flags=re.MULTILINE | re.DOTALL):
        yield Excerpt(command, _stripped(block).splitlines())


def _pattern(text: str) -> re.Pattern[str]:
    return re.compile(re.escape(text).replace("…", ".*?"), flags=re.DOTALL)


def _stripped(text: str) -> str:
    return "\n".join(line.rstrip() for line in text.splitlines())


def commands_on(page: Path) -> Iterator[DocumentedCommand]:
    """Return the commands after `$ ` in the `console` blocks, in order."""
    return commands_in(page.read_text())


def commands_in(markdown: str) -> Iterator[DocumentedCommand]:
    """Like `commands_on`, for a part of a page. A command that is only `(` continues up to its `)`."""
    for block in re.findall(r"^```console\n(.*?)^```", markdown, flags=re.MULTILINE | re.DOTALL):
        for part in re.split(r"^\$ ", block, flags=re.MULTILINE)[1:]:
            command, _, printed = part.partition("\n")
            if here := HERE.search(command):
                text, _, printed = printed.partition(f"\n{here[1]}\n")
                command = f"{command}\n{text}\n{here[1]}"
            elif command == "(":
                text, _, printed = printed.partition("\n  )\n")
                command = f"(\n{text}\n)"
            yield DocumentedCommand(command, printed)


class Shell:
    """A bash whose output is a terminal. Not for commands that read from standard input."""

    def __init__(
        self,
        directory: Path,
        environment: Mapping[str, str],
        inherited: Sequence[int] = (),
        wrapper: Sequence[str] = (),
    ) -> None:
        self._terminal, inside = pty.openpty()
        termios.tcsetwinsize(inside, (40, 100))
        self._bash = subprocess.Popen(
            [*wrapper, "bash", "--norc"],
            stdin=subprocess.PIPE,
            stdout=inside,
            stderr=inside,
            cwd=directory,
            env={**environment, "TERM": "dumb"},
            text=True,
            pass_fds=inherited,
        )
        os.close(inside)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        assert self._bash.stdin
        self._bash.stdin.close()
        self._bash.wait(60)
        os.close(self._terminal)

    def run(self, command: str, within: float = 60.0) -> str:
        """Run a command, and return its output."""
        assert self._bash.stdin
        self._bash.stdin.write(f"{{ {command}\n}} </dev/null; printf '\\001'\n")
        self._bash.stdin.flush()
        printed = b""
        deadline = time.monotonic() + within
        while not printed.endswith(_ENDED.encode()):
            ready, _, _ = select.select([self._terminal], [], [], max(0.0, deadline - time.monotonic()))
            if not ready:
                raise AssertionError(f"{command!r} has not ended after {within:g} s; so far: {printed!r}")
            printed += os.read(self._terminal, 65536)
        return printed.decode().removesuffix(_ENDED).replace("\r\n", "\n")
