"""The key file of `dts server`.

It has no fingerprint in the store, unlike the server's other keys: it changes while servers run, and its loss must not
stop them.
"""

from collections.abc import Sequence
from pathlib import Path

from common.domain.errors import BadSetting
from common.store.tasks import TaskStore
from stage5_ops.access.secrets.key_file import Key, add_keys, new_key, read_keys
from stage5_ops.access.secrets.store import KeyIds, SecretStore


def ensure_key_file(path: Path, store: TaskStore, *, alone: bool) -> None:
    """Create the file, unless another server has made the store's key. `alone`: no other server can use this store.

    Call it under the lock of the data directory. Raises Unavailable, and may be repeated.
    """
    secrets = SecretStore(store)
    unclaimed, missing = not secrets.key_ids().current, not path.exists()
    if missing and not (unclaimed or alone):
        return
    try:
        keys = add_keys(path, lambda found: [new_key(found)]) if missing else read_keys(path)
    except BadSetting:
        # Tasks without secrets must still run. The task-manager reports it when a secret is set or used.
        return
    if keys and unclaimed and not secrets.swap_key_ids(KeyIds(""), KeyIds(keys[-1].id)) and missing:
        # Another server was first.
        path.unlink()


def secrets_without_key(store: TaskStore, path: Path | None) -> list[str]:
    """Return the names of the secrets whose keys are not in this file, as after a restore. Raises Unavailable."""
    try:
        keys = read_keys(path) if path else []
    except BadSetting:
        keys = []
    return unreadable_secrets(store, keys)


def unreadable_secrets(store: TaskStore, keys: Sequence[Key]) -> list[str]:
    """Return the names of the secrets that none of these keys decrypts. Raises Unavailable."""
    ids = {key.id for key in keys}
    return [secret.name for secret in SecretStore(store).all() if secret.record.key not in ids]
