"""The page with one section of the runbooks, to which alarms link."""

import re

from flask import Response
from markupsafe import Markup

from common.domain.phrases import phrase
from common.process.tokens import Role
from dts_tools.manual import sections, text_of
from stage4_api.api.problems import NOT_FOUND, Problem
from stage5_ops.console.page_request import PageRequest, PageRoute

PART = re.compile(r"\*\*(\w+)\.\*\*\s+(.*?)(?=\n\*\*|\Z)", re.DOTALL)
"""A part of a section: "**Means.** …"."""


def runbook(visit: PageRequest) -> Response:
    """Show what an alarm means, how to look into it, and what to do."""
    text = sections(text_of("runbooks")).get(visit.path["name"])
    parts = PART.findall(text or "")
    if not text or not parts:
        raise Problem(NOT_FOUND, phrase("page.no-runbook", "there is no such runbook"))
    title = text.partition("\n")[0].lstrip("# ")
    return visit.page("runbook.html", title=title, told=[(name.lower(), _html(said)) for name, said in parts])


def _html(text: str) -> Markup:
    """Render a paragraph. Links to other sections lead to their pages; of other links, only the text is shown."""
    # Imported on first use, because most API processes never show a runbook.
    from markdown_it import MarkdownIt

    markdown = MarkdownIt("commonmark", {"html": False})
    tokens = markdown.parseInline(text)[0].children or []
    hidden = False
    for token in tokens:
        if token.type == "link_open":
            target = str(token.attrs["href"])
            hidden = not target.startswith("#")
            token.attrs["href"] = f"/runbooks/{target[1:]}"
        token.hidden = hidden and token.type in ("link_open", "link_close")
    return Markup(markdown.renderer.render(tokens, markdown.options, {}))  # noqa: S704  HTML in the text is escaped


PAGES = [PageRoute("GET", "/runbooks/<name>", Role.VIEWER, runbook)]
