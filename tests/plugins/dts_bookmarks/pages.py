"""Bookmarks in the console."""

from flask import Response, request

from common.features.operations.declarations import role_of
from dts_bookmarks.operations import Bookmarks
from stage5_ops.console.page_request import PageRequest, PageRoute


def show_bookmark(visit: PageRequest) -> Response:
    """Show a form, and the bookmark that was entered there."""
    name = request.args.get("name", "")
    found = Bookmarks.on(visit.context.service).bookmark(name) if name else None
    return visit.page("bookmarks.html", bookmark=found)


PAGES = [PageRoute("GET", "/bookmarks", role_of(Bookmarks.bookmark), show_bookmark, menu="bookmarks")]
