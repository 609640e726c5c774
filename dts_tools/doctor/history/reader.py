"""Reads the stored data of tasks in small steps, so that Redis can serve other clients in between."""

import json
from collections.abc import Iterable, Iterator, Sequence
from itertools import zip_longest
from typing import Any

from redis import Redis

from common.domain.batches import batches
from common.domain.status import Status
from common.features.queries.reader import TaskReader
from common.features.stage5.flows.phases import UNRESOLVED
from common.features.stage5.flows.shared_values import FOR_READERS, add_shared
from common.features.stage5.rates import Rate
from common.features.stage5.run_limit import TO_FILL_NEEDS, TO_START
from common.features.stage5.teams.projects import DEFAULT_PROJECT, Ownership
from common.features.stage5.teams.store import read_ownerships, read_projects
from common.features.stage5.trust import REFUSE
from common.redis_client.connect import redis_errors
from common.store.keys import Keys
from common.text.timestamps import to_seconds, to_seconds_or_zero
from dts_tools.doctor.history.archived import ArchivedTask, ArchiveRecords
from dts_tools.doctor.history.liveness import AvailableAgents
from dts_tools.doctor.history.records import Group, StoredApproval, StoredTask, TaskRecords, entries_of, late_marks_of
from dts_tools.doctor.scanning import scan_members

BATCH = 50
"""How many tasks to read in one transaction, which takes the server about a millisecond."""
_FIELDS = (
    "status",
    "attempt",
    "retries",
    "requestId",
    "agent",
    "boot",
    "dueAt",
    "waiting",
    "waitsFor",
    "needs",
    "linked",
    "workflow",
    "limits",
    "limitedBy",
    "rates",
    "parkedIn",
    "onAgentLost",
    "timeout",
    "waitUntil",
    *("job", "jobStartedBy", "jobRequest", "approval", "lateAfter", "lateAt"),
    *("jobRevision", "approvalAfter", "trusted", "input", "maxLost", "jobOrigin", "progressInfo"),
    *("createdAt", "step", UNRESOLVED, "group", "atOnce", "stopAfter", "held", "itemOf", "follows"),
    *("child", "childRound", "stepRound", "when", "waves", "reached", "cause", "allowFailure", "project"),
    *("ancestry", "submittedBy", "submittedIn", "trustedAttempts", "behind", "undoesSince", "inLineSince"),
    "undoes",
)
_TEXTS = {
    "request_id": "requestId",
    "agent": "agent",
    "boot": "boot",
    "due_at": "dueAt",
    "waits_for": "waitsFor",
    "workflow": "workflow",
    "started_by": "jobStartedBy",
    "job": "job",
    "input": "input",
    "phase": UNRESOLVED,
    "item_of": "itemOf",
    "ancestry": "ancestry",
    "submitted_by": "submittedBy",
    "submitted_in": "submittedIn",
    "follows": "follows",
    "reached": "reached",
    "behind": "behind",
    "in_line_since": "inLineSince",
    "undoes_since": "undoesSince",
    "undoes": "undoes",
    "when": "when",
    "project": "project",
}
"""The fields of a StoredTask that are text, and their names in the hash."""


