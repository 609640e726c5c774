"""SessionStore: sessions in Redis. It stores the hash of each secret, never the secret."""

import json
from collections.abc import Mapping, Sequence
from typing import Any

from common.domain.status import Answer
from common.features.operations.declarations import Document
from common.features.stage5.teams.store import Project, read_projects
from common.redis_client.connect import redis_errors
from common.store.scripts import Scripts
from common.store.tasks import TaskStore
from common.text.timestamps import to_seconds
from stage5_ops.access.login.documents import RoleFields, StoredSession
from stage5_ops.access.login.identity import person_id
from stage5_ops.access.login.keys import LoginKeys
from stage5_ops.access.login.roles import grants_of, role_fields
from stage5_ops.access.tokens.store import IN_PROJECTS

SESSION_ID = "[0-9a-f]{12}"
MAX_OF_PERSON = 20
"""A further login of a person ends their oldest session."""


def session_id(digest: str) -> str:
    """Return the public id of the session whose secret has this hash."""
    return digest[:12]


def guarded[Fields: RoleFields](fields: Fields) -> Fields:
    """Add the prefix IN_PROJECTS to a role that holds only in projects. Changes `fields`."""
    if "roles" in fields:
        fields["role"] = IN_PROJECTS + fields["role"]
    return fields


class SessionStore:
    """Thread-safe; raises the errors of TaskStore. Every change can be repeated."""

    def __init__(self, store: TaskStore) -> None:
        self._store, self._redis, self._keys = store, store.redis, LoginKeys(store.keys)
        self._scripts = Scripts(store.redis, store.keys, "stage5_ops.access.login.scripts")

    def start(
        self, record: Document, seconds: int, token_digest: str, token_seconds: int
    ) -> tuple[Answer, StoredSession]:
        """Store a session. Returns the answer of start_session.lua, and the session ({} after CONFLICT)."""
        keys = [*self._keys_of(person_id(record["person"])), self._keys.used(token_digest)]
        arguments = (record["sessionId"], json.dumps(record), seconds, token_seconds, MAX_OF_PERSON)
        answer, *stored = self._scripts.call("start_session", "", keys, arguments)
        return Answer(answer), json.loads(stored[0] if stored else "{}")

    def end(self, person: str, session: str = "", *, is_logout: bool = False) -> list[str]:
        """End this session of the person with this id, or all of them. Returns the ids of those that were ended."""
        keys = [*self._keys_of(person), self._keys.revoked(person)]
        return list(self._scripts.call("end_sessions", "", keys, [session, int(is_logout)]))

    def revoked_at(self, person: str) -> str:
        """Return when sessions of the person with this id were last ended other than by a logout, or ''."""
        with redis_errors():
            return str(self._redis.get(self._keys.revoked(person)) or "")

    def get(self, ids: Sequence[str]) -> list[StoredSession]:
        """Return those of the sessions that are valid now. Writes nothing, so it works when the disk is full."""
        if not ids:
            return []
        with redis_errors():
            texts: Any = self._redis.hmget(self._keys.sessions, ids)
        now = self._store.now()
        records = [record for text in texts if text and (record := _valid(text, now))]
        projects = read_projects(self._redis, self._store.keys) if any("roles" in record for record in records) else {}
        return [current for record in records if (current := _without_removed(record, projects))]

    def newest(self, person: str = "") -> list[StoredSession]:
        """Return the sessions of the person with this id, or of all people, newest first."""
        with redis_errors():
            ids: Any = self._redis.zrevrange(self._keys.person(person) if person else self._keys.ends, 0, -1)
        return sorted(self.get(ids), key=lambda record: record["createdAt"], reverse=True)

    def _keys_of(self, person: str) -> list[str]:
        return [self._keys.sessions, self._keys.ends, self._keys.person(person)]


def _without_removed(record: StoredSession, projects: Mapping[str, Project]) -> StoredSession | None:
    """Take the projects that were removed since the login out of a session. Returns None if it has no role left."""
    if "roles" not in record:
        return record
    scopes = {"", *(project.id for project in projects.values() if project.since <= record["createdAt"])}
    grants = [grant for grant in grants_of(record) if grant.project in scopes]
    del record["roles"]
    return {**record, **role_fields(grants)} if grants else None


def _valid(text: str, now: float) -> StoredSession | None:
    """A damaged entry gives no access."""
    try:
        record: StoredSession = json.loads(text)
        return record if to_seconds(record["expiresAt"]) > now else None
    except ValueError, TypeError, KeyError:
        return None
