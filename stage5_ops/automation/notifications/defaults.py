"""DefaultReceivers: the receivers of a project's runs that name none, and the addresses of all."""

from collections.abc import Mapping, Sequence
from functools import cached_property

from common.features.notifications.receivers import Notify, secret_of
from common.features.stage5.teams.projects import DEFAULT_PROJECT
from common.features.stage5.teams.store import Project, read_projects
from common.store.tasks import TaskStore
from stage5_ops.access.secrets.checks import why_refused
from stage5_ops.access.secrets.store import Secret, SecretStore
from stage5_ops.automation.notifications.audience import parse_receivers
from stage5_ops.automation.notifications.record import Address
from stage5_ops.automation.notifications.streaks import digest
from stage5_ops.base.settings.chat import CHAT


class DefaultReceivers:
    """Reads each project and secret once, so create one for each round. Thread-safe; raises Unavailable."""

    def __init__(self, store: TaskStore, of_server: Sequence[Notify]) -> None:
        self._store, self.of_server = store, list(of_server)
        self._own: dict[str, list[Notify]] = {"": [], DEFAULT_PROJECT: []}
        self._secrets: dict[str, Mapping[str, Secret]] = {}

    @cached_property
    def projects(self) -> Mapping[str, Project]:
        return read_projects(self._store.redis, self._store.keys)

    def own(self, project: str) -> list[Notify]:
        """Return the receivers in a project's `notify`, without secrets that are missing or only for some agents."""
        if project not in self._own:
            receivers = parse_receivers(self.projects.get(project, Project(project)).notify)
            stored = SecretStore(self._store).read(
                [name for receiver in receivers if (name := secret_of(receiver.url))]
            )
            usable = {"", *(name for name, secret in stored.items() if not secret.record.labels)}
            # All threads must get the same objects, because the planner recognizes a default by its identity.
            self._own.setdefault(project, [receiver for receiver in receivers if secret_of(receiver.url) in usable])
        return self._own[project]

    def of(self, project: str) -> list[Notify]:
        """Return the project's own receivers; without any, those of the server."""
        return self.own(project) or self.of_server

    def address_of(self, receiver: Notify) -> Address:
        """Identify any receiver. No secret is decrypted, so setting one again counts as a change."""
        sealed = [secret.record.sealed for secret in self._secret_of(receiver).values()]
        positions = (str(number) for number, default in enumerate(self.of_server) if default is receiver)
        return Address(digest(ascii([receiver.url, receiver.headers, sealed])), digest(next(positions, receiver.url)))

    def may_use(self, receiver: Notify, job_id: str, project: str) -> bool:
        """Return whether a message about this job alone could be sent to the receiver."""
        name = secret_of(receiver.url)
        if not name or receiver is CHAT or any(receiver is own for own in self.own(project)):
            return True
        return not why_refused([name], self._secret_of(receiver), job_id)

    def _secret_of(self, receiver: Notify) -> Mapping[str, Secret]:
        name = secret_of(receiver.url)
        if name and name not in self._secrets:
            self._secrets[name] = SecretStore(self._store).read([name])
        return self._secrets.get(name, {})
