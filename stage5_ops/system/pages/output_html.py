"""Converts the output of tasks to HTML, with colours, and with progress bars as one line."""

from collections.abc import Sequence

from markupsafe import Markup

from common.domain.responses import LogPage
from common.text.terminal import PLAIN, LineRenderer, Style, StyledText
from stage5_ops.console.formats import escape_character, show_invisible

ENCODINGS = ("utf-8", "gbk", "big5", "shift_jis", "euc-kr", "latin-1", "cp1252", "utf-16-le")
"""The encodings that the page offers."""
_COLOURS = (
    *((0, 0, 0), (205, 49, 49), (13, 188, 121), (229, 229, 16), (36, 114, 200), (188, 63, 188), (17, 168, 205)),
    *((229, 229, 229), (102, 102, 102), (241, 76, 76), (35, 209, 139), (245, 245, 67), (59, 142, 234)),
    *((214, 112, 214), (41, 184, 219), (255, 255, 255)),
)
"""The 16 colours in console.css, as red, green and blue. Other colours are replaced by the nearest of these."""


def render_output(page: LogPage) -> Markup:
    """Return the output as HTML, including its unfinished last line."""
    lines = LineRenderer(escape_character)
    ended = lines.feed(page.text, last=True)
    return html(ended, ended=True) + html([lines.open_line])


def html(lines: Sequence[Sequence[StyledText]], *, ended: bool = False) -> Markup:
    """Return the lines as HTML. If they have `ended`, each gets a line end."""
    return Markup("").join(Markup("").join(map(_run, line)) + ("\n" if ended else "") for line in lines)


def _run(run: StyledText) -> Markup:
    text = show_invisible(run.text)
    if run.style == PLAIN:
        return Markup("{}").format(text)
    return Markup('<span class="{}">{}</span>').format(" ".join(_classes(run.style)), text)


def _classes(style: Style) -> list[str]:
    ink, paper = _nearest_basic_colour(style.colour), _nearest_basic_colour(style.background)
    if style.inverse:
        usual_ink, usual_paper = 7, 0
        behind = usual_ink if ink is None else ink
        ink, paper = paper or usual_paper, behind
    names = [name for name in ("bold", "dim", "italic", "underline", "strike") if getattr(style, name)]
    names += [f"ink-{ink}"] if ink is not None else []
    return [*names, *([f"paper-{paper}"] if paper is not None else [])]


def _nearest_basic_colour(colour: int | str | None) -> int | None:
    """Return the nearest of the 16 basic colours."""
    if colour is None or (isinstance(colour, int) and colour < 16):
        return colour
    wanted = _rgb(colour)
    return min(range(16), key=lambda one: sum((a - b) ** 2 for a, b in zip(_COLOURS[one], wanted, strict=True)))


def _rgb(colour: int | str) -> tuple[int, int, int]:
    """Return red, green and blue of a colour number (16 to 255) or of a text like "#rrggbb"."""
    if isinstance(colour, str):
        return int(colour[1:3], 16), int(colour[3:5], 16), int(colour[5:7], 16)
    if colour >= 232:
        grey = 8 + 10 * (colour - 232)
        return grey, grey, grey
    red, green, blue = (0 if part == 0 else 55 + 40 * part for part in _cube(colour - 16))
    return red, green, blue


def _cube(number: int) -> tuple[int, int, int]:
    return number // 36, number // 6 % 6, number % 6
