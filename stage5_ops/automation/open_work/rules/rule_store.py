"""The stored rule of each job, and how far its times have records."""

import json
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from graphlib import CycleError, TopologicalSorter
from itertools import islice
from typing import Any

from common.domain.batches import batches
from common.domain.status import Answer
from common.redis_client.connect import redis_errors
from common.store.scripts import Scripts
from common.store.tasks import TaskStore
from stage5_ops.automation.open_work.keys import BATCH, DATED, DUE, work_key
from stage5_ops.automation.open_work.rules.rule import Rule, parse_rule

SCRIPTS = "stage5_ops.automation.open_work.scripts"
MOST_CHANGES = 2000
"""How many changed inputs, and how many checks of inputs, one update handles."""
_FIELDS = (
    *("rule", "changes", "changedAt", "wakes", "marks", "horizon", "since", "dropped", "keying"),
    *("renamedTo", "renamedFrom"),
)


class RuleChanged(Exception):
    """A definition was changed after the rule was read. The caller has to begin again."""


@dataclass(frozen=True, slots=True)
class StoredRule:
    """The hash `work:<id>`."""

    rule: Rule
    is_stored: bool = False
    changes: str = ""
    """Counts the changes of its definitions."""
    changed_at: float = 0
    """When the first change was made that the rule lacks, in seconds since 1970; 0 if it is up to date."""
    wakes: str = ""
    """Counts the events that its records may lack."""
    marks: Mapping[str, Any] = field(default_factory=dict)
    """See owed/marks.py."""
    horizon: str = ""
    """Up to this period, work without a record may have been done."""
    since: str = ""
    """Since when its days count."""
    dropped: int = 0
    """How much open work was dropped from full lists."""
    keying: str = ""
    """That of its records. It differs from that of any rule while they get new ids."""
    renamed_to: str = ""
    """The job that has replaced this one; see renames.py."""
    renamed_from: str = ""
    """The job whose records it has yet to take over."""


