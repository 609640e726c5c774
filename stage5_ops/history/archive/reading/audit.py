"""Internal. Reads the audit log: the newest entries from Redis, and older ones from the archive."""

from typing import Any

from common.domain.audit import AuditQuery
from common.domain.timestamps import to_ms_or_zero
from common.store.audit import Document, entry_document
from common.transports.redis.client import redis_errors
from stage5_ops.history.archive.keys import ArchiveKeys
from stage5_ops.history.archive.reading.source import ArchiveUnavailable
from stage5_ops.history.archive.reading.tasks import TaskReads


class AuditReads(TaskReads):
    """While the archive is away, a page ends with the last entry in Redis, and the next one is an error."""

    def audit_page(self, query: AuditQuery, limit: int = 50, cursor: str = "") -> tuple[list[Document], str]:
        found, following = super().audit_page(query, limit, cursor)
        if following or not self._may_have_left(query):
            return found, following
        # Not from the end of the stream, because that may have been trimmed while it was read.
        cursor = found[-1]["entryId"] if found else cursor
        try:
            older, following = self.source.ask(lambda database: database.audit_page(query, limit - len(found), cursor))
        except ArchiveUnavailable:
            if not found:
                raise
            return found, cursor
        return found + [entry_document(*record) for record in older], following

    def _may_have_left(self, query: AuditQuery) -> bool:
        """Return whether the query asks for entries that are older than those in Redis."""
        with redis_errors(), self._redis.pipeline(transaction=True) as pipe:
            pipe.exists(ArchiveKeys(self.keys).id)
            pipe.xrange(self.keys.audit, count=1)
            answers: list[Any] = pipe.execute()
        bound, oldest = answers
        return bool(bound) and not (oldest and to_ms_or_zero(query.since) > int(oldest[0][0].partition("-")[0]))
