"""LimitCheck: checks that only tasks that are assigned to agents hold slots of limits."""

import json
from collections.abc import Iterable, Sequence

from redis import Redis

from common.domain.status import IN_PROGRESS
from common.redis_client.connect import redis_errors
from common.store.tasks import TaskStore
from dts_tools.doctor.rules import LIMITS, Finding, Findings
from dts_tools.doctor.task_data import BY


class LimitCheck:
    """Checks the sets of ids under limits. Raises Unavailable."""

    def __init__(self, store: TaskStore, redis: Redis, tally: Findings, *, repair: bool) -> None:
        self._store, self._redis, self._tally, self._repair = store, redis, tally, repair

    def check(self, names: Iterable[str]) -> None:
        """Look at these limits, and note tasks that hold a slot without being assigned to an agent."""
        for name in names:
            if not name.endswith(":waiting"):
                # Two looks, because a task may just be leaving.
                strays = self._strays(name, self._strays(name, self._members(name)) & self._members(name))
                if strays:
                    self._note(name, sorted(strays))

    def _members(self, name: str) -> set[str]:
        with redis_errors():
            return set(map(str, self._redis.smembers(self._store.keys.limit(name))))

    def _strays(self, name: str, task_ids: Iterable[str]) -> set[str]:
        ids = sorted(task_ids)
        with redis_errors(), self._redis.pipeline(transaction=False) as pipe:
            for task_id in ids:
                pipe.hmget(self._store.keys.task(task_id), "status", "limits")
            answers = pipe.execute(raise_on_error=False)
        return {task_id for task_id, answer in zip(ids, answers, strict=True) if not _holds_slot(answer, name)}

    def _note(self, name: str, strays: Sequence[str]) -> None:
        key = self._store.keys.limit(name)
        more = ", …" if strays[5:] else ""
        finding = Finding(LIMITS, key, f"has {', '.join(strays[:5])}{more}, not with an agent")
        if self._repair:
            self._tally.repaired(finding, f"{self._store.release_limit_slots(name, strays, BY)} taken out of {key}")
        else:
            self._tally.add(finding)


def _holds_slot(answer: object, name: str) -> bool:
    if not isinstance(answer, list) or answer[0] not in set(map(str, IN_PROGRESS)):
        return False
    try:
        return name in json.loads(answer[1] or "{}")
    except ValueError, TypeError:
        return False