class RuleStore:
    """Thread-safe; raises Unavailable. The methods that write raise RuleChanged if `stored` is outdated."""

    def __init__(self, store: TaskStore) -> None:
        self._redis = store.redis
        self._keys = store.keys
        self._scripts = Scripts(store.redis, store.keys, SCRIPTS)

    def get(self, job_id: str) -> StoredRule:
        with redis_errors():
            return _decode(job_id, self._redis.hmget(work_key(self._keys, job_id), _FIELDS))

    def read(self, job_ids: Sequence[str]) -> list[StoredRule]:
        with redis_errors(), self._redis.pipeline(transaction=False) as pipe:
            for job_id in job_ids:
                pipe.hmget(work_key(self._keys, job_id), _FIELDS)
            return list(map(_decode, job_ids, pipe.execute(), strict=False))

    def former_ids(self, job_id: str) -> list[str]:
        """Return the ids that a job had before its renames, except those that another job has got since."""
        with redis_errors():
            replaced = str(self._redis.hget(work_key(self._keys, job_id), "formerIds") or "").split()
        direct = [old for old in dict.fromkeys(replaced) if self.get(old).renamed_to == job_id]
        return direct + [older for old in direct for older in self.former_ids(old)]

    def due(self, now: float, limit: int) -> list[str]:
        """Return the jobs whose records need an update."""
        with redis_errors():
            return list(
                map(str, self._redis.zrangebyscore(self._keys.namespace + DUE, "-inf", now * 1000 + 1, 0, limit))
            )

    def due_among(self, job_ids: Sequence[str], now: float) -> list[str]:
        with redis_errors():
            scores = self._redis.zmscore(self._keys.namespace + DUE, list(job_ids)) if job_ids else []
        return [job_id for job_id, at in zip(job_ids, scores, strict=True) if at is not None and at <= now * 1000 + 1]

    def postpone(self, job_id: str, until: float) -> None:
        """Let the next update of a job be due at this time."""
        with redis_errors():
            self._redis.zadd(self._keys.namespace + DUE, {job_id: until * 1000}, xx=True)

    def backfills(self, job_id: str) -> list[str]:
        """Return the times that backfills have asked for, each after the id of its schedule and a blank."""
        with redis_errors():
            return sorted(map(str, self._redis.smembers(work_key(self._keys, job_id, "backfills"))))

    def for_followers(self, job_id: str) -> dict[str, str]:
        """Return the ids of settled work that followers may still owe, each with the followers that it has started."""
        with redis_errors():
            found: dict[Any, Any] = self._redis.hgetall(work_key(self._keys, job_id, "for-followers"))
        return found

    def with_leaders(self, job_ids: Iterable[str]) -> dict[str, list[str]]:
        """Return these jobs and all that they follow, each with its own leaders, and after those."""
        leaders: dict[str, list[str]] = {}
        level = list(dict.fromkeys(job_ids))
        while level:
            with redis_errors():
                above = self._redis.hmget(self._keys.namespace + DATED, level)
            leaders |= {job_id: str(named or "").split() for job_id, named in zip(level, above, strict=True)}
            level = sorted({leader for job_id in level for leader in leaders[job_id]} - leaders.keys())
        # Two changes at the same time can store a circle.
        with suppress(CycleError):
            return {job_id: leaders[job_id] for job_id in TopologicalSorter(leaders).static_order()}
        return leaders

    def all_followers(self) -> list[str]:
        """Return the jobs whose days count, and that follow another."""
        with redis_errors():
            leaders = self._redis.hgetall(self._keys.namespace + DATED)
        return [str(job_id) for job_id, named in leaders.items() if named]

    def changed(self, job_id: str) -> dict[str, str]:
        """Return the ids of some work whose change the job's followers have not seen, each with its count."""
        with redis_errors():
            found = self._redis.hscan_iter(work_key(self._keys, job_id, "changed"), count=MOST_CHANGES)
            return {str(work_id): str(count) for work_id, count in islice(found, MOST_CHANGES)}

    def to_check(self, job_id: str, now: float) -> list[str]:
        """Return the ids of some work whose inputs have to be checked by now."""
        key = work_key(self._keys, job_id, "to-check")
        with redis_errors():
            return list(map(str, self._redis.zrangebyscore(key, "-inf", now * 1000 + 1, 0, MOST_CHANGES)))

    def note_inputs(self, stored: StoredRule, changes: Iterable[Mapping[str, Any]]) -> None:
        """Tell pieces of a follower that their inputs have changed; see scripts/note_inputs.lua."""
        for batch in batches(list(changes), BATCH):
            self._call("note_inputs", stored, json.dumps(batch))

    def check_inputs(self, stored: StoredRule, checks: Iterable[Mapping[str, Any]]) -> None:
        """Store which inputs some pieces lack; see scripts/check_inputs.lua."""
        for batch in batches(list(checks), BATCH):
            self._call("check_inputs", stored, json.dumps(batch))

    def owe(self, stored: StoredRule, owed: Iterable[Mapping[str, Any]]) -> None:
        """Give a record to work that was due; see scripts/owe.lua."""
        for batch in batches(list(owed), BATCH):
            self._call("owe", stored, json.dumps(batch))

    def move(self, stored: StoredRule, moves: Iterable[Mapping[str, Any]]) -> None:
        """Give records other ids, and refuse all starts until `put`. Without any, it only does the latter."""
        for batch in list(batches(list(moves), BATCH)) or [[]]:
            self._call("move_records", stored, json.dumps(batch))

    def put(self, stored: StoredRule, rule: Rule, marks: Mapping[str, Any], horizon: str) -> None:
        """Replace the rule."""
        summary = {
            "mode": rule.mode,
            "keying": rule.keying,
            "because": rule.because,
            "isRemoved": rule.is_removed,
            "leader": " ".join(rule.leaders),
            "hasInputs": bool(rule.inputs),
            "sources": rule.sources,
            "oldSources": stored.rule.sources,
            "zone": rule.zone_for({}),
            "horizon": horizon,
        }
        self._call("put_rule", stored, rule.model_dump_json(), json.dumps(marks), json.dumps(summary))

    def save_progress(self, stored: StoredRule, progress: Mapping[str, Any]) -> None:
        """Store what an update has handled; see scripts/save_progress.lua."""
        self._call("save_progress", stored, stored.wakes, json.dumps(progress))

    def _call(self, script: str, stored: StoredRule, *args: str) -> None:
        if self._scripts.call(script, "", [], [stored.rule.job_id, stored.changes, *args]) == Answer.STALE_STATE:
            raise RuleChanged


def _decode(job_id: str, values: Sequence[Any]) -> StoredRule:
    rule, changes, changed_at, wakes, marks, horizon, since, dropped, keying, renamed_to, renamed_from = values
    return StoredRule(
        parse_rule(rule) if rule else Rule(job_id=job_id),
        is_stored=bool(rule),
        changes=changes or "",
        changed_at=int(changed_at or 0) / 1000,
        wakes=wakes or "",
        marks=json.loads(marks or "{}"),
        horizon=horizon or "",
        since=since or "",
        dropped=int(dropped or 0),
        keying=keying or "",
        renamed_to=renamed_to or "",
        renamed_from=renamed_from or "",
    )
