"""StoreCheck: lets an agent start only the attempts that the store has assigned to it.

In stage 3 the agent only reads the store, and the store records no permission. This is `hgetall` of tiny/agent.py. It
also compares attempt, status and boot (the id of one run of the agent), because a message may come late or twice.
"""

from collections.abc import Sequence

from redis import Redis

from common.domain.attempt import Attempt
from common.domain.status import Answer, Status
from common.features.stage5.trust import SHARED
from common.redis_client.connect import redis_errors
from common.redis_client.hashes import read_hashes
from common.store.keys import Keys
from common.store.tasks import TaskStore

STARTABLE_STATUSES = (Status.SCHEDULED, Status.DISPATCHED)


class StoreCheck:
    """Reads tasks right before they start.

    Between the read and the start, a task may still be cancelled or taken back. Stage 4 closes this gap.
    """

    def __init__(self, redis: Redis, keys: Keys) -> None:
        self._redis = redis
        self._keys = keys
        self._store = TaskStore(redis, keys)

    def start(self, attempts: Sequence[Attempt], agent: str, boot_id: str) -> list[tuple[Answer, dict[str, str]]]:
        """Ask the store which attempts may start. This only reads, and does not mark them as started.

        Returns an answer and the task's stored fields for each attempt. The answer is OK if the attempt is assigned to
        this agent process (`boot_id`) and has not started.
        """
        answers = self._read_and_check(attempts)
        startable = [fields for answer, fields in answers if answer is Answer.OK]
        # Most tasks need no more data. Some need their dependencies' results ("needs") or workflow's values (SHARED).
        if not any(fields.get("needs") or fields.get(SHARED) for fields in startable):
            return answers
        # Add that data to `fields` in place. This can take seconds, in which a task may be cancelled. So check again.
        self._store.add_dependency_results(startable)
        second_answers = self._read_and_check(attempts)
        checked = []
        for (answer, fields), (second_answer, _) in zip(answers, second_answers, strict=True):
            if answer is Answer.OK:
                checked.append((second_answer, fields))
            else:
                checked.append((answer, fields))
        return checked

    def _read_and_check(self, attempts: Sequence[Attempt]) -> list[tuple[Answer, dict[str, str]]]:
        """Read each attempt's task from Redis. Returns whether the attempt may start, and the task's fields."""
        hashes = read_hashes(self._redis, [self._keys.task(attempt.task_id) for attempt in attempts])
        # `read_hashes` returns errors in place of hashes. Raising them here converts them to errors of dts.
        with redis_errors():
            for fields in hashes:
                if isinstance(fields, Exception):
                    raise fields
        return [(_check_attempt(attempt, fields), fields) for attempt, fields in zip(attempts, hashes, strict=True)]


def _check_attempt(attempt: Attempt, fields: dict[str, str]) -> Answer:
    """Return OK if the task's hash shows that this attempt is the current one, and has not started."""
    if not fields:
        return Answer.NOT_FOUND
    stored = (fields.get("attempt"), fields.get("agent"), fields.get("boot"))
    if stored != (str(attempt.attempt), attempt.agent, attempt.boot):
        return Answer.STALE_ATTEMPT
    if fields.get("status") not in STARTABLE_STATUSES:
        return Answer.STALE_STATE
    return Answer.OK
