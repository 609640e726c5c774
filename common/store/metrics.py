"""MetricsHistory: how many tasks waited, ran and ended in each minute of the last day, for charts."""

import json

from common.domain.overview import Minute
from common.domain.status import FINAL, Status
from common.store.clock import ClockOperations
from common.transports.redis.client import redis_errors

MINUTE = 60
RETENTION = 86_400
"""For how many seconds to keep the metrics."""


class MetricsHistory(ClockOperations):
    """Records and reads the metrics of each minute. Thread-safe; raises Unavailable."""

    def record_minute(self) -> None:
        """Store the metrics of the last full minute. Repeated calls, also from other processes, change nothing."""
        with redis_errors():
            seconds, _ = self._redis.time()
            minute = seconds // MINUTE * MINUTE
            known = {int(one) for one in self._redis.hkeys(self.keys.figures)}
            if minute in known:
                return
            with self._redis.pipeline(transaction=True) as pipe:
                for status in Status:
                    if status in FINAL:
                        pipe.zcount(self.keys.index(status), (minute - MINUTE) * 1000, f"({minute * 1000}")
                    else:
                        pipe.zcard(self.keys.index(status))
                counts = dict(zip(Status, pipe.execute(), strict=True))
            self._redis.hsetnx(self.keys.figures, str(minute), json.dumps(counts))
            # Delete minutes that are too old, and minutes in the future, which a wrong clock has written.
            old = [str(one) for one in known if one <= minute - RETENTION or one > minute + 10 * MINUTE]
            if old and (len(old) == 1 or self.retention_time()):
                self._redis.hdel(self.keys.figures, *old)

    def minutes(self) -> list[Minute]:
        """Return the metrics of the last day, oldest first."""
        with redis_errors():
            found = self._redis.hgetall(self.keys.figures)
        return [{"at": at, **json.loads(text)} for at, text in sorted((int(one), text) for one, text in found.items())]

    def failed_lately(self, within: int = 3600) -> int:
        """Return how many tasks failed in the last `within` seconds, and were not retried since."""
        with redis_errors():
            seconds, _ = self._redis.time()
            return int(self._redis.zcount(self.keys.index(Status.FAILED), (seconds - within) * 1000, "+inf"))
