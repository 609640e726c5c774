"""Serves the page on this machine only. Its address has a random token, without which nothing is answered."""

import json
import secrets
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from importlib.resources import files
from typing import Any
from urllib.parse import urlsplit

from flask import Blueprint, Flask, Response, abort, request
from werkzeug.serving import WSGIRequestHandler, make_server

from common.domain.errors import DtsError
from dts_tools.demo.projector.view import ProjectorView
from dts_tools.lab.ports import LOOPBACK

TYPES = {"html": "text/html", "css": "text/css", "js": "text/javascript", "svg": "image/svg+xml"}
KINDS = ("kill", "freeze", "thaw", "stop", "start")
LARGEST = 10_000
"""Bytes of a request."""
HEADERS = {
    "Content-Security-Policy": "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; "
    "connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
    "Referrer-Policy": "no-referrer",
    "Cross-Origin-Opener-Policy": "same-origin",
    "Cross-Origin-Resource-Policy": "same-origin",
    "X-Content-Type-Options": "nosniff",
    "Cache-Control": "no-store",
}


@contextmanager
def serving(
    view: ProjectorView, about: dict[str, Any], press: Callable[[str], None], fault: Callable[[str, str], None]
) -> Iterator[str]:
    """Serve the page during the block, and yield its address.

    `about` has the texts. `press` gets the keys that are pressed in the page, and `fault` a kind and a member's name.
    """
    token = secrets.token_urlsafe(16)
    server = make_server(
        LOOPBACK, 0, _Page(view, about, press, fault).app(token), threaded=True, request_handler=_QuietRequestHandler
    )
    thread = threading.Thread(target=server.serve_forever, args=(0.05,), name="projector-page", daemon=True)
    thread.start()
    try:
        yield f"http://{LOOPBACK}:{server.port}/{token}/"
    finally:
        server.shutdown()
        thread.join()
        server.server_close()


class _Page:
    """Answers the requests of the page."""

    def __init__(
        self,
        view: ProjectorView,
        about: dict[str, Any],
        press: Callable[[str], None],
        fault: Callable[[str, str], None],
    ) -> None:
        self._view, self._about, self._press, self._fault = view, about, press, fault

    def app(self, token: str) -> Flask:
        app, routes = Flask("dts-projector", static_folder=None), Blueprint("page", __name__, url_prefix=f"/{token}")
        app.config["MAX_CONTENT_LENGTH"] = LARGEST
        app.before_request(_guard)
        app.after_request(_headers)
        routes.get("/")(self.start)
        routes.get("/<name>")(self.part)
        routes.get("/texts")(self.texts)
        routes.get("/events")(self.events)
        routes.post("/press")(self.press)
        routes.post("/fault")(self.fault)
        app.register_blueprint(routes)
        return app

    def start(self) -> Response:
        return self.part("index.html")

    def part(self, name: str) -> Response:
        found, kind = files("dts_tools.demo.projector") / "page" / name, TYPES.get(name.rpartition(".")[2])
        if kind is None or not found.is_file():
            abort(404)
        return Response(found.read_bytes(), content_type=f"{kind}; charset=utf-8")

    def texts(self) -> Response:
        return Response(json.dumps(self._about, ensure_ascii=False), mimetype="application/json")

    def events(self) -> Response:
        return Response(self._stream(), mimetype="text/event-stream")

    def press(self) -> Response:
        """Press a key, as if it had been pressed in the terminal."""
        self._press("q" if _request_json().get("key") == "quit" else " ")
        return Response(status=204)

    def fault(self) -> Response:
        sent = _request_json()
        kind, member = str(sent.get("kind")), str(sent.get("member"))
        if kind not in KINDS:
            abort(422)
        try:
            self._fault(kind, member)
        except DtsError as error:
            return Response(str(error), 422, mimetype="text/plain")
        return Response(status=204)

    def _stream(self) -> Iterator[str]:
        position = 0
        while (found := self._view.since(position)) is not None:
            position, documents = found
            yield "".join(f"data: {document}\n\n" for document in documents) or ":\n\n"


def _guard() -> None:
    """Refuse requests by another host name (DNS rebinding) and from pages of other sites."""
    if urlsplit(f"//{request.host}").hostname not in (LOOPBACK, "localhost"):
        abort(403)
    origin, site = request.headers.get("Origin"), request.headers.get("Sec-Fetch-Site", "none")
    # The printed address may be a link in a terminal that is itself a web page.
    opened = request.method == "GET" and request.headers.get("Sec-Fetch-Mode") == "navigate"
    if site not in ("none", "same-origin") and not opened:
        abort(403)
    if origin and urlsplit(origin).netloc != request.host:
        abort(403)


def _headers(response: Response) -> Response:
    response.headers.update(HEADERS)
    return response


def _request_json() -> dict[str, Any]:
    """The JSON object of this request. Forms of other sites can't send JSON."""
    sent = request.get_json()
    return sent if isinstance(sent, dict) else {}


class _QuietRequestHandler(WSGIRequestHandler):
    """The terminal belongs to the demo, so requests are not logged."""

    def log(self, type: str, message: str, *args: Any) -> None:  # noqa: A002
        pass
