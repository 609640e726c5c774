"""ForEach: the kind of step that creates a task for each item of a list, and ends after them.

Cancel and retry reach the items in their own scripts: see scripts/items.lua.
"""

from collections.abc import Sequence

from common.domain.errors import InvalidWorkflow, Rejected
from common.domain.status import Answer, Status
from common.features.stage5.flows.references import BadValue
from common.process.failpoints import failpoint
from common.store.tasks import TaskStore
from common.text.formatting import compact_json
from common.text.phrases import phrase
from stage5_ops.automation.jobs.flows.delivery import read_values
from stage5_ops.automation.jobs.flows.item_list import ItemList
from stage5_ops.automation.jobs.flows.sharing import Sharing
from stage5_ops.automation.jobs.flows.steps import End, Step, Wait
from stage5_ops.automation.jobs.flows.store import ItemProgress, StepStore
from stage5_ops.automation.jobs.flows.usage import drop_value
from stage5_ops.automation.jobs.flows.values import Values
from stage5_ops.base.gaps import decode_gaps, gaps_of_parts
from stage5_ops.base.store.tasks import StoredTask


class ForEach:
    """Keeps its progress in Redis, so any task-manager can continue the work of another."""

    def __init__(self, store: TaskStore, by: str) -> None:
        self._store, self._steps = store, StepStore(store, by)
        self._sharing = Sharing(store)

    def advance(self, step: Step) -> End | Wait:
        count = step.stored.item_count
        progress = self._steps.add_items(step, step.stored.items_made, [])
        if progress.answer is Answer.OK and progress.made < count and not step.cancel_requested:
            try:
                progress = self._expand(step, progress)
            except (Rejected, BadValue) as error:
                # The step fails only after its items, so that no clean-up runs beside them.
                return Wait(str(error)) if progress.goes_on else End(Status.FAILED, str(error))
            if progress.answer is Answer.OK and progress.made < count:
                return Wait(again=True)
        if progress.quota:
            return Wait(phrase("items-quota", "{} of {} items are created; {}", progress.made, count, progress.quota))
        if progress.answer is Answer.FULL:
            english = "{} of {} items are created; the others wait for room in the task queue"
            return Wait(phrase("items-full", english, progress.made, count))
        if progress.goes_on:
            return Wait(phrase("items-running", "waits for its items"))
        end = self._end(step, [f"{step.task_id}.{number}" for number in range(progress.made)])
        failpoint("items-collected")
        return end

    def _expand(self, step: Step, progress: ItemProgress) -> ItemProgress:
        """Create one batch of items. Other runs have their turns before the next one."""
        batch = ItemList(self._store, step, Values(self._store, self._sharing), lambda: step.values).batch(
            progress.made
        )
        failpoint("items-admitted")
        progress = self._steps.add_items(step, progress.made, [item.fields for item in batch])
        failpoint("items-created")
        if progress.answer is Answer.CONFLICT:
            english = "forEach: another task has the id {}; start a new run"
            raise InvalidWorkflow(phrase("items-id-taken", english, f"{step.task_id}.{progress.made}"))
        return progress

    def _end(self, step: Step, item_ids: Sequence[str]) -> End:
        """Return the end of a step whose items have all ended."""
        items, count = self._steps.ended_items(item_ids), step.stored.item_count
        # The stub of an archived item has no title, and no value.
        if any(item.title is None for item in items):
            english = "some of its items were removed after their retention; start a new run"
            return End(Status.FAILED, phrase("items-removed", english))
        if failed := [item.title or "" for item in items if item.status == Status.FAILED]:
            named = ", ".join(failed[:3]) + (", ..." if failed[3:] else "")
            return End(
                Status.FAILED, phrase("items-failed", "{:,} of {:,} items failed: {}", len(failed), count, named)
            )
        if left := count - sum(item.status == Status.SUCCESS for item in items):
            after_failure = any(item.cause.startswith("failure") for item in items)
            why = phrase("items-cancelled", "{:,} of {:,} items were cancelled or skipped", left, count)
            return End(Status.FAILED if after_failure else Status.CANCELLED, why)
        # The child run of an item can have untrusted steps.
        tainted = step.task.trust.trusted and not all(item.trusted for item in items)
        fields = {StoredTask.trusted.name: ""} if tainted else {}
        try:
            values = read_values(self._store, item_ids)
        except BadValue:
            if not step.plan.job:
                # A Python client may wait for this value.
                raise
            values = None
        # An item with a child run lacks a value only if that was too large.
        if values is None or (step.plan.job and None in values):
            return End(Status.SUCCESS, drop_value(self._store, step), fields=fields)
        gaps = gaps_of_parts(enumerate(decode_gaps(item.gaps_json) for item in items))
        return End(Status.SUCCESS, returned=compact_json(values), fields=fields, gaps=gaps)
