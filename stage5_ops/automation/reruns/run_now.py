"""Finds out whether the gate refuses a schedule's "run now"."""

from common.features.schedules.runs import PendingRun
from common.features.schedules.store import StoredSchedule
from common.features.stage5.jobs.once import obstacle_of
from common.store.tasks import TaskStore
from stage5_ops.automation.open_work.rules.rule import Rule
from stage5_ops.automation.open_work.starts import piece_field, scheduled_start
from stage5_ops.automation.open_work.store import OpenWorkStore


def check_run_now(store: TaskStore, record: StoredSchedule, turn: PendingRun) -> None:
    """Raise AlreadyDone if the gate would refuse an additional run. The schedule itself would only skip it."""
    work = OpenWorkStore(store)
    rule = work.rule(record.schedule.job or record.schedule_id)
    run_id = turn.run_of(record.schedule_id)
    # A repeated request gets the run that it has started.
    if not rule.is_dated or store.run_states([run_id])[run_id].status:
        return
    (refusal,) = work.refusals([_piece_field(store, rule, record, turn)])
    if refusal and not work.has_permit(rule.job_id, obstacle_of(refusal).work_id):
        raise refusal


def _piece_field(store: TaskStore, rule: Rule, record: StoredSchedule, turn: PendingRun) -> str:
    schedule = record.schedule
    params = rule.values_at(turn.time, schedule.timezone, schedule.params)
    return piece_field(store, rule, params, scheduled_start(schedule, record.schedule_id, turn))
