"""The service of every task-manager that starts the work of repairs, each at its turn.

The states of items only move forward, so an outdated view of them can delay a start, but never bring it early. The
script that starts a run uses up its item. So everything here can be repeated, also by several task-managers at once.
"""

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import replace

from common.clock import SystemClock
from common.domain.errors import CorruptTask, QueueFull, Rejected
from common.domain.status import Answer, Status
from common.features.audit.recording import AuditRecorder, audit_entry
from common.features.workflows.dependencies import workflow_status
from common.process.service import Service
from common.process.tokens import Tokens
from common.startup.resources import Resources
from common.store.tasks import TaskStore
from stage5_ops.automation.repairs.keys import RUNNING
from stage5_ops.automation.repairs.reasons import reason
from stage5_ops.automation.repairs.starter_access import StarterAccess
from stage5_ops.automation.repairs.starting import start_item
from stage5_ops.automation.repairs.store import UNFINISHED, Item, Progress, RepairStore, StoredRepair
from stage5_ops.base.runs import RunRef
from stage5_ops.history.archive.reading.source import ArchiveUnavailable

POLL_INTERVAL = 0.5
MOST_AT_ONCE = 10
"""How many runs of one job a repair has going with `overlap: allow`."""
_REFUSALS = {Answer.NOT_FOUND: "gone", Answer.CONFLICT: "changed"}


class Repairer(Service):
    """A job and its followers form one queue, so that their days stay in order. Queues don't wait for each other."""

    name = "repairs"

    def __init__(self, store: TaskStore, file_tokens: Tokens | None = None) -> None:
        self._store = store
        self._repairs = RepairStore(store)
        self._access = StarterAccess(store, file_tokens)
        self._audit = AuditRecorder(store, SystemClock())

    def step(self) -> float:
        repairs = self._repairs.running()
        if repairs and not self._store.hold():
            for repair in repairs:
                has_waiting_work = any(repair.progress(at).state == "waiting" for at in range(repair.count))
                if has_waiting_work and (why := self._access.why_lost(repair)):
                    self._stop(repair, why)
                else:
                    self._advance(repair)
        return POLL_INTERVAL

    def _stop(self, repair: StoredRepair, why: str) -> None:
        self._repairs.stop(repair, "server", reason("no-access", why))
        self._audit.record([audit_entry("repair.stop", [repair.repair_id], "server")])

    def _advance(self, repair: StoredRepair) -> None:
        queues: dict[str, list[tuple[Item, Progress]]] = defaultdict(list)
        failed_schedules: dict[str, set[str]] = defaultdict(set)
        for position in range(repair.count):
            item = repair.item(position)
            progress = repair.progress(position)
            ticket = repair.ticket(position)
            first_job = (item.job_id, *item.leaders)[-1]
            ahead = queues["" if repair.one_at_a_time else first_job]
            if progress.state == "waiting" and _is_after_failure(item, failed_schedules[item.job_id]):
                progress = self._repairs.move(ticket, progress, Progress("skipped", reason("earlier-failed")))
            elif progress.state == "running" or (progress.state == "waiting" and _has_turn(repair, item, ahead)):
                progress = self._advance_item(item, ticket, progress, repair.created_by)
            if progress.state in UNFINISHED:
                ahead.append((item, progress))
            elif _is_undone(progress) and not item.may_overlap:
                failed_schedules[item.job_id].add(item.schedule)
        if not any(queues.values()):
            self._repairs.end(repair.repair_id)

    def _advance_item(self, item: Item, ticket: str, progress: Progress, by: str) -> Progress:
        try:
            if obstacle := self._repairs.obstacle(ticket, progress.state):
                new = _held_by(progress, *obstacle)
            elif progress.state == "running":
                new = self._outcome(progress)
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

    def _outcome(self, progress: Progress) -> Progress:
        ref = RunRef.parse(progress.run)
        if ref.kind == "task":
            task = self._store.get(ref.id)
            status = task.status if task else None
        else:
            (stored,) = self._store.workflows([ref.id])
            status = workflow_status(self._store.members(stored.only_steps())) if stored else None
        if status and not status.final:
            return progress
        return replace(progress, state="succeeded" if status is Status.SUCCESS else "failed", reason=None)


def _is_after_failure(item: Item, failed_schedules: set[str]) -> bool:
    """The follower of a run by hand has no schedule, so it keeps the order with all work of its job."""
    return any(failed == item.schedule or "" in (failed, item.schedule) for failed in failed_schedules)


def _has_turn(repair: StoredRepair, item: Item, ahead: Sequence[tuple[Item, Progress]]) -> bool:
    """`ahead` has the unfinished items before it in its queue."""
    if repair.one_at_a_time or not item.may_overlap or len(ahead) >= MOST_AT_ONCE:
        return not ahead
    return all(other.job_id == item.job_id and progress.state == "running" for other, progress in ahead)


def _held_by(progress: Progress, code: str, subject: str = "") -> Progress:
    if code == "taken":
        return progress
    if code in ("busy", "follower"):
        return replace(progress, reason=reason(code, subject))
    return Progress("skipped", reason(code, subject))


def _is_undone(progress: Progress) -> bool:
    """Return whether the work of an ended item is still owed. After a change, each item gives that reason itself."""
    if progress.reason:
        return progress.reason["code"] not in ("settled", "changed")
    return progress.state == "failed"


def manager_services(resources: Resources, store: TaskStore) -> Sequence[Service]:
    """Return the services of this plug-in."""
    path = resources.settings.api_tokens
    repairer = Repairer(store, Tokens(path, "", SystemClock()) if path else None)
    return [resources.waker.work(store.keys.namespace + RUNNING).subscribe(repairer)]
