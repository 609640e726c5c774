"""Checks all keys except the tasks' hashes: whether they belong to something, and their types."""

from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence

from redis import Redis

from common.redis_client.connect import redis_errors
from common.store.keys import Keys
from dts_tools.doctor.keyspace import Key, KeyKind, KeySpace
from dts_tools.doctor.orphans import OrphanCheck
from dts_tools.doctor.rules import FOREIGN, KINDS, Finding, Findings

EXAMPLES = 5
"""How many foreign keys to list."""
_TYPES = {
    KeyKind.LEASE: "hash",
    KeyKind.HOLDING: "zset",
    KeyKind.MOVING: "list",
    KeyKind.HELD: "hash",
    KeyKind.MEMBERS: "zset",
    KeyKind.INFOS: "hash",
    KeyKind.ELECTION: "hash",
    KeyKind.HINTS: "list",
    KeyKind.SCHEDULE: "hash",
    KeyKind.SCHEDULE_HISTORY: "list",
    KeyKind.WORKFLOW: "hash",
}


class KeyCheck:
    """Checks keys in batches, and collects `agents` and `consumers`. Raises Unavailable."""

    def __init__(self, redis: Redis, keys: Keys, tally: Findings) -> None:
        self._redis, self._tally = redis, tally
        self._orphan_check = OrphanCheck(redis, keys)
        self._space = KeySpace(keys)
        self._foreign: list[str] = []
        self._foreign_count = 0
        self.agents: set[str] = set()
        self.consumers: set[str] = set()

    def check(self, keys: Iterable[Key]) -> None:
        """Check these keys, and record what is wrong."""
        by_kind: dict[KeyKind, list[Key]] = defaultdict(list)
        for key in keys:
            by_kind[key.kind].append(key)
        self._twice(self._orphan_check.leftovers, by_kind[KeyKind.HISTORY] + by_kind[KeyKind.LOG])
        self._twice(self._orphan_check.tasks_of, by_kind[KeyKind.REQUEST])
        self._meet([key for kind in (*_TYPES, KeyKind.PLUGIN) for key in by_kind[kind]])
        self._foreign_count += len(by_kind[KeyKind.FOREIGN])
        self._foreign += [key.name for key in by_kind[KeyKind.FOREIGN][: EXAMPLES - len(self._foreign)]]

    def wrong_types(self, expected: Mapping[str, str]) -> dict[str, str]:
        """Record which of these keys have the wrong type. Returns them with the right one."""
        with redis_errors(), self._redis.pipeline(transaction=False) as pipe:
            for key in expected:
                pipe.type(key)
            types = dict(zip(expected, pipe.execute(), strict=True))
        wrong = {key: kind for key, kind in expected.items() if types[key] not in (kind, "none")}
        for key, kind in wrong.items():
            self._tally.add(Finding(KINDS, key, f"holds a {types[key]}, not a {kind}"))
        return wrong

    def note_foreign(self, space: KeySpace) -> None:
        """Record how many keys do not belong to dts, after all were checked."""
        if self._foreign_count:
            some = ", ".join(self._foreign) + (", …" if self._foreign_count > len(self._foreign) else "")
            self._tally.add(Finding(FOREIGN, space.pattern, f"{self._foreign_count} foreign keys: {some}"))

    def _twice(self, look: Callable[[Sequence[Key]], Iterable[Finding]], keys: Sequence[Key]) -> None:
        suspects = {finding.subject for finding in look(keys)}
        for finding in look([key for key in keys if key.name in suspects]):
            self._tally.add(finding)

    def _meet(self, keys: Sequence[Key]) -> None:
        wrong = self.wrong_types({key.name: _TYPES.get(key.kind) or self._space.plugin_type(key.name) for key in keys})
        met = {KeyKind.LEASE: self.agents, KeyKind.MOVING: self.consumers, KeyKind.HELD: self.consumers}
        for key in keys:
            if key.name not in wrong and key.kind in met:
                met[key.kind].add(key.of)