class TaskRecordsReader:
    """Reads tasks from Redis; those that are asked for and have left it, from the archive. Raises Unavailable."""

    def __init__(self, redis: Redis, keys: Keys, archive: ArchiveRecords | None = None) -> None:
        self._redis, self._keys, self._archive = redis, keys, archive

    def count(self) -> int:
        """Return about how many tasks exist."""
        with redis_errors():
            return int(self._redis.zcard(self._keys.all_tasks))

    def all(self) -> Iterator[TaskRecords]:
        """Yield all tasks in Redis once. New ones can be missed."""
        seen: set[str] = set()
        for found in scan_members(self._redis, self._keys.all_tasks, BATCH):
            fresh = [task_id for task_id in found if task_id not in seen]
            seen.update(fresh)
            yield from self.of(fresh)

    def of(self, task_ids: Iterable[str]) -> Iterator[TaskRecords]:
        """Yield the tasks with these ids. If one does not exist, its `stored` is None."""
        for part in batches(task_ids, BATCH):
            yield from self._read(part)

    def agents(self) -> AvailableAgents:
        """Who could run tasks now."""
        reader = TaskReader(self._redis, self._keys)
        leases = reader.leases(reader.agents())
        cordoned = reader.cordoned_agents()
        boots = {agent: lease.get("boot", "") for agent, lease in leases.items()}
        slots = {agent: _whole(lease.get("slots", "")) for agent, lease in leases.items() if lease}
        with redis_errors(), self._redis.pipeline(transaction=False) as pipe:
            for agent in slots:
                pipe.zcard(self._keys.in_flight_tasks(agent))
            held = dict(zip(slots, pipe.execute(), strict=True))
        free = {agent: max(0, slots[agent] - held[agent]) for agent in slots if agent not in cordoned}
        owners = read_ownerships(self._redis, self._keys)
        rooms = {
            project: sum(room for agent, room in free.items() if owners.get(agent, Ownership()).owner == project)
            for project in read_projects(self._redis, self._keys)
            if not reader.running_quota(project)
        }
        refusing = {(agent, boots[agent]) for agent, lease in leases.items() if lease.get("untrusted") == REFUSE}
        return AvailableAgents(boots, rooms.pop(DEFAULT_PROJECT, 0), slots, refusing, rooms)

    def fields(self, key: str, *names: str) -> Sequence[str]:
        """Return fields of a hash, with '' for missing ones. `key` is without the namespace."""
        with redis_errors(), self._redis.pipeline(transaction=False) as pipe:
            pipe.hmget(f"{self._keys.namespace}{key}", names)
            (values,) = pipe.execute(raise_on_error=False)
        return [value or "" for value in values] if isinstance(values, list) else [""] * len(names)

    def task_fields(self, task_ids: Sequence[str], names: Sequence[str]) -> list[dict[str, str]]:
        """Return fields of tasks in Redis or in the archive, with '' for missing ones."""
        found = []
        for part in batches(task_ids, BATCH):
            with redis_errors(), self._redis.pipeline(transaction=False) as pipe:
                for task_id in part:
                    pipe.hmget(self._keys.task(task_id), "status", "stub", *names)
                rows = zip(part, pipe.execute(raise_on_error=False), strict=True)
            whole = {task_id: row[2:] for task_id, row in rows if isinstance(row, list) and row[0] and not row[1]}
            if self._archive and (gone := [task_id for task_id in part if task_id not in whole]):
                whole |= {task.task_id: [*map(task.fields.get, names)] for task in self._archive.newest(gone).values()}
            found += [
                {name: text or "" for name, text in zip_longest(names, whole.get(task_id, ()))} for task_id in part
            ]
        with redis_errors():
            add_shared(self._redis, self._keys, found, FOR_READERS)
        return found

    def now(self) -> float:
        """Return the store's time, as used in histories."""
        with redis_errors():
            seconds, micros = self._redis.time()
        return float(seconds) + float(micros) / 1e6

    def _read(self, task_ids: Sequence[str]) -> Iterator[TaskRecords]:
        with redis_errors(), self._redis.pipeline(transaction=True) as pipe:
            for task_id in task_ids:
                pipe.hmget(self._keys.task(task_id), *_FIELDS)
                pipe.lrange(self._keys.history(task_id), 0, -1)
            answers = pipe.execute(raise_on_error=False)
        # A stub has a hash, but no history.
        gone = [task_id for task_id, texts in zip(task_ids, answers[1::2], strict=True) if texts == []]
        archived = self._archive.newest(gone) if self._archive and gone else {}
        for task_id, fields, texts in zip(task_ids, answers[::2], answers[1::2], strict=True):
            if task_id in archived:
                yield archived_records(archived[task_id])
            elif self._archive and texts == []:
                yield TaskRecords(task_id, None)
            else:
                yield records_of(task_id, fields, texts)


