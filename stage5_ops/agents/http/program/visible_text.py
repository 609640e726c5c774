"""Extracts the text that a reader sees in HTML or XML."""

import re
from html.parser import HTMLParser

_HIDDEN = ("script", "style", "template")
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


class _Parser(HTMLParser):
    """It builds no tree, so the depth of nesting costs nothing."""

    def __init__(self) -> None:
        super().__init__()
        self.pieces: list[str] = []
        self._hidden_by = ""
        self._keeps_lines = False

    def handle_starttag(self, tag: str, attrs: object) -> None:
        if tag in _HIDDEN and not self._hidden_by:
            self._hidden_by = tag
        if tag in _KEEPS_LINES:
            self._keeps_lines = True
        self._separate(tag)

    def handle_endtag(self, tag: str) -> None:
        if tag == self._hidden_by:
            self._hidden_by = ""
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

    def _separate(self, tag: str) -> None:
        if tag not in _INLINE:
            self.pieces.append("\n")
