"""Which problem a silence names, and whether it can be silenced before it begins."""

from common.features.stage5.teams.projects import Ownership, project_of_name
from common.features.stage5.teams.scope import callers_project, scope
from common.features.stage5.teams.store import read_ownerships, read_projects
from common.store.tasks import TaskStore
from stage5_ops.access.secrets.store import SecretStore
from stage5_ops.automation.jobs.store import JobStore
from stage5_ops.base.problems import AGENT_KINDS, full_id, split_id
from stage5_ops.base.problems import ProblemKind as Kind
from stage5_ops.system.problems.servers_store import ExpectedServers

_OF_THE_SYSTEM = frozenset({
    Kind.NO_LEADER, Kind.CLOCK_JUMPED, Kind.MEMORY_FULL, Kind.STEPS_STUCK, Kind.ARCHIVE_FAILING, Kind.ARCHIVE_BEHIND,
    Kind.FILES_LOST, Kind.QUEUE_STALLED, Kind.OVERLOADED, Kind.STORE_UNSAFE,
    "server-down:ZooKeeper", "server-down:Kafka", "server-down:API",
    "redundancy-lost:ZooKeeper", "redundancy-lost:Kafka",
    "disk-full:server:store", "disk-full:server:archive", "disk-full:server:files", Kind.REDUNDANCY_LOST,
})  # fmt: skip
_OF_NAMES = frozenset({
    Kind.SCHEDULE_BROKEN, Kind.SCHEDULE_STUCK, Kind.FOLLOWER_STUCK, Kind.HOOK_FAILING, Kind.SECRET_UNUSABLE,
    Kind.RUN_LATE, Kind.CALENDAR_EXPIRES, Kind.RESULTS_WITHHELD, Kind.PARAMETER_EMPTY, Kind.DAY_SKIPPED,
})  # fmt: skip
_OF_EXISTING = (
    *AGENT_KINDS,
    Kind.SCHEDULE_BROKEN,
    Kind.SCHEDULE_STUCK,
    Kind.FOLLOWER_STUCK,
    Kind.HOOK_FAILING,
    Kind.SECRET_UNUSABLE,
)
KINDS_IN_ADVANCE = [kind for kind in Kind if kind in (*_OF_EXISTING, *_OF_THE_SYSTEM, Kind.SERVER_DOWN)]
"""The kinds that `can_begin` accepts with a fitting subject."""


def with_project(store: TaskStore, problem_id: str) -> str:
    """Add the project to an id without one: the owner of its subject, or else the caller's. Raises NeedsProject."""
    project, local_id = split_id(problem_id)
    if not project:
        users, projects = _users(store, local_id), scope()
        project = next((user for user in users if projects is None or user in projects), "") or callers_project()
    return full_id(project, local_id)


def _users(store: TaskStore, local_id: str) -> tuple[str, ...]:
    """Return the projects that can have a problem with this subject, its owner first."""
    kind, _, subject = local_id.partition(":")
    if kind in AGENT_KINDS:
        machine = read_ownerships(store.redis, store.keys).get(subject, Ownership())
        return machine.owner, *machine.guests
    return (project_of_name(subject, read_projects(store.redis, store.keys)),) if kind in _OF_NAMES else ()


def can_begin(store: TaskStore, problem_id: str) -> bool:
    """Return whether the id has a known kind and a subject that exists. A mistyped id would silence nothing."""
    project, local_id = split_id(problem_id)
    return (not project or project in _users(store, local_id)) and _exists(store, local_id)


def _exists(store: TaskStore, problem_id: str) -> bool:
    kind, _, subject = problem_id.partition(":")
    if problem_id in _OF_THE_SYSTEM:
        return True
    if kind in AGENT_KINDS:
        return subject in store.agents()
    if kind == Kind.REDUNDANCY_LOST:
        return any(server.name == subject and server.private_address for server in ExpectedServers(store).all())
    if kind in (Kind.SCHEDULE_BROKEN, Kind.SCHEDULE_STUCK):
        return subject in store.schedule_ids()
    if kind in (Kind.FOLLOWER_STUCK, Kind.HOOK_FAILING):
        return subject in JobStore(store).ids()
    return kind == Kind.SECRET_UNUSABLE and any(secret.name == subject for secret in SecretStore(store).all())
