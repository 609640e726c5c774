"""Takes steps from the store, and stores what was decided about them."""

from collections.abc import Sequence
from itertools import chain
from typing import NamedTuple

from common.domain.batches import batches
from common.domain.output import as_text
from common.domain.result import Reason
from common.domain.status import Answer, Status
from common.features.stage5.flows.budget import within_budget
from common.features.stage5.flows.phases import OPEN, VALUES
from common.redis_client.connect import redis_errors
from common.redis_client.hashes import read_hashes
from common.store.reasons import decode_quota_reason, raise_if_refused
from common.store.scripts import Scripts
from common.store.tasks import TaskStore
from common.text.formatting import compact_json
from common.text.phrases import encode_phrases
from stage5_ops.automation.jobs.flows.keys import DUE, TAKEN
from stage5_ops.automation.jobs.flows.steps import End, Resolved, Step, Wait
from stage5_ops.base.gaps import encode_gaps
from stage5_ops.base.store.tasks import StoredTask, read_tasks

MAX_TASKS_PER_READ = 1000
"""How many tasks to read with one request."""
_REASONS: dict[Status, str] = {Status.FAILED: Reason.EXECUTOR_ERROR, Status.CANCELLED: Reason.CANCELLED}


class ItemProgress(NamedTuple):
    """The answer of add_items.lua."""

    answer: Answer
    made: int
    goes_on: bool
    quota: str = ""
    """The reason, if the answer is FULL because of a quota."""


class Turn(NamedTuple):
    """The answer of take_steps.lua."""

    steps: list[Step]
    more: bool
    """Whether other steps may be due."""
    in_the_way: bool
    """Whether it is the turn of a large run, and other work is active."""
    beginning: list[str]
    """The runs that need their machines and revisions, because their turn has come."""


