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
"""How many lines may be between the name of an error and its stack trace."""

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
    | goroutine\ \d+\  | created\ by\ \S+\.\S | runtime\ stack:$ | \.\.\..*elided\.\.\.$""",
    re.VERBOSE,
)
_GO_CALL = re.compile(r"\S+\(.*\)$")
_CUT = re.compile(r"\n\.\.\. [\d,]+ bytes cut by dts \.\.\.\n")
_PREFIX = re.compile(r'^(?:Exception in thread ".*?" |Caused by: |\[cause\]: |\| )')
_LOGIN = re.compile(r"(?<=://)[^/\s]+@")


def error_line(output: str) -> str:
    """Return the line that names the error: shortened, and without control characters or logins in URLs."""
    lines = _lines_of(output[-SEARCHED:])
    line = _plain(lines[find_error(lines)]).strip()
    line = _LOGIN.sub("***@", _PREFIX.sub("", line).removesuffix(" {"))
    return line if len(line) <= LONGEST_LINE else f"{line[:LONGEST_LINE]}…"


def find_error(lines: Sequence[str]) -> int:
    """Return the index of the line that names the error. There must be at least one line."""
    last = _last_line(lines)
    ordinary: list[int] = []
    for index, line in _backwards(lines, len(lines)):
        indented = line[0].isspace()
        if _ERROR.match(line) or (not indented and _COMPLAINT.search(line)):
            return index
        if _PYTHON_FRAME.match(line):
            return min(ordinary, default=last)
        if _FRAME.match(line):
            return _above_trace(lines, index, last)
        if not indented:
            ordinary.append(index)
        if len(ordinary) > _NEAR:
            break
    return last


def _last_line(lines: Sequence[str]) -> int:
    """Return the index of the last line that says something, or else of the last one that is not blank."""
    for index, _ in _backwards(lines, len(lines)):
        return index
    return max((index for index, line in enumerate(lines) if line.strip()), default=0)


def _lines_of(output: str) -> list[str]:
    """Return the lines to search in an output or in its excerpt."""
    parts = [part.split("\n") for part in _CUT.split(output)]
    if len(parts) == 3 and len(parts[1]) == 1:
        # The agent has found this line in the part that the excerpt leaves out.
        return parts[1]
    if len(parts) == 2 and any(parts[1][1:]):
        # The lines beside the cut are incomplete.
        return parts[0][:-1] + parts[1][1:]
    return parts[-1]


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
