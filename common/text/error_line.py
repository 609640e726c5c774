"""Finds the line of a failed program's output that names the error. Pages, commands and messages all show it. Internal.

The output is read from its end, past stack traces and what runtimes and build tools print after them. The first line
that names an error is the answer, which in Java and Node is the root cause. If there is none near the end, the answer
is the last line.
"""

import re
from collections.abc import Iterator, Sequence

from common.text.terminal import render_plain

SEARCHED = 256 * 1024
"""How much of the output's end is searched. Java prints up to 1,024 frames for one exception."""
LONGEST_LINE = 200
_READ = 2000
"""How many characters of a line are read."""
_MOST_LINES = 10_000
_NEAR = 8
"""How many ordinary lines may follow an error. An earlier one was probably handled."""
_LONGEST_MESSAGE = 60
"""How many lines may lie between the name of an error and its stack trace."""

_ERROR = re.compile(
    r"""(?:Exception\ in\ thread\ "|Caused\ by:\ |\ *\[cause\]:\ |panic:\ |fatal\ error:\ )
    | \[?[\w.$]*(?:Error|Exception)(?:\ \[\w+\])?(?::|$)""",
    re.VERBOSE,
)
_COMPLAINT = re.compile(
    r"\b(?:ERROR|FATAL)\b|(?i:\b(?:error|fatal):|\b(?:cannot|can't|denied|refused|not found|no such|no space)\b)"
)
"""How programs without stack traces report an error."""
_FRAME = re.compile(r"\s+at \S.*(?:[)\]]|:\d+)(?: \{|,)?$|\t\S.*\.(?:go|s):\d+(?: |$)|\s+\.\.\. \d+ (?:more|common)")
_PYTHON_FRAME = re.compile(r'  File ".*", line \d+')
_GROUP_MARGIN = re.compile(r"^ +\| ")
"""Python draws it beside the members of an exception group."""
_FILLER = re.compile(
    r"""[\s\]})+-]*$ | Node\.js\ v\d | \(Use\ `node\  | exit\ status\ \d+$ | make(?:\[\d+\])?:\ \*\*\*\ \[
    | goroutine\ \d+\  | created\ by\ \S+\.\S | runtime\ stack:$ | \.\.\..*(?:elided|cut\ by\ dts\ )\.\.\.$""",
    re.VERBOSE,
)
_GO_CALL = re.compile(r"\S+\(.*\)$")
_KEPT = re.compile(r"bytes cut by dts \.\.\.\n(.+)\n\.\.\. [\d,]+ bytes cut by dts")
"""The line that an agent has found in the part that an excerpt leaves out."""
_PREFIX = re.compile(r'^(?:Exception in thread ".*?" |Caused by: |\[cause\]: |\| )')
_LOGIN = re.compile(r"(?<=://)[^/\s]+@")


def error_line(output: str) -> str:
    """Return the line that names the error: shortened, and without control characters or logins in URLs."""
    output = output[-SEARCHED:]
    kept = _KEPT.search(output)
    lines = [kept[1]] if kept else output.split("\n")
    line = _plain(lines[find_error(lines)]).strip()
    line = _LOGIN.sub("***@", _PREFIX.sub("", line).removesuffix(" {"))
    return line if len(line) <= LONGEST_LINE else f"{line[:LONGEST_LINE]}…"


def find_error(lines: Sequence[str]) -> int:
    """Return the index of the line that names the error. There must be at least one line."""
    last: int | None = None
    unindented: int | None = None
    ordinary = 0
    for index, line in _backwards(lines, len(lines)):
        if last is None:
            last = index
        if _ERROR.match(line):
            return index
        if _PYTHON_FRAME.match(line):
            return last if unindented is None else unindented
        if _FRAME.match(line):
            return _above_trace(lines, index, last)
        if line[0].isspace():
            continue
        if _COMPLAINT.search(line):
            return index
        unindented = index
        ordinary += 1
        if ordinary > _NEAR:
            break
    if last is None:
        return max((index for index, line in enumerate(lines) if line.strip()), default=0)
    return last


def _above_trace(lines: Sequence[str], frame: int, default: int) -> int:
    """Return the index of the error to which a frame of Java, Node or Go belongs."""
    message: list[int] = []
    for index, line in _backwards(lines, frame):
        if _ERROR.match(line):
            return index
        if len(message) > _LONGEST_MESSAGE or (message and _FRAME.match(line)):
            break
        if not (line[0].isspace() or _GO_CALL.match(line)):
            message.append(index)
    return message[0] if message else default


def _backwards(lines: Sequence[str], before: int) -> Iterator[tuple[int, str]]:
    """Yield the lines above an index that say something, each with its index."""
    for index in reversed(range(max(0, before - _MOST_LINES), before)):
        line = _GROUP_MARGIN.sub("", _plain(lines[index]))
        if not _FILLER.match(line):
            yield index, line


def _plain(line: str) -> str:
    if line.replace("\t", "").isprintable():
        return line[:_READ]
    # A progress bar draws one line many times, and its last state counts.
    start = line.rfind("\r", 0, max(0, len(line) - _READ)) + 1
    return render_plain(line[start : start + 2 * _READ])
