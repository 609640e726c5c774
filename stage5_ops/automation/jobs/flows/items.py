"""ForEach: the kind of step that creates a task for each item of a list, and ends after them. Internal.

Cancel and retry reach the items in their own scripts: see common/store/scripts/stage5/items.lua.
"""

from collections.abc import Sequence
from typing import NamedTuple

from common.domain.batches import batches
from common.domain.errors import InvalidWorkflow, Rejected
from common.domain.formatting import compact_json
from common.domain.phrases import phrase
from common.domain.stage5.references import BadValue
from common.domain.status import Answer, Status
from common.process.failpoints import failpoint
from common.store.scripts import Scripts
from common.store.tasks import TaskStore
from common.transports.redis.client import redis_errors
from stage5_ops.automation.jobs.flows.delivery import read_values
from stage5_ops.automation.jobs.flows.item_list import COUNT, MADE, Item, ItemList
from stage5_ops.automation.jobs.flows.steps import End, Step, Wait
from stage5_ops.automation.jobs.flows.values import Values

AT_ONCE = 1000
"""How many items to read with one request."""


class _Progress(NamedTuple):
    """The answer of add_items.lua."""

    answer: Answer
    made: int
    goes_on: bool


class ForEach:
    """Keeps nothing between calls, so any task-manager can continue the work of another."""

    def __init__(self, store: TaskStore, by: str) -> None:
        self._store, self._by = store, by
        self._scripts = Scripts(store.redis, store.keys, f"{__package__}.scripts")

    def advance(self, step: Step) -> End | Wait:
        count = int(step.fields[COUNT])
        progress = self._add_items(step, int(step.fields.get(MADE, 0)), [])
        if progress.answer is Answer.OK and progress.made < count and not step.cancel_requested:
            try:
                progress = self._expand(step, progress)
            except (Rejected, BadValue) as error:
                # The step fails only after its items, so that no clean-up runs beside them.
                return Wait(str(error)) if progress.goes_on else End(Status.FAILED, str(error))
        if progress.answer is Answer.FULL:
            english = "{} of {} items are created; the others wait for room in the task queue"
            return Wait(phrase("items-full", english, progress.made, count))
        if progress.goes_on:
            return Wait(phrase("items-running", "waits for its items"))
        end = self._end(step, [f"{step.task_id}.{number}" for number in range(progress.made)])
        failpoint("items-collected")
        return end

    def _expand(self, step: Step, progress: _Progress) -> _Progress:
        for batch in ItemList(self._store, step, Values(self._store), step.values).batches(progress.made):
            failpoint("items-admitted")
            progress = self._add_items(step, progress.made, batch)
            failpoint("items-created")
            if progress.answer is Answer.CONFLICT:
                taken = f"{step.task_id}.{progress.made}"
                english = "forEach: another task has the id {}; start a new run"
                raise InvalidWorkflow(phrase("items-id-taken", english, taken))
            if progress.answer is not Answer.OK:
                break
        return progress

    def _add_items(self, step: Step, made: int, items: Sequence[Item]) -> _Progress:
        keys = self._store.keys
        shared = [keys.all, keys.pending, keys.bell, keys.delayed, keys.expiring, keys.task(step.task_id)]
        args: list[str | int] = [step.task_id, step.fields["createdAt"], step.round, made, self._store.pending_bound]
        for item in items:
            args += [len(item.fields), *item.fields]
        answer, made, goes_on = self._scripts.call("add_items", self._by, shared, args)
        return _Progress(Answer(answer), made, bool(goes_on))

    def _end(self, step: Step, item_ids: Sequence[str]) -> End:
        """Return the end of a step whose items have all ended."""
        rows = []
        for batch in batches(item_ids, AT_ONCE):
            with redis_errors(), self._store.redis.pipeline(transaction=False) as pipe:
                for item_id in batch:
                    pipe.hmget(self._store.keys.task(item_id), "status", "cause", "title", "trusted")
                rows += pipe.execute()
        count = int(step.fields[COUNT])
        # The stub of an archived item has no title, and no value.
        if any(title is None for _, _, title, _ in rows):
            english = "some of its items were removed after their retention; start a new run"
            return End(Status.FAILED, phrase("items-removed", english))
        if failed := [title for status, _, title, _ in rows if status == Status.FAILED]:
            named = ", ".join(failed[:3]) + (", ..." if failed[3:] else "")
            return End(
                Status.FAILED, phrase("items-failed", "{:,} of {:,} items failed: {}", len(failed), count, named)
            )
        if left := count - sum(status == Status.SUCCESS for status, *_ in rows):
            after_failure = any((cause or "").startswith("failure") for _, cause, *_ in rows)
            why = phrase("items-cancelled", "{:,} of {:,} items were cancelled or skipped", left, count)
            return End(Status.FAILED if after_failure else Status.CANCELLED, why)
        # The child run of an item can have untrusted steps.
        tainted = step.task.trust.trusted and not all(trusted for *_, trusted in rows)
        value = compact_json(read_values(self._store, item_ids))
        return End(Status.SUCCESS, returned=value, fields={"trusted": ""} if tainted else {})
