"""Repairs in Redis. scripts/repairs.lua moves an item from `waiting` to `running`."""

import json
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, field
from hashlib import sha256
from typing import Any, Self, get_args

from common.domain.batches import batches
from common.redis_client.connect import redis_errors
from common.redis_client.fields import flag_field, number_field, text_field
from common.store.scripts import Scripts
from common.store.tasks import TaskStore
from common.text.phrases import decode_phrases, encode_phrases, with_phrases
from stage5_ops.automation.open_work.model import OpenWork
from stage5_ops.automation.repairs.documents import Backfill, ItemState, RepairItem, RepairReason
from stage5_ops.automation.repairs.keys import ALL, RUNNING
from stage5_ops.base.runs import RunRef
from stage5_ops.history.runs.recent import Cause

UNFINISHED = ("waiting", "running")
CHOSEN = "chosen"
NO_FOLLOWERS = "no-followers"
AGAIN = "again"
DURING_PAUSE = "during-pause"
ITEMS_PER_SCRIPT = 100
UNSTARTED_LIFETIME = 600
"""Seconds until the items of a repair are deleted, if their writer has died before it could start them."""


@dataclass(frozen=True, slots=True)
class Item:
    """Work as the plan has shown it. It never changes."""

    job_id: str
    work_id: str
    failed_at: str
    """When its record was decided. In a backfill, it is empty for work that has never run."""
    revision: int
    """That of the job; 0 for a schedule without one."""
    as_new_run: bool
    project: str = ""
    params: dict[str, Any] = field(default_factory=dict)
    days: Sequence[str] = ()
    planned_at: str = ""
    schedule: str = ""
    may_overlap: bool = False
    run: str = ""
    """The `RunRef.member` of the failed run."""
    number: int = 0
    run_name: str = ""
    never_ran: bool = False
    """Whether it has no run to retry, for example because a pause has left it out."""
    leaders: Sequence[str] = ()
    """The jobs that its job follows, the nearest first."""
    followers: Sequence[str] = ()
    options: Sequence[str] = ()
    """CHOSEN if only a person's choice lets it run, AGAIN if it repeats work, and NO_FOLLOWERS."""
    piece: dict[str, Any] | None = None
    """In a backfill: the `Piece.document` of its work, which may have no record yet."""

    @classmethod
    def of(cls, work: OpenWork, revision: int) -> Self:
        """Return an item with the details that the record of its work has."""
        run = work["run"]
        return cls(
            work["jobId"],
            work["workId"],
            work["failedAt"],
            revision,
            as_new_run=False,
            project=work["project"],
            params=work["params"],
            days=work["days"],
            planned_at=work["plannedAt"],
            schedule=work["schedule"],
            run=RunRef.of(run).member if run else "",
            number=(run["number"] or 0) if run else 0,
            run_name=run["name"] if run else "",
            never_ran=not work["hasRun"],
        )

    @property
    def key(self) -> str:
        """What a plan shows, and `from_key` reads."""
        parts = (self.job_id, self.work_id, self.failed_at, self.revision, int(self.as_new_run), *self.options)
        return "/".join(map(str, parts))

    @classmethod
    def from_key(cls, key: str) -> Self:
        """Return an item without its details. Raises ValueError."""
        job_id, work_id, failed_at, revision, as_new_run, *options = key.split("/")
        return cls(job_id, work_id, failed_at, int(revision), as_new_run == "1", options=options)

    @property
    def range_end(self) -> str:
        """In a backfill: its hour, day or month, as a range names it."""
        piece = self.piece or {}
        return str(piece.get("day" if piece.get("isDueTime") else "period", ""))

    @property
    def order(self) -> tuple[str, int, str]:
        return self.planned_at, len(self.leaders), self.job_id


@dataclass(frozen=True, slots=True)
class Progress:
    """What has become of an item. It has a `run` and a `number` from its start on."""

    state: ItemState
    reason: RepairReason | None = None
    run: str = ""
    number: int = 0
    cause: Cause | None = None
    """How that run has failed. A later retry does not change it."""

    def encode(self) -> str:
        phrases = encode_phrases([self.reason["text"]]) if self.reason else ""
        return json.dumps({**asdict(self), "phrases": phrases})

    @classmethod
    def decode(cls, text: str) -> Self:
        values = json.loads(text)
        if phrases := values.pop("phrases", ""):
            values = with_phrases(values, decode_phrases(phrases))
        return cls(**values)


