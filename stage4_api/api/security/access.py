"""Checks who may use the API, by token, role and rate limit. An API without tokens serves only this machine.

A grant is a role in one project, or on the whole server. A runner is a caller with the role runner, which may only run
certain jobs. A task with `submits` gets a token for each attempt, with which it can submit further tasks.

`phrase` takes a message id for translation, an English template, and its values.
"""

import codecs
import re
import threading
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any, Protocol
from urllib.parse import urlsplit

from werkzeug.datastructures import Headers

from common.clock import Clock
from common.domain.errors import BadSetting, Unavailable
from common.domain.rights import EVERYWHERE, Grant, Role
from common.process.plugins import Hook
from common.process.tokens import ATTEMPT_PREFIX, Token, Tokens
from common.service.tasks import TaskService
from common.settings import Settings
from common.text.decoding import trimmed
from common.text.phrases import phrase
from dts_client.inheritance import ONLY_DESCENDANTS
from stage4_api.api.handling.problems import (
    FORBIDDEN,
    FOREIGN_CALLER,
    NOT_READY,
    RATE_LIMITED,
    UNAUTHENTICATED,
    UNAVAILABLE,
    Problem,
    ProblemType,
)
from stage4_api.api.handling.routes import Context
from stage4_api.api.security.hosts import is_local

BYTE_ORDER_MARK = codecs.BOM_UTF8.decode("latin-1")
"""Clients send it in a header if they read their token from a file that Windows wrote."""
MAX_CALLERS = 10_000
"""How many callers to remember for the rate limit."""


class StoredTokens(Protocol):
    """The tokens in the store, which stage 5 provides. A lookup raises Unavailable if the store can't be reached."""

    def whose(self, secret: str) -> Token | None:
        """Return the token with this secret, or None if there is none."""

    def named(self, name: str, matches: Callable[[Token], bool]) -> Token | None:
        """Return the token with this name if `matches` accepts it, or else None."""

    def record_use(self, token: Token) -> None:
        """Record that a token was accepted. Does not block."""


class Logins(Protocol):
    """The sessions of people who have logged in, which stage 5 provides. A session works like a token."""

    def is_session(self, secret: str) -> bool:
        """Return whether a secret has the form of a session's secret."""

    def whose(self, secret: str) -> Token | None:
        """Return the person and role of a session, or None if it has ended. Raises Unavailable."""

    def end(self, secret: str) -> None:
        """End a session, because its person logs out. Raises Unavailable."""

    def groups(self) -> Mapping[str, Grant]:
        """Return the role of each group, and the project in which it applies."""


class RunnerRules(Protocol):
    """The rules for the role runner, which stage 5 provides. Without these rules, runners may do nothing."""

    def allows(self, route: str) -> bool:
        """Return whether runners may use a route or page, like `GET /api/v1/tasks/{taskId}`."""

    def confine(self, context: Context, token: Token | None, project: str) -> Context:
        """Return the context for a request that is limited to some jobs or projects, or that has chosen a project."""


class _Attempts(Protocol):
    """The tokens of attempts with `submits`, which stage 5 provides."""

    def of_attempt(self, secret: str) -> Token | None:
        """Return the token with this secret while its attempt runs, and otherwise None. Raises Unavailable."""

    def allows_attempts(self, route: str) -> bool:
        """Return whether such tokens may use a route."""


class _Rules(RunnerRules, _Attempts, Protocol):
    """One object provides both, because it must confine the tokens that it accepts."""


