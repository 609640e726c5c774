"""AgentApi: serves /agent/ in front of the REST API.

It is plain WSGI: agents need none of the API's tokens, sessions or CORS, and must not wait in its queue for people.
"""

import logging
import time
from collections.abc import Callable, Iterable
from contextlib import ExitStack
from dataclasses import dataclass
from functools import partial
from http import HTTPStatus
from queue import SimpleQueue
from typing import Any

from pydantic_core import to_json

from common.domain.errors import Unavailable
from common.rpc.privacy import is_local_peer
from stage4_api.api.handling.problems import CONTENT_TYPE
from stage4_api.api.handling.routes import client_has_left
from stage5_ops.access.secrets.transport import is_confidential
from stage5_ops.agents.gateway.api.credentials import KnownCredentials, Owner
from stage5_ops.agents.gateway.api.limits import AgentLimits
from stage5_ops.agents.gateway.api.load import Load, Priority
from stage5_ops.agents.gateway.api.polls import LongPolls
from stage5_ops.agents.gateway.api.request_queue import AgentRequest, RequestQueue
from stage5_ops.agents.gateway.api.worker import SEND_LATER, UNREAD_FOR
from stage5_ops.agents.gateway.endpoints import Outcome, unknown_path
from stage5_ops.base.agent_api.calls import CALLS
from stage5_ops.base.agent_api.errors import ERRORS, OVERLOADED, Overloaded, Refused
from stage5_ops.base.agent_api.parsing import too_large
from stage5_ops.base.agent_api.protocol import JOIN, POLL, RELEASE, START, Call, credential_hash

log = logging.getLogger("dts.gateway")

Environ = dict[str, Any]
Wsgi = Callable[[Environ, Any], Iterable[bytes]]
STRANGERS = frozenset({"UNAUTHENTICATED", "REVOKED", "HTTPS_REQUIRED"})
"""Refusals that go into the audit log."""
HEADERS = [("Cache-Control", "no-store"), ("X-Content-Type-Options", "nosniff")]
MORE_HEADERS = {401: [("WWW-Authenticate", "Bearer")], 405: [("Allow", "POST")]} | {
    status: [("Retry-After", "1")] for status in (429, 503)
}


@dataclass(frozen=True, slots=True)
class AgentApiParts:
    """What AgentApi uses."""

    queue: RequestQueue
    credentials: KnownCredentials
    limits: AgentLimits
    polls: LongPolls
    load: Load
    denied: Callable[[str, str, str], object]
    """Called for each refusal in STRANGERS with its code, the caller's address, and the route."""
    measured: Callable[[str, int, float | None], object]
    """Called for each request with its route or '', its status, and its seconds unless it may wait."""


class AgentApi:
    """Passes all other paths to `others`. Thread-safe."""

    def __init__(self, others: Wsgi, parts: AgentApiParts, *, behind_proxy: bool) -> None:
        self._others, self._parts, self._behind_proxy = others, parts, behind_proxy

    def __call__(self, environ: Environ, start_response: Any) -> Iterable[bytes]:
        path = environ.get("PATH_INFO", "")
        if not path.startswith("/agent/") or (path == JOIN.path and self._private(environ)):
            self._parts.load.give_way(Priority.PEOPLE)
            return self._others(environ, start_response)
        if send := environ.get(SEND_LATER):
            # A busy loop delays every request, and so the most urgent ones, too.
            self._parts.load.record(Priority.RESULTS, environ[UNREAD_FOR])
            self._begin(environ, start_response, send)
            return []
        bodies: SimpleQueue[bytes] = SimpleQueue()
        self._begin(environ, start_response, bodies.put)
        return [bodies.get()]

    def _begin(self, environ: Environ, start_response: Any, send: Callable[[bytes], None]) -> None:
        exchange = _Exchange(self._parts, environ, start_response, send)
        try:
            call, digest = self._checked(CALLS.get(environ["PATH_INFO"]), environ)
        except Refused as refused:
            exchange.answer(refused)
        else:
            exchange.authenticate(call, digest)

    def _checked(self, call: Call[Any, Any] | None, environ: Environ) -> tuple[Call[Any, Any], str]:
        """Return the kind of request and the hash of its credential."""
        if not self._private(environ):
            raise Refused(
                "HTTPS_REQUIRED",
                "use https://; if a proxy terminates TLS for this server, start it with --behind-proxy "
                "(DTS_API_BEHIND_PROXY)",
            )
        if call is None:
            raise unknown_path()
        if environ["REQUEST_METHOD"] != "POST":
            raise Refused("METHOD_NOT_ALLOWED", "all requests of agents are POST")
        scheme, _, credential = environ.get("HTTP_AUTHORIZATION", "").partition(" ")
        if scheme.lower() != "bearer" or not credential.strip():
            raise Refused("UNAUTHENTICATED", "send the agent's credential as `Authorization: Bearer CREDENTIAL`")
        return call, credential_hash(credential.strip())

    def _private(self, environ: Environ) -> bool:
        """Return whether nobody on the network can read this request."""
        return (
            self._behind_proxy or environ["wsgi.url_scheme"] == "https" or is_local_peer(environ.get("REMOTE_ADDR", ""))
        )


