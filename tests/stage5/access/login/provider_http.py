"""The HTTP side of the small OpenID provider: its endpoints, and its pages for browsers."""

import base64
import json
import socket
import threading
from contextlib import suppress
from html import escape
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import TYPE_CHECKING, Any
from urllib.parse import parse_qsl, unquote_plus, urlsplit

from dts_tools.lab.ports import LOOPBACK

if TYPE_CHECKING:
    from tests.stage5.access.login.provider import Provider


class OAuthError(Exception):
    def __init__(self, error: str, description: str = "", status: int = 400) -> None:
        super().__init__(error, description)
        self.body = {"error": error} | ({"error_description": description} if description else {})
        self.status = status


class Listener:
    """Serves a provider on one port, which stays reserved while the provider is down."""

    def __init__(self, provider: Provider) -> None:
        self.provider = provider
        self.answering = threading.Event()
        self._reserved = socket.socket()
        self._reserved.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        self._reserved.bind((LOOPBACK, 0))
        self.port = self._reserved.getsockname()[1]
        self.url = f"http://{LOOPBACK}:{self.port}"
        self._server: ThreadingHTTPServer | None = None

    def start(self) -> None:
        self.answering.set()
        if self._server is None:
            self._server = ThreadingHTTPServer((LOOPBACK, self.port), type("Handler", (_Handler,), {"listener": self}))
            threading.Thread(target=self._server.serve_forever, args=[0.02], daemon=True).start()

    def stop(self) -> None:
        self.answering.set()
        if server := self._server:
            self._server = None
            server.shutdown()
            server.server_close()

    def close(self) -> None:
        self.stop()
        self._reserved.close()


class _Handler(BaseHTTPRequestHandler):
    listener: Listener

    def do_GET(self) -> None:
        provider, address = self.listener.provider, urlsplit(self.path)
        body = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
        pairs = parse_qsl(address.query) + parse_qsl(body)
        form = dict(pairs)
        provider.requests.append((address.path, form))
        self.listener.answering.wait()
        # A client may have given up meanwhile.
        with suppress(ConnectionError):
            try:
                if address.path != "/device" and len(form) < len(pairs):
                    self._json({"error": "invalid_request", "error_description": "a parameter is repeated"}, 400)
                elif address.path in provider.answers:
                    self._send(*provider.answers[address.path])
                else:
                    self._route(provider, address.path, form)
            except OAuthError as error:
                self._json(error.body, error.status)

    def do_POST(self) -> None:
        self.do_GET()

    def log_request(self, *_: object) -> None:
        """Log nothing."""

    def _route(self, provider: Provider, path: str, form: dict[str, str]) -> None:
        bearer = self.headers.get("Authorization", "").removeprefix("Bearer ")
        routes = {
            "GET /.well-known/openid-configuration": lambda: self._json(provider.discovery()),
            "GET /keys": lambda: self._json(provider.public_keys()),
            "GET /userinfo": lambda: self._json(provider.userinfo(bearer)),
            "POST /token": lambda: self._json(provider.token(self._with_client(form))),
            "POST /device/code": lambda: self._json(provider.begin_device(self._with_client(form))),
            "GET /authorize": lambda: self._ask_who(provider, form),
            "POST /authorize": lambda: self._redirect(provider.authorize(form, form.get("person"))),
            "GET /device": lambda: self._page(_choice(provider, form.get("user_code", ""))),
            "POST /device": lambda: self._confirm(provider, form),
            "GET /logout": lambda: self._log_out(form),
        }
        routes.get(f"{self.command} {path}", lambda: self._json({"error": "not_found"}, 404))()

    def _with_client(self, form: dict[str, str]) -> dict[str, str]:
        """Return the form with the client's credentials, and with `sent_in`: `form` or `header`."""
        if self.headers.get_content_type() != "application/x-www-form-urlencoded":
            raise OAuthError("invalid_request", "not a form")
        scheme, _, value = self.headers.get("Authorization", "").partition(" ")
        if scheme != "Basic":
            return form | {"sent_in": "form"}
        name, _, secret = base64.b64decode(value).decode().partition(":")
        if self.listener.provider.decodes_header:
            name, secret = unquote_plus(name), unquote_plus(secret)
        if not secret or "client_secret" in form or form.get("client_id", name) != name:
            raise OAuthError("invalid_request", "send the credentials in one way")
        return form | {"client_id": name, "client_secret": secret, "sent_in": "header"}

    def _ask_who(self, provider: Provider, form: dict[str, str]) -> None:
        if provider.known:
            self._redirect(provider.authorize(form, provider.known))
        else:
            self._page(_choice(provider))

    def _confirm(self, provider: Provider, form: dict[str, str]) -> None:
        provider.confirm(form.get("user_code", ""), form.get("person"))
        self._page("<p>You can return to your terminal.</p>")

    def _log_out(self, form: dict[str, str]) -> None:
        if back := form.get("post_logout_redirect_uri"):
            self._redirect(back)
        else:
            self._page("<p>You are logged out.</p>")

    def _json(self, body: Any, status: int = 200) -> None:
        self._send(status, json.dumps(body).encode())

    def _page(self, body: str) -> None:
        page = f'<!doctype html><html lang="en"><title>Small provider</title><h1>Small provider</h1>{body}</html>'
        self._send(200, page.encode(), {"Content-Type": "text/html; charset=utf-8"})

    def _redirect(self, url: str) -> None:
        self._send(303, b"", {"Location": url})

    def _send(self, status: int, body: bytes, headers: dict[str, str] | None = None) -> None:
        self.send_response(status)
        usual = {"Content-Type": "application/json", "Content-Length": len(body)}
        for name, value in (usual | (headers or {})).items():
            self.send_header(name, str(value))
        self.end_headers()
        self.wfile.write(body)


def _choice(provider: Provider, user_code: str | None = None) -> str:
    """Return a form with one button for each person, whose id is the name, and one with the id `decline`."""
    code = "" if user_code is None else f'<label>Code <input name="user_code" value="{escape(user_code)}"></label>'
    names = map(escape, provider.people)
    buttons = "".join(f'<button id="{name}" name="person" value="{name}">{name}</button>' for name in names)
    return f'<form method="post">{code}{buttons}<button id="decline">Decline</button></form>'