class AccessControl:
    """Checks requests, and raises Problem if they are refused. Thread-safe."""

    def __init__(
        self,
        settings: Settings,
        clock: Clock,
        on_refusal: Callable[[str, str], object],
        stored: StoredTokens | None = None,
        runners: RunnerRules | None = None,
        *,
        logins: Logins | None = None,
        attempts: _Attempts | None = None,
    ) -> None:
        """Set up the checks of tokens, roles and rate limits. The settings alone provide the tokens from a file.

        `on_refusal` is called with the code of each refusal, and the name of the token if it is known. The optional
        arguments come from stage 5: tokens in the store, the rules for runners, people's login sessions, and the tokens
        of running tasks.
        """
        self._on_refusal = on_refusal
        self._stored_tokens = stored
        self._token_required = settings.api_require_token
        self._runner_rules = runners
        self.logins = logins
        self._attempts = attempts
        self._file_tokens = Tokens(settings.api_tokens, settings.api_token, clock)
        self._rate_limiter = RateLimiter(settings.api_rate, clock)
        self._origins = frozenset(settings.api_origins)
        self._clock = clock

    @property
    def open(self) -> bool:
        """Whether everybody may do everything.

        Only the settings decide that. Tokens in the store never make an open API require tokens.
        """
        return not (self._token_required or self._file_tokens.asked_for or self.logins)

    def why_token_file_is_unreadable(self) -> str:
        """Return why the file of tokens can't be read, or '' if it can. While it can't, all requests are refused."""
        why = self._file_tokens.unread()
        if not why:
            return ""
        return phrase("access.unread", "the API can't read its file of tokens: {}. Its log names the file", why)

    def configured_grants(self) -> dict[tuple[str, str], Grant]:
        """Return the role of each file token and login group, under a key like ("token", "ci")."""
        grants = {("token", token.name): Grant(token.role) for token in self._file_tokens.valid()}
        if self.logins:
            for name, grant in self.logins.groups().items():
                grants["group", name] = grant
        return grants

    def check_caller(self, headers: Headers) -> None:
        """Refuse requests that a foreign web page sends through a browser on this machine.

        Such requests have a foreign origin, or a foreign host name that points to this machine (DNS rebinding). Call
        this method if the API is `open`.
        """
        host = _host_of(headers.get("Host", "localhost"))
        if not is_local(host):
            raise self._refusal(
                FOREIGN_CALLER, phrase("access.localhost", "without tokens, only requests to localhost are allowed")
            )
        origin = headers.get("Origin")
        if origin and not self._is_allowed_origin(origin):
            raise self._refusal(
                FOREIGN_CALLER,
                phrase("access.origin", "without tokens, requests from {} are not allowed", repr(origin[:100])),
            )

    def check_request(self, headers: Headers, role: Role, address: str, route: str = "") -> Token | None:
        """Authenticate and authorize a request. Returns its token, or None if the API needs no tokens.

        Raises Problem if the token is missing or invalid, lacks the role, or exceeds its rate limit.
        """
        secret = bearer_token(headers)
        # A running task can have its own token, to submit further tasks. It is checked even if the API needs no tokens,
        # because it decides what the new tasks inherit.
        if self._attempts and secret.startswith(ATTEMPT_PREFIX):
            return self._authenticate_attempt(self._attempts, secret, route)
        if self.open:
            self._count_request(address, token_name="")
            return None
        if not secret:
            raise self._refusal(UNAUTHENTICATED, "send the header `Authorization: Bearer <token>`")
        token = self._authenticate(secret)
        self.authorize(token, role, route)
        return token

    def context_for(self, token: Token | None, context: Context, project: str = "") -> Context:
        """Return the context for the handler of a request with this token.

        If the request has chosen a `project`, or the token is limited to some projects or jobs, the returned context
        gives access only to those. In stage 5, that of a viewer also hides passwords.
        """
        is_limited = token and (token.grants or not token.role.covers(Role.OPERATOR))
        if self._runner_rules and (project or is_limited):
            return self._runner_rules.confine(context, token, project)
        return context

    def authenticate_typed_secret(self, secret: str) -> Token:
        """Return the token with this secret, which somebody typed. Raises Problem if it is unknown or has expired."""
        return self._authenticate(trimmed(secret.removeprefix(BYTE_ORDER_MARK)))

    def token_named(self, name: str) -> Token:
        """Return the token with this name. Raises Problem if it is unknown or has expired.

        No secret is checked, so use this only for a caller that has already sent the token's secret.
        """
        return self._require_valid(self._file_tokens.named(name))

    def stored_token_named(self, name: str, matches: Callable[[Token], bool]) -> Token:
        """Like `token_named`, but for a token in the store, which `matches` must accept."""
        token = self._look_up_in_store(lambda stored: stored.named(name, matches))
        return self._require_valid(token)

    def admin_named(self, name: str) -> Token:
        """Return the valid admin token with this name, from the token file or else from the store. Raises Problem.

        No secret is checked, so use this only for a caller that is already authenticated.
        """
        token = self._file_tokens.named(name)
        if token and token.role is Role.ADMIN and not token.expired(self._clock.time()):
            return token
        return self.stored_token_named(name, lambda stored: stored.role is Role.ADMIN)

    def authorize(self, token: Token, role: Role, route: str = "") -> None:
        """Raise Problem if the token exceeds its rate limit or lacks the role. Also records that it was used."""
        # Count stored tokens by their digest, because a token in the file can have the same name.
        rate_key = token.digest if token.stored else token.name
        self._count_request(rate_key, token.name)
        if token.stored and self._stored_tokens:
            self._stored_tokens.record_use(token)
        if self._is_job_runner_on_allowed_route(token, route):
            # Such a token may only run certain jobs. That is enforced later, for each job, instead of a role.
            return
        if not token.role.covers(role):
            who = _describe_caller(token)
            why = phrase("access.role", "{} has the role {}; this needs the role {}", who, token.role, role)
            raise self._refusal(FORBIDDEN, why, token.name)

    def authorize_on_server(self, token: Token, role: Role) -> None:
        """Raise Problem unless the token has this role on the whole server."""
        if not token.rights.allows(role, EVERYWHERE):
            english = "this needs the role {} on the whole server, not only in a project; ask an admin of the server"
            raise self._refusal(FORBIDDEN, phrase("project.server", english, str(role)), token.name)

    def _is_job_runner_on_allowed_route(self, token: Token, route: str) -> bool:
        """Return whether the token has the role runner, in any project, and runners may use this route."""
        is_runner = token.role is Role.RUNNER or any(grant.role is Role.RUNNER for grant in token.grants)
        return bool(is_runner and self._runner_rules and self._runner_rules.allows(route))

    def _is_allowed_origin(self, origin: str) -> bool:
        if origin in self._origins:
            return True
        host_and_port = re.sub("^https?://", "", origin)
        return is_local(_host_of(host_and_port))

    def _authenticate(self, secret: str) -> Token:
        """Return the valid token with this secret, from the token file, the sessions or the store. Raises Problem."""
        # `whose` returns the token that has this secret, or None.
        token = self._file_tokens.whose(secret)
        if token is None:
            if self.logins and self.logins.is_session(secret):
                return self._authenticate_session(self.logins, secret)
            token = self._look_up_in_store(lambda stored_tokens: stored_tokens.whose(secret))
        return self._require_valid(token)

    def _authenticate_attempt(self, attempts: _Attempts, secret: str, route: str) -> Token:
        """Return the token of a running attempt. Raises Problem if it is invalid, or may not use this route."""
        # `_look_up_in_store` is used only to turn Unavailable into a Problem; the stored tokens are not needed.
        token = self._look_up_in_store(lambda _: attempts.of_attempt(secret))
        if not token:
            why = "the token of a task is valid only while its attempt runs and is not being cancelled"
            # `advised` keeps the client from adding its usual advice, which is meant for people.
            raise self._refusal(UNAUTHENTICATED, why, advised=True)
        self._count_request(token.name, token.name)
        if not attempts.allows_attempts(route):
            raise self._refusal(FORBIDDEN, ONLY_DESCENDANTS, token.name, advised=True)
        return token

    def _authenticate_session(self, logins: Logins, secret: str) -> Token:
        """Return the token that stands for a login session. Raises Problem if the session has ended."""
        try:
            token = logins.whose(secret)
        except Unavailable as error:
            raise Problem(UNAVAILABLE, f"the session can't be checked now: {error}. Nothing was done") from error
        if token is None:
            raise self._refusal(UNAUTHENTICATED, "the session has ended; log in again: dts login", sessionEnded=True)
        return token

    def _look_up_in_store(self, find: Callable[[StoredTokens], Token | None]) -> Token | None:
        """Look up a token in the store with `find`. Raises Problem if the store is unavailable."""
        if not self._stored_tokens:
            return None
        try:
            return find(self._stored_tokens)
        except Unavailable as error:
            raise Problem(
                UNAVAILABLE,
                phrase("access.unchecked", "the token can't be checked now: {}. Nothing was done", str(error)),
            ) from error

    def _require_valid(self, token: Token | None) -> Token:
        """Return the token. Raises Problem if there is none, or if it has expired."""
        if token is None:
            # If the token file is unreadable, the token may well be valid. Report the file's error instead.
            file_error = self.why_token_file_is_unreadable()
            if file_error:
                raise Problem(NOT_READY, file_error)
            raise self._refusal(UNAUTHENTICATED, phrase("access.unknown", "unknown token"))
        if token.expired(self._clock.time()):
            raise self._refusal(
                UNAUTHENTICATED, phrase("access.expired", "the token expired on {}", str(token.until)), token.name
            )
        return token

    def _count_request(self, rate_key: str, token_name: str) -> None:
        """Count a request against the rate limit of `rate_key`. Above the limit, report the refusal and raise it."""
        try:
            self._rate_limiter.count_request(rate_key)
        except Problem:
            self._on_refusal(RATE_LIMITED.code, token_name)
            raise

    def _refusal(self, kind: ProblemType, detail: str, token: str = "", **more: Any) -> Problem:
        """Report a refusal to `on_refusal`, and return its Problem, which gets `more` as further fields."""
        self._on_refusal(kind.code, token)
        return Problem(kind, detail, **more)


