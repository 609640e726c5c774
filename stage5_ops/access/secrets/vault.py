"""Vault: stores and decrypts the values of secrets, in a task-manager."""

from collections.abc import Iterable, Mapping, Sequence

from common.domain.status import Answer
from common.features.audit.entry import AuditEntry
from common.features.stage5.secret_values import SecretValues
from common.features.stage5.teams.projects import DEFAULT_PROJECT, OF_PROJECT
from common.store.tasks import TaskStore
from common.text.phrases import phrase
from stage5_ops.access.secrets.checks import why_refused
from stage5_ops.access.secrets.keyring import HELP, keyring_of
from stage5_ops.access.secrets.models import SecretChange
from stage5_ops.access.secrets.store import MAX_SECRETS, Record, Secret, SecretError, SecretStore

USED = "secret.use"


class Vault:
    """Thread-safe; raises SecretError, Unavailable and Unanswered."""

    def __init__(self, store: TaskStore) -> None:
        self._store, self._secrets = store, SecretStore(store)

    def put(self, name: str, change: SecretChange, by: str) -> tuple[Record, bool] | None:
        """Create or change a secret. Returns it, and whether it is new; None if a new one would have no value."""
        while True:
            before = self._secrets.read([name]).get(name) or Secret(name, Record())
            if change.value is None and not before.text:
                return None
            fields = change.access() | {"updated_at": self._secrets.stamp(), "updated_by": by}
            if change.value is not None:
                key, version = keyring_of(self._store).current(), before.record.version + 1
                fields |= {"version": version, "key": key.id, "sealed": key.seal(name, version, change.value)}
            after = before.record.model_copy(update=fields)
            answer = self._secrets.swap(before, after)
            if answer is Answer.FULL:
                raise SecretError(phrase("secret.full", "there are {} secrets already; remove some", MAX_SECRETS))
            if answer is Answer.OK:
                return after, not before.text

    def reveal(
        self,
        names: Iterable[str],
        job: str = "",
        agent: str = "",
        labels: Mapping[str, str] | None = None,
        *,
        project: str = DEFAULT_PROJECT,
    ) -> SecretValues:
        """Return the values, if this job of this project may use all of them on an agent with these labels.

        '' for `job` means a task that is not a run of a job. Without `agent` the values are for the task-manager
        itself, which has no labels.
        """
        names = list(names)
        found = self._secrets.read_for(project, names)
        if job == OF_PROJECT:
            if missing := [name for name in names if name not in found]:
                raise SecretError(
                    f"there is no secret {missing[0]}; an admin can create it: dts secret set {missing[0]}"
                )
        elif why := why_refused(names, found, job):
            raise SecretError(why)
        for secret in found.values():
            wanted = secret.record.labels
            if not wanted.items() <= (labels or {}).items():
                listed = ", ".join(f"{name}={value}" for name, value in wanted.items())
                english = "the secret {} is only for agents with {}, so {} may not have it"
                raise SecretError(phrase("secret.not-this-agent", english, secret.name, listed, agent or "the server"))
        return SecretValues({name: self.decrypt(secret) for name, secret in found.items()})

    def record(self, uses: Sequence[tuple[Sequence[str], SecretValues]], by: str) -> None:
        """Audit that values are about to leave, each with the ids of what gets them. If this fails, none may leave."""
        self._store.audit([AuditEntry(USED, [*ids, *values], by) for ids, values in uses])
        self._secrets.note_use(name for _, values in uses for name in values)

    def receivers(self, names: Sequence[str], job: str, *, by: str, project: str = DEFAULT_PROJECT) -> SecretValues:
        """Like `reveal`, for a notification about this job. The use is audited."""
        values = self.reveal(names, job, project=project)
        self.record([(["notify", *([] if job in ("", OF_PROJECT) else [job])], values)], by)
        return values

    def decrypt(self, secret: Secret) -> str:
        """Return the value, without checking who may use it."""
        record, again = secret.record, f"dts secret set {secret.name}"
        try:
            keyring = keyring_of(self._store)
            keyring.obtain(record.key)
            key = keyring.keys().get(record.key)
        except SecretError as error:
            raise SecretError(f"the secret {secret.name} can't be decrypted: {error}") from None
        if key is None and record.key:
            raise SecretError(
                f"the secret {secret.name} can't be decrypted: its key {record.key} is not in the key file of the "
                f"task-manager {keyring.manager}. Put the key back, or set the value again: {again}. {HELP}"
            )
        value = key.open(secret.name, record.version, record.sealed) if key else None
        if value is None:
            raise SecretError(f"the secret {secret.name} was changed by another program. Set it again: {again}")
        return value
