"""Calls the routes of the API without a server, for commands that work directly on the store.

Whoever can open the store has all rights, so no token is checked. The routes validate their input as usual.
"""

import json
import re
import threading
from collections.abc import Iterator, Mapping, Sequence
from contextlib import closing
from importlib import import_module
from urllib.parse import parse_qsl, unquote

from flask import Response
from werkzeug.datastructures import Headers, MultiDict

from common.clock import Clock
from common.domain.ids import IdGenerator
from common.process.plugins import plugin_module, plugin_packages
from common.service.tasks import TaskService
from dts_client.http import Document, Http, encoded, error_of_problem
from stage4_api.api.handling import problems
from stage4_api.api.handling.problems import NOT_FOUND, Problem
from stage4_api.api.handling.requests import parse_body, parse_path, parse_query
from stage4_api.api.handling.routes import Context, Reply, Request, Route, encode_json
from stage4_api.api.handling.task_watcher import HintedWatcher

BY = "cli"
"""The caller's name in the histories of tasks and in the audit log."""
_CORE_MODULES = (
    "more_routes.schedules",
    "more_routes.agents",
    "tasks",
    "more_routes.bulk",
    "more_routes.output",
    "more_routes.history",
    "more_routes.workflows",
    "more_routes.audit",
    "more_routes.system",
)
"""The modules of this package whose routes commands can call."""


class InProcessHttp(Http):
    """An Http whose `ask` and `download` call the handler of a route in the current thread. It has no `urls`.

    A refusal raises the same error as with a server. Errors of the store are raised unchanged, and nothing is repeated.
    """

    def __init__(self, service: TaskService, clock: Clock) -> None:
        # Http.__init__ would require an address.
        self.urls = ""
        self.project = ""
        self.clock = clock
        self.confirmed_bundles = {}
        self._service = service

    def ask(
        self,
        method: str,
        path: str,
        body: Document | bytes | None = None,
        *,
        query: Sequence[tuple[str, str]] = (),
        headers: Mapping[str, str] | None = None,
        again: bool = True,
    ) -> Document:
        """Handle a request in this process, without HTTP, and return the JSON document of its reply."""
        if isinstance(body, dict):
            body = encoded(body)
        reply = self._handle(method, self._target(path, query), body or b"{}", headers or {})
        if not isinstance(reply, Reply):
            reply.close()
            raise TypeError(f"{method} {path} does not return a JSON document; use `download`")
        # The caller gets plain JSON values, as from a server.
        document: Document = json.loads(encode_json(reply.document))
        return document

    def download(self, path: str) -> Iterator[bytes]:
        response = self._handle("GET", path, b"", {})
        if isinstance(response, Reply):
            yield encode_json(response.document)
            return
        with closing(response):
            yield from response.iter_encoded()

    def close(self) -> None:
        """Do nothing. The store is closed by the command that has opened it."""

    def _handle(self, method: str, target: str, body: bytes, headers: Mapping[str, str]) -> Reply | Response:
        """Call the handler of a request's route as an admin. A Problem becomes the error of an HTTP client."""
        path, _, query_string = target.partition("?")
        parameters = MultiDict(parse_qsl(query_string, keep_blank_values=True))
        try:
            route, ids = find_route(method, path)
            request = Request(
                path=parse_path(ids, route.ids),
                query=parse_query(route.query, parameters),
                body=parse_body(route.body, body),
                headers=Headers(headers),
                actor=BY,
                admin=True,
            )
            context = self._create_context()
            with context.hold_worker_slot():
                return route.handler(context, request)
        except Problem as problem:
            raise error_of_problem(problem.kind.status, problems.document(problem, "")) from None

    def _create_context(self) -> Context:
        """Return the context for one request. Without a server, it is always ready, and has no OpenAPI document."""
        return Context(
            service=self._service,
            watcher=HintedWatcher(self._service, self.clock),
            clock=self.clock,
            ids=IdGenerator(self.clock),
            ready=lambda: "",
            worker_slots=threading.BoundedSemaphore(),
            waiting_slots=threading.BoundedSemaphore(),
            openapi_document=dict,
        )


def find_route(method: str, path: str) -> tuple[Route, dict[str, str]]:
    """Return the route of a request, and the parameters in its path. Raises Problem if there is none."""
    for route in _load_routes():
        if route.method != method:
            continue
        if match := re.fullmatch(_path_pattern(route), path):
            return route, {name: unquote(value) for name, value in match.groupdict().items()}
    raise Problem(NOT_FOUND, f"there is no route {method} {path}")


def _load_routes() -> Iterator[Route]:
    """Yield all routes. A module is imported only when the search reaches it, so that commands start sooner."""
    for package in plugin_packages():
        if module := plugin_module(package, "routes"):
            yield from module.ROUTES
    for name in _CORE_MODULES:
        yield from import_module(f"stage4_api.api.{name}").ROUTES


def _path_pattern(route: Route) -> str:
    # Only a parameter named `path` can have slashes.
    pattern = route.path.replace("{path}", "(?P<path>.+)")
    return re.sub(r"\{(\w+)\}", r"(?P<\1>[^/]+)", pattern)
