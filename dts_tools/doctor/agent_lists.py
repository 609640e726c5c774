"""Checks that the lists of agents contain only their own tasks."""

from collections.abc import Iterable, Sequence

from redis import Redis

from common.redis_client.connect import redis_errors
from common.store import SCRIPT_BATCH_SIZE
from common.store.tasks import TaskStore
from dts_tools.doctor.rules import HOLDINGS, Finding, Findings
from dts_tools.doctor.scanning import scan_members
from dts_tools.doctor.task_data import BY, TaskInspector


class AgentListCheck:
    """Checks the lists of agents. What is missing in one is found with the task; here is found what is too much.

    Raises Unavailable.
    """

    def __init__(self, store: TaskStore, redis: Redis, tally: Findings, *, repair: bool) -> None:
        self._store, self._redis, self._tally, self._repair = store, redis, tally, repair
        self._inspector = TaskInspector(redis, store.keys)

    def check(self, agents: Iterable[str]) -> None:
        """Check the lists of these agents, and record what is wrong."""
        for agent in agents:
            for task_ids in scan_members(self._redis, self._store.keys.in_flight_tasks(agent), SCRIPT_BATCH_SIZE):
                # Check twice, because a task may be leaving the list right now.
                strays = self._strays(agent, self._still_there(agent, self._strays(agent, task_ids)))
                if strays:
                    self._note(agent, strays)

    def _strays(self, agent: str, task_ids: Sequence[str]) -> list[str]:
        """Return ids without a task, and tasks of other agents. The agent's own tasks are checked elsewhere."""
        facts = self._inspector.look(task_ids) if task_ids else []
        return [task.task_id for task in facts if not task.there or (task.status and task.fields.agent != agent)]

    def _still_there(self, agent: str, task_ids: Sequence[str]) -> list[str]:
        if not task_ids:
            return []
        with redis_errors():
            scores = self._redis.zmscore(self._store.keys.in_flight_tasks(agent), list(task_ids))
        return [task_id for task_id, score in zip(task_ids, scores, strict=True) if score is not None]

    def _note(self, agent: str, strays: Sequence[str]) -> None:
        key = self._store.keys.in_flight_tasks(agent)
        finding = Finding(
            HOLDINGS, key, f"contains {', '.join(strays[:5])}{', …' if strays[5:] else ''}, which it does not have"
        )
        if self._repair:
            self._tally.repaired(finding, f"{self._store.prune_agent_tasks(agent, strays, BY)} taken out of {key}")
        else:
            self._tally.add(finding)
