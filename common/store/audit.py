"""The audit log: one stream of changes and refusals, trimmed by time and size."""

from collections.abc import Mapping, Sequence
from typing import Any

from common.domain.audit import AuditEntry, AuditQuery
from common.domain.errors import InvalidTask
from common.domain.phrases import phrase
from common.domain.timestamps import from_ms, to_ms
from common.store.clock import ClockOperations
from common.transports.redis.client import redis_errors

Document = dict[str, Any]
BATCH_SIZE = 1000
"""How many entries one request to Redis reads."""
MAX_SCANNED = 20_000
"""How many entries one call of `audit_page` reads at most."""


class AuditLog(ClockOperations):
    """Writes, reads and trims the audit log. Thread-safe; raises Unavailable and Unanswered."""

    def audit(self, entries: Sequence[AuditEntry]) -> None:
        """Add entries to the log."""
        with redis_errors(), self._redis.pipeline(transaction=False) as pipe:
            for entry in entries:
                pipe.xadd(self.keys.audit, _fields(entry))
            pipe.execute()

    def audit_page(self, query: AuditQuery, limit: int = 50, cursor: str = "") -> tuple[list[Document], str]:
        """Return up to `limit` entries, newest first, and the next cursor ('' after the last).

        A page can have fewer entries than `limit`, or none, and still be followed by others, because each call reads a
        limited number of entries. Raises InvalidTask for an invalid time or cursor.
        """
        first = str(bound_ms(query.since)) if query.since else "-"
        last = f"({bound_ms(query.until)}" if query.until else "+"
        last = f"({checked_cursor(cursor)}" if cursor else last
        found: list[Document] = []
        for _ in range(MAX_SCANNED // BATCH_SIZE):
            with redis_errors():
                rows: Any = self._redis.xrevrange(self.keys.audit, last, first, count=BATCH_SIZE)
            for entry_id, fields in rows:
                last = f"({entry_id}"
                if _matches(query, fields):
                    found.append(entry_document(entry_id, fields))
                if len(found) == limit:
                    return found, str(entry_id)
            if len(rows) < BATCH_SIZE:
                return found, ""
        return found, last[1:]

    def trim_audit(self) -> int:
        """Delete entries that exceed the log's retention or size. Returns how many were deleted.

        One call may delete only some of them. With an archive, this deletes nothing: the archiver deletes entries once
        it has archived them.
        """
        with redis_errors():
            if self._limits.archived or self._redis.exists(self.keys.archive_id):
                return 0
            before = int((int(self.retention_time()) - self._limits.audit_retention) * 1000)
            gone = self._redis.xtrim(self.keys.audit, minid=str(max(0, before)), approximate=True)
            return int(gone) + int(self._redis.xtrim(self.keys.audit, self._limits.audit_entries, approximate=True))


def _fields(entry: AuditEntry) -> dict[Any, Any]:
    """Return the fields of an entry in the stream.

    All entries for changes have the same fields, so that Redis stores their names only once.
    """
    usual = {
        "verb": entry.verb,
        "ids": " ".join(entry.ids),
        "by": entry.by,
        "address": entry.address,
        "request": entry.request_id,
    }
    rest = {"at": entry.at, "problem": entry.problem, "tried": entry.tried}
    count = {"count": entry.count} if entry.count > 1 else {}
    return {**usual, **{name: value for name, value in rest.items() if value}, **count}


def entry_document(entry_id: str, fields: Mapping[str, str]) -> Document:
    """Return an entry of the stream as a JSON object."""
    via, _, user = fields.get("by", "").partition("/")
    return {
        "entryId": entry_id,
        "at": fields.get("at") or from_ms(int(entry_id.partition("-")[0])),
        "verb": fields.get("verb", ""),
        "ids": fields.get("ids", "").split(),
        "user": user or None,
        "via": via,
        "address": fields.get("address") or None,
        "requestId": fields.get("request") or None,
        "problem": fields.get("problem") or None,
        "tried": fields.get("tried") or None,
        "count": int(fields.get("count", "1")),
    }


def _matches(query: AuditQuery, fields: Mapping[str, str]) -> bool:
    verb = fields.get("verb", "")
    return (
        (not query.user or fields.get("by", "").partition("/")[2] == query.user)
        and (not query.verb or verb == query.verb or verb.startswith(f"{query.verb}."))
        and (not query.about or query.about in fields.get("ids", "").split())
    )


def bound_ms(stamp: str) -> int:
    """Return `since` or `until` of a query in ms since 1970. Raises InvalidTask. Internal."""
    try:
        return max(0, to_ms(stamp))
    except (ValueError, OverflowError):
        raise InvalidTask(f"{stamp[:50]!r} is not a time like 2026-11-07T03:00:00Z") from None


def checked_cursor(cursor: str) -> str:
    """Return the cursor, which is the id of an entry. Raises InvalidTask if it is invalid. Internal."""
    time, _, number = cursor.partition("-")
    if not (cursor.isascii() and time.isdigit() and number.isdigit() and len(cursor) < 40):
        raise InvalidTask(phrase("filter.cursor", "{} is not a cursor of the audit log", repr(cursor[:50])))
    return cursor
