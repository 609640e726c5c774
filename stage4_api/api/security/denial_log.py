"""DenialLog: writes requests that were refused for their token, role or rate to the audit log, without flooding it."""

import contextlib
import threading
from dataclasses import dataclass, field, replace

from flask import g, has_request_context, request

from common.clock import Clock
from common.domain.errors import DtsError
from common.features.audit.entry import REFUSED, AuditEntry
from common.process.service import Service, next_tick
from common.service.tasks import TaskService

PERIOD = 300.0
"""After a refusal was written, equal refusals are collected for this many seconds and become one entry."""
MOST = 100
"""How many kinds of refusals to tell apart at a time. Further kinds are only counted by their problem code."""


@dataclass(slots=True)
class _Kind:
    """One kind of refusal: how many are not in the log yet, and the monotonic time from which they may be written."""

    count: int = 0
    due: float = field(default=float("-inf"))
    request_id: str = ""


class DenialLog(Service):
    """Collects refusals and writes them about once a second. Thread-safe.

    The first refusal of a kind is written in the next step. Further ones are written every PERIOD seconds, as one entry
    with their count. So an attack that lasts for a day adds at most 29,000 entries for each API.
    """

    name = "refusals"

    def __init__(self, service: TaskService, api: str, clock: Clock) -> None:
        self._service = service
        self._api = api
        self._clock = clock
        self._lock = threading.Lock()
        self._kinds: dict[AuditEntry, _Kind] = {}

    def note(self, code: str, token: str = "") -> None:
        """Note that the current request is refused. `token` is the name of its token, if that is known."""
        if not has_request_context():
            return
        # Log the route's pattern, not the path: text that a stranger puts into the path does not belong in the log.
        pattern = request.url_rule.rule if request.url_rule else "(unknown)"
        tried = f"{request.method} {pattern}"
        self.add(code, request.remote_addr or "", tried, token, g.get("request_id", ""))

    def add(self, code: str, address: str, tried: str, token: str = "", request_id: str = "") -> None:
        """Count a refused request, to be written to the audit log later. `tried` is its method and route."""
        by = f"{self._api}/{token}" if token else self._api
        no_ids = ()  # a refused request has changed no task or other object
        entry = AuditEntry(REFUSED, no_ids, by, address, problem=code, tried=tried)
        with self._lock:
            # Equal refusals share one counter. If there are too many different ones, count this one only by its code.
            if entry not in self._kinds and len(self._kinds) >= MOST:
                entry = AuditEntry(REFUSED, no_ids, self._api, problem=code)
            kind = self._kinds.setdefault(entry, _Kind())
            kind.count += 1
            kind.request_id = request_id

    def step(self) -> float:
        self._write(self._clock.monotonic())
        return next_tick(1.0)

    def close(self) -> None:
        """Write the remaining refusals, unless the store is unavailable."""
        with contextlib.suppress(DtsError):
            self._write(float("inf"))

    def _write(self, now: float) -> None:
        """Write the refusals that are due. If this raises Unavailable or Unanswered, the next call writes them.

        A script with a wrong token is refused again and again. These equal refusals are one kind: `kind.count` of them
        are not written yet, and at the time `kind.due` they become one audit entry with that count.
        """
        with self._lock:
            # Forget the kinds whose period has passed without another refusal.
            self._kinds = {entry: kind for entry, kind in self._kinds.items() if kind.count or kind.due > now}
            due_counts = {entry: kind.count for entry, kind in self._kinds.items() if kind.count and kind.due <= now}
            entries = [
                replace(entry, count=count, request_id=self._kinds[entry].request_id)
                for entry, count in due_counts.items()
            ]
        if not entries:
            return
        self._service.record(entries)
        with self._lock:
            for entry, count in due_counts.items():
                kind = self._kinds[entry]
                # Not set to 0, because more refusals may have been added during the write.
                kind.count -= count
                kind.due = now + PERIOD
