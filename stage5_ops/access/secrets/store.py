"""SecretStore: the encrypted secrets in Redis, and who may use them. It needs no key."""

import json
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import NamedTuple

from pydantic import BaseModel, ConfigDict, Field, ValidationError
from pydantic.alias_generators import to_camel

from common.domain.errors import Rejected, Unavailable
from common.domain.status import Answer
from common.features.stage5.teams.names import Names
from common.features.stage5.teams.projects import DEFAULT_PROJECT, project_of_name
from common.redis_client.connect import redis_errors
from common.store.scripts import Scripts
from common.store.tasks import TaskStore
from common.text.phrases import phrase
from common.text.timestamps import from_seconds
from stage5_ops.access.secrets.keys import SecretKeys

MAX_SECRETS = 2000
"""For each project."""


class SecretError(Rejected):
    """A secret can't be stored or used. The message names it, and never has its value."""


class Record(BaseModel):
    """A stored secret. `sealed` is its value, encrypted with the key that has the id `key`."""

    model_config = ConfigDict(frozen=True, alias_generator=to_camel, validate_by_name=True, extra="allow")

    version: int = 0
    key: str = ""
    sealed: str = Field(default="", repr=False)
    jobs: list[str] = Field(default_factory=list)
    any_task: bool = False
    labels: dict[str, str] = Field(default_factory=dict)
    updated_at: str = ""
    updated_by: str = ""


@dataclass(frozen=True, slots=True)
class Secret:
    """A record as it was read. `text` is what a change compares."""

    name: str
    record: Record
    text: str = field(default="", repr=False)


class KeyIds(NamedTuple):
    """The id of the key for new values, and during a rotation that of the new key. '' means none."""

    current: str
    next: str = ""


class SecretStore:
    """Thread-safe; raises Unavailable and Unanswered."""

    def __init__(self, store: TaskStore) -> None:
        self._store, self._redis, self._keys = store, store.redis, SecretKeys(store.keys)
        self._scripts = Scripts(store.redis, store.keys, f"{__package__}.scripts")

    def read(self, names: Iterable[str]) -> dict[str, Secret]:
        """Return those of these secrets that exist."""
        asked = sorted(set(names))
        with redis_errors():
            texts = self._redis.hmget(self._keys.secrets, asked) if asked else []
        return {name: _secret(name, str(text)) for name, text in zip(asked, texts, strict=True) if text}

    def read_for(self, project: str, names: Iterable[str], refusal: type[Rejected] = SecretError) -> dict[str, Secret]:
        """Like `read`, for the work of a project. Raises `refusal` for a foreign name, whether or not it exists."""
        found, owners = self.read_with_owners(names)
        for name, owner in owners.items():
            if owner != project:
                raise refusal(_not_in(project, name))
        return found

    def read_with_owners(self, names: Iterable[str]) -> tuple[dict[str, Secret], dict[str, str]]:
        """Return those of these secrets that exist, and the project of each name, in one round trip."""
        if not (asked := sorted(set(names))):
            return {}, {}
        with redis_errors(), self._redis.pipeline(transaction=False) as pipe:
            pipe.hmget(self._keys.secrets, asked)
            pipe.hkeys(self._store.keys.projects)
            texts, projects = pipe.execute()
        found = {name: _secret(name, text) for name, text in zip(asked, texts, strict=True) if text}
        return found, {name: project_of_name(name, projects) for name in asked}

    def all(self, projects: frozenset[str] | None = None) -> list[Secret]:
        """Return all secrets, or those of some projects, sorted by name."""
        if projects is not None:
            return list(self.read(Names(self._store, projects).listed(self._keys.secrets, "hash")).values())
        with redis_errors():
            found = dict(self._redis.hscan_iter(self._keys.secrets, count=100))
        return [_secret(name, text) for name, text in sorted(found.items())]

    def swap(self, before: Secret, after: Record | None) -> Answer:
        """Replace or remove a secret. Returns OK, CONFLICT if it or the current key has changed, or FULL."""
        text = after.model_dump_json(by_alias=True) if after else ""
        key = after.key if after and after.sealed != before.record.sealed else ""
        keys = [self._keys.secrets, self._keys.used, self._keys.key]
        return Answer(self._scripts.call("swap_secret", "", keys, [before.name, before.text, text, key, MAX_SECRETS]))

    def note_use(self, names: Iterable[str]) -> None:
        """Record that an agent gets these secrets now."""
        with redis_errors():
            self._redis.hset(self._keys.used, mapping=dict.fromkeys(names, self.stamp()))

    def last_uses(self, names: list[str]) -> Mapping[str, str]:
        with redis_errors():
            times = self._redis.hmget(self._keys.used, names) if names else []
        return {name: str(at) for name, at in zip(names, times, strict=True) if at}

    def key_ids(self) -> KeyIds:
        with redis_errors():
            return KeyIds(*(str(key_id or "") for key_id in self._redis.hmget(self._keys.key, ["current", "next"])))

    def swap_key_ids(self, before: KeyIds, after: KeyIds) -> bool:
        """Change them, unless another process has. Returns whether they were changed."""
        return bool(self._scripts.call("swap_key", "", [self._keys.key], [*before, *after]) == Answer.OK)

    def report_keys(self, manager: str, ids: Sequence[str], seconds: float) -> None:
        """Record which keys a task-manager has, for so many seconds."""
        report = json.dumps({"keys": ids, "until": self._store.now() + seconds})
        with redis_errors():
            self._redis.hset(self._keys.managers, manager, report)

    def forget_manager(self, manager: str) -> None:
        with redis_errors():
            self._redis.hdel(self._keys.managers, manager)

    def managers(self) -> dict[str, frozenset[str]]:
        """Return the ids of the keys of each running task-manager. Forgets those that ended an hour ago."""
        with redis_errors():
            reports = {str(name): json.loads(text) for name, text in self._redis.hgetall(self._keys.managers).items()}
        now = self._store.now()
        for name in [name for name, report in reports.items() if report["until"] < now - 3600]:
            # Reading must also work while the store refuses writes.
            with suppress(Unavailable):
                self.forget_manager(name)
        return {name: frozenset(report["keys"]) for name, report in reports.items() if report["until"] > now}

    def stamp(self) -> str:
        """Return the time of the store as text."""
        return from_seconds(self._store.now())


def _not_in(project: str, name: str) -> str:
    if project == DEFAULT_PROJECT:
        english = "there is no secret {} in the project default; only the project with that prefix can use this name"
        return phrase("secret.not-in-default", english, name)
    english = "there is no secret {0} in the project {1}; use one whose name begins with {1}-, which its admin can set"
    return phrase("secret.not-in-project", english, name, project)


def _secret(name: str, text: str) -> Secret:
    try:
        return Secret(name, Record.model_validate_json(text), text)
    except ValidationError:
        # Another program wrote it. Nothing may use it, but it can be listed, set again and removed.
        return Secret(name, Record(), text)
