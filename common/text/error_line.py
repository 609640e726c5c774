"""Summarizes a failed program's output in one line. Pages, commands and messages all show it.

The summary begins with the last line that is not a stack frame, because lists cut off its end. If a line shortly before
that one looks like an error, it is added. That is only a guess: scripts often go on after a harmless complaint.
"""

import re
from collections.abc import Iterator, Sequence

from common.text.patterns import lazy_pattern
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

_ERROR = lazy_pattern(
    r"""(?:Exception\ in\ thread\ "|Caused\ by:\ |\ *\[cause\]:\ |panic:\ |fatal\ error:\ )
    | \[?[\w.$]*(?:Error|Exception)(?:\ \[\w+\])?(?::|$)""",
    re.VERBOSE,
)
_COMPLAINT = lazy_pattern(
    r"\b(?:ERROR|FATAL)\b|(?i:\b(?:error|fatal):|\b(?:cannot|can't|denied|refused|not found|no such|no space)\b)"
)
"""How programs without stack traces report an error."""
_FRAME = lazy_pattern(r"\s+at \S.*(?:[)\]]|:\d+)(?: \{|,)?$|\t\S.*\.(?:go|s):\d+(?: |$)|\s+\.\.\. \d+ (?:more|common)")
_PYTHON_FRAME = lazy_pattern(r'  File ".*", line \d+')
_GROUP_MARGIN = lazy_pattern(r"^ +\| ")
"""Python draws it beside the members of an exception group."""
_FILLER = lazy_pattern(
    r"""[\s\]})+-]*$ | Node\.js\ v\d | \(Use\ `node\  | exit\ status\ \d+$ | make(?:\[\d+\])?:\ \*\*\*\ \[
    | goroutine\ \d+\  | created\ by\ \S+\.\S | runtime\ stack:$ | \.\.\..*elided\.\.\.$""",
    re.VERBOSE,
)
_NO_TEXT = lazy_pattern(r"[\s\]})+-]*$")
_GO_CALL = lazy_pattern(r"\S+\(.*\)$")
_CUT = lazy_pattern(r"\n\.\.\. [\d,]+ bytes cut by dts \.\.\.\n")
_PREFIX = lazy_pattern(r'^(?:Exception in thread ".*?" |Caused by: |\[cause\]: |\| )')
_LOGIN = lazy_pattern(r"(?<=://)[^/\s]+@")


def error_line(output: str) -> str:
    """Return `LAST LINE` or `LAST LINE (↑ LIKELY ERROR)`: shortened, without control characters or logins in URLs."""
    guess, last = map(_shown, _guess_and_last(output[-SEARCHED:]))
    return last if guess == last else f"{last} (↑ {guess})"


def quoted_lines(lines: Sequence[str]) -> tuple[int, int]:
    """Return the indexes of the likely error and of the last line, which may be equal. `lines` must not be empty."""
    last = _last_line(lines)
    return min(_guess_error(lines), last), last


def _shown(line: str) -> str:
    line = _PREFIX.sub("", _plain(line).strip())
    line = _LOGIN.sub("***@", line.removesuffix(" {"))
    return line if len(line) <= LONGEST_LINE else f"{line[:LONGEST_LINE]}…"


def _guess_error(lines: Sequence[str]) -> int:
    """Return the index of the line that seems to name the error. In Java and Node, that is the root cause."""
    last = next((index for index, _ in _backwards(lines, len(lines))), len(lines))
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
    """Return the index of the last line with text. If a stack trace ends the output, it is the one above the frames."""
    frame = _final_frame(lines)
    if frame is not None:
        return _above_frames(lines, frame)
    for index, _ in _backwards(lines, len(lines), skip=_NO_TEXT):
        return index
    return max((index for index, line in enumerate(lines) if line.strip()), default=0)


def _final_frame(lines: Sequence[str]) -> int | None:
    """Return the index of the last frame, if only the rest of its stack trace follows."""
    text_follows = False
    for index, line in _backwards(lines, len(lines)):
        if _FRAME.match(line):
            # Node prints the properties of an error in braces after its last frame.
            has_properties = line.endswith("{") and _ends_with_brace(lines)
            return index if has_properties or not text_follows else None
        if _ERROR.match(line) or not line[0].isspace():
            break
        text_follows = True
    return None


def _ends_with_brace(lines: Sequence[str]) -> bool:
    last_text, _ = next(_backwards(lines, len(lines)))
    return any("}" in line for line in lines[last_text + 1 :])


def _above_frames(lines: Sequence[str], frame: int) -> int:
    for index, line in _backwards(lines, frame):
        # A frame of Go has two lines: the call, and its file.
        is_go_call = _GO_CALL.match(line) and re.match(r"\t(?!at )", lines[index + 1])
        is_in_trace = line.startswith("\t") or line.lstrip().startswith(("at ", "... "))
        if not (is_go_call or (is_in_trace and line[0].isspace())):
            return index
    return frame


def _guess_and_last(output: str) -> tuple[str, str]:
    """Return the likely error and the last line of an output or of its excerpt."""
    parts = [part.split("\n") for part in _CUT.split(output)]
    lines = parts[-1]
    between_cuts = parts[1:-1]
    if between_cuts and all(len(part) == 1 for part in between_cuts):
        # The agent has chosen these lines from the part that the excerpt leaves out.
        lines = between_cuts[-1] + lines[1:]
        return between_cuts[0][0], lines[_last_line(lines)]
    if len(parts) == 2 and any(lines[1:]):
        # The lines beside the cut are incomplete.
        lines = parts[0][:-1] + lines[1:]
    guess, last = quoted_lines(lines)
    return lines[guess], lines[last]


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


def _backwards(lines: Sequence[str], before: int, skip: re.Pattern[str] = _FILLER) -> Iterator[tuple[int, str]]:
    """Yield the lines above an index that say something, each with its index."""
    for index in reversed(range(max(0, before - _MOST_LINES), before)):
        line = _GROUP_MARGIN.sub("", _plain(lines[index]))
        if not skip.match(line):
            yield index, line


def _plain(line: str) -> str:
    if line.replace("\t", "").isprintable():
        return line[:_READ]
    # A progress bar draws one line many times, and its last state counts.
    start = line.rfind("\r", 0, max(0, len(line) - _READ)) + 1
    return render_plain(line[start : start + 2 * _READ])
