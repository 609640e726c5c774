"""The base classes of the store's operations: they read the hashes of tasks, and call scripts on batches of tasks.

A parked task waits outside the queue, in a wait queue with all tasks that need the same agents, limit or rate.
"""

import logging
import random
from collections.abc import Callable, Container, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import islice
from typing import Any

from redis import Redis
from redis.exceptions import ResponseError

from common.domain.batches import batches
from common.domain.errors import CorruptTask
from common.domain.status import IN_PROGRESS, Answer
from common.domain.task import Task
from common.domain.task_limits import LONGEST_BACKOFF
from common.features import store_hooks
from common.redis_client.connect import redis_errors
from common.redis_client.hashes import read_hashes
from common.redis_client.replication import await_replicas
from common.store import SCRIPT_BATCH_SIZE
from common.store.codec import decode_task
from common.store.keys import Keys
from common.store.reasons import decode_entry, decode_wait_reason, raise_if_refused
from common.store.scripts import Scripts
from common.text.phrases import decode_phrases, with_phrases

log = logging.getLogger(__name__)

ScriptObserver = Callable[[str, Sequence[Any]], object]
"""A function that is called after each script, with the script's name and its replies.

There is one reply per item, as described in the script's header.
"""
ScriptInput = tuple[list[str], list[Any]]
"""Keys and arguments for a script: those of one item, or those that all items of a call share."""
MAX_SUMMARY_BYTES = 1000
"""How many bytes of content, arguments and environment are read for lists of tasks."""
Hash = dict[str, str] | Exception
"""A task's fields (empty if it does not exist), or the error from reading them."""


@dataclass(frozen=True, slots=True)
class Limits:
    """Limits that the store enforces. Times are in seconds."""

    pending: int = 1_000_000
    """How many tasks may wait. Further ones are refused with FULL."""
    lost: int = 3
    """A task fails after this many agents were lost while running it."""
    longest_backoff: float = LONGEST_BACKOFF
    """The wait before a retry doubles up to this, unless the task has a `maxRetryDelay`."""
    retention: float = 7 * 86_400.0
    """How long an ended task is kept, with its history, logs and requestId."""
    notified: bool = False
    """Whether the settings name a default receiver, which is notified about new tasks that have no `notify`."""
    audit_retention: float = 90 * 86_400.0
    """How long an entry of the audit log is kept."""
    audit_entries: int = 1_000_000
    """How many entries of the audit log are kept."""
    notified_of_success: bool = False
    """Whether the default receiver is also notified of each success."""
    archived: bool = False
    """Whether the settings name an archive. If so, nothing is purged, even before the archive is noted in the store."""
    run_budget: int = 1_000_000
    """How many tasks an outermost run may have, with its items, shards and child runs."""
    notify_secrets: tuple[str, ...] = ()
    """The secrets of stage 5 that are default receivers."""
    signs_webhooks: bool = False


