"""The manual of the installed version: its index and its pages. Internal."""

from flask import Response

from common.process.tokens import Role
from common.text.phrases import phrase
from dts_tools.manual import groups, names
from dts_tools.manual.moved import current_place
from stage4_api.api.problems import NOT_FOUND, Problem
from stage5_ops.console.manual import manual_page
from stage5_ops.console.page_request import PageRequest, PageRoute, redirect_to

GROUPS = {
    "Use": "manual.use",
    "Operate": "manual.operate",
    "Reference": "manual.reference",
    "Learn": "manual.learn",
    "Internals": "manual.internals",
}
"""The groups of docs/index.md with the ids of their texts, in the order in which the console's users need them."""


def show_index(visit: PageRequest) -> Response:
    """List the pages that the package has."""
    installed = names()
    index = groups()
    listed = {text_id: [page for page in index[group] if page.name in installed] for group, text_id in GROUPS.items()}
    return visit.page("manual-index.html", listed=listed)


def show_page(visit: PageRequest) -> Response:
    """Show a page, also by a name that it had earlier."""
    name, _ = current_place(visit.path["name"], "")
    if name == "index":
        return redirect_to("/manual")
    if name not in names():
        raise Problem(NOT_FOUND, phrase("page.no-page", "there is no such page"))
    return visit.page("manual.html", page=manual_page(name), language="zh-CN" if name.endswith("zh-CN") else "en")


PAGES = [
    PageRoute("GET", "/manual", Role.VIEWER, show_index, menu="manual"),
    PageRoute("GET", "/manual/<name>", Role.VIEWER, show_page),
]
