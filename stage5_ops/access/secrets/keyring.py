"""Keyring: the keys of one task-manager, and which of them the store uses. Internal."""

import logging
from contextlib import suppress
from pathlib import Path

from common.domain.errors import BadSetting, Unavailable
from common.domain.phrases import phrase
from common.process.service import Service
from common.store.tasks import TaskStore
from stage5_ops.access.secrets.key_file import Key, read_keys
from stage5_ops.access.secrets.store import KeyIds, SecretError, SecretStore

log = logging.getLogger("dts.secrets")

READ_EVERY, REPORT_EVERY, REPORT_LASTS = 1.0, 10, 25.0
"""Seconds between two reads of the file, reads between two equal reports, and seconds for which a report counts."""
HELP = "`dts docs secrets` says what to do"


class Keyring(Service):
    """Reads the file at each use, so a change needs no restart. As a service it reports its keys. Thread-safe."""

    name = "keyring"

    def __init__(self, store: TaskStore, path: Path | None, manager: str) -> None:
        self._secrets, self.path, self.manager = SecretStore(store), path, manager
        self._reported: tuple[list[str], int] = ([], REPORT_EVERY)
        self._warned = ""

    def keys(self) -> dict[str, Key]:
        """Return the keys by their ids, oldest first. Raises SecretError if there is none."""
        if self.path is None:
            english = (
                "the task-manager {} has no key file for secrets. Make one with `dts secret new-key FILE`, and start "
                "all task-managers with DTS_SECRET_KEYS=FILE"
            )
            raise SecretError(phrase("secret.no-key-file", english, self.manager))
        try:
            keys, why = read_keys(self.path), f"the key file {self.path} is empty"
        except BadSetting as error:
            keys, why = [], str(error)
        if not keys:
            english = "the task-manager {} has no keys for secrets: {}. " + HELP
            raise SecretError(phrase("secret.no-keys", english, self.manager, why))
        return {key.id: key for key in keys}

    def ids(self) -> list[str]:
        """Return the ids of its keys, oldest first."""
        try:
            return list(self.keys())
        except SecretError:
            return []

    def current(self) -> Key:
        """Return the key for new values. Raises SecretError.

        If no task-manager has the store's key, it is lost, and the newest one in the file takes its place. Secrets that
        were encrypted with the lost key stay as they are, so they work again if it is found.
        """
        while True:
            keys, ids = self.keys(), self._secrets.key_ids()
            if ids.current in keys:
                return keys[ids.current]
            if holders := sorted(name for name, held in self.managers().items() if ids.current in held):
                english = "the task-manager {} lacks the key {} for secrets; copy the key file from {}. " + HELP
                raise SecretError(phrase("secret.copy-key", english, self.manager, ids.current, holders[0]))
            newest = max(keys.values())
            if self._secrets.swap_key_ids(ids, KeyIds(newest.id)) and ids.current:
                log.warning("no task-manager has the key %s for secrets; new values use %s", ids.current, newest.id)

    def managers(self) -> dict[str, frozenset[str]]:
        """Return the ids of the keys of each running task-manager."""
        return self._secrets.managers() | {self.manager: frozenset(self.ids())}

    def report(self) -> None:
        """Let the other task-managers know its keys at once."""
        self._secrets.report_keys(self.manager, self.ids(), REPORT_LASTS)

    def step(self) -> float:
        ids, (before, reads) = self.ids(), self._reported
        if ids == before and reads < REPORT_EVERY:
            self._reported = before, reads + 1
            return READ_EVERY
        self.report()
        self._reported = ids, 1
        current = self._secrets.key_ids().current
        lacking = "" if current in ids else current
        if lacking and lacking != self._warned:
            where = self.path or "DTS_SECRET_KEYS, which is not set"
            log.warning("tasks with secrets fail here, because the key %s is not in %s; %s", lacking, where, HELP)
        self._warned = lacking
        return READ_EVERY

    def close(self) -> None:
        # Otherwise the report expires.
        with suppress(Unavailable):
            self._secrets.forget_manager(self.manager)


def keyring_of(store: TaskStore) -> Keyring:
    """Return the keyring of the task-manager that has this store. Raises SecretError in other processes."""
    keyring = getattr(store.secret_gate, "keyring", None)
    if not isinstance(keyring, Keyring):
        raise SecretError(phrase("secret.stage-5", "secrets need a task-manager of stage 5, like that of `dts server`"))
    return keyring
