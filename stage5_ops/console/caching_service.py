"""Calls the task-managers for pages, in limited time. If they don't answer, pages show what they answered last."""

import threading
from collections import OrderedDict
from collections.abc import Callable, Mapping
from concurrent.futures import Future, ThreadPoolExecutor
from contextvars import copy_context
from dataclasses import dataclass
from functools import partial
from typing import Any

from flask import g, has_request_context

from common.clock import Clock
from common.domain.errors import DtsError, Unanswered, Unavailable
from common.domain.tracing import caller
from common.features.operations.declarations import Operation
from common.service.store_service import all_operations
from common.service.tasks import ServiceProxy, TaskService
from common.text.phrases import phrase

WITHIN = 1.5
"""How many seconds one page may wait for all its calls."""
IN_TROUBLE = 0.3
"""The same while the task-managers don't answer."""
FORM_WITHIN = 10.0
"""The same for a form that was sent. Waiting is better than not knowing whether it was carried out."""
SLOW = phrase("page.slow", "the server has not answered yet")
"""Why a call has no answer, if nothing is known to have failed."""
THREADS, KEPT = 32, 200
"""The most calls at the same time, and how many answers to keep."""
MAX_AGE = 3600.0
"""For how many seconds an old answer may replace a missing one. After that, it would mislead more than it helps."""
SLIGHTLY_OLD = 60.0
"""For how many seconds old data is shown in its usual colours. console.js has the same number."""
FRESH: Mapping[str, float] = {name: operation.fresh for name, operation in all_operations().items()}
"""For how many seconds an answer serves all visitors."""


@dataclass(frozen=True, slots=True)
class Stale:
    """A page shows old data. `since` is when it was read, in seconds since 1970."""

    since: float
    why: str

    def is_slightly_old(self, now: float) -> bool:
        return now - self.since < SLIGHTLY_OLD

    def is_harmless(self, now: float) -> bool:
        """Return whether the data is only slightly old, and nothing is known to have failed."""
        return self.why == SLOW and self.is_slightly_old(now)


@dataclass(slots=True)
class _CachedCall:
    """A call with its arguments: the last answer, and the newest call."""

    value: Any = None
    at: float | None = None
    """When `value` was read, in seconds since 1970; None without one."""
    call: Future[tuple[Any, float]] | None = None
    asked: float = 0.0
    """When `call` began, by the monotonic clock."""


class CachingService(ServiceProxy):
    """A TaskService for pages. Thread-safe.

    All calls of a request share one time limit. A read without an answer returns the previous one, and `stale` says so.
    Raises Unavailable if there is no recent one, and Unanswered if any call of the request may have made a change.
    Outside a request, as in an open stream, it calls the service directly.
    """

    def __init__(self, service: TaskService, clock: Clock) -> None:
        self._service, self._clock = service, clock
        self._pool = ThreadPoolExecutor(THREADS, "console")
        self._lock = threading.Lock()
        self._known: OrderedDict[str, _CachedCall] = OrderedDict()
        self._trouble = ""
        """Why the last call failed; '' if it was answered."""
        self._changed = float("-inf")
        """When something was last changed. Earlier answers are not reused."""

    def _method(self, operation: Operation) -> Callable[..., Any]:
        return partial(self._change if operation.call.changes else self._read, operation.name)

    def _read(self, name: str, /, *given: Any, **named: Any) -> Any:
        method = getattr(self._service, name)
        if not has_request_context():
            return method(*given, **named)
        # Visitors share an answer only if they have the same projects.
        who = caller.get()
        question = self._cached_call(repr((name, given, named, who.rights, who.scope)))
        with self._lock:
            call = question.call
            if call is None or not self._usable(name, question, call):
                if call and call.done() and not call.exception():
                    # An answer that came too late for its own page can still serve this one.
                    question.value, question.at = call.result(0)
                call = question.call = self._begin(partial(method, *given, **named))
                question.asked = self._clock.monotonic()
        try:
            question.value, question.at = call.result(self._time_left())
            return question.value
        except TimeoutError:
            self._trouble = self._trouble or SLOW
        except Unavailable as error:
            self._trouble = str(error)
        if question.at is None or self._clock.time() - question.at > MAX_AGE:
            if g.get("changed"):
                raise Unanswered(self._trouble)
            raise Unavailable(self._trouble)
        old = Stale(question.at, self._trouble)
        g.stale = min(g.get("stale") or old, old, key=lambda one: one.since)
        return question.value

    def _change(self, name: str, /, *given: Any, **named: Any) -> Any:
        method = getattr(self._service, name)
        if not has_request_context():
            return method(*given, **named)
        if g.get("overdue"):
            # An earlier change is still on its way. Its repetition could be refused because the first one succeeded.
            raise Unanswered(SLOW)
        call = self._begin(partial(self._call_and_expire, partial(method, *given, **named)))
        try:
            value, _ = call.result(self._time_left())
        except TimeoutError:
            g.changed = g.overdue = True
            raise Unanswered(SLOW) from None
        except Unavailable as error:
            if g.get("changed"):
                raise Unanswered(str(error)) from error
            g.changed = error.may_have_happened
            raise
        g.changed = True
        return value

    def _call_and_expire(self, change: Callable[[], Any]) -> Any:
        """Make a change, and stop reusing earlier answers, also if its request has stopped waiting."""
        try:
            return change()
        finally:
            self._changed = self._clock.monotonic()

    def _usable(self, name: str, question: _CachedCall, call: Future[tuple[Any, float]]) -> bool:
        """Return whether to wait for an earlier call: one that hangs, or whose answer is new enough."""
        if question.asked <= self._changed:
            return False
        age = self._clock.monotonic() - question.asked
        if not call.done():
            return age > IN_TROUBLE
        return not call.exception() and age < FRESH.get(name, 0.0)

    def _begin(self, call: Callable[[], Any]) -> Future[tuple[Any, float]]:
        # The context contains the id of the request, for logs.
        return self._pool.submit(copy_context().run, self._call, call)

    def _call(self, call: Callable[[], Any]) -> tuple[Any, float]:
        begun = self._clock.time()
        try:
            value = call()
        except Unavailable as error:
            self._trouble = str(error)
            raise
        except DtsError:
            self._trouble = ""
            raise
        self._trouble = ""
        return value, begun

    def _time_left(self) -> float:
        now = self._clock.monotonic()
        until: float = g.setdefault("until", now + self._time_limit())
        # Answers to later calls get a chance even if an earlier one used up the time.
        return max(0.05, until - now)

    def _time_limit(self) -> float:
        if g.get("is_form"):
            return FORM_WITHIN
        return IN_TROUBLE if self._trouble else WITHIN

    def _cached_call(self, key: str) -> _CachedCall:
        with self._lock:
            question = self._known.setdefault(key, _CachedCall())
            self._known.move_to_end(key)
            if len(self._known) > KEPT:
                self._known.popitem(last=False)
            return question


def use_form_limit() -> None:
    """Let the calls of this request wait for FORM_WITHIN seconds."""
    g.is_form = True


def reset_deadline() -> None:
    """Give the request new time, and forget that it got old data."""
    g.pop("until", None)
    g.pop("stale", None)


def stale() -> Stale | None:
    """Return whether this request got old data, and since when."""
    found: Stale | None = g.get("stale")
    return found
