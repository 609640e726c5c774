"""KeptSecrets: the secrets of the default receivers, in memory, for the time in which the store is down."""

from collections.abc import Mapping, Sequence

from common.store.tasks import TaskStore
from stage5_ops.access.secrets.store import SecretError, SecretStore
from stage5_ops.access.secrets.vault import Vault


class KeptSecrets:
    """Decrypts each version of a secret once, so the audit log gets one entry for it."""

    def __init__(self, store: TaskStore, names: Sequence[str], by: str, job: str = "") -> None:
        """`job` decides which secrets may be used; see Vault.reveal."""
        self._job = job
        self._secrets, self._vault, self._names, self._by = SecretStore(store), Vault(store), names, by
        self._versions: dict[str, str] = {}
        self._values: dict[str, str] = {}
        self._errors = {name: f"the secret {name} can't be read while the store is down" for name in names}

    def refresh(self) -> None:
        """Read the secrets that have changed, and forget those that may no longer be used. Raises Unavailable."""
        stored = self._secrets.read(self._names)
        for name in self._names:
            version = stored[name].text if name in stored else ""
            if name in self._values and version == self._versions[name]:
                continue
            try:
                self._values[name] = self._vault.receivers([name], self._job, by=self._by)[name]
                self._versions[name] = version
            except SecretError as error:
                self._values.pop(name, None)
                self._errors[name] = str(error)

    def reveal(self, names: Sequence[str], _job: str) -> Mapping[str, str]:
        """Return the values without using the store. Raises SecretError."""
        for name in names:
            if name not in self._values:
                raise SecretError(self._errors[name])
        return {name: self._values[name] for name in names}
