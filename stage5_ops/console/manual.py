"""Renders the manual's Markdown for the console."""

import re
from collections import Counter
from collections.abc import Collection
from dataclasses import dataclass
from functools import cache
from itertools import pairwise
from typing import TYPE_CHECKING

from markupsafe import Markup

from dts_tools.manual import anchor_of, names, page_name, text_of

if TYPE_CHECKING:
    from markdown_it import MarkdownIt
    from markdown_it.token import Token

_COMMENT = re.compile(r"^ *<!--.*-->$", re.MULTILINE)


@dataclass(frozen=True, slots=True)
class ManualPage:
    """A rendered page. `contents` maps the anchors of its main sections to their headings."""

    title: str
    contents: dict[str, str]
    html: Markup


@cache
def manual_page(name: str) -> ManualPage:
    """Render a whole page, with an anchor at each heading. Raises KeyError."""
    blocks = _parse(text_of(name), name)
    title = name
    contents = {}
    uses = Counter[str]()
    for heading, inline in pairwise(blocks):
        if heading.type != "heading_open":
            continue
        text = "".join(token.content for token in inline.children or ())
        anchor = anchor_of(text)
        uses[anchor] += 1
        if uses[anchor] > 1:
            anchor += f"-{uses[anchor] - 1}"
        # Not an `id`: the console's styles and scripts use ids like `output` and `projects`.
        inline.children = [_anchor_token(anchor), *(inline.children or ())]
        if heading.tag == "h1":
            title = text
        elif heading.tag == "h2":
            contents[anchor] = text
    return ManualPage(title, contents, _render(blocks))


def manual_html(text: str, page: str) -> Markup:
    """Render Markdown from this page."""
    return _render(_parse(text, page))


def _markdown() -> MarkdownIt:
    # Imported on first use, because most API processes never show the manual.
    from markdown_it import MarkdownIt

    return MarkdownIt("commonmark", {"html": False}).enable("table")


def _anchor_token(anchor: str) -> Token:
    from markdown_it.token import Token

    return Token("html_inline", "", 0, content=f'<a name="{anchor}"></a>')


def _parse(text: str, page: str) -> list[Token]:
    blocks = _markdown().parse(_COMMENT.sub("", text))
    pages = names()
    for block in blocks:
        # The Content-Security-Policy forbids the styles that align columns.
        block.attrs.pop("style", None)
        if block.type == "table_open":
            # A wide table scrolls, also by keyboard.
            block.attrs["tabindex"] = 0
        if block.children:
            # The package has no pictures.
            block.children = [token for token in block.children if token.type != "image"]
            _rewrite_links(block.children, page, pages)
    return blocks


def _rewrite_links(tokens: list[Token], page: str, pages: Collection[str]) -> None:
    """Point links to the console's addresses. A link to another file of the repository keeps only its text."""
    address = ""
    for token in tokens:
        if token.type == "link_open":
            address = _address(str(token.attrs["href"]), page, pages)
            token.attrs["href"] = address
        token.hidden = not address and token.type in ("link_open", "link_close")


def _address(link: str, page: str, pages: Collection[str]) -> str:
    if link.startswith(("https://", "http://")):
        return link
    file, mark, anchor = link.partition("#")
    name = page_name(file.removeprefix("../")) or page
    return f"/manual/{name}{mark}{anchor}" if name in pages else ""


def _render(blocks: list[Token]) -> Markup:
    markdown = _markdown()
    return Markup(markdown.renderer.render(blocks, markdown.options, {}))  # noqa: S704  HTML in the text is escaped
