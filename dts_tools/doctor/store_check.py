"""Checks all data in the store, and each finding a second time."""

import threading
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from math import ceil

from redis import Redis

from common.clock import Clock
from common.domain.batches import batches
from common.features.upgrades.versions import PROJECTS
from common.redis_client.connect import redis_errors
from common.store import SCRIPT_BATCH_SIZE as PROMOTED_AT_ONCE
from common.store.tasks import TaskStore
from dts_tools.doctor.agent_lists import AgentListCheck
from dts_tools.doctor.counts import count_findings
from dts_tools.doctor.keys_check import KeyCheck
from dts_tools.doctor.keyspace import KeyKind, KeySpace
from dts_tools.doctor.limits import LimitCheck
from dts_tools.doctor.rules import AGENTS, OVERDUE, Finding, Findings
from dts_tools.doctor.scanning import scan_keys, scan_members
from dts_tools.doctor.stalled_work import GRACE, StalledWorkCheck
from dts_tools.doctor.tasks import BATCH, TaskCheck

SAMPLE = 5000
"""About how many tasks to read with their histories, unless all are wanted."""
BY = "doctor"


@dataclass(frozen=True, slots=True)
class StoreCheckOptions:
    """The options of an examination. `retention` is how long ended tasks are kept, in seconds."""

    retention: float
    repair: bool = False
    """Whether to repair what is safe to repair."""
    everything: bool = False
    """Whether to read all tasks with their histories, or only about SAMPLE of them."""


class StoreCheck:
    """An examination of a store. `tally` has the findings so far; `finished` says whether they are complete.

    It can run while the system works. With a million tasks it blocks for a minute or two, and for GRACE seconds more if
    it has to check something again. `told` is called with the progress now and then. Raises Unavailable.
    """

    def __init__(
        self,
        store: TaskStore,
        redis: Redis,
        clock: Clock,
        care: StoreCheckOptions,
        told: Callable[[str], object] = lambda _: None,
    ) -> None:
        self.tally = Findings()
        self.finished = False
        self._store, self._redis, self._keys = store, redis, store.keys
        self._clock, self._options, self._progress = clock, care, told
        self._space = KeySpace(self._keys)
        self._key_check = KeyCheck(redis, self._keys, self.tally)
        self._agent_lists = AgentListCheck(store, redis, self.tally, repair=care.repair)
        self._limits = LimitCheck(store, redis, self.tally, repair=care.repair)
        self._task_check = TaskCheck(redis, self._keys, self.tally, repair=care.repair)

    @property
    def looked(self) -> int:
        """The number of checked tasks."""
        return self._task_check.looked

    @property
    def read(self) -> int:
        """How many of them were read with their histories."""
        return self._task_check.read

    @property
    def repairs(self) -> bool:
        """Whether it repairs what is safe to repair."""
        return self._options.repair

    @property
    def agents(self) -> list[str]:
        """The agents that have a lease."""
        return sorted(self._key_check.agents)

    def run(self) -> None:
        """Check everything. Stops early if an index or a queue has the wrong type."""
        if "zset" in self._key_check.wrong_types(self._space.types).values():
            return
        self._walk_keys()
        self._walk_members()
        self._key_check.note_foreign(self._space)
        if not self.agents:
            self.tally.add(Finding(AGENTS, self._keys.agent("*"), "no agent has a lease"))
        for finding in count_findings(self._redis, self._keys, self._options.retention):
            self.tally.add(finding)
        self._check_stalled_work()
        self.finished = True

    def _walk_keys(self) -> None:
        with redis_errors():
            expected = self._redis.zcard(self._keys.all_tasks)
        self._task_check.stride = 1 if self._options.everything else max(1, ceil(expected / SAMPLE))
        for found in scan_keys(self._redis, self._space.pattern):
            keys = [self._space.read(name) for name in found]
            for part in batches((key.of for key in keys if key.kind is KeyKind.TASK), BATCH):
                self._task_check.check(part)
            self._key_check.check(key for key in keys if key.kind is not KeyKind.TASK)
            self._agent_lists.check(key.of for key in keys if key.kind is KeyKind.HOLDING)
            self._limits.check(key.of for key in keys if key.kind is KeyKind.LIMIT)
            self._progress(f"checking tasks: {self.looked} of about {expected} …")

    def _walk_members(self) -> None:
        for key in (*(name for name, kind in self._space.types.items() if kind == "zset"), *self._project_indexes):
            self._progress(f"checking {key} …")
            for ids in scan_members(self._redis, key, BATCH):
                # Tasks with a hash were checked already.
                self._task_check.check(self._without_hash(ids))

    @property
    def _project_indexes(self) -> list[str]:
        pattern = self._space.pattern.removesuffix("*") + "project:*:tasks:*"
        with redis_errors():
            if not self._redis.sismember(self._keys.used_features, PROJECTS):
                return []
            return list(self._redis.scan_iter(pattern, 5000, "zset"))

    def _without_hash(self, task_ids: Sequence[str]) -> list[str]:
        tasks = [self._keys.task(task_id) for task_id in task_ids]
        with redis_errors(), self._redis.pipeline(transaction=False) as pipe:
            if not tasks or self._redis.exists(*tasks) == len(tasks):
                return []
            for task in tasks:
                pipe.exists(task)
            answers = pipe.execute()
        return [task_id for task_id, there in zip(task_ids, answers, strict=True) if not there]

    def _check_stalled_work(self) -> None:
        unattended = StalledWorkCheck(self._redis, self._keys, self._key_check.agents, self._key_check.consumers)
        suspected = unattended.look()
        if not suspected:
            return
        self._progress(f"waiting {GRACE:g} s to check some findings again …")
        self._clock.wait(threading.Event(), GRACE)
        breaches = left = suspected & unattended.look()
        if self._options.repair and any(finding.rule is OVERDUE for finding in breaches):
            while self._store.promote(BY) == PROMOTED_AT_ONCE:
                pass
            left = unattended.look()
        for finding in sorted(breaches, key=lambda finding: finding.place):
            if finding in left:
                self.tally.add(finding)
            elif finding.rule is OVERDUE:
                self.tally.repaired(finding, f"put into {self._keys.pending}")
