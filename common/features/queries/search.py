"""Finds the tasks that match a query, by reading the indexes in order. Each call reads a limited number of tasks."""

import json
from bisect import bisect_left
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from redis import Redis

from common.domain.errors import InvalidTask
from common.domain.query import Query, function_of, has_field_filters, names_function
from common.domain.status import IN_PROGRESS
from common.domain.task import Task
from common.features.stage5.teams.indexes import ProjectIndexes, scope_of
from common.redis_client.connect import redis_errors
from common.store.keys import Keys
from common.text.name_patterns import matches
from common.text.phrases import phrase
from dts_client.param_texts import has_params

COUNTED = 5000
"""The most tasks to read when counting the matches of a query."""
MAX_SCANNED = 2000
"""How many tasks to read for one page if the query has filters other than statuses."""
BATCH_SIZE = 200
"""How many tasks to read in one round trip."""
MANY_TIED = 250
"""Among more members with the same time, a position is found by bisection, and not by reading them all."""


class FilterFields(NamedTuple):
    """The fields of a task that a query can filter by."""

    status: str
    type: str
    name: str
    agent: str
    tags: Mapping[str, str]
    job: str = ""
    params: Mapping[str, object] = {}


_FIELDS = ("status", "type", "name", "agent", "tags", "job")
_PARAMS = "jobParams"
"""It can be large, so it is read only for a query that asks for parameters."""


class IndexEntry(NamedTuple):
    """A position in the sorted tasks: a time in ms, then the id."""

    score: float
    task_id: str

    def __str__(self) -> str:
        return f"{self.score:.0f}:{self.task_id}"


@dataclass(frozen=True, slots=True)
class SearchResult:
    """The ids of matching tasks, and the cursor of the next page ('' after the last one)."""

    task_ids: list[str]
    next_cursor: str
    entries: Sequence[IndexEntry] = field(default=(), compare=False)
    """The positions of these tasks."""


