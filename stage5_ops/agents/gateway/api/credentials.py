"""KnownCredentials: finds out whose request it is, before its body is read. Internal."""

import threading
from collections.abc import Callable, Sequence

from common.clock import Clock
from common.domain.errors import Rejected, Unavailable
from stage5_ops.base.agent_api.errors import Refused

LOOK_UP_EVERY = 0.05
"""The fewest seconds between two calls to a task-manager for unknown credentials."""
MOST_WAITING = 256
"""How many requests may wait for such a call."""

Check = Callable[[Sequence[str]], Sequence[Sequence[str]]]
"""Gateway.check_credentials."""


class KnownCredentials:
    """Remembers valid credentials, and looks up others in batches. Thread-safe.

    So a flood of invented credentials costs task-managers twenty calls a second, and known agents never wait for it.
    This only selects an agent's limits: a task-manager checks the credential again with each request.
    """

    def __init__(self, check: Check, clock: Clock) -> None:
        self._check, self._clock = check, clock
        self._known: dict[str, str] = {}
        self._places = threading.BoundedSemaphore(MOST_WAITING)
        self._lock, self._asking = threading.Lock(), threading.Lock()
        self._next: dict[str, Sequence[str]] = {}
        """The credentials of the next call. It fills in their answers."""
        self._ask_at = 0.0

    def agent(self, credential_hash: str) -> str:
        """Return the id of its agent. Raises Refused and Unavailable."""
        if agent := self._known.get(credential_hash):
            return agent
        if not self._places.acquire(blocking=False):
            raise Unavailable("too many unknown credentials are being checked")
        try:
            code, text = self._looked_up(credential_hash)
        finally:
            self._places.release()
        if code:
            raise Refused(code, text)
        self._known[credential_hash] = text
        return text

    def forget(self, credential_hash: str) -> None:
        """Call it when a task-manager has refused a credential."""
        self._known.pop(credential_hash, None)

    def _looked_up(self, credential_hash: str) -> Sequence[str]:
        with self._lock:
            batch = self._next
            batch[credential_hash] = ("UNAVAILABLE", "no task-manager can check the credential now")
        with self._asking:
            if batch is self._next:
                self._ask(batch)
        return batch[credential_hash]

    def _ask(self, batch: dict[str, Sequence[str]]) -> None:
        self._clock.wait(threading.Event(), max(0.0, self._ask_at - self._clock.monotonic()))
        with self._lock:
            self._next = {}
        try:
            batch.update(zip(list(batch), self._check(list(batch)), strict=True))
        except Rejected as error:
            raise Unavailable(str(error)) from error
        finally:
            self._ask_at = self._clock.monotonic() + LOOK_UP_EVERY
