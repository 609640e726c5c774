r"""Makes the output of programs safe to show. Colours and progress bars drawn with `\r` are kept.

Programs can print sequences that move the terminal's cursor, set its title, make links or write the clipboard. These
are removed. Other control characters are shown as text, like `\x07`. Commands use `TerminalFilter.cleaned`, which
leaves the drawing to the terminal; pages use `LineRenderer`, which draws.
"""

import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from itertools import groupby

UNSAFE = "\x00-\x1f\x7f-\x9f\u061c\u2028\u2029\u202a-\u202e\u2066-\u2069\ufeff\ud800-\udfff"
"""Within a character class of a regular expression: C0, DEL and C1 controls; marks that reorder or break lines; halves
of surrogate pairs."""

_TOKEN = re.compile(
    rf"""(?P<text>[^{UNSAFE}]+)
    | (?:\x1b\[|\x9b)(?P<parameters>[0-?]*)(?P<middle>[\ -/]*)(?P<final>[@-~])
    | (?:\x1b[\]PX^_]|[\x90\x98\x9d-\x9f])[^\x07\x1b\x80-\x9f\n]*(?:\x07|\x1b\\|\x9c)
    | \x1b[\ -/]*[0-Z\\`-~]
    | (?P<other>.)""",
    re.VERBOSE | re.DOTALL,
)
"""Text; a control sequence (CSI); a string of commands (OSC, DCS …); another escape sequence; a single character."""
_UNFINISHED = re.compile(
    r"""(?:(?:\x1b\[|\x9b)[0-?]*[\ -/]*
    | (?:\x1b[\]PX^_]|[\x90\x98\x9d-\x9f])[^\x07\x1b\x80-\x9f\n]*\x1b?
    | \x1b[\ -/]*)\Z""",
    re.VERBOSE,
)
LONGEST_SEQUENCE = 4096
"""The longest sequence, in characters. A longer unfinished one is treated as text."""


@dataclass(frozen=True, slots=True)
class Style:
    """The style of text. Colours are terminal colour numbers from 0 to 255, or "#rrggbb"; None is the default."""

    colour: int | str | None = None
    background: int | str | None = None
    bold: bool = False
    dim: bool = False
    italic: bool = False
    underline: bool = False
    inverse: bool = False
    strike: bool = False


PLAIN = Style()
_ON: dict[int, dict[str, bool]] = {
    1: {"bold": True},
    2: {"dim": True},
    3: {"italic": True},
    4: {"underline": True},
    7: {"inverse": True},
    9: {"strike": True},
    21: {"underline": True},
    22: {"bold": False, "dim": False},
    23: {"italic": False},
    24: {"underline": False},
    27: {"inverse": False},
    29: {"strike": False},
}
"""Parameters of "select graphic rendition" (ECMA-48, 8.3.117); blinking and hidden text are left out."""


class TerminalFilter:
    """Reads output in parts; a sequence may be split between two parts. Not thread-safe."""

    def __init__(self) -> None:
        self._left = ""

    def tokens(self, text: str, *, last: bool = False) -> Iterator[re.Match[str]]:
        """Split the next part into tokens; an incomplete sequence waits for the next call, unless it is the `last`."""
        text, self._left = self._left + text, ""
        if not last and (unfinished := _UNFINISHED.search(text, max(0, len(text) - LONGEST_SEQUENCE))):
            text, self._left = text[: unfinished.start()], unfinished[0]
        return _TOKEN.finditer(text)

    def cleaned(self, text: str, *, colour: bool = True, last: bool = False) -> str:
        """Clean the next part for a terminal. Only colours and changes within the current line are kept."""
        return "".join(_sanitize(token, colour=colour) for token in self.tokens(text, last=last))


def _sanitize(token: re.Match[str], *, colour: bool) -> str:
    if token["text"]:
        return token["text"]
    if token["other"]:
        return token["other"] if token["other"] in "\n\t\r\b" else escape(token["other"])
    if token["final"] == "m" and not token["middle"]:
        wanted = _shown_parameters(token["parameters"]) if colour else None
        return "" if wanted is None else f"\x1b[{wanted}m"
    if token["final"] == "K" and not token["middle"] and token["parameters"] in ("", "0", "1", "2"):
        return f"\x1b[{token['parameters']}K"
    return ""


def _shown_parameters(parameters: str) -> str | None:
    """Remove hidden and blinking from the parameters of a style change. Returns None if nothing is left."""
    if not re.fullmatch(r"[0-9;:]*", parameters):
        return None
    allowed, codes = [], iter(parameters.split(";"))
    for code in codes:
        if code in ("38", "48", "58"):
            allowed += [code, *_colour_codes(codes)]
        elif code.lstrip("0") not in ("5", "6", "8"):
            allowed.append(code)
    return ";".join(allowed) if allowed else None


