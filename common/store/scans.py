"""The operations of periodic maintenance: for due tasks, start deadlines, lost queue entries and old tasks."""

from collections.abc import Iterator, Sequence

from common.domain.status import Status
from common.store import BATCH
from common.store.clock import ClockOperations
from common.transports.redis.client import redis_errors

MAX_KEYS_PER_CALL = 5000
"""The most keys that one script call deletes, because Redis serves no other client meanwhile."""
MOST_ATTEMPTS = 1_000_000
"""The most attempts of one task whose logs are deleted. A higher number of attempts was not written by dts."""


class ScanOperations(ClockOperations):
    """The operations that periodic scans call."""

    def promote(self, by: str, limit: int = BATCH) -> int:
        """Move delayed tasks and retries that are due to the queue of ready tasks.

        A task whose needed tasks have ended is also made ready here, or is skipped. Returns how many tasks were due, or
        `limit` if there is more to do.
        """
        keys = [*self._queues(), self.keys.expiring, self.keys.ended]
        return int(self._scripts.call("promote", by, keys, [limit]))

    def expire(self, by: str, limit: int = BATCH) -> tuple[int, int]:
        """Fail up to `limit` tasks that missed their start deadline: PENDING -> FAILED.

        Returns how many failed, and how many were checked. Tasks that are with an agent are checked again later.
        """
        keys = [self.keys.expiring, self.keys.pending, self.keys.delayed, self.keys.task_prefix]
        ended, looked = self._scripts.call("expire", by, keys, [limit])
        return int(ended), int(looked)

    def enqueue(self, by: str, first: int = 0, limit: int = BATCH) -> tuple[int, int]:
        """Put PENDING tasks that are in no queue back into their queue.

        Checks `limit` tasks of the PENDING index, from rank `first` on. Returns how many tasks were put back, and how
        many were checked.
        """
        back, looked = self._scripts.call("enqueue", by, self._queues(), [first, limit])
        return int(back), int(looked)

    def tidy(self, agent: str, task_ids: Sequence[str], by: str) -> int:
        """Remove each given task from the agent's list unless it is assigned to that agent. Returns how many were
        removed.
        """
        keys = [self.keys.held_tasks(agent), *map(self.keys.task, task_ids)]
        return int(self._scripts.call("prune_agent_tasks", by, keys, [agent, *task_ids])) if task_ids else 0

    def free_places(self, limit: str, task_ids: Sequence[str], by: str) -> int:
        """Free the places under `limit` of the given tasks that no agent has. Returns how many places were freed."""
        keys = [self.keys.limit(limit), *map(self.keys.task, task_ids)]
        return int(self._scripts.call("release_limit", by, keys, list(task_ids))) if task_ids else 0

    def purge(self, by: str, limit: int = BATCH) -> int:
        """Delete up to `limit` ended tasks of each status that are older than the retention. Returns how many.

        A system on hold keeps its tasks, so that an old backup can be inspected. With an archive, this deletes nothing,
        because the archiver removes the tasks.
        """
        with redis_errors():
            if self._limits.archived or self._redis.exists(self.keys.hold, self.keys.archive_id):
                return 0
        before = int((int(self.retention_time()) - self._limits.retention) * 1000)
        return sum(self._purge(by, status, before, limit) for status in Status if status.final)

    def _purge(self, by: str, status: Status, before: int, limit: int) -> int:
        with redis_errors():
            ids = self._redis.zrange(self.keys.index(status), "-inf", f"({before}", byscore=True, offset=0, num=limit)
        gone = 0
        keys: list[str] = []
        args: list[str | int] = []
        for task_id, own, last in self._keys_of_task([str(task_id) for task_id in ids]):
            if keys and len(keys) + len(own) > MAX_KEYS_PER_CALL:
                gone += self._unlink(by, keys, [before, status, *args])
                keys, args = [], []
            keys += own
            args += [task_id, len(own), int(last)]
        return gone + self._unlink(by, keys, [before, status, *args])

    def _unlink(self, by: str, keys: Sequence[str], args: Sequence[str | int]) -> int:
        return int(self._scripts.call("purge", by, [self.keys.all, self.keys.expiring, *keys], args)) if keys else 0

    def _keys_of_task(self, task_ids: list[str]) -> Iterator[tuple[str, list[str], bool]]:
        """Yield (task id, keys, whether these are its last keys), with about MAX_KEYS_PER_CALL keys at most each time.

        Tasks with invalid data must be deleted too, so the number of attempts and the requestId are used only if valid.
        """
        for task_id, fields in zip(task_ids, self._hashes(task_ids), strict=True):
            readable = fields if isinstance(fields, dict) else {}
            text, request_id = readable.get("attempt", ""), readable.get("requestId", "")
            attempts = min(int(text), MOST_ATTEMPTS) if text.isdecimal() and len(text) < 20 else 0
            first = 1
            while attempts - first >= MAX_KEYS_PER_CALL:
                yield task_id, [self.keys.task(task_id), *self._logs(task_id, first, first + MAX_KEYS_PER_CALL)], False
                first += MAX_KEYS_PER_CALL
            own = [*self.keys.own(task_id), *self._logs(task_id, first, attempts + 1)]
            yield task_id, [*own, *([self.keys.request(request_id)] if request_id else [])], True

    def _logs(self, task_id: str, first: int, end: int) -> Iterator[str]:
        return (self.keys.log(task_id, attempt) for attempt in range(first, end))
