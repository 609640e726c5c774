"""Starts one item of a repair: as a retry, or as a new run if its job was changed or it has none."""

from dataclasses import replace

from common.clock import SystemClock
from common.domain.errors import InvalidJob, InvalidSchedule
from common.domain.ids import IdGenerator, task_id_of
from common.domain.result import Reason
from common.domain.status import Answer
from common.domain.task import Submission, Task
from common.domain.tracing import acting_as
from common.features.admission.admit import admit_retry
from common.features.admission.work import Way
from common.features.schedules.runs import BACKFILL, PendingRun
from common.features.stage5.run_warnings import missed_machines_error
from common.features.workflows.admission import admit_run
from common.features.workflows.operations import tasks_to_retry
from common.store.tasks import TaskStore
from common.text.timestamps import to_seconds
from stage5_ops.agents.http.program.messages import MAY_GO_ON
from stage5_ops.automation.jobs.references.checks import stored_jobs
from stage5_ops.automation.jobs.references.runs import scheduled_run
from stage5_ops.automation.open_work.model import unknown_cause
from stage5_ops.automation.open_work.rules.pieces import scheduled_piece
from stage5_ops.automation.open_work.rules.rule import Rule
from stage5_ops.automation.open_work.starts import scheduled_start, with_piece
from stage5_ops.automation.open_work.store import OpenWorkStore
from stage5_ops.automation.repairs.changed_steps import from_failed_steps
from stage5_ops.automation.repairs.first_runs import prepare_first_run
from stage5_ops.automation.repairs.store import AGAIN, CHOSEN, Item
from stage5_ops.base.runs import RunRef

INTERRUPTED = (Reason.TIMEOUT, Reason.AGENT_LOST, Reason.AGENT_STOPPED, Reason.FENCED)


def start_item(store: TaskStore, item: Item, ticket: str, by: str) -> Answer:
    """Start it, unless its script finds an obstacle. Raises Rejected and Unavailable."""
    work = OpenWorkStore(store)
    rule = work.rule(item.job_id)
    record = work.records([(item.job_id, item.work_id)]).get((item.job_id, item.work_id))
    if not record:
        return Answer.FENCED
    if record.other_success and {CHOSEN, AGAIN}.isdisjoint(item.options):
        # The scripts see only the work's own record.
        raise InvalidJob(unknown_cause(work.open_work(record)))
    if item.piece and item.never_ran:
        record = replace(record, fields={**record.fields, **item.piece})
    # A replaced revision gets secrets only if an admin retries that one run by its id.
    with acting_as(admin=False):
        if item.never_ran or (item.as_new_run and not _has_stored_run(store, item)):
            return prepare_first_run(store, rule, record, item.project)(ticket, by)
        if item.as_new_run and RunRef.parse(item.run).kind == "workflow":
            new = from_failed_steps(store, rule, item)
            return new.start(store, ticket, by) if new else Answer.CONFLICT
        if item.as_new_run:
            return _start_new_run(store, rule, item, ticket, by)
        task_ids = retried_ids(store, item)
        if not task_ids:
            _check_machines(store, item)
            return Answer.NOT_FOUND
        admit_retry(store, task_ids)
        return store.retry_together(task_ids, by, bound=store.pending_bound, repair=ticket)[0]


def _has_stored_run(store: TaskStore, item: Item) -> bool:
    ref = RunRef.parse(item.run)
    return bool(store.get(ref.id) if ref.kind == "task" else store.workflows([ref.id])[0])


def _check_machines(store: TaskStore, item: Item) -> None:
    """Raise InvalidJob if its run has left out a machine, which a retry would not reach."""
    (stored,) = store.workflows([RunRef.parse(item.run).id]) if item.run else [None]
    if stored and (why := missed_machines_error(stored.warnings_json)):
        raise InvalidJob(why)


def retried_ids(store: TaskStore, item: Item) -> list[str]:
    """Return the tasks that a retry of its run names; none if that was deleted."""
    if not item.run:
        return []
    ref = RunRef.parse(item.run)
    if ref.kind == "task":
        return [ref.id] if store.get(ref.id) else []
    (stored,) = store.workflows([ref.id])
    steps = store.members(stored.only_steps()) if stored else []
    return [task_id_of(ref.id, task.name) for task in tasks_to_retry(steps)]


def new_run(store: TaskStore, rule: Rule, item: Item) -> Submission | None:
    """Return what a backfill of its planned time would run today, if that can take the place of a retry.

    It must be the same work, and a single task: a new run would repeat the steps and subtasks that have succeeded.
    """
    if not item.run or RunRef.parse(item.run).kind != "task":
        return None
    (stored,) = store.schedules([item.schedule])
    schedule = rule.schedule(item.schedule)
    turn = PendingRun(int(to_seconds(item.planned_at)), BACKFILL)
    if not (stored and schedule) or scheduled_piece(rule, schedule, turn.time).work_id != item.work_id:
        return None
    try:
        run = scheduled_run(stored_jobs(store), stored.schedule, item.schedule, turn, stored.due.trust)
    except InvalidSchedule:
        return None
    if not isinstance(run, Submission) or run.submits or not run.job_run:
        return None
    failed = store.get(RunRef.parse(item.run).id)
    if failed and (failed.spec.submits or must_keep_id(store, failed)):
        return None
    start = scheduled_start(stored.schedule, item.schedule, turn)
    return with_piece(store, rule, run.in_project(item.project), start)


def must_keep_id(store: TaskStore, task: Task) -> bool:
    """Return whether it is a call that its application may have carried out. That knows a repeat by `Dts-Task-Id`."""
    if not task.spec.http:
        return False
    ends = [(entry.get("reason"), entry.get("error")) for entry in store.history(task.task_id)]
    if task.result:
        ends.append((task.result.reason, task.result.error))
    return any(why in INTERRUPTED or MAY_GO_ON in (error or "") for why, error in ends)


def _start_new_run(store: TaskStore, rule: Rule, item: Item, ticket: str, by: str) -> Answer:
    run = new_run(store, rule, item)
    if not (run and run.job_run):
        return Answer.CONFLICT
    ids = IdGenerator(SystemClock())
    job_run = replace(run.job_run, cause=("repair", ticket, "plannedAt", item.planned_at))
    run = run.model_copy(update={"task_id": ids.new()}).as_run(job_run)
    (submitted,) = store.submit([admit_run(store, run, Way.RUN)], by, ids)
    return submitted.answer