_RefusalCallback = Callable[[str, str], object]
_STORED_TOKENS = Hook[Callable[[TaskService, Clock], StoredTokens]]("stage5_ops.access.tokens.access:TokenCache")
_LOGINS = Hook[Callable[[Path, TaskService, Settings, Clock, _RefusalCallback], Logins]](
    "stage5_ops.access.login.access:create_logins"
)
_RUNNER_RULES = Hook[Callable[[TaskService], _Rules]]("stage5_ops.system.confinement.access:Rules")


def create_access_control(
    service: TaskService, settings: Settings, clock: Clock, on_refusal: _RefusalCallback
) -> AccessControl:
    """Create the AccessControl, with the stored tokens, runner rules and logins of stage 5. Raises BadSetting."""
    config = settings.oidc_config
    # Each `target` is a class or function of stage 5, which is imported on first use.
    logins = None
    if config:
        logins = _LOGINS.target(config, service, settings, clock, on_refusal)
    stored = _STORED_TOKENS.target(service, clock)
    rules = _RUNNER_RULES.target(service)  # has two jobs: it limits runners, and checks the tokens of running tasks
    return AccessControl(settings, clock, on_refusal, stored, rules, logins=logins, attempts=rules)


class RateLimiter:
    """Limits the requests per second of each caller.

    A caller may send the requests of a whole second at once. A `rate` of 0 means no limit.
    """

    def __init__(self, rate: float, clock: Clock) -> None:
        self._rate = rate
        self._clock = clock
        self._burst = max(1.0, rate)
        self._lock = threading.Lock()
        self._buckets: dict[str, tuple[float, float]] = {}
        """A token bucket for each caller: how many requests it has left, and when that was counted."""

    def count_request(self, caller: str) -> None:
        """Take one request out of the caller's token bucket. Raises Problem if the bucket is empty."""
        if not self._rate:
            return
        now = self._clock.monotonic()
        with self._lock:
            # The caller is removed and added again, so the first entry is always the one that was idle longest.
            requests_left, counted_at = self._buckets.pop(caller, (self._burst, now))
            refill = (now - counted_at) * self._rate
            requests_left = min(self._burst, requests_left + refill)
            allowed = requests_left >= 1
            if allowed:
                requests_left -= 1
            self._buckets[caller] = (requests_left, now)
            if len(self._buckets) > MAX_CALLERS:
                idlest = next(iter(self._buckets))
                del self._buckets[idlest]
        if not allowed:
            retry_after = (1 - requests_left) / self._rate
            raise Problem(
                RATE_LIMITED,
                phrase("access.rate", "the limit is {} requests per second", f"{self._rate:g}"),
                retry_after=retry_after,
            )


