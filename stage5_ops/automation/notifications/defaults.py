"""DefaultReceivers: who gets the messages of a project that name no receiver. Internal."""

from collections.abc import Mapping, Sequence
from functools import cached_property

from common.features.notifications.receivers import Notify, secret_of
from common.features.stage5.teams.projects import DEFAULT_PROJECT
from common.features.stage5.teams.store import Project, read_projects
from common.store.tasks import TaskStore
from stage5_ops.access.secrets.store import SecretStore
from stage5_ops.automation.notifications.audience import parse_receivers


class DefaultReceivers:
    """Reads each project once, so create one for each round. Thread-safe; raises Unavailable."""

    def __init__(self, store: TaskStore, of_server: Sequence[Notify]) -> None:
        self._store, self.of_server = store, list(of_server)
        self._own: dict[str, list[Notify]] = {"": [], DEFAULT_PROJECT: []}

    @cached_property
    def projects(self) -> Mapping[str, Project]:
        return read_projects(self._store.redis, self._store.keys)

    def own(self, project: str) -> list[Notify]:
        """Return the receivers in a project's `notify`, without secrets that are missing or only for some agents."""
        if project not in self._own:
            receivers = parse_receivers(self.projects.get(project, Project(project)).notify)
            stored = SecretStore(self._store).read([name for one in receivers if (name := secret_of(one.url))])
            usable = {"", *(name for name, secret in stored.items() if not secret.record.labels)}
            # All threads must get the same objects, because the planner recognizes a default by its identity.
            self._own.setdefault(project, [receiver for receiver in receivers if secret_of(receiver.url) in usable])
        return self._own[project]

    def of(self, project: str) -> list[Notify]:
        """Return the project's own receivers; without any, those of DTS_NOTIFY_URL."""
        return self.own(project) or self.of_server
