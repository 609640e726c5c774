"""WaitingReader: reads which tasks wait, for how long, and why."""

import json
from collections.abc import Iterator, Sequence
from itertools import chain
from typing import Any, NamedTuple

from redis import Redis

from common.domain.status import Status
from common.domain.task import Task
from common.domain.task_limits import UNPLACEABLE
from common.features.queries.agents import AgentReader
from common.features.stage5.flows.phases import OPEN, UNRESOLVED, VALUES, step_text
from common.features.stage5.rate_waits import next_start, rate_of_line, rate_reasons
from common.features.stage5.teams.indexes import PROJECT_SCRIPTS, ProjectIndexes
from common.features.stage5.teams.projects import DEFAULT_PROJECT
from common.features.stage5.teams.store import read_projects
from common.redis_client.connect import redis_errors
from common.store.base import decode_valid_tasks
from common.store.codec import PLACEMENT_FIELDS, decode_for_placement
from common.store.dependencies import describe_dependency_wait, describe_limit_wait
from common.store.keys import Keys
from common.store.reasons import decode_wait_reason
from common.store.scripts import Scripts
from common.text.formatting import json_object
from common.text.phrases import Phrase, decode_phrases, phrase
from common.text.timestamps import from_ms, to_seconds_or_none

SEEN_WITHIN = 25
"""Within how many seconds the leading scheduler checks a task again that it has parked."""


class WaitQueue(NamedTuple):
    """The parked tasks that wait for the same agents."""

    name: str
    size: int
    why: str
    """Why no agent fits, as JSON; '' if the tasks only wait for slots."""
    first: Task
    """Its first task, without content."""
    since: str
    """Since when that task is due; '' if it does not wait in this line any more."""

    @property
    def is_unplaceable(self) -> bool:
        return UNPLACEABLE in self.why


