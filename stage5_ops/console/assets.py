"""Serves the stylesheets, the scripts, the font and the icon. Pages load nothing from other servers."""

import hashlib
from collections.abc import Mapping
from functools import cache
from pathlib import Path

from flask import Blueprint, Response, abort, request

FOLDER = Path(__file__).parent / "assets"
FONT = "inter-4.woff2"
"""The Latin letters of Inter. Another version needs another name, because console.css can't add a hash."""
KINDS: Mapping[str, str] = {
    "console.css": "text/css; charset=utf-8",
    "console.js": "text/javascript; charset=utf-8",
    "day-range.js": "text/javascript; charset=utf-8",
    "days.css": "text/css; charset=utf-8",
    "days.js": "text/javascript; charset=utf-8",
    "editor.js": "text/javascript; charset=utf-8",
    "first-steps.js": "text/javascript; charset=utf-8",
    "icon.svg": "image/svg+xml",
    "icons.css": "text/css; charset=utf-8",
    FONT: "font/woff2",
    "log-blocks.js": "text/javascript; charset=utf-8",
    "log-panel.js": "text/javascript; charset=utf-8",
    "log-reader.js": "text/javascript; charset=utf-8",
    "log-search.js": "text/javascript; charset=utf-8",
    "log-terminal.js": "text/javascript; charset=utf-8",
    "log-view.js": "text/javascript; charset=utf-8",
    "login-link.js": "text/javascript; charset=utf-8",
    "plan.css": "text/css; charset=utf-8",
    "plan.js": "text/javascript; charset=utf-8",
    "refusal.js": "text/javascript; charset=utf-8",
    "restore.js": "text/javascript; charset=utf-8",
    "run.css": "text/css; charset=utf-8",
    "start.css": "text/css; charset=utf-8",
    "unsaved.js": "text/javascript; charset=utf-8",
    "zones.js": "text/javascript; charset=utf-8",
}


def add_to(blueprint: Blueprint) -> None:
    """Serve the files without a session, because the login page needs them, too."""

    @blueprint.get("/assets/<name>", provide_automatic_options=False)
    def asset(name: str) -> Response:
        if name not in KINDS:
            abort(404)
        text, mark = _read(name)
        response = Response(text, content_type=KINDS[name])
        response.set_etag(mark)
        # The address contains a hash, so it changes with the file, and browsers may cache it forever.
        known = request.args.get("v") == mark or name == FONT
        response.headers["Cache-Control"] = "public, max-age=31536000, immutable" if known else "no-cache"
        response.make_conditional(request)
        return response


def path_of(name: str) -> str:
    """Return the address of a file, with its hash."""
    return f"/assets/{name}?v={_read(name)[1]}"


@cache
def _read(name: str) -> tuple[bytes, str]:
    text = (FOLDER / name).read_bytes()
    return text, hashlib.blake2b(text, digest_size=6).hexdigest()
