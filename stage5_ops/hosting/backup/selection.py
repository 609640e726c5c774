"""Which Redis keys a backup contains."""

from common.store.keys import Keys
from dts_tools.doctor.keyspace import KeyKind, KeySpace
from stage5_ops.access.login.keys import LoginKeys
from stage5_ops.access.tokens.keys import TokenKeys
from stage5_ops.history.archive.keys import ArchiveKeys
from stage5_ops.migrations.catalog import MIGRATIONS
from stage5_ops.migrations.store import epoch_and_features

_OF_PROCESSES = (KeyKind.LEASE, KeyKind.MEMBERS, KeyKind.INFOS, KeyKind.ELECTION)
_OF_DIRECTORIES = (
    "server:brokers",
    "server:keys",
    "server:names",
    "problems:servers",
    "problems:forgotten",
    "settings:processes",
    "join:server",
    "secrets:key",
    "secrets:managers",
)
"""They describe the data directories of `dts server` and their secret keys. A restored system may have new ones."""


class KeySelection:
    """Sorts the keys of a server by their names."""

    def __init__(self, keys: Keys) -> None:
        self._space = KeySpace(keys)
        self.pattern = self._space.pattern
        self._logins = (LoginKeys(keys).prefix, TokenKeys(keys).links)
        self._of_earlier_formats = {keys.namespace + name for step in MIGRATIONS for name in step.removed_keys}
        self._transient = {
            keys.migration_lock,
            *(keys.namespace + name for name in epoch_and_features.KEYS),
            *(keys.epoch, keys.announced_features, keys.heartbeats, keys.restore_hold, keys.clock),
            *(
                keys.pending_wakeup,
                keys.needs_wakeup,
                keys.schedules_wakeup,
                keys.retry_reserved,
                ArchiveKeys(keys).lock,
            ),
            *(keys.reader_lock(keys.status_queue), keys.reader_lock(keys.logs_queue)),
            *(keys.namespace + name for name in _OF_DIRECTORIES),
        }

    def is_ours(self, name: str) -> bool:
        """Return whether a key belongs to dts, in this namespace."""
        return self._space.read(name).kind is not KeyKind.FOREIGN or name in self._of_earlier_formats

    def is_data(self, name: str) -> bool:
        """Return whether a key of dts still means something when all processes of its system are gone."""
        kind = self._space.read(name).kind
        if kind is KeyKind.INBOX:
            # Control messages are for the boots of the old system, and the leader repeats those that are needed.
            return name.endswith(":dead")
        if name.startswith(self._logins):
            # A restore would bring back sessions that were ended after the backup, and links that were used.
            return False
        return kind not in _OF_PROCESSES and name not in self._transient

    def is_sign_of_life(self, name: str) -> bool:
        """Return whether a key is the lease of an agent, and so expires soon after its process has ended."""
        return self._space.read(name).kind is KeyKind.LEASE
