"""Trims the audit log by time and size."""

from common.redis_client.connect import redis_errors
from common.store.clock import ClockOperations


class AuditRetention(ClockOperations):
    """The part of the audit log that the agent of stage 1 needs, too."""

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
