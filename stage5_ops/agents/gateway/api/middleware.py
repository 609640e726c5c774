"""AgentApi: serves /agent/ in front of the REST API. Internal.

It is plain WSGI: agents need none of the API's tokens, sessions or CORS, and must not wait in its queue for people.
"""

import logging
import time
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from http import HTTPStatus
from typing import Any

from pydantic_core import to_json

from common.domain.errors import Unavailable
from common.domain.tracing import Caller, called_by
from common.rpc.privacy import is_local_peer
from stage4_api.api.problems import CONTENT_TYPE
from stage5_ops.access.secrets.transport import is_confidential
from stage5_ops.agents.gateway.api.credentials import KnownCredentials
from stage5_ops.agents.gateway.api.limits import AgentLimits
from stage5_ops.agents.gateway.api.polls import LongPolls
from stage5_ops.agents.gateway.endpoints import Endpoints, unknown_path
from stage5_ops.base.agent_api.calls import CALLS
from stage5_ops.base.agent_api.errors import ERRORS, Refused
from stage5_ops.base.agent_api.parsing import parse, too_large
from stage5_ops.base.agent_api.protocol import JOIN, POLL, START, Call, credential_hash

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

    endpoints: Endpoints
    credentials: KnownCredentials
    limits: AgentLimits
    polls: LongPolls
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
            return self._others(environ, start_response)
        begun, call = time.perf_counter(), CALLS.get(path)
        with called_by(Caller(admin=False, exposed=call is START and not is_confidential(environ))):
            status, body, keep = self._outcome(call, environ)
        # gunicorn ignores the header Connection from applications.
        if not keep and (close := getattr(getattr(start_response, "__self__", None), "force_close", None)):
            close()
        content = [("Content-Type", "application/json" if status == 200 else CONTENT_TYPE)]
        headers = [*content, ("Content-Length", str(len(body))), *HEADERS, *MORE_HEADERS.get(status, ())]
        start_response(f"{status} {HTTPStatus(status).phrase}", headers)
        self._parts.measured(path if call else "", status, None if call is POLL else time.perf_counter() - begun)
        return [body]

    def _outcome(self, call: Call[Any, Any] | None, environ: Environ) -> tuple[int, bytes, bool]:
        """Return status, body, and whether the connection may stay open."""
        parts, digest, keep = self._parts, "", False
        try:
            call, digest = self._checked(call, environ)
            agent = parts.credentials.agent(digest)
            size = _size(call, environ)
            with parts.limits.serving(agent, call, size):
                body = _read(call, environ)
                # Only now: after an earlier refusal, the unread body would have to be skipped.
                keep = "gunicorn.socket" not in environ or parts.limits.may_keep(agent, environ["gunicorn.socket"])
                return 200, self._answer(call, agent, digest, body), keep
        except Refused as refused:
            if refused.code in STRANGERS:
                keep = False
                parts.credentials.forget(digest)
                parts.denied(refused.code, environ.get("REMOTE_ADDR", ""), f"POST {call.path if call else '(unknown)'}")
            return *_problem(refused.code, str(refused)), keep
        except Unavailable as error:
            # Its text can name the addresses of servers, which are not for strangers.
            return *_problem("UNAVAILABLE", str(error) if keep else "the server is busy, or not ready"), keep
        except Exception:
            log.exception("a request of an agent failed with an unexpected error")
            return *_problem("INTERNAL", "see the log of the server"), False

    def _checked(self, call: Call[Any, Any] | None, environ: Environ) -> tuple[Call[Any, Any], str]:
        """Return the kind of request and the hash of its credential."""
        if not self._private(environ):
            raise Refused(
                "HTTPS_REQUIRED",
                "use https://; if a proxy speaks HTTPS for this server, start it with --behind-proxy "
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

    def _answer(self, call: Call[Any, Any], agent: str, digest: str, body: bytes) -> bytes:
        def ask() -> bytes:
            with self._parts.limits.calling(call):
                return self._parts.endpoints.answer(call.path, digest, body)

        return self._parts.polls.answer(agent, parse(POLL, body), ask) if call is POLL else ask()

    def _private(self, environ: Environ) -> bool:
        """Return whether nobody on the network can read this request."""
        return (
            self._behind_proxy or environ["wsgi.url_scheme"] == "https" or is_local_peer(environ.get("REMOTE_ADDR", ""))
        )


def _size(call: Call[Any, Any], environ: Environ) -> int:
    """A body of unknown length counts as the largest."""
    size = int(environ.get("CONTENT_LENGTH") or (call.largest if "HTTP_TRANSFER_ENCODING" in environ else 0))
    if size > call.largest:
        raise too_large(call)
    return size


def _read(call: Call[Any, Any], environ: Environ) -> bytes:
    try:
        body: bytes = environ["wsgi.input"].read(call.largest + 1)
    except (OSError, ValueError):
        raise Refused("NOT_JSON", "the body did not arrive completely") from None
    if len(body) > call.largest:
        raise too_large(call)
    return body


def _problem(code: str, detail: str) -> tuple[int, bytes]:
    status, title = ERRORS[code]
    return status, to_json({"title": title, "status": status, "code": code, "detail": detail})