class WaitingReader(AgentReader):
    """The part of TaskReader that is about waiting tasks. Thread-safe; raises Unavailable."""

    def __init__(self, redis: Redis, keys: Keys | None = None) -> None:
        super().__init__(redis, keys)
        self._project_scripts = Scripts(redis, self.keys, PROJECT_SCRIPTS, only_read=True)
        self._by_project = ProjectIndexes(redis, self.keys)

    def ready_ids(self, project: str) -> list[str]:
        """Return the ids of all ready tasks of a project in the order of the queue."""
        first = "0"
        last = "+inf"
        with redis_errors():
            if project != DEFAULT_PROJECT:
                # Each project has eight lanes below 0 (stage5_ops/base/store/scripts/lanes.lua).
                number = int(self._redis.hget(self.keys.project_lanes, project) or 0)
                width = 8 * 10**13
                first = str(-number * width)
                last = f"({(1 - number) * width}"
            return list(map(str, self._redis.zrangebyscore(self.keys.pending, first, last)))

    def next_waits(self) -> float:
        """Return for how many seconds the next task in the queue has been ready; 0 if the queue is empty.

        Each project has a next task, unless it is at its quota. The longest of their waits counts.
        """
        with redis_errors():
            ids = self._redis.zrange(self.keys.pending, 0, 0)
            if ids and (projects := self._redis.hkeys(self.keys.projects)):
                keys = [self.keys.pending, self.keys.task_prefix]
                ids = [task_id for task_id, *_ in self._scripts.call("ready", "", keys, [len(projects) + 1, "status"])]
            return max((self._ready_for(str(task_id)) for task_id in ids), default=0.0)

    def _ready_for(self, task_id: str) -> float:
        with self._redis.pipeline(transaction=False) as pipe:
            pipe.zscore(self.keys.pending, task_id)
            pipe.hmget(self.keys.task(task_id), "priority", "rates")
            pipe.time()
            turn, (priority, rates), (seconds, micros) = pipe.execute()
        if turn is None:
            return 0.0
        # The task's score is the time since which it is ready, minus a minute per level of priority above 4 (see
        # `add_ready` in lib/queue.lua). A project or a large run adds a multiple of 10**13 (lanes.lua).
        since = turn % 10**13 / 1000 + (int(priority or 4) - 4) * 60
        if rates:
            # The task has kept its turn while it waited for a rate.
            since = max(since, next_start(self._redis, self.keys, json_object(rates)))
        return max(0.0, float(seconds + micros / 1_000_000 - since))

    def wait_queues(self, after: str = "", limit: int = 1000) -> list[WaitQueue]:
        """Return up to `limit` lines of tasks that wait for an agent, whose names come after `after`."""
        rows = self._scripts.call(
            "lines", "", [self.keys.agent_wait_queues, self.keys.task_prefix], [after, limit, *PLACEMENT_FIELDS]
        )
        lines = []
        for name, size, reason, task_id, since, *values in rows:
            task = decode_for_placement(task_id, [value or "" for value in values] or [""] * len(PLACEMENT_FIELDS))
            lines.append(WaitQueue(name, size, decode_wait_reason(reason).get("waiting", ""), task, since))
        return lines

    def _all_wait_queues(self) -> Iterator[WaitQueue]:
        after = ""
        while lines := self.wait_queues(after):
            yield from lines
            after = lines[-1].name

    def parked_with(self, task_id: str, limit: int) -> list[str]:
        """Return this id, and those of up to `limit` tasks that are parked for the same agents."""
        with redis_errors():
            line = str(self._redis.hget(self.keys.task(task_id), "parkedIn"))
            others = self._redis.zrange(self.keys.parked(line), 0, limit - 1) if line.startswith("agents:") else []
        return list(dict.fromkeys([task_id, *map(str, others)]))

    def unplaceable(self, limit: int = 1000, *, per_project: int = 0, per_line: int = 1000) -> list[Task]:
        """Return up to `limit` waiting tasks that no agent can run, oldest first.

        The cause may be a task's type or labels, or a drained agent. If there are more, the oldest `per_project`
        waiting tasks of each project are checked too, so that one project does not hide those of another.
        Of the tasks that are parked together, it returns at most `per_line`.
        """
        with redis_errors(), self._redis.pipeline(transaction=False) as pipe:
            lines = self._redis.zrange(self.keys.agent_wait_queues, 0, limit - 1)
            for line in lines:
                pipe.zrange(self.keys.parked(str(line)), 0, min(per_line, limit // len(lines)) - 1)
            ids = [*self._set_aside(limit), *chain(*pipe.execute())][:limit]
            for project in read_projects(self._redis, self.keys) if per_project and len(ids) == limit else ():
                ids += self._unplaceable_in(project, per_project)
        return self._unplaceable_among(ids)

    def _set_aside(self, limit: int) -> list[str]:
        seconds, _ = self._redis.time()
        since = (seconds - SEEN_WITHIN) * 1000
        ids = self._redis.zrange(self.keys.unplaceable, since, "+inf", byscore=True, offset=0, num=limit)
        return list(map(str, ids))

    def _unplaceable_among(self, ids: Sequence[str]) -> list[Task]:
        found = decode_valid_tasks(self._read_hashes(list(dict.fromkeys(ids)))) if ids else []
        return sorted((task for task in found if task.waiting.startswith(UNPLACEABLE)), key=lambda one: one.created_at)

    def _unplaceable_in(self, project: str, size: int) -> list[str]:
        pending = [self.keys.index(Status.PENDING)]
        (oldest,) = self._by_project.slices([project], pending, ("-inf", "+inf"), size, rising=True)
        with self._redis.pipeline(transaction=False) as pipe:
            for _, task_id in oldest:
                pipe.hmget(self.keys.task(task_id), "parkedIn", "waiting")
            marks = zip(oldest, pipe.execute(raise_on_error=False), strict=True)
        return [task_id for (_, task_id), fields in marks if isinstance(fields, list) and any(fields)]

    def unplaceable_waits(self) -> tuple[int, float]:
        """Return how many tasks no agent can run, and the age of the oldest in seconds."""
        with redis_errors():
            if not self._redis.exists(self.keys.agent_wait_queues, self.keys.unplaceable):
                return 0, 0.0
            aside = self._unplaceable_among(self._set_aside(1000))
            now, _ = self._redis.time()
        lines = [line for line in self._all_wait_queues() if line.is_unplaceable]
        times = [task.due_at or task.created_at for task in aside] + [line.since for line in lines]
        oldest = min(map(seconds_or_never, times), default=now)
        return len(aside) + sum(line.size for line in lines), max(0.0, now - oldest)

    def waiting(self, task_id: str) -> str:
        """Return why this task waits, as JSON; '' if that is unknown.

        The JSON has the reason in `because` and, for a delayed task, the time in `until`. The result is a Phrase, whose
        values are the messages in the JSON.
        """
        with redis_errors(), self._redis.pipeline(transaction=True) as pipe:
            pipe.hmget(
                self.keys.task(task_id), "waiting", "waitingIds", "startedAt", "waitsFor", "workflow", "limitedBy"
            )
            pipe.zscore(self.keys.delayed, task_id)
            pipe.exists(self.keys.restore_hold)
            pipe.hmget(self.keys.task(task_id), UNRESOLVED, "project", "behind", "parkedIn", "rates", "itemsMade")
            pipe.zscore(self.keys.pending, task_id)
            pipe.exists(self.keys.projects)
            (own, ids, started_at, need, workflow, key), due, held, more, turn, projects = pipe.execute()
        phase, project, behind, line, rates, items = more
        word = Phrase(str(own), "", *decode_phrases(ids)) if own else self._reason_of(task_id, line)
        is_ready = turn is not None or (line and not (word or key))
        if held and (hold := self.hold()):
            return _decision({"because": hold.reason, "hold": hold.since})
        if need:
            return _decision({"because": describe_dependency_wait(str(need), str(workflow or "")), "needs": need})
        if projects and is_ready and (quota := self.running_quota(project or DEFAULT_PROJECT)):
            return _decision({"because": quota})
        if rates and (need == "" or items) and (because := self._rate_of_items(task_id, items)):
            return _decision({"because": because})
        if need == "":
            return _decision({"because": describe_dependency_wait("", "", behind=behind or "")})
        if key:
            return _decision(self._limited_by(str(key)))
        if phase in (VALUES, OPEN) and not word:
            return _decision({"because": step_text(phase)})
        return word or _delay(due, has_run=bool(started_at))

    def _rate_of_items(self, task_id: str, items: str | None) -> str:
        """Return the wait for a rate of a held item, or of a step that has made so many `items`; else ''."""
        if not items:
            return rate_reasons(self._redis, self.keys, [task_id])[0]
        (because,) = rate_reasons(self._redis, self.keys, [f"{task_id}.{int(items) - 1}"])
        return because and phrase("rate-last-item", "its last item {}", because)

    def _reason_of(self, task_id: str, line: str | None) -> str:
        if line and rate_of_line(line):
            (because,) = rate_reasons(self._redis, self.keys, [task_id])
            return because and _decision({"because": because})
        with redis_errors():
            reason = decode_wait_reason(line and self._redis.hget(self.keys.wait_queue_reasons, line))
        return Phrase(reason.get("waiting", ""), "", *decode_phrases(reason.get("waitingIds")))

    def running_quota(self, project: str) -> str:
        """Return why the ready tasks of a project wait, if it has reached its quota maxRunning; else ''."""
        most = self._project_scripts.call("at_quota", "", [], [project])
        english = "the project {} is at its quota (maxRunning: {}); an admin of the server can raise it"
        return phrase("quota.running", english, project, most) if most else ""

    def _limited_by(self, key: str) -> dict[str, Any]:
        """Return the reason for a task that waits under this limit, with the tasks that hold the limit's slots."""
        with redis_errors():
            held = sorted(map(str, self._redis.smembers(self.keys.limit(key))))
        others = f" and {len(held) - 10} more" if len(held) > 10 else ""
        return {"because": describe_limit_wait(key), "heldBy": ", ".join(held[:10]) + others}


def _delay(due: float | None, *, has_run: bool) -> str:
    if due is None:
        return ""
    if has_run:
        because = phrase("next-attempt", "it waits for its next attempt")
    else:
        because = phrase("delayed", "it waits for its time")
    return _decision({"because": because, "until": from_ms(due)})


def _decision(decision: dict[str, Any]) -> str:
    return Phrase(json.dumps(decision), "", decision["because"])


def seconds_or_never(stamp: str) -> float:
    """Convert a timestamp to seconds since 1970. An invalid one becomes infinity, so that it is never reached."""
    return float("inf") if (seconds := to_seconds_or_none(stamp)) is None else seconds
