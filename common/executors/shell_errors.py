"""ShellErrorWatch: finds the first error that a task's shell reports in its output.

A shell begins its errors with its `$0` and a line number, like `sh: 1: let: not found`. The file of a script is a `$0`
that no other shell has. But `sh` is also the name of the shells that make, npm and many other programs start. An error
with that name counts only if it is about a word of the command.
"""

import re
from functools import cached_property

from common.contracts import Output
from common.domain.task import TaskSpec
from common.text.syntax.shell import CHECKED, shell_and_script

_AFTER_NAME = re.compile(r": (?:(?P<line>(?:[^\s:]{1,12}+ )?\d++(?:: | 行))|(?<=sh: ))".encode())
"""What follows `$0`. bash translates the word `line`, and BusyBox gives no number for a command line."""
_HARMLESS = re.compile(
    r"\s*\d+ |warning:|Warnung:|avertissement|.?\s?警告|(?:kill|wait|type|hash|command|connect):|/dev/(?:tcp|udp)/"
    r"|.*(?:Broken pipe|(?:echo|printf): I/O error)"
)
"""Notices about ended processes, the answers to checks, and pipes that `head` has closed."""
_ERROR = re.compile(
    r"not found|未找到命令|No such file|Permission denied|Is a directory|can(?:not|'t) (?:cd|create|open|execute)"
    r"|unexpected operator|(?:operator|expression|argument) expected|too many arguments|missing `?\]|Illegal \w+"
    r"|(?i:bad (?:substitution|number)|syntax error)|unknown operand|ambiguous redirect|unbound variable|not set"
)
"""How shells word their errors. Other programs also print a file's name and a line number."""
_ABOUT = re.compile(r"(?:eval: )?(?:can(?:not|'t) (?:create|open) )?([^:]*)")
_WORD = re.compile(r"""[^\s;&|()<>'"`=/]+""")
_SHELLS = ("sh", "ash", "bash", "dash", "ksh")
_IN_FUNCTION = "environment"
"""The name that `bash -c` gives itself inside a function."""
_BEFORE_EXPANSION = re.compile(r"(?<![\w./$-])[\w.-]{3,40}+(?=\$)")
"""The known beginning of a name like tool-$(uname -m)."""
_ENDS_WITH_SH = re.compile(r"(?<!\w\.)(?<![bd]a)sh$")
_CAUSES = {"": '"$', "Bad substitution": "${"}
"""Some errors name no word of the command. It must then have this text. An empty name comes from an unset variable."""
_MAX_LINE_BYTES = 2048
_FULL_SEARCH_BYTES = 256 * 1024
"""After so many bytes, a faster search looks only for the name of the task's own shell."""
_MAX_EXAMINED_LINES = 1000
"""How many suspect lines each of the two searches examines, so that printing a log stays fast."""


class ShellErrorWatch:
    """Passes output on, and keeps the first error of the shell in `error`. See common.contracts.Output.

    `file` is the name of the script's file; '' for a command line.
    """

    error = ""
    _partial_line = b""
    _searched_bytes = 0
    _examined_lines = 0

    def __init__(self, output: Output, spec: TaskSpec, file: str = "") -> None:
        """Watch the `output` of the task `spec` for errors of its shell. `file` is its script's name, if it has one."""
        self._output = output
        self._spec = spec
        self._script_name = file

    def write(self, data: bytes) -> None:
        """Pass output on, and search its complete lines until the first shell error is found."""
        self._output.write(data)
        if self.error:
            return
        # A line may arrive in several parts. Keep an unfinished line for the next call, up to _MAX_LINE_BYTES of it.
        data = self._partial_line + data
        end_of_lines = data.rfind(b"\n") + 1
        partial_line_start = max(end_of_lines, len(data) - _MAX_LINE_BYTES)
        self._partial_line = data[partial_line_start:]
        # Every shell error has a colon, as in `sh: 1: let: not found`.
        if b":" in data:
            self.error = self._find_error(data, end_of_lines)
        # Count the bytes, because `_find_error` switches to a cheaper search when the output gets long.
        self._searched_bytes += end_of_lines

    def _find_error(self, data: bytes, end: int) -> str:
        position = 0
        while found := self._next_candidate(data, position, end):
            self._examined_lines += 1
            start = data.rfind(b"\n", 0, found.start()) + 1
            position = data.index(b"\n", found.start())
            name = _text(data[start : found.start()][-_MAX_LINE_BYTES:])
            message = _text(data[found.end() : position][:_MAX_LINE_BYTES])
            shown = self._own_shell(name, message, has_line=bool(found["line"]))
            if shown and not _HARMLESS.match(message):
                line = shown + _text(found[0]) + message
                if line not in self._command:
                    return line
        return ""

    def _next_candidate(self, data: bytes, position: int, end: int) -> re.Match[bytes] | None:
        if self._searched_bytes < _FULL_SEARCH_BYTES and self._examined_lines < _MAX_EXAMINED_LINES:
            return _AFTER_NAME.search(data, position, end)
        name = f"/{self._script_name}".encode(errors="replace") if self._script_name else b"sh"
        while (
            self._examined_lines < 2 * _MAX_EXAMINED_LINES and (position := data.find(name + b": ", position, end)) >= 0
        ):
            position += len(name)
            if found := _AFTER_NAME.match(data, position, end):
                return found
        return None

    def _own_shell(self, name: str, message: str, *, has_line: bool) -> str:
        """Return the name to show if this is from the task's shell, or from a script that it names; otherwise ''."""
        shell, _ = shell_and_script(self._spec.content)
        last = name.rpartition("/")[2]
        if self._script_name and has_line and name.endswith(f"/{self._script_name}"):
            return self._script_name if shell or _ERROR.search(message) else ""
        if not _ERROR.search(message):
            return ""
        if name == _IN_FUNCTION and shell == "bash":
            name = last = shell
        if last in _SHELLS:
            is_own = (name == shell and not self._script_name) or name in self._command.split()
            return name if is_own and self._is_about_command(message) else ""
        # The scripts of autoconf try programs that need not exist.
        if has_line and last in self._words and last != "configure":
            return last
        # It may follow a text without a line break.
        is_appended = has_line and not self._script_name and shell == "sh" and _ENDS_WITH_SH.search(name)
        return shell if is_appended and self._is_about_command(message) else ""

    def _is_about_command(self, message: str) -> bool:
        about = _ABOUT.findall(message)[0]
        if about in _CAUSES:
            return _CAUSES[about] in self._command
        if about.startswith(self._beginnings):
            return True
        return any(word in self._words for word in _WORD.findall(about)[-2:] if word not in ("bin", "sbin"))

    @cached_property
    def _command(self) -> str:
        content = self._spec.content
        return content if isinstance(content, str) else " ".join(content)

    @cached_property
    def _beginnings(self) -> tuple[str, ...]:
        return tuple(_BEFORE_EXPANSION.findall(self._command, 0, CHECKED))

    @cached_property
    def _words(self) -> frozenset[str]:
        texts = [self._command, *map(str, self._spec.args), *self._spec.env.values()]
        return frozenset(word for text in texts for word in _WORD.findall(text, 0, CHECKED))


def _text(data: bytes) -> str:
    # Not in the task's `outputEncoding`: it got its secrets in UTF-8, and they are masked afterwards.
    return data.decode(errors="replace")