class BaseReader:
    """Reads tasks and leases by their ids. Thread-safe; raises Unavailable and CorruptTask."""

    def __init__(self, redis: Redis, keys: Keys | None = None) -> None:
        self.keys = keys or Keys()
        self._redis = redis
        self._scripts = Scripts(redis, self.keys)

    @property
    def redis(self) -> Redis:
        """The Redis client, with which plug-ins store their own keys."""
        return self._redis

    def get(self, task_id: str) -> Task | None:
        """Return the task, or None if it does not exist."""
        return self.get_many([task_id])[0]

    def get_many(self, task_ids: Sequence[str]) -> list[Task | None]:
        """Return the tasks in the given order. If many tasks share a large value, only the first ones include it."""
        return [decode_hash(fields) for fields in self._read_hashes(task_ids)]

    def get_many_or_errors(self, task_ids: Sequence[str]) -> list[Task | CorruptTask | None]:
        """Like `get_many`, but return a CorruptTask in place of each task with invalid data."""
        tasks: list[Task | CorruptTask | None] = []
        for fields in self._read_hashes(task_ids):
            try:
                tasks.append(decode_hash(fields))
            except CorruptTask as error:
                tasks.append(error)
        return tasks

    def history(self, task_id: str) -> list[dict[str, Any]]:
        """Return all changes of the task, oldest first; empty if it does not exist."""
        with redis_errors():
            entries = self._redis.lrange(self.keys.history(task_id), 0, -1)
        return [decode_entry(entry) for entry in entries]

    def in_flight_tasks(self, agent_id: str, limit: int = 10_000, *, exclude: Container[str] = ()) -> list[Task]:
        """Return up to `limit` tasks that are assigned to this agent or run there, oldest assignment first.

        Tasks whose id is in `exclude` are neither read nor returned, but they count towards `limit`.
        """
        with redis_errors():
            ids = self._redis.zrange(self.keys.in_flight_tasks(agent_id), 0, limit - 1)
        wanted_ids = [str(task_id) for task_id in ids if task_id not in exclude]
        tasks = decode_valid_tasks(self._read_hashes(wanted_ids))
        return [task for task in tasks if task.agent == agent_id and task.status in IN_PROGRESS]

    def read_details(self, tasks: Sequence[Task]) -> list[Task]:
        """Return these ready tasks with all their fields, shortened as in lists. Unreadable tasks stay as they are."""
        hashes = self._read_summaries([task.task_id for task in tasks])
        detailed = {task.task_id: task for task in decode_valid_tasks(hashes)}
        return [detailed.get(task.task_id, task) for task in tasks]

    def ids_with_cancel_request(self, task_ids: Sequence[str]) -> list[str]:
        """Return the ids of the given tasks that have a cancel request.

        Other fields are not read, and may be invalid.
        """
        with redis_errors(), self._redis.pipeline(transaction=False) as pipe:
            for task_id in task_ids:
                pipe.hget(self.keys.task(task_id), "cancelRequested")
            flags = pipe.execute(raise_on_error=False)
        return [task_id for task_id, requested in zip(task_ids, flags, strict=True) if requested == "1"]

    def leases(self, agent_ids: Iterable[str]) -> dict[str, dict[str, str]]:
        """Return the fields of each agent's lease, by agent id. They are empty if the lease has expired."""
        agents = sorted(set(agent_ids))
        with redis_errors(), self._redis.pipeline(transaction=False) as pipe:
            for agent in agents:
                pipe.hgetall(self.keys.agent(agent))
            leases = pipe.execute()
        by_agent = {}
        for agent, lease in zip(agents, leases, strict=True):
            # A lease may say in English why its agent is not ready. Attach the translation id to that text.
            translations = decode_phrases(lease.pop("unreadyId", ""))
            by_agent[agent] = with_phrases(lease, translations)
            if outdated := store_hooks.why_outdated(lease):
                by_agent[agent]["unready"] = outdated
        return by_agent

    def await_replicas(self) -> None:
        """Wait until the replicas have all changes so far. Raises Unanswered.

        Call this before a read whose result confirms a change to the caller.
        """
        await_replicas(self._redis, self.keys.all_tasks)

    def _read_summaries(self, task_ids: Sequence[str]) -> list[Hash]:
        """Read the hashes of tasks for a list: long values are cut to MAX_SUMMARY_BYTES."""
        keys = [self.keys.task(task_id) for task_id in task_ids]
        hashes: list[Hash] = []
        for flat in self._scripts.call("summaries", "", keys, [MAX_SUMMARY_BYTES]):
            if flat is None:
                # The key is not a hash. `_read_hashes` gets the same error from Redis.
                hashes.append(ResponseError("WRONGTYPE"))
            else:
                hashes.append(dict(zip(flat[::2], flat[1::2], strict=True)))
        self._add_wait_reasons(hashes)
        return hashes

    def _read_hashes(self, task_ids: Sequence[str]) -> list[Hash]:
        """Read the hashes of tasks. Add the values that they share with their workflows, and why they wait."""
        hashes = read_hashes(self._redis, [self.keys.task(task_id) for task_id in task_ids])
        with redis_errors():
            store_hooks.add_shared(self._redis, self.keys, hashes, store_hooks.FOR_READERS)
        self._add_wait_reasons(hashes)
        return hashes

    def _add_wait_reasons(self, hashes: Sequence[Hash]) -> None:
        """Add the reason for waiting to the hashes of parked tasks, which wait outside the main queue.

        Tasks that wait for the same thing share a wait queue, and the reason is stored once for that queue. A task that
        has its own reason, in the field `waiting`, keeps it.
        """
        parked = [task for task in hashes if isinstance(task, dict) and "parkedIn" in task and "waiting" not in task]
        if not parked:
            return
        wait_queues = sorted({task["parkedIn"] for task in parked})
        with redis_errors():
            stored = self._redis.hmget(self.keys.wait_queue_reasons, wait_queues)
        reasons = dict(zip(wait_queues, map(decode_wait_reason, stored), strict=True))
        for task in parked:
            task.update(reasons[task["parkedIn"]])
        # The reason of a task that waits for a rate limit is not stored, but computed now.
        store_hooks.add_reasons(self._redis, self.keys, parked)


