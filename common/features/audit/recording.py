"""Records changes in the audit log: what an operation records, and how entries are written."""

import logging
import threading
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from redis.exceptions import RedisError

from common.clock import Clock
from common.domain.errors import DtsError, Unanswered
from common.domain.status import Answer
from common.domain.tracing import caller
from common.features.audit.entry import NO_FOLLOWERS, AuditEntry, Detail, DetailValue
from common.features.audit.store import AuditOperations, encode_entries
from common.process.logs import current_request_id
from common.store.script_entries import ScriptEntries, offered_entries
from common.text.timestamps import from_seconds

audit_log = logging.getLogger("dts.audit")

MOST_LATE = 10_000
"""How many entries to keep in memory while none can be written. Older ones are dropped first."""
LONGEST_DETAIL = 500
"""How many characters of a detail are kept."""
ALL_NEW_WORK = ""
"""Stands for the ids of all tasks or workflows that a change creates."""


def is_new(result: object) -> bool:
    """Return whether something was changed now, and not by an earlier call."""
    return getattr(result, "answer", result) in (Answer.OK, Answer.REQUESTED)


@dataclass(frozen=True, slots=True)
class Audited:
    """What an operation records. By default its first argument is an id, and its result is or has an Answer."""

    verb: str
    changed: Callable[[Any, Any], Sequence[str]] = lambda first, result: [first] if is_new(result) else []
    """Returns the ids that were changed, from the first argument and the result. Without any, nothing is recorded."""
    attempted: Callable[[Any], Sequence[str]] = lambda first: [first]
    """Returns the ids that may have been changed if the store's answer was lost, from the first argument."""
    reason: str = field(default="", kw_only=True)
    """The name of the parameter that says why the change is made; '' if the operation has none."""
    options: Callable[[Mapping[str, Any]], Sequence[str]] = field(default=lambda _: (), kw_only=True)
    """Returns the `options` of the entry, from all arguments by their names."""
    details: Callable[[Mapping[str, Any]], Mapping[Detail, object]] = field(default=lambda _: {}, kw_only=True)
    """Returns the `details` of the entry, from all arguments by their names. Those that are None are left out."""
    result_details: Callable[[Any], Mapping[Detail, object]] = field(default=lambda _: {}, kw_only=True)
    """Returns further `details`, from the result. They are missing if the store's answer was lost."""
    before_new_ids: Callable[[Any], Sequence[str]] | None = field(default=None, kw_only=True)
    """For an operation that creates tasks or a workflow. The script that stores them then adds the entry too.

    Returns the ids that the entry names before the new ones, from the first argument.
    """


def followers_option(arguments: Mapping[str, Any]) -> list[str]:
    """Stage 5: return the `options` of an entry for an operation that has the parameter `followers`."""
    return [] if arguments["followers"] else [NO_FOLLOWERS]


class AuditRecorder:
    """Writes entries to the audit log. That never fails: entries that can't be written follow with the next ones."""

    def __init__(self, store: AuditOperations, clock: Clock) -> None:
        self._store, self._clock = store, clock
        self._lock = threading.Lock()
        self._late: list[AuditEntry] = []

    def record_change[T](
        self,
        change: Callable[[], T],
        *,
        entries_for: Callable[[T], Sequence[AuditEntry]],
        if_unanswered: Callable[[], Sequence[AuditEntry]] = tuple,
        for_new_work: Mapping[str, AuditEntry] | None = None,
    ) -> T:
        """Make a change, record it, and return its result. Raises the errors of `change`.

        If the change creates tasks or a workflow, pass `for_new_work`. It maps their ids, or ALL_NEW_WORK, to entries.
        The script that creates them appends the new ids, and stores these entries in the same step.
        If no script does that, the entries that `entries_for` makes of the result are written after the change.
        """
        offer = ScriptEntries(encode_entries(for_new_work)) if for_new_work else None
        token = offered_entries.set(offer)
        try:
            result = change()
        except Unanswered:
            # The change may have been made. But new work is either stored with its entries, or not at all.
            if offer is None or offer.state == "declined":
                self.later(if_unanswered())
            raise
        finally:
            offered_entries.reset(token)
        # Also without entries: those of an earlier call may be unwritten.
        is_recorded = offer is not None and offer.state == "taken"
        self.record([] if is_recorded else entries_for(result))
        return result

    def record(self, entries: Sequence[AuditEntry]) -> None:
        """Write entries, and those that could not be written before."""
        with self._lock:
            late, self._late = self._late, []
        if not late and not entries:
            return
        try:
            self._store.audit([*late, *entries])
        except (DtsError, RedisError) as error:
            if not late:
                audit_log.warning("the audit log can't be written now, but the change was made: %s", error)
            self.later([*late, *entries])
        else:
            if late:
                audit_log.info("the audit log can be written again; %d entries were late", len(late))

    def later(self, entries: Sequence[AuditEntry]) -> None:
        """Write entries with the next ones, because the store can't be reached now."""
        at = from_seconds(self._clock.time())
        timed = [entry if entry.at else replace(entry, at=at) for entry in entries]
        with self._lock:
            self._late = [*self._late, *timed]
            lost = len(self._late) - MOST_LATE
            if lost > 0:
                del self._late[:lost]
                audit_log.error("%d entries of the audit log are lost, because it can't be written", lost)


def audit_entry(
    verb: str,
    ids: Sequence[str],
    by: str,
    *,
    reason: str = "",
    options: Sequence[str] = (),
    details: Mapping[Detail, object] | None = None,
) -> AuditEntry:
    """Return the entry for a change by the current caller."""
    who = caller.get()
    projects = tuple(who.scope) if who.scope and len(who.scope) == 1 else ()
    author = f"{by}/{who.user}" if who.user else by
    reason = " ".join(reason.split())
    given = {str(name): _detail_value(value) for name, value in (details or {}).items() if value is not None}
    entry = AuditEntry(verb, ids, author, who.address, current_request_id.get(), projects=projects)
    return replace(entry, reason=reason, options=options, details=given)


def _detail_value(value: object) -> DetailValue:
    """Return a number or a boolean as it is, and anything else as one line of text."""
    if isinstance(value, int | float):
        return value
    if isinstance(value, Mapping):
        value = [f"{name}={item}" for name, item in value.items()]
    text = ", ".join(map(str, value)) if isinstance(value, list | tuple) else str(value)
    text = " ".join(text.split())
    return text if len(text) <= LONGEST_DETAIL else text[:LONGEST_DETAIL] + "…"
