"""Bookmarks in the REST API."""

from dts_bookmarks.operations import Bookmarks
from stage4_api.api.handling.operation_routes import plain_route
from stage4_api.api.handling.problems import INVALID_BODY, NOT_FOUND
from stage4_api.api.handling.requests import json_body
from stage4_api.api.handling.routes import ApiModel, ResponseSpec

IDS = {"bookmarkId": (r"^[a-z0-9-]{1,64}$", "bookmark")}


class NewBookmark(ApiModel):
    """A link to store."""

    url: str


class Bookmark(NewBookmark):
    """A link, and who stored it when."""

    updated_by: str
    updated_at: str


class BookmarkStored(ApiModel):
    """OK, or SAME if it had this URL already."""

    answer: str


ROUTES = [
    plain_route(
        Bookmarks.bookmark, ResponseSpec("The bookmark.", Bookmark), problems=(NOT_FOUND,), ids=IDS, tag="bookmarks"
    ),
    plain_route(
        Bookmarks.put_bookmark,
        ResponseSpec("It is stored.", BookmarkStored),
        lambda answer, _: {"answer": answer},
        body=json_body(NewBookmark),
        problems=(INVALID_BODY,),
        ids=IDS,
        tag="bookmarks",
    ),
]