class _Exchange:
    """One request, from the check of its credential to its answer. Its steps can run in different threads."""

    def __init__(
        self, parts: AgentApiParts, environ: Environ, start_response: Any, send: Callable[[bytes], None]
    ) -> None:
        self._parts = parts
        self._environ = environ
        self._start_response = start_response
        self._send = send
        self._begun = time.perf_counter()
        self._in_thread = SEND_LATER not in environ
        self._body_has_arrived = not self._in_thread
        self._digest = ""
        self._agent = ""
        self._counted = ExitStack()

    def authenticate(self, call: Call[Any, Any], digest: str) -> None:
        self._digest = digest
        if self._in_thread:
            self._admit(call, self._parts.credentials.owner(digest))
        else:
            self._parts.credentials.look_up(digest, partial(self._admit, call))

    def _admit(self, call: Call[Any, Any], owner: Owner) -> None:
        if call is RELEASE and isinstance(owner, Refused) and owner.code == "REVOKED":
            # A revoked agent may confirm that its tasks have ended. Its credential selects its limits.
            owner = self._digest
        if not isinstance(owner, str):
            self.answer(owner)
            return
        self._agent = owner
        # After a restart, renewals wait for the check of their credentials, too.
        self._parts.load.record(Priority.RESULTS, time.perf_counter() - self._begun)
        try:
            self._enqueue(call)
        except (Refused, Unavailable) as error:
            self.answer(error)
        except Exception:
            log.exception("a request of an agent failed with an unexpected error")
            self.answer(Refused("INTERNAL", "see the log of the server"))

    def _enqueue(self, call: Call[Any, Any]) -> None:
        environ = self._environ
        serving = self._parts.limits.serving(self._agent, call, _size(call, environ), in_thread=self._in_thread)
        self._counted.enter_context(serving)
        body = _read(call, environ)
        self._body_has_arrived = True
        exposed = call is START and not is_confidential(environ)
        has_left = partial(client_has_left, environ)
        request = AgentRequest(call, self._agent, self._digest, body, self.answer, exposed, has_left)
        if call is POLL:
            self._parts.polls.add(request)
        else:
            self._parts.queue.add(request)

    def answer(self, outcome: Outcome) -> None:
        self._counted.close()
        path = self._environ["PATH_INFO"]
        route = path if path in CALLS else ""
        if isinstance(outcome, Refused) and outcome.code in STRANGERS:
            self._parts.credentials.forget(self._digest)
            self._parts.denied(outcome.code, self._environ.get("REMOTE_ADDR", ""), f"POST {route or '(unknown)'}")
            self._close_connection()
        elif not self._may_keep_connection():
            self._close_connection()
        status, body = self._encode(outcome)
        content = [("Content-Type", "application/json" if status == 200 else CONTENT_TYPE)]
        headers = [*content, ("Content-Length", str(len(body))), *HEADERS, *MORE_HEADERS.get(status, ())]
        if isinstance(outcome, Overloaded):
            headers.append((OVERLOADED, "1"))
        self._start_response(f"{status} {HTTPStatus(status).phrase}", headers)
        self._parts.measured(route, status, None if route == POLL.path else time.perf_counter() - self._begun)
        self._send(body)

    def _encode(self, outcome: Outcome) -> tuple[int, bytes]:
        if isinstance(outcome, bytes):
            return 200, outcome
        if isinstance(outcome, Refused):
            return _problem(outcome.code, str(outcome))
        # Its text can name the addresses of servers, which are not for strangers.
        return _problem("UNAVAILABLE", str(outcome) if self._agent else "the server is busy, or not ready")

    def _may_keep_connection(self) -> bool:
        connection = self._environ.get("gunicorn.socket")
        if not self._body_has_arrived or connection is None:
            # An unread body would have to be skipped.
            return False
        return not self._agent or self._parts.limits.may_keep(self._agent, connection)

    def _close_connection(self) -> None:
        # gunicorn ignores the header Connection from applications.
        response = getattr(self._start_response, "__self__", None)
        if close := getattr(response, "force_close", None):
            close()


def _size(call: Call[Any, Any], environ: Environ) -> int:
    """A body of unknown length counts as the largest."""
    size = int(environ.get("CONTENT_LENGTH") or (call.largest if "HTTP_TRANSFER_ENCODING" in environ else 0))
    if size > call.largest:
        raise too_large(call)
    return size


def _read(call: Call[Any, Any], environ: Environ) -> bytes:
    try:
        body: bytes = environ["wsgi.input"].read(call.largest + 1)
    except OSError, ValueError:
        raise Refused("NOT_JSON", "the body did not arrive completely") from None
    if len(body) > call.largest:
        raise too_large(call)
    return body


def _problem(code: str, detail: str) -> tuple[int, bytes]:
    status, title = ERRORS[code]
    return status, to_json({"title": title, "status": status, "code": code, "detail": detail})
