"""Which problems can be silenced before they begin. Internal."""

from common.store.tasks import TaskStore
from stage5_ops.access.secrets.store import SecretStore
from stage5_ops.automation.jobs.store import JobStore
from stage5_ops.base.problems import AGENT_KINDS
from stage5_ops.base.problems import ProblemKind as Kind
from stage5_ops.system.problems.servers_store import ExpectedServers

_OF_THE_SYSTEM = frozenset({
    Kind.NO_LEADER, Kind.CLOCK_JUMPED, Kind.MEMORY_FULL, Kind.STEPS_STUCK, Kind.ARCHIVE_FAILING, Kind.ARCHIVE_BEHIND,
    Kind.FILES_LOST, Kind.QUEUE_STALLED, "server-down:ZooKeeper", "server-down:Kafka", "server-down:API",
    "disk-full:server:store", "disk-full:server:archive", "disk-full:server:files", Kind.REDUNDANCY_LOST,
})  # fmt: skip


def can_begin(store: TaskStore, problem_id: str) -> bool:
    """Return whether the id has a known kind and a subject that exists. A mistyped id would silence nothing."""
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
