"""The audit log by project: an entry belongs to the project of what was changed, whoever changed it."""

from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace
from functools import cached_property

from redis import Redis

from common.features.audit.entry import REFUSED, AuditDocument, AuditEntry, AuditQuery
from common.features.audit.store import bound_ms
from common.features.operations.declarations import From
from common.features.stage5.teams.projects import DEFAULT_PROJECT, project_of_name
from common.features.stage5.teams.store import read_projects
from common.store.keys import Keys
from common.store.tasks import TaskStore
from stage5_ops.access.login.identity import person_id
from stage5_ops.access.login.roles import grants_of
from stage5_ops.access.login.session_store import SessionStore
from stage5_ops.access.secrets.vault import USED
from stage5_ops.access.tokens.operations import REVOKED
from stage5_ops.access.tokens.store import TokenStore
from stage5_ops.agents.enrollment.join_token_store import JoinTokens
from stage5_ops.base.problems import split_id
from stage5_ops.system.confinement.operations import StoreOwners

# The kinds of things whose project follows from the prefix of their name.
_NAMED = ("job", "schedule", "calendar", "secret")


def with_projects(redis: Redis, keys: Keys, entries: Sequence[AuditEntry]) -> list[AuditEntry]:
    """Return the entries with their projects. One with ids of several projects is split. Raises Unavailable."""
    # Without the archive: a run that has just changed is in Redis.
    owners = _EntryOwners(TaskStore(redis, keys))
    owners.look_up_tasks([task_id for entry in entries if entry.verb.startswith("task.") for task_id in entry.ids])
    return [part for entry in entries for part in owners.split(entry)]


def page_of_projects(
    store: TaskStore, projects: Collection[str], query: AuditQuery, limit: int, cursor: str
) -> tuple[list[AuditDocument], str]:
    """Like TaskStore.audit_page, for some projects. An entry without a project belongs to the project `default`."""
    entries: dict[str, AuditDocument] = {}
    cursors: list[str] = []
    for project in read_projects(store.redis, store.keys).values():
        if project.id not in projects:
            continue
        # Entries from before the project was created belong to a removed project with the same id.
        since = max(filter(None, (query.since, project.since)), key=bound_ms, default="")
        # The default project has no index of its own: its entries are those of the whole log that have no project.
        index = "" if project.id == DEFAULT_PROJECT else project.id
        found, next_cursor = store.audit_page(replace(query, since=since), limit, cursor, index)
        for entry in found:
            if index or not entry["project"]:
                entries[entry["entryId"]] = entry
        cursors.append(next_cursor)
    # Pages go from new to old. Beyond the newest cursor, one project has entries that were not read yet, so the
    # merged page must end there.
    next_cursor = max(cursors, key=_order, default="")
    ids = [entry_id for entry_id in entries if _order(entry_id) >= _order(next_cursor)]
    ids.sort(key=_order, reverse=True)
    if len(ids) > limit:
        next_cursor = ids[limit - 1]
    return [entries[entry_id] for entry_id in ids[:limit]], next_cursor


def _order(entry_id: str) -> list[int]:
    """Return the sort key of an id like 1700000000000-3. An empty cursor sorts before all ids."""
    return [int(part) for part in entry_id.split("-") if part]


class _EntryOwners:
    """Looks up the projects for one batch of entries."""

    def __init__(self, store: TaskStore) -> None:
        self._store = store
        self._projects = read_projects(store.redis, store.keys).keys() - {DEFAULT_PROJECT}
        self._of_tasks: dict[str, str] = {}

    def look_up_tasks(self, task_ids: Sequence[str]) -> None:
        """Read the projects of these tasks in one round trip, instead of one for each entry."""
        self._of_tasks = dict(zip(task_ids, self._owners("task", task_ids), strict=True))

    def split(self, entry: AuditEntry) -> Iterator[AuditEntry]:
        """Yield the entry with its projects: one copy per project, if its ids can belong to several."""
        noun = entry.verb.partition(".")[0]
        names_many = noun in ("task", "workflow", "schedule") or entry.verb in ("job.pause", "job.resume")
        if not (entry.ids and names_many):
            yield replace(entry, projects=self._existing(self._of_entry(noun, entry)))
            return
        groups: dict[str, list[str]] = {}
        for thing, project in zip(entry.ids, self._owners(noun, entry.ids), strict=True):
            groups.setdefault(project, []).append(thing)
        for project, ids in groups.items():
            yield replace(entry, ids=ids, projects=self._existing([project]))

    def _of_entry(self, noun: str, entry: AuditEntry) -> Sequence[str]:
        """Return the projects of an entry that is not split. `noun` is the first part of its verb, like `job`."""
        first = entry.ids[:1]
        others = entry.ids[1:]
        if noun == REFUSED:
            return self._of_refusal(entry)
        if noun == "problem" and first:
            project, _ = split_id(first[0])
            if project:
                return [project]
        if noun == "agent":
            # If a machine is lent, the entry's other ids name the project that borrows it.
            return [*self._owners(noun, first), *others]
        if noun in (*_NAMED, "project", "join-token", "token") and entry.verb != REVOKED:
            if entry.verb == USED:
                # The ids of a use begin with the receiver, and end with the names of the secrets.
                return self._owners(noun, entry.ids[-1:])
            return self._owners(noun, first)
        return entry.projects

    def _of_refusal(self, entry: AuditEntry) -> Sequence[str]:
        if not entry.ids:
            # `by` has the form "api/name", where the name is that of a token or a person.
            caller_name = entry.by.partition("/")[2]
            return self._of_caller(caller_name)
        # Refused hooks name their job, and refused approvals their task.
        noun = "job" if "/hooks/" in entry.tried else "task"
        return self._owners(noun, entry.ids[:1])

    def _owners(self, noun: str, ids: Sequence[str]) -> Sequence[str]:
        store = self._store
        if noun == "task" and self._of_tasks.keys() >= set(ids):
            return [self._of_tasks[task_id] for task_id in ids]
        if noun in _NAMED:
            return [project_of_name(name, self._projects) for name in ids]
        if noun == "token":
            return [project for name in ids for project in self._of_caller(name)]
        if noun == "join-token":
            # The time 0 will do, because only ids and projects are needed.
            tokens = JoinTokens(store.redis, store.keys).all(0)
            return [token["project"] for token in tokens if token["tokenId"] in ids]
        if noun == "project":
            return ids
        return [owner.project for owner in StoreOwners(store).owners(From(noun), ids)]

    def _of_caller(self, name: str) -> list[str]:
        """Return the project of a token or a person, unless they also have a role elsewhere."""
        if name.startswith("task:"):
            return list(self._owners("task", [name.removeprefix("task:")]))
        if person := person_id(name):
            sessions = SessionStore(self._store).newest(person)[:1]
            projects = list({grant.project for session in sessions for grant in grants_of(session)})
        else:
            projects = self._tokens.get(name, [])
        return projects if len(projects) == 1 else []

    @cached_property
    def _tokens(self) -> dict[str, list[str]]:
        return {record["name"]: record["projects"] for record in TokenStore(self._store).records()}

    def _existing(self, projects: Sequence[str]) -> tuple[str, ...]:
        """Return these projects without repetitions, and without removed ones and the default project."""
        return tuple(project for project in dict.fromkeys(projects) if project in self._projects)