@dataclass(frozen=True, slots=True)
class FailedFollowers:
    """How many runs of followers have failed during a repair, and the first of them."""

    count: int = 0
    listed: list[RepairItem] = field(default_factory=list)


@dataclass(frozen=True, slots=True)
class StoredRepair:
    """A repair as stored in its hash. A summary lacks the fields of the items."""

    repair_id: str
    fields: Mapping[str, str]

    count = number_field("count")
    projects_text = text_field("projects")
    jobs_text = text_field("jobs")
    """The ids of its jobs, in the order of their first items."""
    one_at_a_time = flag_field("oneAtATime")
    at_once = number_field("atOnce")
    """How many runs of one job it has in progress. With 0, the `overlap` of their schedule decides."""
    taken = number_field("taken")
    """How many of its items scripts/take_items.lua has handled."""
    created_at = text_field("createdAt")
    created_by = text_field("createdBy")
    token_created_at = text_field("tokenCreatedAt")
    """When the token that has started it was created, if that is a stored one."""
    finished_at = text_field("finishedAt")
    stopped_by = text_field("stoppedBy")
    backfill_json = text_field("backfill")
    failed_followers = number_field("failedFollowers")
    follower_failures_json = text_field("followerFailures")
    """These two are set when it ends."""

    @property
    def backfill(self) -> Backfill | None:
        found: Backfill | None = json.loads(self.backfill_json or "null")
        return found

    @property
    def counts(self) -> dict[ItemState, int]:
        """How many of its items have each state."""
        if self.taken == self.count:
            return {state: int(self.fields.get(f"count:{state}", 0)) for state in _STATES}
        counted = Counter(self.progress(position).state for position in range(self.count))
        return {state: counted[state] for state in _STATES}

    def item(self, position: int) -> Item:
        values = json.loads(self.fields[f"item:{position}"])
        # Repairs that earlier releases have stored have further fields.
        values = {name: value for name, value in values.items() if name in Item.__dataclass_fields__}
        return Item(**values, options=self.fields.get(f"options:{position}", "").split())

    def progress(self, position: int) -> Progress:
        return Progress.decode(self.fields[f"progress:{position}"])

    def ticket(self, position: int) -> str:
        """Return how scripts name an item."""
        return f"{self.repair_id} {position}"


@dataclass(frozen=True, slots=True)
class Pace:
    """How many runs of a repair may be in progress. See `StoredRepair`."""

    one_at_a_time: bool = False
    at_once: int = 0


_STATES: tuple[ItemState, ...] = get_args(ItemState)
_SUMMARY_FIELDS = (
    *("count", "projects", "oneAtATime", "atOnce", "taken", "createdAt", "createdBy", "tokenCreatedAt"),
    *("jobs", "finishedAt", "stoppedBy", "backfill", "failedFollowers", *(f"count:{state}" for state in _STATES)),
)


def digest_of(items: Sequence[Item]) -> str:
    """Return a text that is equal for plans which run the same work in the same way."""
    return sha256(json.dumps(sorted(item.key for item in items)).encode()).hexdigest()


def range_of(items: Sequence[Item]) -> str:
    """Return the range from the first to the last of these items of a backfill."""
    first = items[0].range_end
    last = items[-1].range_end
    return first if first == last else f"{first}..{last}"


def _backfill_of(items: Sequence[Item]) -> Backfill | None:
    first = items[0]
    if not first.piece:
        return None
    again = any(AGAIN in item.options for item in items)
    return Backfill(jobId=first.job_id, days=range_of(items), again=again, followers=NO_FOLLOWERS not in first.options)


