"""Routes for the OpenAPI document, and for a page that shows it. The page loads nothing from other servers."""

from functools import partial
from pathlib import Path

from flask import Response

from stage4_api.api.handling import models
from stage4_api.api.handling.routes import Context, Handler, Reply, Request, ResponseSpec, Route

PAGES = Path(__file__).parent / "pages"
POLICY = (
    "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src data:; "
    "frame-ancestors 'none'; base-uri 'none'; form-action 'none'"
)


def openapi_document(context: Context, _request: Request) -> Reply:
    """Get the OpenAPI 3.1 document of this API."""
    return Reply(context.openapi_document())


def _serve_file(name: str, content_type: str, _context: Context, _request: Request) -> Response:
    response = Response((PAGES / name).read_bytes(), content_type=content_type)
    response.headers["Content-Security-Policy"] = POLICY
    return response


def _page_route(path: str, name: str, content_type: str, about: str) -> Route:
    """Return a route that serves the file `name` at `path`, without a token. `about` describes it for OpenAPI."""
    handler: Handler = partial(_serve_file, name, f"{content_type}; charset=utf-8")
    # For example, DocsHtml for docs.html.
    title = name.replace(".", " ").title().replace(" ", "")
    return Route(
        method="GET",
        path=path,
        role=None,
        handler=handler,
        named=f"page{title}",
        about=about,
        answers={200: ResponseSpec(about, content_type=content_type)},
    )


ROUTES = [
    Route(
        method="GET",
        path="/api/v1/openapi.json",
        role=None,
        handler=openapi_document,
        answers={200: ResponseSpec("The OpenAPI document.", models.Described)},
    ),
    _page_route("/docs", "docs.html", "text/html", "The documentation of this API as a web page."),
    _page_route("/docs/docs.js", "docs.js", "text/javascript", "The page's script."),
    _page_route("/docs/docs.css", "docs.css", "text/css", "The page's style sheet."),
]
