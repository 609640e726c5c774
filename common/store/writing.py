"""The operations of clients: submit, cancel and retry. Also how all operations call scripts on batches of tasks."""

import random
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import islice
from typing import Any, Generic, TypeVar

from redis import Redis

from common.domain.batches import batches
from common.domain.errors import Unready
from common.domain.ids import IdGenerator
from common.domain.stage5.projects import project_fields, stored_key
from common.domain.status import Answer
from common.domain.task import Submission, Task
from common.domain.tracing import caller
from common.store import BATCH as BATCH  # noqa: PLC0414
from common.store.codec import encode_submission
from common.store.keys import Keys
from common.store.reading import TaskReader, decode_valid_tasks
from common.store.reasons import quota_reason, within_quota
from common.transports.redis.client import redis_errors
from dts_client.status import Submitted

T = TypeVar("T")
ScriptObserver = Callable[[str, Sequence[Any]], object]
"""A function that is called after each script, with the script's name and its answers.

There is one answer per item, as described in the script's header.
"""


NOTIFIES = ("linked", "1", "notifies")
"""The fields and values that mark a task whose end is noted for notifications (scripts/stage5/ends.lua).

The caller appends the value of `notifies`, which is `default` or `workflow`.
"""


@dataclass(frozen=True, slots=True)
class Limits:
    """Limits that the store enforces. Times are in seconds."""

    pending: int = 1_000_000
    """How many tasks may wait. Further ones are refused with FULL."""
    lost: int = 3
    """A task fails after this many agents were lost while running it."""
    longest_backoff: float = 300.0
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