class TaskFinder:
    """Finds tasks on a Redis server. Thread-safe; raises Unavailable.

    The order depends on the index that is read. The index of all tasks is sorted by creation time, a status's index by
    the time at which tasks got that status, and an agent's index by the time of assignment.
    """

    def __init__(self, redis: Redis, keys: Keys) -> None:
        self._redis, self._keys = redis, keys
        self._by_project = ProjectIndexes(redis, keys)

    def find(self, query: Query, limit: int, cursor: str = "") -> SearchResult:
        """Return up to `limit` ids from `cursor` on. Raises InvalidTask if the cursor is invalid.

        A page can have fewer ids than `limit`, or none, and not be the last: each call reads only MAX_SCANNED
        tasks.
        """
        entry, found = entry_of(cursor) if cursor else None, list[IndexEntry]()
        filtered = has_field_filters(query)
        looked, looks = 0, MAX_SCANNED if filtered else limit + 1
        while looked < looks:
            size = min(BATCH_SIZE, looks - looked) if filtered else limit + 1
            part = self._walk(query, entry, size)
            found += self._matching(query, part) if filtered else part
            if len(found) > limit:
                return _result(found[:limit], str(found[limit - 1]))
            if len(part) < size:
                return _result(found, "")
            looked, entry = looked + len(part), part[-1]
        return _result(found, str(entry))

    def count(self, query: Query) -> tuple[int, bool]:
        """Return how many tasks match the query, and whether all were counted: it reads at most COUNTED tasks."""
        if not has_field_filters(query):
            first, last = _bounds(query)
            if scope := scope_of(query):
                return sum(self._by_project.counts(scope.since, self._sources(query), first, last)), True
            with redis_errors(), self._redis.pipeline(transaction=False) as pipe:
                for source in self._sources(query):
                    pipe.zcount(source, first, last)
                return sum(pipe.execute()), True
        entry, matching = None, 0
        for _ in range(0, COUNTED, BATCH_SIZE):
            part = self._walk(query, entry, BATCH_SIZE)
            matching += len(self._matching(query, part))
            if len(part) < BATCH_SIZE:
                return matching, True
            entry = part[-1]
        return matching, False

    def _walk(self, query: Query, entry: IndexEntry | None, count: int) -> list[IndexEntry]:
        """Return the next `count` members of the query's indexes after a position; fewer only at the end."""
        sources = self._sources(query)
        # Many members can have the same time. Each read starts again, and not where the last one ended: otherwise
        # a member that is removed between two reads would make the second read skip another member.
        size = count + bool(entry)
        while True:
            slices = self._slices(sources, entry, size, query)
            found = sorted(
                {at for part in slices for at in part if not entry or _after(at, entry, rising=query.oldest_first)},
                reverse=not query.oldest_first,
            )
            cut = [part for part in slices if len(part) == size]
            if not cut:
                return found[:count]
            # A source may have more members after the end of a full slice.
            ends = [part[-1] for part in cut]
            end = min(ends) if query.oldest_first else max(ends)
            sure = [at for at in found if at == end or not _after(at, end, rising=query.oldest_first)]
            if len(sure) >= count:
                return sure[:count]
            size *= 2

    def _sources(self, query: Query) -> list[str]:
        keys = self._keys
        if query.agents and query.statuses and set(query.statuses) <= IN_PROGRESS and not scope_of(query):
            # Read the agents' indexes: they are short, while the index of a status can have a million members.
            return [keys.in_flight_tasks(agent) for agent in dict.fromkeys(query.agents)]
        return [keys.index(status) for status in dict.fromkeys(query.statuses)] or [keys.all_tasks]

    def _slices(
        self, sources: Sequence[str], entry: IndexEntry | None, size: int, query: Query
    ) -> list[list[IndexEntry]]:
        """Read up to `size` members of each source from the position or before it, in one transaction."""
        rising = query.oldest_first
        first, last = _bounds(query) if rising else reversed(_bounds(query))
        first = f"{entry.score:.0f}" if entry else first
        if scope := scope_of(query):
            scores = (first, last) if rising else (last, first)
            parts = self._by_project.slices(scope.since, sources, scores, size, rising=rising)
            return [list(map(IndexEntry._make, part)) for part in parts]

        def read(offsets: Sequence[int]) -> list[list[IndexEntry]]:
            with redis_errors(), self._redis.pipeline(transaction=True) as pipe:
                for key, skip in zip(sources, offsets, strict=True):
                    pipe.zrange(key, first, last, desc=not rising, byscore=True, withscores=True, offset=skip, num=size)
                return [[IndexEntry(float(score), str(name)) for name, score in part] for part in pipe.execute()]

        if entry and size > MANY_TIED:
            offsets = [self._offset_of(entry, source, rising=rising) for source in sources]
            slices = read(offsets)
            shifted = [part for part, offset in zip(slices, offsets, strict=True) if offset]
            # Members can be removed meanwhile. A slice has skipped none if it still begins at or before the position.
            if all(part and not _after(part[0], entry, rising=rising) for part in shifted):
                return slices
        return read([0] * len(sources))

    def _offset_of(self, entry: IndexEntry, source: str, *, rising: bool) -> int:
        """Return how many members with the position's time a slice can leave out. A workflow's items share one time."""
        time: Any = f"{entry.score:.0f}"

        def is_after(offset: int) -> bool:
            found = self._redis.zrange(source, time, time, desc=not rising, byscore=True, offset=offset, num=1)
            return not found or _after(entry._replace(task_id=str(found[0])), entry, rising=rising)

        with redis_errors():
            tied = self._redis.zcount(source, time, time)
            return max(0, bisect_left(range(tied), True, key=is_after) - 1) if tied > MANY_TIED else 0

    def _matching(self, query: Query, entries: Sequence[IndexEntry]) -> list[IndexEntry]:
        """Return the tasks that match the query, without reading their scripts."""
        names = (*_FIELDS, _PARAMS) if query.params else _FIELDS
        with redis_errors(), self._redis.pipeline(transaction=False) as pipe:
            for entry in entries:
                pipe.hmget(self._keys.task(entry.task_id), *names)
            answers = pipe.execute(raise_on_error=False)
        traits = {entry.task_id: _traits_in_hash(answer) for entry, answer in zip(entries, answers, strict=True)}
        calls = [task_id for task_id, fields in traits.items() if fields and fields.type == "CALL"]
        functions = self._functions(calls) if query.search or names_function(query) else {}
        return [at for at in entries if _matches(query, at.task_id, traits[at.task_id], functions.get(at.task_id, ""))]

    def _functions(self, calls: Sequence[str]) -> dict[str, str]:
        """Return the functions of CALL tasks by their ids."""
        with redis_errors(), self._redis.pipeline(transaction=False) as pipe:
            for task_id in calls:
                pipe.hget(self._keys.task(task_id), "content")
            return {call: function_of("CALL", content) for call, content in zip(calls, pipe.execute(), strict=True)}