def _colour_codes(codes: Iterator[str]) -> list[str]:
    kind = next(codes, "")
    return [kind, *(next(codes, "0") for _ in range({"5": 1, "2": 3}.get(kind, 0)))]


def escape(character: str) -> str:
    r"""Return an invisible character as text like \x1b, and a byte that was not UTF-8 as that byte."""
    return character.encode("unicode_escape").decode().replace("\\udc", "\\x")


@dataclass(frozen=True, slots=True)
class StyledText:
    """Consecutive text in one style."""

    text: str
    style: Style


class LineRenderer:
    """Converts output to lines. `feed` returns the finished lines, `open_line` the unfinished one.

    A line that is overwritten repeatedly, like a progress bar, stays one line and takes no additional memory.
    """

    WIDEST = 20_000
    """The longest line in characters; longer ones are split."""

    def __init__(self, spelt: Callable[[str], str] = escape) -> None:
        """`escape` converts a control character to visible text."""
        self._screen, self._escape = TerminalFilter(), spelt
        self._style = PLAIN
        self._characters: list[str] = []
        self._styles: list[Style] = []
        """The style of each character."""
        self._at = 0

    @property
    def open_line(self) -> list[StyledText]:
        """Return the unfinished line."""
        return _runs(self._characters, self._styles)

    def feed(self, text: str, *, last: bool = False) -> list[list[StyledText]]:
        """Process the next part and return the lines that it finishes."""
        ended: list[list[StyledText]] = []
        for token in self._screen.tokens(text, last=last):
            if token["text"]:
                self._write(token["text"], ended)
            elif token["final"]:
                self._control(token["final"], token["parameters"], token["middle"])
            elif token["other"] == "\n":
                self._end(ended)
            elif token["other"] == "\r":
                self._at = 0
            elif token["other"] == "\b":
                self._at = max(0, self._at - 1)
            elif token["other"]:
                self._write("\t" if token["other"] == "\t" else self._escape(token["other"]), ended)
        return ended

    def _write(self, text: str, ended: list[list[StyledText]]) -> None:
        while text:
            room = self.WIDEST - self._at
            piece, text = text[:room], text[room:]
            end = self._at + len(piece)
            self._characters[self._at : end] = piece
            self._styles[self._at : end] = [self._style] * len(piece)
            self._at = end
            if text:
                self._end(ended)

    def _end(self, ended: list[list[StyledText]]) -> None:
        ended.append(self.open_line)
        self._characters, self._styles, self._at = [], [], 0

    def _control(self, final: str, parameters: str, middle: str) -> None:
        if middle:
            return
        if final == "m":
            self._style = apply_style(self._style, parameters)
        elif final == "K":
            if parameters in ("1", "2"):
                until = min(self._at + 1, len(self._characters))
                self._characters[:until] = " " * until
                self._styles[:until] = [PLAIN] * until
            if parameters in ("", "0", "2"):
                del self._characters[self._at :], self._styles[self._at :]


def apply_style(style: Style, parameters: str) -> Style:
    """Return the style after a "select graphic rendition" sequence with these parameters."""
    codes = iter([int(code) if code.isdecimal() else 0 for code in parameters.replace(":", ";").split(";")])
    for code in codes:
        if code == 0:
            style = PLAIN
        elif code in _ON:
            style = replace(style, **_ON[code])
        elif code in (38, 48):
            colour = _colour(codes)
            style = replace(style, colour=colour) if code == 38 else replace(style, background=colour)
        elif 30 <= code <= 37 or 90 <= code <= 97 or code == 39:
            style = replace(style, colour=_basic(code))
        elif 40 <= code <= 47 or 100 <= code <= 107 or code == 49:
            style = replace(style, background=_basic(code - 10))
    return style


def _basic(code: int) -> int | None:
    return None if code == 39 else code - 30 if code < 90 else code - 82


def _colour(codes: Iterator[int]) -> int | str | None:
    kind = next(codes, 0)
    if kind == 5:
        return min(next(codes, 0), 255)
    if kind == 2:
        return "#" + "".join(f"{min(next(codes, 0), 255):02x}" for _ in range(3))
    return None


def _runs(characters: list[str], styles: list[Style]) -> list[StyledText]:
    runs, begin = [], 0
    for style, same in groupby(styles):
        end = begin + sum(1 for _ in same)
        runs.append(StyledText("".join(characters[begin:end]), style))
        begin = end
    return runs


def render_plain(text: str) -> str:
    """Return a text without colours, with the final state of each line."""
    lines = LineRenderer()
    ended = [*lines.feed(text, last=True), lines.open_line]
    return "\n".join("".join(run.text for run in line) for line in ended)