class StepStore:
    """Thread-safe; raises Unavailable. Repeating a call is safe."""

    def __init__(self, store: TaskStore, by: str = "") -> None:
        self._redis, self._keys, self._by = store.redis, store.keys, by
        self._store, self._due, self._taken = store, store.keys.namespace + DUE, store.keys.namespace + TAKEN
        self._scripts = Scripts(store.redis, store.keys, f"{__package__}.scripts")

    def take(self, limit: int, *, only_small: bool = False) -> Turn:
        """Return steps to decide on. Without a `commit`, a step is due again after 5 s."""
        keys = [self._due, self._keys.delayed, self._taken]
        args = (limit, int(only_small), self._keys.control_prefix)
        left, ids, in_the_way, beginning = self._scripts.call("take_steps", self._by, keys, args)
        hashes = read_hashes(self._redis, [self._keys.task(task_id) for task_id in ids]) if ids else []
        # A step may have been cancelled or retried between the two requests.
        steps = [Step(task_id, fields) for task_id, fields in zip(ids, hashes, strict=True)]
        return Turn([step for step in steps if _is_due(step.stored)], bool(left), bool(in_the_way), beginning)

    def read(self, task_id: str) -> Step | None:
        """Return a step that is PENDING; None for any other task."""
        step = Step(task_id, *read_hashes(self._redis, [self._keys.task(task_id)]))
        return step if step.stored.plan_json and step.stored.status == Status.PENDING else None

    def commit(self, step: Step, outcome: Resolved | End | Wait) -> Answer:
        """Store a decision. STALE_STATE if the step has changed since it was read.

        Raises AlreadyDone if the gate refuses the work of the job that it would run.
        """
        fields = dict(outcome.fields)
        match outcome:
            case Resolved():
                is_for_server = step.plan.kind or StoredTask.done_by_json.name in fields
                decision = ["ready" if is_for_server else "run", "", ""]
            case Wait(why=why):
                decision = ["again" if outcome.again else "soon" if outcome.interrupted else "wait", "", ""]
                if why:
                    fields |= {"waiting": compact_json({"because": why}), "waitingIds": encode_phrases([why])}
            case End(status=status):
                usual = _REASONS.get(status, "")
                decision = [status, outcome.reason or usual, outcome.error]
                if ids := encode_phrases([outcome.error]):
                    fields[StoredTask.error_ids.name] = ids
                if outcome.returned:
                    fields[StoredTask.returned_json.name] = outcome.returned
                if outcome.gaps:
                    fields[StoredTask.gaps_json.name] = encode_gaps(outcome.gaps)
        stored = step.stored
        # As text, so that a step with an invalid round can still be failed.
        seen_round = step.fields.get(StoredTask.round.name, "0")
        seen = [step.task_id, stored.created_at, stored.phase, seen_round, stored.wakes]
        keys, args = [self._keys.task(step.task_id), self._keys.delayed], [*seen, *decision, *chain(*fields.items())]
        return Answer(raise_if_refused(self._scripts.call("resolve_step", self._by, keys, args)))

    def add_items(self, step: Step, made: int, items: Sequence[Sequence[str]]) -> ItemProgress:
        """Create the items of a step from the number `made` on. Each is given as the names and values of its hash.

        Raises InvalidWorkflow if the whole list exceeds the budget of the run.
        """
        keys, bound, budget = self._keys, self._store.pending_bound, self._store.run_budget
        shared = [
            keys.all_tasks,
            keys.pending,
            keys.pending_wakeup,
            keys.delayed,
            keys.expiring,
            keys.task(step.task_id),
        ]
        args: list[str | int] = [step.task_id, step.stored.created_at, step.round, made, bound, budget]
        for fields in items:
            args += [len(fields), *fields]
        answer, made, goes_on, *why = self._scripts.call("add_items", self._by, shared, args)
        return ItemProgress(within_budget(answer, budget), made, bool(goes_on), *map(decode_quota_reason, why))

    def write_output(self, step: Step, offset: int, data: bytes) -> None:
        """Write a part of the log of an open step. Nothing is written once the step has ended."""
        keys = [self._keys.task(step.task_id), self._keys.log(step.task_id, step.stored.attempt)]
        self._scripts.call("write_output", self._by, keys, [step.stored.created_at, step.round, offset, as_text(data)])

    def ended_items(self, item_ids: Sequence[str]) -> list[StoredTask]:
        """Return the status, cause, title, trust and gaps of each item."""
        fields = StoredTask.status, StoredTask.cause, StoredTask.title, StoredTask.trusted, StoredTask.gaps_json
        return [
            item for batch in batches(item_ids, MAX_TASKS_PER_READ) for item in read_tasks(self._store, batch, *fields)
        ]

    def due_before(self, time: float, limit: int) -> list[str]:
        """Return the steps that have waited since this time (s since 1970), if no step was claimed since then."""
        with redis_errors():
            if float(self._redis.get(self._taken) or 0) > time * 1000:
                return []
            return [str(task_id) for task_id in self._redis.zrangebyscore(self._due, "-inf", time * 1000, 0, limit)]


def returned_size(store: TaskStore, task_ids: Sequence[str]) -> int:
    """Return how many bytes the values of these tasks have together, without reading them. Raises Unavailable."""
    size = 0
    for batch in batches(task_ids, MAX_TASKS_PER_READ):
        with redis_errors(), store.redis.pipeline(transaction=False) as pipe:
            for task_id in batch:
                pipe.hstrlen(store.keys.task(task_id), StoredTask.returned_json.name)
            size += sum(pipe.execute())
    return size


def returned_texts(store: TaskStore, task_ids: Sequence[str]) -> list[str]:
    """Return the JSON that each task in Redis has returned, or ''. Raises Unavailable."""
    found = (read_tasks(store, batch, StoredTask.returned_json) for batch in batches(task_ids, MAX_TASKS_PER_READ))
    return [task.returned_json for tasks in found for task in tasks]


def _is_due(task: StoredTask) -> bool:
    return task.status == Status.PENDING and task.phase in (VALUES, OPEN) and task.waits_for is None