class RepairStore:
    """Thread-safe; raises Unavailable. Repeating a call is safe."""

    def __init__(self, store: TaskStore) -> None:
        self._redis = store.redis
        self._space = store.keys.namespace
        self._reads = Scripts(store.redis, store.keys, f"{__package__}.scripts", only_read=True)
        self._writes = Scripts(store.redis, store.keys, f"{__package__}.scripts")

    def get(self, repair_id: str) -> StoredRepair | None:
        with redis_errors():
            fields: dict[Any, Any] = self._redis.hgetall(self._keys(repair_id)[0])
        return StoredRepair(repair_id, fields) if "createdAt" in fields else None

    def summary(self, repair_id: str) -> StoredRepair | None:
        """Like `get`, but it reads the items only if the repair has not counted them."""
        with redis_errors():
            values: list[Any] = self._redis.hmget(self._keys(repair_id)[0], _SUMMARY_FIELDS)
        fields = {name: value for name, value in zip(_SUMMARY_FIELDS, values, strict=True) if value is not None}
        stored = StoredRepair(repair_id, fields)
        return stored if stored.created_at and stored.taken == stored.count else self.get(repair_id)

    def progress(self, repair_id: str, position: int) -> Progress:
        """Return the progress of one item. If the repair has ended and was deleted, it counts as skipped."""
        with redis_errors():
            text = self._redis.hget(self._keys(repair_id)[0], f"progress:{position}")
        return Progress.decode(str(text)) if text else Progress("skipped")

    def ids(self) -> list[str]:
        """Return the ids of all repairs that are kept, the newest first."""
        with redis_errors():
            return list(map(str, self._redis.zrevrange(self._space + ALL, 0, -1)))

    def running(self) -> list[StoredRepair]:
        """Return the summaries of the repairs that have not ended, the oldest first."""
        with redis_errors():
            ids = sorted(map(str, self._redis.hvals(self._space + RUNNING)))
        return list(filter(None, map(self.summary, ids)))

    def running_with(self, digest: str) -> StoredRepair | None:
        """Return the repair whose items have this `digest_of`, unless it has ended or was stopped."""
        with redis_errors():
            repair_id = self._redis.hget(self._space + RUNNING, digest)
        stored = self.get(str(repair_id)) if repair_id else None
        return stored if stored and not stored.stopped_by else None

    def put(self, repair_id: str, items: Sequence[Item], by: str, pace: Pace, token_created_at: str) -> str:
        """Store a repair and return its id, or else the id of a running one with the same work."""
        for batch in batches(list(enumerate(items)), ITEMS_PER_SCRIPT):
            self._put_items(repair_id, batch)
        fields = {
            StoredRepair.count.name: str(len(items)),
            StoredRepair.projects_text.name: " ".join(sorted({item.project for item in items})),
            StoredRepair.jobs_text.name: " ".join(dict.fromkeys(item.job_id for item in items)),
            StoredRepair.one_at_a_time.name: str(int(pace.one_at_a_time)),
            StoredRepair.at_once.name: str(pace.at_once),
            StoredRepair.token_created_at.name: token_created_at,
            StoredRepair.backfill_json.name: json.dumps(_backfill_of(items)),
        }
        arguments = [repair_id, digest_of(items), json.dumps(fields)]
        stored_id = str(self._writes.call("put_repair", by, self._keys(repair_id), arguments))
        self.take_items(stored_id)
        return stored_id

    def _put_items(self, repair_id: str, items: Sequence[tuple[int, Item]]) -> None:
        waiting = Progress("waiting").encode()
        fields = {}
        for position, item in items:
            values = asdict(item)
            fields[f"options:{position}"] = " ".join(values.pop("options"))
            fields[f"item:{position}"] = json.dumps(values)
            fields[f"progress:{position}"] = waiting
        self._writes.call("put_items", "", self._keys(repair_id), [UNSTARTED_LIFETIME, json.dumps(fields)])

    def take_items(self, repair_id: str) -> None:
        """Finish the start of a repair. None of its items may start before that."""
        while self._writes.call("take_items", "", self._keys(repair_id), [repair_id, ITEMS_PER_SCRIPT]):
            pass

    def obstacle(self, ticket: str, state: ItemState) -> list[str]:
        """Return the code and the subject of what keeps an item in this state, or nothing."""
        return list(self._reads.call("check_item", "", [], [ticket, state]))

    def move(self, ticket: str, seen: Progress, new: Progress) -> Progress:
        """Store and return `new`. If somebody else has moved the item meanwhile, return `seen`."""
        if new != seen and self._writes.call("move_item", "", [], [ticket, seen.state, new.encode()]):
            return new
        return seen

    def stop(self, repair: StoredRepair, by: str, why: RepairReason) -> None:
        """Skip all waiting items. If the caller dies meanwhile, a task-manager skips the rest."""
        skipped = Progress("skipped", why).encode()
        for positions in batches(range(repair.count), ITEMS_PER_SCRIPT):
            self._writes.call("stop_repair", by, [], [repair.repair_id, positions[0], positions[-1], skipped])

    def end(self, repair_id: str, followers: FailedFollowers) -> None:
        self._writes.call("end_repair", "", self._keys(repair_id), [followers.count, json.dumps(followers.listed)])

    def _keys(self, repair_id: str) -> list[str]:
        return [f"{self._space}repair:{repair_id}", self._space + RUNNING, self._space + ALL]
