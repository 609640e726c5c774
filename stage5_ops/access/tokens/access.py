"""TokenCache: how an API checks stored tokens. It has no store, so it keeps a copy of all hashes for a second.

Requests are checked against the copy, which is read again in the background while there are requests. The number of
calls to task-managers depends only on time, not on the number of requests or of wrong tokens.
"""

import logging
import threading
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

from common.clock import Clock
from common.domain.errors import DtsError, Unavailable
from common.domain.tracing import as_server
from common.process.tokens import Token, hash_secret
from common.service.tasks import TaskService
from stage4_api.api.security.access import StoredTokens
from stage5_ops.access.tokens.operations import StoreTokens
from stage5_ops.access.tokens.store import SECRET, token_of

log = logging.getLogger("dts.tokens")

MAX_AGE = 1.0
"""For how many seconds a copy is used. A revoked token works no longer than this."""
REFRESH_AFTER = 0.5
"""After so many seconds another call starts, also if the last one still runs: its task-manager may be frozen."""
MIN_INTERVAL = 0.1
"""The shortest time between two calls, in seconds."""
TIMEOUT = 3.0
"""How many seconds a request waits for a copy."""
MAX_CALLS = 8
"""How many calls may run at once."""
MAX_WAITING = 64
"""How many requests with unknown tokens may wait for a copy. More would use up the threads of the API."""
MAX_REFUSED = 1000
USE_INTERVAL = 60.0
"""How often to record the use of one token, in seconds."""
_NEVER = float("-inf")


@dataclass(frozen=True, slots=True)
class _Copy:
    """All tokens. `asked` is when the call for them began, by the monotonic clock."""

    asked: float = _NEVER
    by_digest: Mapping[str, Token] = field(default_factory=dict)
    by_name: Mapping[str, Token] = field(default_factory=dict)


class _Failure(NamedTuple):
    """A call that has failed. `asked` is when it began, by the monotonic clock."""

    asked: float = _NEVER
    why: str = ""


class TokenCache(StoredTokens):
    """Thread-safe; its threads end with their calls."""

    def __init__(self, service: TaskService, clock: Clock) -> None:
        self._service = StoreTokens.on(service)
        self._clock = clock
        self._changed = threading.Condition()
        self._copy = _Copy()
        self._asked = _NEVER
        """When the newest call began."""
        self._failure = _Failure()
        """The newest call that has failed."""
        self._calls = 0
        self._waiting = 0
        self._refused: set[str] = set()
        """Hashes of wrong tokens. A client that repeats one does not wait for another copy."""
        self._recorded: dict[str, float] = {}
        """When the use of each token was last recorded, by its hash."""

    def whose(self, secret: str) -> Token | None:
        """Return the token for a secret, even an expired one, or None. Raises Unavailable."""
        if not SECRET.fullmatch(secret):
            return None
        # The time of this lookup can only reveal something about hashes, which doesn't help to guess a secret.
        digest = hash_secret(secret)
        token = self._find(lambda copy: copy.by_digest.get(digest), refused_before=digest in self._refused)
        if token is None:
            with self._changed:
                if len(self._refused) >= MAX_REFUSED:
                    self._refused.clear()
                self._refused.add(digest)
        return token

    def named(self, name: str, matches: Callable[[Token], bool]) -> Token | None:
        """Return the token with this name if it matches, or None. Raises Unavailable."""

        def lookup(copy: _Copy) -> Token | None:
            token = copy.by_name.get(name)
            if token and matches(token):
                return token
            return None

        return self._find(lookup)

    def record_use(self, token: Token) -> None:
        """Record the use of a token in the background, unless that was done lately."""
        now = self._clock.monotonic()
        with self._changed:
            if now - self._recorded.get(token.digest, _NEVER) < USE_INTERVAL:
                return
            self._recorded[token.digest] = now
        threading.Thread(target=as_server(self._record_use), args=(token,), name="token-use", daemon=True).start()

    def _find(self, lookup: Callable[[_Copy], Token | None], *, refused_before: bool = False) -> Token | None:
        """Apply `lookup` to a copy that is new enough. Blocks if there is none yet. Raises Unavailable.

        A token that is known, or was `refused_before`, may use a copy up to MAX_AGE seconds old.
        """
        with self._changed:
            arrived = self._clock.monotonic()
            if refused_before or lookup(self._copy):
                self._refresh(REFRESH_AFTER)
                recent_copy = self._wait_for_copy(since=arrived - MAX_AGE)
                return lookup(recent_copy)
            if self._waiting >= MAX_WAITING:
                raise Unavailable("too many requests with unknown tokens wait for a task-manager")
            # The token may have been created a moment ago, so only a copy newer than this request can refuse it.
            self._waiting += 1
            try:
                new_copy = self._wait_for_copy(since=arrived)
                return lookup(new_copy)
            finally:
                self._waiting -= 1

    def _wait_for_copy(self, since: float) -> _Copy:
        """Return a copy that was asked for at `since` or later. Call it with the lock. Raises Unavailable."""
        begun = self._clock.monotonic()
        while self._copy.asked < since:
            failure = self._failure
            has_just_failed = failure.asked >= begun - MIN_INTERVAL
            if has_just_failed and failure.asked > self._copy.asked:
                raise Unavailable(failure.why)
            if self._clock.monotonic() - begun >= TIMEOUT:
                raise Unavailable(f"no task-manager has answered within {TIMEOUT:g} s")
            new_enough_call_runs = self._calls and self._asked >= since
            if new_enough_call_runs:
                self._refresh(REFRESH_AFTER)
            else:
                self._refresh(MIN_INTERVAL)
            self._changed.wait(MIN_INTERVAL / 4)
        return self._copy

    def _refresh(self, interval: float) -> None:
        """Start a call, unless one began in the last `interval` seconds. Call it with the lock."""
        now = self._clock.monotonic()
        if now - self._asked >= interval and self._calls < MAX_CALLS:
            threading.Thread(target=as_server(self._read), args=(now,), name="tokens", daemon=True).start()
            self._asked = now
            self._calls += 1

    def _read(self, asked: float) -> None:
        try:
            tokens = [token for record in self._service.token_hashes() if (token := token_of(record))]
            copy = _Copy(
                asked,
                by_digest={token.digest: token for token in tokens},
                by_name={token.name: token for token in tokens},
            )
            with self._changed:
                # A slow call must not replace the copy of a call that began after it.
                if asked >= self._copy.asked:
                    self._copy = copy
                    self._recorded = {key: at for key, at in self._recorded.items() if key in copy.by_digest}
        except DtsError as error:
            with self._changed:
                # Calls can end in any order. Failures compare by `asked`, so this keeps that of the newest call.
                self._failure = max(self._failure, _Failure(asked, str(error)))
        finally:
            with self._changed:
                self._calls -= 1
                self._changed.notify_all()

    def _record_use(self, token: Token) -> None:
        try:
            self._service.record_token_use(token.name, token.digest)
        except DtsError as error:
            log.debug("the use of token %s was not recorded: %s", token.name, error)
