"""The operations of periodic maintenance: for due tasks, start deadlines, lost queue entries and old tasks."""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from common.domain.status import Status
from common.redis_client.connect import redis_errors
from common.store import SCRIPT_BATCH_SIZE
from common.store.clock import ClockOperations

MAX_KEYS_PER_CALL = 5000
"""The most keys that one script call deletes, because Redis serves no other client meanwhile."""
MAX_ATTEMPTS_TO_PURGE = 1_000_000
"""The most attempts of one task whose logs are deleted. A higher number of attempts was not written by dts."""


class _KeysToDelete(NamedTuple):
    """Keys of one task. A task with very many logs needs several of these."""

    task_id: str
    keys: list[str]
    is_last: bool
    """Whether the task has no further keys."""


class ScanOperations(ClockOperations):
    """The operations that periodic scans call."""

    def promote(self, actor: str, limit: int = SCRIPT_BATCH_SIZE) -> int:
        """Move delayed tasks and retries that are due to the queue of ready tasks.

        A task whose dependencies have ended is also made ready here, or is skipped. Returns how many tasks were due, or
        `limit` if there is more to do.
        """
        keys = [*self._queue_keys(), self.keys.expiring, self.keys.ended]
        return int(self._scripts.call("promote", actor, keys, [limit]))

    def expire(self, actor: str, limit: int = SCRIPT_BATCH_SIZE) -> tuple[int, int]:
        """Fail up to `limit` tasks that missed their start deadline: PENDING -> FAILED.

        Returns how many failed, and how many were checked. Tasks that are in flight are checked again later.
        """
        keys = [self.keys.expiring, self.keys.pending, self.keys.delayed, self.keys.task_prefix]
        failed, checked = self._scripts.call("expire", actor, keys, [limit])
        return int(failed), int(checked)

    def restore_queue_entries(self, actor: str, first: int = 0, limit: int = SCRIPT_BATCH_SIZE) -> tuple[int, int]:
        """Put PENDING tasks that are in no queue back into their queue.

        Checks `limit` tasks of the PENDING index, from rank `first` on. Returns how many tasks were put back, and how
        many were checked.
        """
        put_back, checked = self._scripts.call("enqueue", actor, self._queue_keys(), [first, limit])
        return int(put_back), int(checked)

    def prune_agent_tasks(self, agent: str, task_ids: Sequence[str], actor: str) -> int:
        """Remove each given task from the agent's in-flight tasks, unless it is assigned to that agent.

        Returns how many were removed.
        """
        if not task_ids:
            return 0
        keys = [self.keys.in_flight_tasks(agent), *map(self.keys.task, task_ids)]
        return int(self._scripts.call("prune_agent_tasks", actor, keys, [agent, *task_ids]))

    def release_limit_slots(self, limit: str, task_ids: Sequence[str], actor: str) -> int:
        """Free the slots of `limit` that these tasks hold although no agent has them. Returns how many were freed."""
        if not task_ids:
            return 0
        keys = [self.keys.limit(limit), *map(self.keys.task, task_ids)]
        return int(self._scripts.call("release_limit", actor, keys, list(task_ids)))

    def purge(self, actor: str, limit: int = SCRIPT_BATCH_SIZE) -> int:
        """Delete up to `limit` ended tasks of each status that are older than the retention. Returns how many.

        After a restore, the system is on hold until `dts server resume`. It keeps its tasks in that time, so that an
        old backup can be inspected. With an archive, this deletes nothing, because the archiver removes the tasks.
        """
        with redis_errors():
            if self._limits.archived or self._redis.exists(self.keys.restore_hold, self.keys.archive_id):
                return 0
        now = int(self.retention_time())
        cutoff_ms = int((now - self._limits.retention) * 1000)
        return sum(self._purge(actor, status, cutoff_ms, limit) for status in Status if status.final)

    def _purge(self, actor: str, status: Status, before: int, limit: int) -> int:
        """Delete up to `limit` tasks that got this status before the time `before` (ms). Returns how many.

        One script call deletes about MAX_KEYS_PER_CALL keys at most, so that it does not block Redis for long.
        """
        with redis_errors():
            ids = self._redis.zrange(self.keys.index(status), "-inf", f"({before}", byscore=True, offset=0, num=limit)
        deleted = 0
        keys: list[str] = []
        args: list[str | int] = []
        for part in self._list_keys_to_delete([str(task_id) for task_id in ids]):
            if keys and len(keys) + len(part.keys) > MAX_KEYS_PER_CALL:
                deleted += self._unlink(actor, keys, [before, status, *args])
                keys = []
                args = []
            keys += part.keys
            args += [part.task_id, len(part.keys), int(part.is_last)]
        deleted += self._unlink(actor, keys, [before, status, *args])
        return deleted

    def _unlink(self, actor: str, keys: Sequence[str], args: Sequence[str | int]) -> int:
        """Delete these keys of tasks with the script `purge`. Returns how many tasks were deleted."""
        if not keys:
            return 0
        return int(self._scripts.call("purge", actor, [self.keys.all_tasks, self.keys.expiring, *keys], args))

    def _list_keys_to_delete(self, task_ids: list[str]) -> Iterator[_KeysToDelete]:
        """Yield the keys of each task, in parts of about MAX_KEYS_PER_CALL keys at most.

        Tasks with invalid data must be deleted too, so the number of attempts and the requestId are used only if valid.
        """
        for task_id, stored in zip(task_ids, self._read_hashes(task_ids), strict=True):
            fields = stored if isinstance(stored, dict) else {}
            attempts = _parse_attempts(fields.get("attempt", ""))
            first_attempt = 1
            # Each part begins with the task's hash, because the script checks there whether it may delete the keys.
            # It deletes the hash itself only with the last part.
            while attempts - first_attempt >= MAX_KEYS_PER_CALL:
                logs = self._log_keys(task_id, first_attempt, first_attempt + MAX_KEYS_PER_CALL)
                yield _KeysToDelete(task_id, [self.keys.task(task_id), *logs], is_last=False)
                first_attempt += MAX_KEYS_PER_CALL
            keys = [*self.keys.task_and_history(task_id), *self._log_keys(task_id, first_attempt, attempts + 1)]
            if request_id := fields.get("requestId"):
                keys.append(self.keys.request(request_id))
            yield _KeysToDelete(task_id, keys, is_last=True)

    def _log_keys(self, task_id: str, first: int, end: int) -> Iterator[str]:
        return (self.keys.log(task_id, attempt) for attempt in range(first, end))


def _parse_attempts(text: str) -> int:
    """Return the number in a task's field `attempt`, up to MAX_ATTEMPTS_TO_PURGE; 0 if the field is invalid."""
    if text.isdecimal() and len(text) < 20:
        return min(int(text), MAX_ATTEMPTS_TO_PURGE)
    return 0
