"""KnownCredentials: finds out whose request it is, before a large body is read."""

import threading
from collections.abc import Callable, Sequence
from queue import SimpleQueue
from typing import NamedTuple

from common.clock import Clock
from common.domain.errors import DtsError, Unavailable
from common.domain.tracing import Caller, called_by
from stage5_ops.agents.gateway.api.batcher import Batcher, Pace, Queued
from stage5_ops.base.agent_api.capacity import MOST_AGENTS
from stage5_ops.base.agent_api.errors import Overloaded, Refused

LOOK_UP_EVERY = 0.05
"""The fewest seconds between two calls to a task-manager for unknown credentials."""
MOST_QUEUED = 2 * MOST_AGENTS
"""How many requests may wait for such a call. After a restart, all credentials are unknown."""
MOST_WAITING = 256
"""How many of these may wait with a thread."""
TOO_MANY = "too many unknown credentials are being checked"

Check = Callable[[Sequence[str]], Sequence[Sequence[str]]]
"""Gateway.check_credentials."""
Owner = str | Refused | Unavailable
"""The id of a credential's agent, or why there is none."""


class _Question(NamedTuple):
    credential_hash: str
    answer: Callable[[Owner], None]


class KnownCredentials:
    """Remembers valid credentials, and looks up others in batches. Thread-safe.

    So a flood of invented credentials costs task-managers twenty calls a second, and known agents never wait for it.
    This only selects an agent's limits: a task-manager checks the credential again with each request.
    """

    def __init__(self, check: Check, clock: Clock) -> None:
        self._check = check
        self._known: dict[str, str] = {}
        self._threads = threading.BoundedSemaphore(MOST_WAITING)
        pace = Pace(threads=1, batch=MOST_QUEUED, spacing=lambda: LOOK_UP_EVERY)
        self._questions = Batcher("credentials", self._ask, pace, clock)

    def look_up(self, credential_hash: str, answer: Callable[[Owner], None]) -> None:
        """Never blocks. `answer` is called once, in any thread."""
        if agent := self._known.get(credential_hash):
            answer(agent)
        elif len(self._questions) >= MOST_QUEUED:
            answer(Overloaded(TOO_MANY))
        else:
            self._questions.add(_Question(credential_hash, answer))

    def owner(self, credential_hash: str) -> Owner:
        """Wait for the answer of `look_up`."""
        if agent := self._known.get(credential_hash):
            return agent
        if not self._threads.acquire(blocking=False):
            return Overloaded(TOO_MANY)
        try:
            answers: SimpleQueue[Owner] = SimpleQueue()
            self.look_up(credential_hash, answers.put)
            return answers.get()
        finally:
            self._threads.release()

    def forget(self, credential_hash: str) -> None:
        """Call it when a task-manager has refused a credential."""
        self._known.pop(credential_hash, None)

    def stop(self) -> None:
        """Let its thread end when it has no work."""
        self._questions.stop()

    def _ask(self, batch: Sequence[Queued[_Question]]) -> None:
        owners: dict[str, Owner] = {}
        failure = Unavailable("no task-manager can check the credential now")
        try:
            owners = self._owners(list({queued.item.credential_hash for queued in batch}))
        except DtsError as error:
            failure = Unavailable(str(error))
        finally:
            for queued in batch:
                queued.item.answer(owners.get(queued.item.credential_hash, failure))

    def _owners(self, hashes: Sequence[str]) -> dict[str, Owner]:
        with called_by(Caller(admin=False)):
            answers = self._check(hashes)
        owners: dict[str, Owner] = {}
        for credential_hash, (code, text) in zip(hashes, answers, strict=True):
            if code:
                owners[credential_hash] = Refused(code, text)
            else:
                owners[credential_hash] = text
                self._known[credential_hash] = text
        return owners