class WorkflowFinder(TaskFinder):
    """Reads the index of workflows in the same way. Its queries have no filters."""

    def _sources(self, query: Query) -> list[str]:
        return [self._keys.workflows]


def matches_query(query: Query, task: Task) -> bool:
    """Return whether the task matches the query."""
    if (scope := scope_of(query)) and not scope.has(task):
        return False
    job = task.job.job_id if task.job else ""
    params = task.job.params if task.job else {}
    traits = FilterFields(task.status, task.spec.type, task.spec.name, task.agent, task.spec.tags, job, params)
    return _matches(query, task.task_id, traits, function_of(task.spec.type, task.spec.content))


def _bounds(query: Query) -> tuple[str, str]:
    """Return the smallest and the largest score that the query allows, as arguments for Redis."""
    since = "-inf" if query.since is None else f"{query.since * 1000:.0f}"
    return since, "+inf" if query.until is None else f"{query.until * 1000:.0f}"


def _matches(query: Query, task_id: str, traits: FilterFields | None, function: str) -> bool:
    return (
        traits is not None
        and (not query.statuses or traits.status in query.statuses)
        and (not query.types or traits.type in query.types)
        and (traits.name.startswith(query.name) or (names_function(query) and function.startswith(query.name)))
        and (not query.agents or traits.agent in query.agents)
        and (not query.jobs or matches(query.jobs, traits.job))
        and query.tags.items() <= traits.tags.items()
        and has_params(traits.params, query.params)
        and (not query.search or query.search.casefold() in f"{traits.name}\n{task_id}\n{function}".casefold())
    )


def _traits_in_hash(answer: Any) -> FilterFields | None:
    """Convert the reply to an HMGET of _FIELDS. Returns None if the task does not exist or its key has another type."""
    if not isinstance(answer, list) or answer[0] is None:
        return None
    status, type_, name, agent, tags, job, *params = (value or "" for value in answer)
    return FilterFields(status, type_, name, agent, pairs_in(tags), job, pairs_in(params[0]) if params else {})


def pairs_in(text: str) -> dict[str, Any]:
    """Return the tags or parameters in a stored field. Those that can't be read match no filter."""
    try:
        return dict(json.loads(text)) if text else {}
    except ValueError, TypeError, RecursionError:
        return {}


def _after(at: IndexEntry, entry: IndexEntry, *, rising: bool) -> bool:
    return at > entry if rising else at < entry


def entry_of(cursor: str) -> IndexEntry:
    """Return the position in a cursor. Raises InvalidTask."""
    score, _, task_id = cursor.partition(":")
    if not (score.isascii() and score.isdigit() and task_id):
        raise InvalidTask(phrase("filter.cursor", "not a cursor: {}", repr(cursor)))
    return IndexEntry(float(score), task_id)


def _result(entries: Iterable[IndexEntry], next_cursor: str) -> SearchResult:
    # A task that changed its status during the search can be among the entries twice.
    first: dict[str, IndexEntry] = {}
    for entry in entries:
        first.setdefault(entry.task_id, entry)
    return SearchResult(list(first), next_cursor, list(first.values()))
