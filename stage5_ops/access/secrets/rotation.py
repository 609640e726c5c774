"""Rotates the key of the secrets while the system runs.

1. A new key is added to the key file, and noted in the store as `next`.
2. When every running task-manager has it, and in a cluster two members, it becomes `current`: new values use it.
3. Each secret is encrypted again, and `next` is cleared.

No key is ever removed, so every secret can be read after each step. The next call goes on where one was interrupted.
"""

from collections.abc import Sequence
from typing import Literal

from common.domain.errors import BadSetting
from common.domain.status import Answer
from common.store.tasks import TaskStore
from stage5_ops.access.secrets.documents import RotationState
from stage5_ops.access.secrets.key_file import Key, add_keys, new_key
from stage5_ops.access.secrets.keyring import keyring_of
from stage5_ops.access.secrets.store import KeyIds, SecretError, SecretStore
from stage5_ops.access.secrets.vault import Vault

BATCH = 200
"""How many secrets one call encrypts again, so that it ends soon."""


class Rotation:
    """Several may run at once. Raises SecretError, Unavailable and Unanswered."""

    def __init__(self, store: TaskStore) -> None:
        self._keyring, self._secrets, self._vault = keyring_of(store), SecretStore(store), Vault(store)

    def advance(self, key: str = "") -> RotationState:
        """Begin or continue a rotation, and return its state. With the id of a `key`, none is begun."""
        while True:
            current, ids, managers = self._keyring.current(), self._secrets.key_ids(), self._keyring.managers()
            holders = sorted(name for name, held in managers.items() if (ids.next or ids.current) in held)
            if ids.current != current.id:
                continue
            if key and not ids.next:
                return self._encrypt_again(current, ids, holders)
            if not ids.next or not holders:
                chosen = self._next_key(current)
                # First, or another task-manager would take the key for lost, and make one more.
                self._keyring.report()
                self._secrets.swap_key_ids(ids, KeyIds(ids.current, chosen.id))
            elif ids.next == ids.current:
                return self._encrypt_again(current, ids, holders)
            elif lacking := self._keyring.awaited(ids.next):
                return _state("waiting", ids.next, holders, lacking=lacking)
            else:
                self._secrets.swap_key_ids(ids, KeyIds(ids.next, ids.next))

    def _next_key(self, current: Key) -> Key:
        """Return the newest key in the file; a new one, unless somebody has added one already."""
        keys, path = self._keyring.keys(), self._keyring.path
        if max(keys.values()) != current or path is None:
            return max(keys.values())
        try:
            return add_keys(path, lambda found: [new_key(found)] if found[-1:] == [current] else [])[-1]
        except BadSetting as error:
            raise SecretError(
                f"{error}. Add a key to a copy with `dts secret new-key FILE`, give that file to all task-managers, "
                "and run this again"
            ) from None

    def _encrypt_again(self, key: Key, ids: KeyIds, holders: Sequence[str]) -> RotationState:
        unreadable, done, left = [], 0, 0
        for secret in self._secrets.all():
            if secret.record.key == key.id:
                continue
            try:
                value = self._vault.decrypt(secret)
            except SecretError:
                unreadable.append(secret.name)
                continue
            sealed = {"key": key.id, "sealed": key.seal(secret.name, secret.record.version, value)}
            if done < BATCH and self._secrets.swap(secret, secret.record.model_copy(update=sealed)) is Answer.OK:
                done += 1
            else:
                left += 1
        if not left and ids.next:
            self._secrets.swap_key_ids(ids, KeyIds(key.id))
        away = self._keyring.members_without(key.id)
        return _state("encrypting" if left else "done", key.id, holders, lacking=away, unreadable=unreadable)


def _state(
    state: Literal["waiting", "encrypting", "done"],
    key: str,
    holders: Sequence[str],
    *,
    lacking: Sequence[str] = (),
    unreadable: Sequence[str] = (),
) -> RotationState:
    return {"state": state, "key": key, "have": list(holders), "lack": list(lacking), "unreadable": list(unreadable)}