def archived_records(task: ArchivedTask) -> TaskRecords:
    """Create TaskRecords from a task in the archive."""
    return records_of(task.task_id, [task.fields.get(name) for name in _FIELDS], task.history)


def records_of(task_id: str, fields: Sequence[str | None] | Exception, texts: Sequence[str] | Exception) -> TaskRecords:
    """Create TaskRecords from a task's _FIELDS and its history."""
    try:
        return TaskRecords(task_id, _stored(fields), entries_of(texts), late_marks=late_marks_of(texts))
    except ValueError as error:
        return TaskRecords(task_id, None, unreadable=str(error))


def _stored(fields: Sequence[str | None] | Exception) -> StoredTask | None:
    if isinstance(fields, Exception):
        raise ValueError("its key is not a hash")  # noqa: TRY004
    if fields[0] is None:
        return None
    found = {name: text or "" for name, text in zip_longest(_FIELDS, fields)}
    values: dict[str, Any] = {name: found[stored_as] for name, stored_as in _TEXTS.items()}
    if found["onAgentLost"] == "wait":
        values["waits_at_least"] = float(found["timeout"] or 0) + TO_START + (TO_FILL_NEEDS if found["needs"] else 0)
        values["wait_until"] = _time(found["waitUntil"])
    if "/hook:" in found["jobStartedBy"] and found["jobRequest"]:
        values["delivery"] = (found["job"], found["jobRequest"])
    created = to_seconds_or_zero(found["createdAt"])
    if found["group"]:
        waves = tuple(map(_whole, found["waves"].split()))
        values["group"] = Group(found["group"], created, _whole(found["atOnce"]), _whole(found["stopAfter"]), waves)
    return StoredTask(
        Status(found["status"]),
        int(found["attempt"] or 0),
        int(found["retries"] or 0),
        waiting=found["waiting"] or found["limitedBy"] or found["parkedIn"],
        needs=_needs(found["needs"]),
        linked=bool(found["linked"] or found["workflow"]),
        limits=_limits(found["limits"]),
        rates=_rates(found["rates"]),
        approval=_approval(found["approval"], found["approvalAfter"]) if found["approval"] else None,
        late_after=float(found["lateAfter"] or 0),
        progress_info=found["progressInfo"],
        late_at=_time(found["lateAt"]),
        max_lost=_whole(found["maxLost"]),
        of_job=bool(found["job"] or found["jobOrigin"]),
        revision=_whole(found["jobRevision"]),
        trusted=found["trusted"] == "1",
        trusted_attempts=int(found["trustedAttempts"] or 0),
        created=created,
        is_step=bool(found["step"]),
        on_server=found["step"].startswith('{"kind":'),
        child=found["child"] if found["childRound"] == (found["stepRound"] or "0") else "",
        held=bool(found["held"]),
        allows_failure=bool(found["allowFailure"]),
        cause=found["cause"],
        **values,
    )


def _time(text: str) -> float:
    return to_seconds(text) if text else 0.0


def _approval(text: str, after: str) -> StoredApproval:
    try:
        rule = json.loads(text)
        schedulers, authors = (tuple(map(str, rule.get(name) or ())) for name in ("scheduledBy", "writtenBy"))
        last_free = int(after) if after else None
        return StoredApproval(float(rule["within"]), schedulers, authors, last_free, str(rule.get("role", "")))
    except (KeyError, TypeError) as error:
        raise ValueError(f"its approval is invalid: {error!r}") from error


def _needs(text: str | None) -> tuple[str, ...]:
    return tuple(map(str, json.loads(text))) if text else ()


def _limits(text: str | None) -> dict[str, int]:
    return {str(key): int(most) for key, most in json.loads(text).items()} if text else {}


def _rates(text: str) -> dict[str, Rate]:
    return {key: Rate.parse(rate) for key, rate in json.loads(text).items()} if text else {}


def _whole(text: str) -> int:
    return int(text) if text.isdecimal() else 0
