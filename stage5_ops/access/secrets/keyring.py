"""Keyring: the keys of one task-manager, and which of them the store uses."""

import logging
from contextlib import suppress
from pathlib import Path
from typing import Protocol

from common.domain.errors import BadSetting, DtsError, Unavailable
from common.process.service import Service
from common.rpc.server import Methods
from common.store.tasks import TaskStore
from common.text.phrases import phrase
from stage5_ops.access.secrets.key_file import Key, add_keys, read_keys
from stage5_ops.access.secrets.store import KeyIds, SecretError, SecretStore

log = logging.getLogger("dts.secrets")

READ_EVERY, REPORT_EVERY, REPORT_LASTS = 1.0, 10, 25.0
"""Seconds between two reads of the file, reads between two equal reports, and seconds for which a report counts."""
COPIES = 2
"""How many members of a cluster must have a key before it is used."""
HELP = "`dts docs secrets` says what to do"


class Members(Protocol):
    """The servers of a cluster, by the names of their task-managers. Calls block, and raise DtsError."""

    def names(self) -> set[str]:
        """Return all of them, also this one and those that are away."""

    def fetch(self, member: str, key_id: str) -> list[Key]:
        """Return the key with this id, if the member has it."""

    def is_away(self, member: str) -> bool:
        """Return whether a call to the member gets no answer."""

    def methods(self) -> Methods:
        """Return the RPC methods that answer the other members."""


class Keyring(Service):
    """Reads the file at each use, so a change needs no restart. As a service it reports its keys. Thread-safe."""

    name = "keyring"

    def __init__(self, store: TaskStore, path: Path | None, manager: str, members: Members | None = None) -> None:
        self._secrets, self.path, self.manager = SecretStore(store), path, manager
        self._reported: tuple[list[str], int] = ([], REPORT_EVERY)
        self._warned = ""
        self._members = members
        self._unused: set[str] = set()
        """The keys that only others had when it last looked at all secrets."""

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

        If no task-manager has the store's key, it is lost, and the newest one in the file replaces it. Secrets that
        were encrypted with the lost key stay as they are, so they work again if it is found.
        """
        while True:
            ids = self._secrets.key_ids()
            self.obtain(ids.current)
            keys = self.keys()
            if ids.current in keys:
                return keys[ids.current]
            if holders := sorted(self._holders(ids.current)):
                english = "the task-manager {} lacks the key {} for secrets; copy the key file from {}. " + HELP
                raise SecretError(phrase("secret.copy-key", english, self.manager, ids.current, holders[0]))
            newest = max(keys.values())
            if self._members and (lacking := self.awaited(newest.id)):
                self._secrets.swap_key_ids(ids, KeyIds(ids.current, newest.id))
                raise Unavailable(f"the key {newest.id} for secrets has not reached {lacking[0]} yet; try again")
            if self._secrets.swap_key_ids(ids, KeyIds(newest.id)) and ids.current:
                log.warning("no task-manager has the key %s for secrets; new values use %s", ids.current, newest.id)

    def obtain(self, key_id: str) -> None:
        """In a cluster, fetch this key if the file lacks it. Raises Unavailable if that may succeed later."""
        if not (self._members and self.path and key_id) or key_id in self.ids():
            return
        members, why = self._members.names(), ""
        if key_id in self._secrets.key_ids() and (away := sorted(members - self.managers().keys())):
            why = f"start {', '.join(away)}, or run `dts server forget` for a server that is gone for good"
        for member in sorted(members & self._holders(key_id)):
            try:
                if found := self._members.fetch(member, key_id):
                    add_keys(self.path, set(found).difference)
                    log.info("fetched the key %s for secrets from %s", key_id, member)
                    return
            except DtsError as error:
                why = str(error)
        if why:
            raise Unavailable(f"{self.manager} waits for the key {key_id} for secrets: {why}")

    def awaited(self, key_id: str) -> list[str]:
        """Return the task-managers that must get a key before it is used: all that run, and a second member."""
        holders = self._holders(key_id)
        lacking = self.managers().keys() - holders
        if not self._members:
            return sorted(lacking)
        members = self._members.names()
        if len(members & holders) < COPIES:
            return sorted(lacking | (members - holders))
        # The report of a machine that has just failed still counts.
        return sorted(name for name in lacking if not (name in members and self._members.is_away(name)))

    def members_without(self, key_id: str) -> list[str]:
        """Return the members of the cluster that do not report this key."""
        return sorted(self._members.names() - self._holders(key_id)) if self._members else []

    def managers(self) -> dict[str, frozenset[str]]:
        """Return the ids of the keys of each running task-manager."""
        return self._secrets.managers() | {self.manager: frozenset(self.ids())}

    def report(self) -> None:
        """Let the other task-managers know its keys at once."""
        self._secrets.report_keys(self.manager, self.ids(), REPORT_LASTS)

    def step(self) -> float:
        try:
            if self._members:
                self._catch_up()
        finally:
            self._report_if_due()
        return READ_EVERY

    def _catch_up(self) -> None:
        """Fetch only keys that the store uses, so that an old key stays removed."""
        offered = {key_id for held in self.managers().values() for key_id in held} - set(self.ids())
        used = set(self._secrets.key_ids())
        if offered - used - self._unused:
            used |= {secret.record.key for secret in self._secrets.all()}
        for key_id in offered & used:
            self.obtain(key_id)
        self._unused = offered - used

    def _holders(self, key_id: str) -> set[str]:
        return {name for name, held in self.managers().items() if key_id in held}

    def _report_if_due(self) -> None:
        ids, (before, reads) = self.ids(), self._reported
        if ids == before and reads < REPORT_EVERY:
            self._reported = before, reads + 1
            return
        self.report()
        self._reported = ids, 1
        current = self._secrets.key_ids().current
        lacking = "" if current in ids else current
        if lacking and lacking != self._warned:
            fate = "can't start" if self._members else "fail"
            where = self.path or "DTS_SECRET_KEYS, which is not set"
            log.warning("tasks with secrets %s here, because the key %s is not in %s; %s", fate, lacking, where, HELP)
        self._warned = lacking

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
