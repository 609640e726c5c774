"""Renders parts of the manual for the console. Internal."""

from markupsafe import Markup

SHOWN = ("runbooks", "troubleshooting")
"""The pages whose sections the console has, at /<page>/<anchor>."""


def manual_html(text: str, page: str) -> Markup:
    """Render Markdown from this page. Of a link to something that the console does not have, only the text is shown."""
    # Imported on first use, because most API processes never show the manual.
    from markdown_it import MarkdownIt

    markdown = MarkdownIt("commonmark", {"html": False}).enable("table")
    blocks, hidden = markdown.parse(text), False
    for token in (token for block in blocks for token in block.children or ()):
        if token.type == "link_open":
            file, _, anchor = str(token.attrs["href"]).partition("#")
            target = file.removesuffix(".md") or page
            hidden = not anchor or target not in SHOWN
            token.attrs["href"] = f"/{target}/{anchor}"
        token.hidden = hidden and token.type in ("link_open", "link_close")
    return Markup(markdown.renderer.render(blocks, markdown.options, {}))  # noqa: S704  HTML in the text is escaped