class TaskWriter(TaskReader):
    """A TaskReader that can also submit, cancel and retry tasks.

    Its subclasses add the other operations. Thread-safe.
    """

    def __init__(
        self,
        redis: Redis,
        keys: Keys | None = None,
        limits: Limits | None = None,
        jitter: Callable[[], float] = random.random,
        witness: ScriptObserver | None = None,
    ) -> None:
        """`witness` gets the answers of scripts (see ScriptObserver).

        It runs in the calling thread, and must be quick.
        """
        super().__init__(redis, keys)
        self._observer = witness
        self._limits = limits or Limits()
        self._jitter = jitter

    def observe(self, name: str, items: Sequence[Any]) -> None:
        """Pass `items` to the witness, for events that the answers of scripts don't show."""
        if self._observer:
            self._observer(name, items)

    def submit(
        self, submissions: Iterable[Submission], by: str, ids: IdGenerator, *, quotas: bool = True
    ) -> list[Submitted]:
        """Create tasks. A submission without a task_id gets an id from `ids`.

        If `submissions` is an iterator, the next batch is taken from it while Redis stores the previous batch.

        SAME means that a task with this task_id or request_id exists, with the same fields. CONFLICT means that it
        exists with other fields, or with another request_id. FULL means that too many tasks wait. To repeat a call
        safely after Unanswered, set a task_id or a request_id. Without `quotas`, a project's maxWaiting is ignored.
        """
        keys = self.keys

        def item(submission: Submission, task_id: str) -> tuple[list[str], list[Any]]:
            request, fields = stored_key(submission.project, submission.request_id or ""), self._fields(submission)
            task = keys.task(task_id)
            return (
                [task, keys.history(task_id), keys.request(request) if request else task],
                [task_id, submission.digest(), request, len(fields), *fields],
            )

        def items() -> Iterator[tuple[list[str], list[Any]]]:
            for part in batches(submissions, BATCH):
                new = iter(ids.batch(sum(submission.task_id is None for submission in part)))
                for submission in part:
                    yield item(submission, submission.task_id or next(new))

        shared = [keys.all, keys.pending, keys.bell, keys.delayed, keys.expiring]
        answers = self._batch("submit", by, shared, [self._limits.pending, int(quotas), self.run_budget], items())
        return [
            Submitted(task_id, Answer(answer), quota_reason(*why) if why else "") for answer, task_id, *why in answers
        ]

    def has_id_of(self, submission: Submission) -> bool:
        """Return whether its task_id or request_id is taken, so that submitting it creates no task. Internal."""
        request = stored_key(submission.project, submission.request_id or "")
        keys = [self.keys.task(submission.task_id)] if submission.task_id else []
        keys += [self.keys.request(request)] if request else []
        with redis_errors():
            return bool(keys and self._redis.exists(*keys))

    def cancel(self, task_ids: Sequence[str], by: str) -> list[Answer]:
        """Cancel tasks.

        A waiting task is CANCELLED at once. For a running task, the answer REQUESTED means that its agent will stop it.
        """
        items = ((self.keys.own(task_id), [task_id]) for task_id in task_ids)
        shared = [self.keys.pending, self.keys.delayed, self.keys.agent(""), self.keys.cancelling]
        return decode_answers(self._batch("cancel", by, shared, [self.keys.control_prefix], items))

    def retry(self, task_ids: Sequence[str], by: str) -> list[Answer]:
        """Run tasks again with all their retries: FAILED or CANCELLED -> PENDING (F-API-04).

        The old result stays in the history. Of several tasks, those that don't fit into the queue get the answer FULL.
        """
        shared = [self.keys.pending, self.keys.bell, self.keys.delayed, self.keys.expiring]
        args = [int(caller.get().trusted), 0] if len(task_ids) == 1 else [0, self._limits.pending]
        return self._retried(
            task_ids, lambda ids: self._batch("retry", by, shared, args, ((self.keys.own(one), [one]) for one in ids))
        )

    def _retried(self, task_ids: Sequence[str], call: Callable[[Sequence[str]], list[str]]) -> list[Answer]:
        """Run the script `retry` through `call`. Raises Unready if a task is in the archive.

        A store with an archive first brings such tasks back.
        """
        answers = call(task_ids)
        if "ARCHIVED" in answers:
            raise Unready(
                f"task {task_ids[answers.index('ARCHIVED')]!r} was not retried, because it is in the archive. "
                "Retry it through the API, or set DTS_ARCHIVE_URL and DTS_ARCHIVE_FILES"
            )
        return decode_answers(answers)

    def change_limits(self, **changes: Any) -> Limits:
        """Change fields of the limits, and return the earlier limits. Internal."""
        earlier, self._limits = self._limits, replace(self._limits, **changes)
        return earlier

    @property
    def pending_bound(self) -> int:
        """How many tasks may wait. Internal."""
        return self._limits.pending

    @property
    def run_budget(self) -> int:
        """How many tasks an outermost run may have. Internal."""
        return self._limits.run_budget

    @property
    def notify_secrets(self) -> tuple[str, ...]:
        """The names of the secrets in DTS_NOTIFY_URL. Internal."""
        return self._limits.notify_secrets

    @property
    def signs_webhooks(self) -> bool:
        """Whether DTS_NOTIFY_SECRET is set. Internal."""
        return self._limits.signs_webhooks

    def in_detail(self, tasks: Sequence[Task]) -> list[Task]:
        """Return these ready tasks with all their fields, shortened as in lists. Unreadable tasks stay as they are."""
        found = {task.task_id: task for task in decode_valid_tasks(self._listed([task.task_id for task in tasks]))}
        return [found.get(task.task_id, task) for task in tasks]

    def _fields(self, submission: Submission) -> list[str]:
        """Return the fields of a new task outside of workflows."""
        fields = encode_submission(submission)
        # A project can get a receiver at any time.
        if submission.notify or not (self._limits.notified or project_fields(submission.project)):
            return fields
        return [*fields, *NOTIFIES, "default", *(("notifiesSuccess", "1") if self._limits.notified_of_success else ())]

    def _queues(self) -> list[str]:
        return [self.keys.delayed, self.keys.pending, self.keys.bell, self.keys.task_prefix]

    def _batch(
        self,
        name: str,
        by: str,
        shared_keys: list[str],
        shared_args: list[Any],
        items: Iterable[tuple[list[str], list[Any]]],
    ) -> list[Any]:
        def packed() -> Iterator[tuple[list[str], list[Any]]]:
            for part in batches(items, BATCH):
                keys, args = list(shared_keys), list(shared_args)
                for own_keys, own_args in part:
                    keys += own_keys
                    args += own_args
                yield keys, args

        answers: list[Any] = []
        calls = _Prefetcher(packed())
        for keys, args in calls:
            replies = self._scripts.call(name, by, keys, args, meanwhile=calls.prepare)
            if self._observer:
                self._observer(name, replies)
            answers += replies
        return answers


class _Prefetcher(Generic[T]):
    """Iterates over items, and can prepare the next item early, while Redis works on the previous one."""

    def __init__(self, items: Iterator[T]) -> None:
        self._items = items
        self._next: list[T] = []

    def __iter__(self) -> Iterator[T]:
        self.prepare()
        while self._next:
            yield self._next.pop()
            self.prepare()

    def prepare(self) -> None:
        if not self._next:
            self._next += islice(self._items, 1)


def decode_answers(texts: Iterable[str]) -> list[Answer]:
    """Convert the answers of a script, one per item. Raises QueueFull if a quota has refused a retry."""
    return [Answer(within_quota(text)) for text in texts]


def milliseconds(seconds: float) -> int:
    """Convert seconds to the milliseconds that scripts use. A negative time becomes 0."""
    return max(0, int(seconds * 1000))


def encode_epoch(epoch: int) -> str:
    """Convert a leader's epoch to the text that scripts use; '' if the caller is not a leader."""
    return str(epoch) if epoch else ""