class BaseWriter(BaseReader):
    """Calls the scripts that change tasks. Its subclasses have the operations. Thread-safe."""

    def __init__(
        self,
        redis: Redis,
        keys: Keys | None = None,
        limits: Limits | None = None,
        jitter: Callable[[], float] = random.random,
        observer: ScriptObserver | None = None,
    ) -> None:
        """`observer` gets the replies of scripts. It runs in the calling thread, and must be quick."""
        super().__init__(redis, keys)
        self._observer = observer
        self._limits = limits or Limits()
        self._jitter = jitter

    def observe(self, name: str, items: Sequence[Any]) -> None:
        """Pass `items` to the observer, for events that the replies of scripts don't show."""
        if self._observer:
            self._observer(name, items)

    def change_limits(self, **changes: Any) -> Limits:
        """Change fields of the limits, and return the earlier limits."""
        earlier = self._limits
        self._limits = replace(self._limits, **changes)
        return earlier

    @property
    def pending_bound(self) -> int:
        """How many tasks may wait."""
        return self._limits.pending

    @property
    def max_lost(self) -> int:
        """How many agents may be lost with a task that has no `maxLost` of its own."""
        return self._limits.lost

    @property
    def run_budget(self) -> int:
        """The most tasks that one run of a workflow may have, including its child runs."""
        return self._limits.run_budget

    def _queue_keys(self) -> list[str]:
        """Return the keys that a script needs to move tasks between the delayed and the ready ones."""
        return [self.keys.delayed, self.keys.pending, self.keys.pending_wakeup, self.keys.task_prefix]

    def _call_in_batches(
        self,
        name: str,
        actor: str,
        shared_keys: list[str],
        shared_args: list[Any],
        items: Iterable[ScriptInput],
    ) -> list[Any]:
        """Call the script `name` once for each SCRIPT_BATCH_SIZE items, and return the replies for all items.

        Each call gets the shared keys and arguments, followed by those of its items.
        """
        shared = (shared_keys, shared_args)
        calls = _Prefetcher(join_inputs([shared, *batch]) for batch in batches(items, SCRIPT_BATCH_SIZE))
        all_replies: list[Any] = []
        for keys, args in calls:
            # The next batch is encoded while Redis runs the script for this one.
            replies = self._scripts.call(name, actor, keys, args, meanwhile=calls.prefetch)
            if self._observer:
                self._observer(name, replies)
            all_replies += replies
        return all_replies


class _Prefetcher[T]:
    """Iterates over items, and can fetch the next item early, while Redis works on the previous one."""

    def __init__(self, items: Iterator[T]) -> None:
        self._items = items
        self._buffer: list[T] = []
        """The prefetched item, if there is one."""

    def __iter__(self) -> Iterator[T]:
        self.prefetch()
        while self._buffer:
            yield self._buffer.pop()
            self.prefetch()

    def prefetch(self) -> None:
        """Fetch the next item from the iterator, unless one is buffered already."""
        if not self._buffer:
            self._buffer += islice(self._items, 1)


def join_inputs(inputs: Iterable[ScriptInput]) -> ScriptInput:
    """Return the keys of all inputs in one new list, and their arguments in another."""
    keys: list[str] = []
    args: list[Any] = []
    for more_keys, more_args in inputs:
        keys += more_keys
        args += more_args
    return keys, args


def decode_answers(texts: Iterable[str]) -> list[Answer]:
    """Convert the answers of a script, one per item. Raises QueueFull if a quota has refused a retry."""
    return [Answer(raise_if_refused(text)) for text in texts]


def milliseconds(seconds: float) -> int:
    """Convert seconds to the milliseconds that scripts use. A negative time becomes 0."""
    return max(0, int(seconds * 1000))


def encode_epoch(epoch: int) -> str:
    """Convert a leader's epoch to the text that scripts use; '' if the caller is not a leader."""
    return str(epoch) if epoch else ""


def decode_valid_tasks(hashes: Iterable[Hash]) -> list[Task]:
    """Read tasks from their hashes. Tasks with invalid data are logged and left out."""
    tasks = []
    for fields in hashes:
        try:
            task = decode_hash(fields)
        except CorruptTask as error:
            log.warning("left out: %s", error)
            continue
        if task:
            tasks.append(task)
    return tasks


def decode_hash(fields: Hash) -> Task | None:
    """Read a task from its hash; None if the task does not exist. Raises CorruptTask."""
    if isinstance(fields, Exception):
        # `redis_errors` converts the error of the Redis client to one of dts.
        with redis_errors():
            raise fields
    # A stub is what remains of a task that is only in the archive.
    if not fields or "stub" in fields:
        return None
    return decode_task(fields)
