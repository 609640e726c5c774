"""CalendarStore: calendars in Redis."""

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import date
from typing import Any

from redis import Redis

from common.domain.errors import InvalidCalendar
from common.domain.status import Answer
from common.features.stage5.teams.names import Names
from common.redis_client.connect import redis_errors
from common.redis_client.fields import text_field
from common.redis_client.hashes import read_hashes
from common.store.keys import Keys
from common.store.scripts import Scripts
from common.store.tasks import TaskStore
from stage5_ops.automation.calendars.keys import CalendarKeys
from stage5_ops.automation.calendars.model import Calendar
from stage5_ops.base.store.field_reads import read_row


@dataclass(frozen=True, slots=True)
class StoredCalendar:
    """A calendar as stored in its hash; all fields are text."""

    name: str
    fields: Mapping[str, str]

    revision = text_field("revision")
    """Empty if the calendar does not exist."""
    spec_json = text_field("spec")
    source = text_field("source")
    created_at = text_field("createdAt")
    updated_at = text_field("updatedAt")
    updated_by = text_field("updatedBy")

    @property
    def calendar(self) -> Calendar:
        """Its definition. Raises InvalidCalendar if this version can't read it."""
        try:
            return Calendar.parse(self.spec_json)
        except InvalidCalendar as error:
            raise InvalidCalendar(f"the calendar {self.name!r} can't be read back: {error}. Write it again") from None


@dataclass(frozen=True, slots=True)
class Validity:
    """Until when a calendar is valid, and how many schedules use it."""

    name: str
    until: date
    schedules: int


class CalendarStore:
    """Thread-safe; raises the errors of TaskStore. Every change can be repeated."""

    def __init__(self, store: TaskStore) -> None:
        self._store, self._redis, self._keys = store, store.redis, CalendarKeys(store.keys)

    def names(self, projects: frozenset[str] | None = None) -> list[str]:
        """Return the names of all calendars, or of those in some projects, sorted."""
        return Names(self._store, projects).among(Names(self._store).listed(self._keys.all, "zset"))

    def read(self, names: Sequence[str]) -> list[StoredCalendar]:
        """Return those of the calendars that exist."""
        found = zip(names, read_hashes(self._redis, [self._keys.calendar(name) for name in names]), strict=True)
        return [
            StoredCalendar(name, fields)
            for name, fields in found
            if isinstance(fields, dict) and StoredCalendar.revision.name in fields
        ]

    def schedules(self, name: str, projects: frozenset[str] | None = None) -> list[str]:
        """Return the ids of the schedules that use a calendar, sorted. With `projects`, only theirs."""
        return Names(self._store, projects).listed(self._keys.schedules(name), "set")

    def is_shared(self, name: str) -> bool:
        """Return whether schedules of other projects than its own use a calendar."""
        project_of = Names(self._store).project
        return any(project_of(user) != project_of(name) for user in self.schedules(name))

    def in_use(self, valid_until: date = date.max) -> list[Validity]:
        """Return the calendars that schedules use and that are valid at most until this day, the earliest first."""
        with redis_errors():
            found: Any = self._redis.zrangebyscore(self._keys.all, 0, _score(str(valid_until)), withscores=True)
            counts = [self._redis.scard(self._keys.schedules(str(name))) for name, _ in found]
        return [
            Validity(str(name), date.fromisoformat(f"{int(score):08}"), count)
            for (name, score), count in zip(found, counts, strict=True)
            if count
        ]

    def put(self, name: str, calendar: Calendar, by: str, seen: str = "", source: str = "") -> tuple[Answer, bool]:
        """Store a calendar. Returns the answer of put_calendar.lua, and whether the calendar is new."""
        spec = json.dumps(calendar.document(), ensure_ascii=False)
        answer, created = self._call("put_calendar", name, by, [seen, spec, _score(calendar.valid_until), source])
        return Answer(answer), bool(created)

    def delete(self, name: str, by: str, seen: str = "") -> tuple[Answer, list[str]]:
        """Delete a calendar. Returns the answer of delete_calendar.lua, and the schedules that prevent it."""
        answer, users = self._call("delete_calendar", name, by, [seen])
        return Answer(answer), sorted(users)

    def _call(self, script: str, name: str, by: str, args: Sequence[str]) -> Sequence[str]:
        keys = [self._keys.calendar(name), self._keys.schedules(name), self._keys.all]
        keys += [self._store.keys.schedules, self._store.keys.schedule_prefix]
        scripts = Scripts(self._redis, self._store.keys, f"{__package__}.scripts")
        answer: Sequence[str] = scripts.call(script, by, keys, [name, *args])
        return answer


def read_definition(redis: Redis, keys: Keys, name: str) -> StoredCalendar:
    """Return only the revision and the definition of a calendar. Raises Unavailable."""
    fields = StoredCalendar.revision, StoredCalendar.spec_json
    return StoredCalendar(name, read_row(redis, CalendarKeys(keys).calendar(name), fields))


def _score(day: str | None) -> str:
    return day.replace("-", "") if day else "inf"
