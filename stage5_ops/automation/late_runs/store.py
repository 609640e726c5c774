"""Reads and writes the keys of late runs."""

import json
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from heapq import merge
from typing import Any, NamedTuple

from common.domain.status import Answer
from common.features.schedules.store import StoredSchedule
from common.features.stage5.teams.projects import DEFAULT_PROJECT
from common.features.stage5.teams.store import Project, read_projects
from common.redis_client.connect import redis_errors
from common.redis_client.fields import mark_field, required_field, text_field
from common.store.scripts import Scripts
from common.store.tasks import TaskStore
from common.text.formatting import json_object
from stage5_ops.automation.late_runs.keys import LateKeys
from stage5_ops.automation.late_runs.model import Check, LateRun

PART = 500
"""How many late runs one command reads."""


@dataclass(frozen=True, slots=True)
class Checked:
    """The result of a check that found nothing to report."""

    check: Check
    again: float | None = None
    """When to check again, in seconds since 1970; None for never."""
    run: LateRun | None = None
    """Its entry in the list, if that has changed."""


@dataclass(frozen=True, slots=True)
class MissingRuns:
    """Late times of a schedule that have no run."""

    name: str
    """The name of their entry in the list."""
    entry: LateRun
    run_ids: Sequence[str]
    data: Mapping[str, Any] | None
    """The data of their notification; None if they are added to an entry that was reported."""


@dataclass(frozen=True, slots=True)
class WatchedSchedule(StoredSchedule):
    """A schedule with the fields that only the checks for late runs read."""

    since = required_field("since")
    """The time from which its present definition applies."""
    was_rewound = mark_field("rewoundFrom")
    """Whether the clock went back after it had started runs."""
    late_checked = text_field("lateChecked")
    late_next = text_field("lateNext")
    """This and `late_checked` are the stored Progress."""
    late_entry = text_field("lateEntry")
    """The name of its newest entry in the list of late runs."""


class Progress(NamedTuple):
    """The last time of a schedule that was checked, and the next one, in seconds; '' while it is not watched."""

    checked: str = ""
    following: str = ""


class LateStore:
    """Thread-safe; raises Unavailable and Unanswered. Repeating a call is safe."""

    def __init__(self, store: TaskStore, by: str = "") -> None:
        self._store, self._redis, self._by, self._keys = store, store.redis, by, LateKeys(store.keys)
        self._scripts = Scripts(store.redis, store.keys, f"{__package__}.scripts")

    def due(self, limit: int) -> tuple[float, list[Check]]:
        """Return the store's time, and the checks whose time has passed."""
        now = self._store.now()
        with redis_errors():
            found: Any = self._redis.zrangebyscore(
                self._keys.watched, "-inf", f"({int(now * 1000)}", 0, limit, withscores=True
            )
        names = ((str(name).partition(":"), int(score)) for name, score in found)
        return now, [Check(kind, own_id, at) for (kind, _, own_id), at in names]

    def schedule(self, schedule_id: str) -> WatchedSchedule | None:
        """Return a schedule; None if it does not exist."""
        (stored,) = self._store.schedules([schedule_id])
        return WatchedSchedule(stored.fields) if stored else None

    def have_runs(self, run_ids: Iterable[str]) -> list[bool]:
        """Return for each id whether Redis has a task or workflow with it."""
        keys = self._store.keys
        with redis_errors(), self._redis.pipeline(transaction=False) as pipe:
            for run_id in run_ids:
                pipe.exists(keys.task(run_id), keys.workflow(run_id))
            return [*map(bool, pipe.execute())]

    def check_again(self, results: Iterable[Checked]) -> None:
        """Store the results, except of checks that somebody else has done meanwhile."""
        args = [
            part
            for result in results
            for part in (result.check.name, result.check.at, _ms(result.again), _json(result.run))
        ]
        if args:
            self._scripts.call("check_again", self._by, self._keys.all, args)

    def watch_schedules(self, schedule_ids: Sequence[str], now: float) -> None:
        """Have these schedules checked at once."""
        if schedule_ids:
            with redis_errors():
                self._redis.zadd(
                    self._keys.watched, {f"schedule:{schedule_id}": int(now * 1000) for schedule_id in schedule_ids}
                )

    def mark_late(self, check: Check, run: LateRun, data: Mapping[str, Any]) -> Answer:
        """Mark a task or workflow as late, and leave the note for its notification, which has this `data`."""
        keys = [*self._keys.all, self._store.keys.namespace + check.name]
        args: list[str | int] = [check.name, check.at, _json(run), _note(run, data)]
        return Answer(self._scripts.call("mark_late", self._by, keys, args))

    def mark_missing(self, result: Checked, revision: str, progress: Progress, missing: MissingRuns | None) -> Answer:
        """Store how far a schedule's times are checked, and report those that are `missing`."""
        check = result.check
        args: list[str | int] = [check.name, check.at, _ms(result.again), revision, *progress]
        if missing:
            note = "" if missing.data is None else _note(missing.entry, missing.data)
            args += [missing.name, _json(missing.entry), note, *missing.run_ids]
        keys = [*self._keys.all, self._store.keys.schedule(check.id)]
        return Answer(self._scripts.call("mark_missing", self._by, keys, args))

    def entries(self, names: Sequence[str]) -> list[LateRun | None]:
        """Return entries of the list by their names; None for those that are missing or damaged."""
        with redis_errors():
            found = self._redis.hmget(self._keys.runs, list(names)) if names else []
        return [_entry(text) if text else None for text in found]

    def count_open(self) -> int:
        """Return how many late runs have not ended."""
        with redis_errors():
            return int(self._redis.zcard(self._keys.open))

    def newest(self, *, ended: bool, projects: frozenset[str] | None = None) -> Iterator[LateRun]:
        """Yield the late runs that have ended, or those that have not; the one that became late last is first."""
        key = self._keys.ended if ended else self._keys.open
        if projects is None:
            return self._in_index(key)
        known = read_projects(self._redis, self._store.keys)
        each = [self._of_project(key, known[project]) for project in sorted(projects.intersection(known))]
        return iter(merge(*each, key=lambda run: run.late_at, reverse=True))

    def _of_project(self, key: str, project: Project) -> Iterator[LateRun]:
        index = key if project.id == DEFAULT_PROJECT else self._store.keys.of_project(project.id, key)
        return (run for run in self._in_index(index) if run.project == project.id and run.noticed_at > project.since)

    def _in_index(self, key: str) -> Iterator[LateRun]:
        first = 0
        while True:
            with redis_errors():
                names = [str(name) for name in self._redis.zrange(key, first, first + PART - 1, desc=True)]
            yield from filter(None, self.entries(names))
            if len(names) < PART:
                return
            first += PART


def _entry(text: str | bytes) -> LateRun | None:
    try:
        return LateRun.of(json_object(text))
    except TypeError:
        return None


def _ms(seconds: float | None) -> str:
    return "" if seconds is None else str(round(seconds * 1000))


def _json(run: LateRun | None) -> str:
    return json.dumps(run.document()) if run else ""


def _note(run: LateRun, data: Mapping[str, Any]) -> str:
    """Return a note as stage5_ops.automation.notifications.audience reads it."""
    times = {"dueAt": run.due_at, "lateAt": run.late_at}
    return json.dumps({"event": "late", f"{run.kind}Id": run.id, "data": times | dict(data)})
