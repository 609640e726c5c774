"""Extracts the text that a reader sees in HTML or XML."""

import re
from collections import Counter
from html.parser import HTMLParser

_HIDDEN = ("script", "style", "template")
_NO_DISPLAY = re.compile(r"(?:^|;)\s*+display\s*+:\s*+none\b", re.IGNORECASE)
_VOID = ("area", "base", "br", "col", "embed", "hr", "img", "input", "link", "meta", "source", "track", "wbr")
_ENDED_BY_NEXT = ("dd", "dt", "li", "option", "p", "td", "th", "tr")
"""These elements need no end tag before the next one of their kind."""
_INLINE = ("a", "abbr", "b", "code", "em", "font", "i", "mark", "small", "span", "strong", "sub", "sup", "u", "wbr")
_KEEPS_LINES = ("pre", "textarea")
_CDATA = "CDATA["
_LINE_BREAK = re.compile(r"[\r\n]")
_ENDLESS_TAG = re.compile(r"""(?>=\s*+"[^"]*+"|=\s*+'[^']*+'|[^>]){10000}""")
"""A quoted value counts as one character, because it can be a whole image."""


def visible_texts(markup: str) -> list[str]:
    """Return two readings, because a tag like <span> can be inside a word or between two words.

    Each block, table cell and <br> begins a new line.
    """
    parser = _Parser()
    # `close` takes quadratic time for tags that never end. A last tag flushes the text as well.
    parser.feed(markup + "<br>")
    return ["".join(parser.pieces), " ".join(parser.pieces)]


def _is_hidden(tag: str, attributes: dict[str, str | None]) -> bool:
    # XML often has hidden="false".
    has_attribute = attributes.get("hidden", "false") not in ("false", "0")
    return tag in _HIDDEN or has_attribute or bool(_NO_DISPLAY.search(attributes.get("style") or ""))


class _Parser(HTMLParser):
    """It builds no tree, so the depth of nesting costs nothing."""

    def __init__(self) -> None:
        super().__init__()
        self.pieces: list[str] = []
        self._hidden_by = ""
        self._open_inside: Counter[str] = Counter()
        """The open elements inside the hidden one."""
        self._keeps_lines = False

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        if tag not in _VOID:
            self._open(tag, dict(attrs))
        if tag in _KEEPS_LINES:
            self._keeps_lines = True
        self._separate(tag)

    def handle_endtag(self, tag: str) -> None:
        if tag not in _VOID:
            self._close(tag)
        if tag in _KEEPS_LINES:
            self._keeps_lines = False
        self._separate(tag)

    def handle_data(self, data: str) -> None:
        if not self._hidden_by:
            self.pieces.append(data if self._keeps_lines else _LINE_BREAK.sub(" ", data))

    def unknown_decl(self, data: str) -> None:
        if data.startswith(_CDATA):
            self.handle_data(data.removeprefix(_CDATA))

    def parse_starttag(self, i: int) -> int:
        # A tag with a million attributes would take 700 MB. -1 ends the text there.
        return -1 if _ENDLESS_TAG.match(self.rawdata, i) else super().parse_starttag(i)

    def parse_html_declaration(self, i: int) -> int:
        # Browsers take other sections for comments. Python's parser raises an AssertionError for most of them.
        if self.rawdata.startswith("<![", i) and not self.rawdata.startswith(f"<![{_CDATA}", i):
            return self.parse_bogus_comment(i)
        return super().parse_html_declaration(i)

    def _open(self, tag: str, attributes: dict[str, str | None]) -> None:
        if tag == self._hidden_by and tag in _ENDED_BY_NEXT and not self._open_inside:
            self._hidden_by = ""
        if self._hidden_by:
            self._open_inside[tag] += 1
        elif _is_hidden(tag, attributes):
            self._hidden_by = tag

    def _close(self, tag: str) -> None:
        if tag not in self._open_inside:
            # The tag ends the hidden element, or one around it.
            self._hidden_by = ""
            self._open_inside.clear()
        elif self._open_inside[tag] > 1:
            self._open_inside[tag] -= 1
        else:
            del self._open_inside[tag]

    def _separate(self, tag: str) -> None:
        if tag not in _INLINE:
            self.pieces.append("\n")