def bearer_token(headers: Headers) -> str:
    """Return the secret in the header Authorization; '' if it has none."""
    scheme, _, secret = headers.get("Authorization", "").partition(" ")
    if scheme.lower() != "bearer":
        return ""
    return secret.removeprefix(BYTE_ORDER_MARK).strip()


def _describe_caller(token: Token) -> str:
    # A person who has logged in has a name like alice~3f9a1c0b2d4e5f60. No token's name has a "~".
    is_person = "~" in token.name
    if is_person:
        return token.name
    return phrase("access.token", "token {}", repr(token.name))


def _host_of(text: str) -> str:
    """Return the host of "host:port"; '' if the text is invalid."""
    found = re.fullmatch(r"(?:\[([0-9A-Fa-f:.]+)\]|([A-Za-z0-9._-]+))(?::[0-9]*)?", text)
    if not found:
        return ""
    ipv6_address, name = found.groups()
    return str(ipv6_address or name).lower()


def listen_address(settings: Settings) -> tuple[str, int]:
    """Return the host and port at which the API listens.

    Raises BadSetting if the address is invalid, or if other machines could use the API without a token.
    """
    text = settings.api_listen
    host, port = _parse_listen_address(text)
    needs_tokens = settings.api_require_token or settings.api_tokens or settings.api_token or settings.oidc_config
    if not needs_tokens and not is_local(host):
        raise BadSetting(
            f"DTS_API_LISTEN: {text} is open to other machines, and there are no tokens; make one with "
            "`dts token add NAME --role admin --file F` and set DTS_API_TOKENS=F, or listen on 127.0.0.1"
        )
    return host, port


def _parse_listen_address(text: str) -> tuple[str, int]:
    """Split a text like "127.0.0.1:8080" into host and port. Raises BadSetting if it has another form."""
    try:
        parts = urlsplit(f"//{text}")
        host = parts.hostname
        port = parts.port
    except ValueError:
        host = None
        port = None
    # urlsplit also accepts a path after the port, and a user before the host.
    if not host or port is None or parts.netloc != text or "@" in text:
        raise BadSetting(f"DTS_API_LISTEN: {text!r} is not host:port, like 127.0.0.1:8080 or [::1]:8080")
    return host, port
