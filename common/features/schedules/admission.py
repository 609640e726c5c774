"""Passes schedules and their runs through the admission (common.features.admission.admit)."""

from contextlib import suppress
from dataclasses import replace

from common.domain.errors import InvalidSchedule, InvalidTask, InvalidWorkflow
from common.domain.task import Submission, TaskSpec
from common.features.admission.admit import admit
from common.features.admission.refusal import is_change, refuse, refused
from common.features.admission.work import Way, Work
from common.features.schedules import stage5
from common.features.schedules.merging import merged
from common.features.schedules.mistakes import mistakes_of_schedule
from common.features.schedules.runs import SCHEDULED_AT, PendingRun, build_run
from common.features.schedules.schedule import Schedule
from common.features.schedules.store import DueSchedule
from common.features.stage5.teams.store import read_project_of
from common.features.upgrades.versions import JOBS
from common.features.workflows.admission import admit_run
from common.features.workflows.workflow import Workflow
from common.store.tasks import TaskStore


def admit_schedule(store: TaskStore, schedule_id: str, schedule: Schedule) -> None:
    """Call `admit` for a schedule that is about to be stored."""
    project = read_project_of(store.redis, store.keys, schedule_id)
    workflow, features = schedule.workflow, [JOBS] if schedule.jobs else []
    tasks = _tasks_of(schedule)
    around = (schedule, workflow) if workflow else (schedule,)
    work = Work(Way.DEFINE, InvalidSchedule, tasks, around, schedule.job or "", features, project=project)
    admit(store, replace(work, is_stored=lambda: not _changes_stored(store, schedule_id, schedule)))


def refuse_schedule_mistakes(store: TaskStore, schedule_id: str, schedule: Schedule) -> None:
    """Raise InvalidSchedule if a schedule that is new or has changed has a mistake. Call it after `admit_schedule`."""
    among_jobs = stage5.JOBS.target(store).schedule_mistakes(schedule) if schedule.jobs else []
    mistakes = refused([*mistakes_of_schedule(schedule), *among_jobs])
    if mistakes and _changes_stored(store, schedule_id, schedule):
        refuse(mistakes, InvalidSchedule)


def _changes_stored(store: TaskStore, schedule_id: str, schedule: Schedule) -> bool:
    (record,) = store.schedules([schedule_id])
    # A damaged schedule is replaced by a new one.
    with suppress(InvalidSchedule):
        return record is None or is_change(record.schedule.document(), merged(schedule, record).document())
    return True


def scheduled_run(
    store: TaskStore, schedule: Schedule, due: DueSchedule, turn: PendingRun, way: Way = Way.TIME, *, project: str = ""
) -> Submission | Workflow:
    """Return the admitted task or workflow for one time of a schedule. Raises Rejected if it can't be started.

    A caller that knows the schedule's `project` saves a round trip.
    """
    trust = replace(due.trust, schedule=f"{due.schedule_id}:{schedule.digest()}")
    if schedule.jobs:
        run = stage5.JOBS.target(store).scheduled_run(schedule, due.schedule_id, turn, trust)
    else:
        run = build_run(schedule, due.schedule_id, turn).with_trust(trust)
    if schedule.jobs or _may_read_time(schedule):
        run = stage5.WITH_PIECE.target(store, schedule, due.schedule_id, turn, run)
    run = run.in_project(project or read_project_of(store.redis, store.keys, due.schedule_id))
    try:
        return admit_run(store, run, way)
    except (InvalidTask, InvalidWorkflow) as error:
        raise InvalidSchedule(*error.args) from None


def _may_read_time(schedule: Schedule) -> bool:
    """Return whether each time of a schedule may be work of its own. Otherwise only its last run counts."""
    workflow = schedule.workflow
    tasks = _tasks_of(schedule)
    has_files = schedule.files or (workflow and workflow.files) or any(task.files for task in tasks)
    return bool(has_files) or any(SCHEDULED_AT in f"{task.content}{task.args}{task.http}" for task in tasks)


def _tasks_of(schedule: Schedule) -> list[TaskSpec]:
    """Return the tasks that it defines itself. One that names a job has none."""
    if schedule.workflow:
        return list(schedule.workflow.tasks.values())
    return [schedule.task] if schedule.task else []
