"""BundleIndex: which bundles are stored. It is in Redis, so admission works while the archive is down."""

import re
import secrets
from collections.abc import Collection, Sequence
from typing import NamedTuple, Self

from common.domain.status import Answer
from common.features.stage5.teams.projects import DEFAULT_PROJECT
from common.redis_client.connect import redis_errors
from common.store.scripts import Scripts
from common.store.tasks import TaskStore
from stage5_ops.history.archive.objects.names import BUNDLES
from stage5_ops.history.bundles.keys import KEYS

_NAME = re.compile(BUNDLES + r"([0-9a-f]{64})-([0-9a-f]{64})-(\d+)-[0-9a-f]+")


class BundleObject(NamedTuple):
    """The object with a packed bundle. Its name contains the other fields."""

    name: str
    bundle_id: str
    sha256: str
    size: int

    @classmethod
    def new(cls, bundle_id: str, sha256: str, size: int) -> Self:
        """No name is used twice, so a late deletion can't hit a bundle that was uploaded again."""
        name = f"{BUNDLES}{bundle_id.removeprefix('sha256:')}-{sha256}-{size}-{secrets.token_hex(8)}"
        return cls(name, bundle_id, sha256, size)

    @classmethod
    def named(cls, name: str) -> Self | None:
        """Return None for the name of any other object."""
        found = _NAME.fullmatch(name)
        return cls(name, f"sha256:{found[1]}", found[2], int(found[3])) if found else None


class BundleIndex:
    """Thread-safe; raises Unavailable. Times are those of the store, in ms."""

    def __init__(self, store: TaskStore) -> None:
        self._redis, self._scripts = store.redis, Scripts(store.redis, store.keys, f"{__package__}.scripts")
        self._keys = [store.keys.namespace + name for name in KEYS]
        self._stored, self._used, self._trash, self._lost, self._owners, self._searched, self._timed = self._keys

    def get(self, bundle_id: str) -> BundleObject | None:
        with redis_errors():
            return BundleObject.named(str(self._redis.hget(self._stored, bundle_id)))

    def names(self) -> set[str]:
        """Return the names of the objects of all bundles."""
        with redis_errors():
            return {str(name) for _, name in self._redis.hscan_iter(self._stored, count=1000)}

    def add(self, stored: BundleObject, *, only_found: bool = False) -> None:
        """Record an object after it was written; see add.lua."""
        self._scripts.call("add", "", self._keys, [stored.bundle_id, stored.name, int(only_found)])

    def reads_time(self, bundle_id: str) -> bool:
        """Return whether a file of a bundle names TASK_SCHEDULED_AT. That is False until it has been searched."""
        with redis_errors():
            return bool(self._redis.sismember(self._timed, bundle_id))

    def note_reads_time(self, bundle_id: str) -> None:
        with redis_errors():
            self._redis.sadd(self._timed, bundle_id)

    def note_searched(self, bundle_id: str) -> None:
        with redis_errors():
            self._redis.sadd(self._searched, bundle_id)

    def unsearched(self) -> list[str]:
        """Return the ids of the bundles that have yet to be searched for TASK_SCHEDULED_AT."""
        with redis_errors():
            stored = {str(bundle_id) for bundle_id, _ in self._redis.hscan_iter(self._stored, count=1000)}
            return sorted(stored.difference(self._redis.sscan_iter(self._searched, count=1000) if stored else ()))

    def renew(self, bundle_ids: Collection[str]) -> list[str]:
        """Keep these bundles for another grace time. Returns those that are not stored."""
        return self.claim(bundle_ids, "")

    def replace(
        self, task_ids: Sequence[str], created_at: str, bundle_id: str, by: str, *, admin: bool
    ) -> dict[str, Answer]:
        """Give a bundle to tasks that were created together. Returns the answers of replace.lua by their ids."""
        answers = self._scripts.call("replace", by, [], [bundle_id, created_at, int(admin), *task_ids])
        return dict(zip(task_ids, map(Answer, answers), strict=True))

    def claim(self, bundle_ids: Collection[str], owner: str, only_of: Collection[str] = ()) -> list[str]:
        """Like `renew`, and add an owner. With `only_of`, a bundle without one of those owners counts as not stored."""
        args = [owner, " ".join(only_of), *sorted(bundle_ids)]
        return list(self._scripts.call("renew", "", self._keys, args)) if bundle_ids else []

    def owners(self, bundle_id: str) -> list[str]:
        """Return the owners of a bundle; see ownership.py."""
        with redis_errors():
            owners = self._redis.hget(self._owners, bundle_id)
        return [DEFAULT_PROJECT] if owners is None else str(owners).split()

    def disown(self, project: str) -> None:
        """Take all bundles from a project."""
        with redis_errors():
            for bundle_id, owners in self._redis.hscan_iter(self._owners, count=1000):
                if project in owners:
                    self._scripts.call("disown", "", self._keys, [bundle_id, project])

    def unused_since(self, time: int) -> set[str]:
        with redis_errors():
            return set(map(str, self._redis.zrangebyscore(self._used, "-inf", time)))

    def discard(self, bundle_id: str, unused_since: int) -> None:
        """Move a bundle to the trash, unless it was renewed after that time."""
        self._scripts.call("discard", "", self._keys, [bundle_id, unused_since])

    def trash(self, since: int) -> set[str]:
        """Return the names of the objects that have been in the trash since that time."""
        with redis_errors():
            return set(map(str, self._redis.zrangebyscore(self._trash, "-inf", since)))

    def note_deleted(self, name: str) -> None:
        with redis_errors():
            self._redis.zrem(self._trash, name)

    def lost(self) -> set[str]:
        """Return the names of the objects that were missed."""
        with redis_errors():
            return set(map(str, self._redis.smembers(self._lost)))

    def lost_bundles(self) -> set[str]:
        """Return the ids of the bundles whose present object was missed."""
        missed = filter(None, map(BundleObject.named, self.lost()))
        return {stored.bundle_id for stored in missed if self.get(stored.bundle_id) == stored}

    def note_lost(self, name: str, *, lost: bool = True) -> None:
        with redis_errors():
            (self._redis.sadd if lost else self._redis.srem)(self._lost, name)
