"""ProjectStore: writes the projects that common.features.stage5.teams.store reads."""

import hashlib
import json
from dataclasses import dataclass

from common.domain.status import Answer
from common.features.stage5.teams.projects import DEFAULT_PROJECT
from common.redis_client.connect import redis_errors
from common.store.scripts import Scripts
from common.store.tasks import TaskStore
from common.text.timestamps import from_seconds
from stage5_ops.automation.projects.model import ProjectSettings

USUAL_MAX_WAITING = 100_000


@dataclass(frozen=True, slots=True)
class StoredProject:
    """A project with the JSON of its entry. That is empty if nothing is stored for it."""

    id: str
    text: str = ""

    @property
    def exists(self) -> bool:
        return bool(self.text) or self.id == DEFAULT_PROJECT

    @property
    def revision(self) -> str:
        """It changes with each setting, and is "0" if nothing is stored."""
        return hashlib.blake2b(self.text.encode(), digest_size=8).hexdigest() if self.text else "0"

    @property
    def max_waiting(self) -> int | None:
        """The quota that is in force, also if it is the default one."""
        return int(json.loads(self.text or "{}").get("maxWaiting") or 0) or None

    @property
    def settings(self) -> ProjectSettings:
        """The settings that were written, without defaults."""
        kept = json.loads(self.text or "{}")
        written = ("notify", "maxRunning") if kept.get("usualMaxWaiting") else ("notify", "maxRunning", "maxWaiting")
        return ProjectSettings.of({name: kept.get(name) for name in written})


class ProjectStore:
    """Thread-safe; raises Unavailable and Unanswered."""

    def __init__(self, store: TaskStore) -> None:
        self._store = store

    def all(self) -> dict[str, StoredProject]:
        """Return the projects, sorted by id. `default` is among them only if it has settings."""
        with redis_errors():
            found = self._store.redis.hgetall(self._store.keys.projects)
        return {str(name): StoredProject(str(name), str(text)) for name, text in sorted(found.items())}

    def get(self, project_id: str) -> StoredProject:
        """Return a project, also one that does not exist."""
        return self.all().get(project_id, StoredProject(project_id))

    def put(self, old: StoredProject, settings: ProjectSettings | None, checked_at: float = 0.0) -> Answer:
        """Replace a project's settings, or with None remove it. Returns the answer of put_project.lua.

        `checked_at` is when the check of a new project's runs began, by the store's clock.
        """
        return self._swap(old, {} if settings is None else self._entry(old, settings), checked_at)

    def _swap(self, old: StoredProject, entry: dict[str, object], checked_at: float = 0.0) -> Answer:
        keys = self._store.keys
        args = [old.id, old.text, json.dumps(entry, sort_keys=True) if entry else "", str(int(checked_at * 1000) or "")]
        scripts = Scripts(self._store.redis, keys, f"{__package__}.scripts")
        return Answer(scripts.call("put_project", "", [keys.projects, keys.all_tasks, keys.workflows], args))

    def update_defaults(self) -> None:
        """Derive each `maxWaiting` that nobody has set from the present DTS_PENDING_BOUND."""
        for old in self.all().values():
            # The other settings are not parsed, because a newer version may have written them.
            if (entry := json.loads(old.text)).get("usualMaxWaiting") and old.max_waiting != self._usual_max_waiting:
                self._swap(old, entry | {"maxWaiting": self._usual_max_waiting})

    @property
    def _usual_max_waiting(self) -> int:
        return max(1, min(USUAL_MAX_WAITING, self._store.pending_bound // 10))

    def _entry(self, old: StoredProject, settings: ProjectSettings) -> dict[str, object]:
        since = json.loads(old.text or "{}").get("since") if old.exists else from_seconds(self._store.now())
        entry = settings.document() | {"since": since}
        if not settings.max_waiting and old.id != DEFAULT_PROJECT:
            entry |= {"maxWaiting": self._usual_max_waiting, "usualMaxWaiting": True}
        return {name: value for name, value in entry.items() if value}
