"""Starts the items of one repair, each at its turn.

The states of items only move forward, so an outdated view of them can delay a start, but never bring it early. The
script that starts a run uses up its item. So everything here can be repeated, also by several task-managers at once.
"""

from collections import defaultdict, deque
from collections.abc import Sequence
from dataclasses import replace

from common.domain.errors import CorruptTask, QueueFull, Rejected
from common.domain.status import Answer, Status
from common.features.workflows.dependencies import workflow_status
from common.store.tasks import TaskStore
from stage5_ops.automation.repairs.outcomes import read_cause, read_failed_followers
from stage5_ops.automation.repairs.reasons import reason
from stage5_ops.automation.repairs.starting import start_item
from stage5_ops.automation.repairs.store import UNFINISHED, Item, Progress, RepairStore, StoredRepair
from stage5_ops.base.runs import RunRef
from stage5_ops.history.archive.reading.source import ArchiveUnavailable

MOST_AT_ONCE = 10
"""How many runs of one job a repair has going with `overlap: allow`."""
_REFUSALS = {Answer.NOT_FOUND: "gone", Answer.CONFLICT: "changed"}


class Execution:
    """A job and its followers form one queue, so that their days stay in order. Queues don't wait for each other.

    It looks only at the front of each queue, so its cost does not depend on how many items wait. Raises Unavailable.
    """

    def __init__(self, store: TaskStore, repair: StoredRepair) -> None:
        """`repair` has its items."""
        self._store = store
        self._repairs = RepairStore(store)
        self._repair = repair
        self._items = [repair.item(position) for position in range(repair.count)]
        self._queues: dict[str, deque[int]] = defaultdict(deque)
        """The positions of the items that are not known to have ended."""
        self._failed_schedules: dict[str, set[str]] = defaultdict(set)
        self._has_moved = False
        for position, item in enumerate(self._items):
            first_job = (item.job_id, *item.leaders)[-1]
            self._queues["" if repair.one_at_a_time else first_job].append(position)

    def advance(self) -> bool:
        """Note the ends of runs, and start what has its turn. Returns whether an item has changed its state."""
        self._has_moved = False
        for queue in self._queues.values():
            self._advance_queue(queue)
        if not any(self._queues.values()):
            followers = read_failed_followers(self._store, self._items, self._repair.created_at)
            self._repairs.end(self._repair.repair_id, followers)
        return self._has_moved

    def is_ahead_of(self, summary: StoredRepair) -> bool:
        """Return whether the store has lost the ends of some items, as after the failover to a replica."""
        counts = summary.counts
        return sum(map(len, self._queues.values())) < counts["waiting"] + counts["running"]

    def _advance_queue(self, queue: deque[int]) -> None:
        running: list[Item] = []
        while len(running) < len(queue):
            position = queue[len(running)]
            item = self._items[position]
            progress = self._next_progress(position, running)
            if progress.state == "waiting":
                return
            if progress.state in UNFINISHED:
                running.append(item)
                continue
            del queue[len(running)]
            if _is_undone(progress) and self._most_at_once(item) == 1:
                self._failed_schedules[item.job_id].add(item.schedule)

    def _next_progress(self, position: int, running: Sequence[Item]) -> Progress:
        """Move an item on if possible. `running` has the unfinished items before it in its queue."""
        item = self._items[position]
        ticket = self._repair.ticket(position)
        seen = self._repairs.progress(self._repair.repair_id, position)
        new = seen
        if seen.state == "waiting" and _is_after_failure(item, self._failed_schedules[item.job_id]):
            new = self._repairs.move(ticket, seen, Progress("skipped", reason("earlier-failed")))
        elif seen.state == "running" or (seen.state == "waiting" and self._has_turn(item, running)):
            new = self._advance_item(item, ticket, seen, self._repair.created_by)
        self._has_moved |= new.state != seen.state
        return new

    def _most_at_once(self, item: Item) -> int:
        return self._repair.at_once or (MOST_AT_ONCE if item.may_overlap else 1)

    def _has_turn(self, item: Item, running: Sequence[Item]) -> bool:
        most = 1 if self._repair.one_at_a_time else self._most_at_once(item)
        return len(running) < most and all(other.job_id == item.job_id for other in running)

    def _advance_item(self, item: Item, ticket: str, progress: Progress, by: str) -> Progress:
        try:
            if obstacle := self._repairs.obstacle(ticket, progress.state):
                new = _held_by(progress, *obstacle)
            elif progress.state == "running":
                new = self._outcome(item, progress)
            else:
                answer = start_item(self._store, item, ticket, by)
                if answer is Answer.OK:
                    return Progress("running")
                if item.as_new_run and answer is Answer.STALE_STATE:
                    # The next step builds the run again.
                    return progress
                new = self._refused(ticket, progress, answer)
        except (QueueFull, ArchiveUnavailable) as error:
            new = replace(progress, reason=reason("refused", str(error)))
        except (Rejected, CorruptTask) as error:
            new = Progress("skipped", reason("refused", str(error)))
        return self._repairs.move(ticket, progress, new)

    def _refused(self, ticket: str, progress: Progress, answer: Answer) -> Progress:
        if answer is Answer.FULL:
            return replace(progress, reason=reason("full"))
        if answer is Answer.FENCED or self._repairs.obstacle(ticket, progress.state):
            # Somebody was quicker. The next step finds out who.
            return progress
        return Progress("skipped", reason(_REFUSALS.get(answer, "not-retried")))

    def _outcome(self, item: Item, progress: Progress) -> Progress:
        ref = RunRef.parse(progress.run)
        if ref.kind == "task":
            task = self._store.get(ref.id)
            status = task.status if task else None
        else:
            (stored,) = self._store.workflows([ref.id])
            status = workflow_status(self._store.members(stored.only_steps())) if stored else None
        if status and not status.final:
            return progress
        if status is Status.SUCCESS:
            return replace(progress, state="succeeded", reason=None)
        return replace(progress, state="failed", reason=None, cause=read_cause(self._store, item))


def _is_after_failure(item: Item, failed_schedules: set[str]) -> bool:
    """The follower of a run by hand has no schedule, so it keeps the order with all work of its job."""
    return any(failed == item.schedule or "" in (failed, item.schedule) for failed in failed_schedules)


def _held_by(progress: Progress, code: str, subject: str = "") -> Progress:
    if code == "taken":
        return progress
    if code in ("busy", "follower", "regular-time"):
        return replace(progress, reason=reason(code, subject))
    return Progress("skipped", reason(code, subject))


def _is_undone(progress: Progress) -> bool:
    """Return whether the work of an ended item is still owed. After a change, each item gives that reason itself."""
    if progress.reason:
        return progress.reason["code"] not in ("settled", "changed", "work-changed", "blocked")
    return progress.state == "failed"
