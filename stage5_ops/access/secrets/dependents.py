"""Finds all that fails when a secret is removed: also what uses it through a job, and the tasks that wait."""

import json
from collections.abc import Iterator, Mapping
from contextlib import suppress

from common.domain.status import Status
from common.features.schedules.store import StoredSchedule
from common.features.stage5.teams.names import Names
from common.redis_client.fields import text_field
from common.store.tasks import TaskStore
from stage5_ops.access.secrets.documents import Dependents
from stage5_ops.access.secrets.users import notified_projects, secrets_in, users_of
from stage5_ops.base.job_keys import JobKeys
from stage5_ops.base.store.jobs import JobHash, read_jobs
from stage5_ops.base.store.schedules import read_schedules
from stage5_ops.base.store.tasks import scan_tasks
from stage5_ops.base.store.waiting_steps import steps_needing

LISTED_TASKS = 20
_WAITING = (Status.PENDING, Status.SCHEDULED, Status.DISPATCHED)
_SECRET_FIELDS = (text_field("secrets"), text_field("secretFiles"))


def dependents_of(store: TaskStore, name: str) -> Dependents:
    """Return what needs a secret. Raises Unavailable."""
    users = users_of(store, name)
    dependents = Dependents(jobs=users["jobs"], schedules=users["schedules"])
    waiting_ids = set(_waiting_tasks(store, name))
    if users["jobs"]:
        failing, schedules = _failing_users(store, name, users["jobs"])
        waiting_ids |= {step.task_id for step in steps_needing(store, failing)}
        dependents["schedules"] = sorted({*users["schedules"], *schedules})
        if workflows := sorted(failing.difference(users["jobs"])):
            dependents["workflows"] = workflows
    if projects := notified_projects(store, name):
        dependents["projects"] = projects
    if waiting := sorted(waiting_ids):
        dependents["waitingTasks"] = waiting[:LISTED_TASKS]
        dependents["waitingTaskCount"] = len(waiting)
    return dependents


def _failing_users(store: TaskStore, name: str, direct: list[str]) -> tuple[set[str], list[str]]:
    """Return the jobs whose tasks need the secret, at any depth, and the separate schedules that run them."""
    own = Names(store, frozenset([Names(store).project(name)]))
    job_ids = own.listed(JobKeys(store.keys).all, "set")
    stored = read_jobs(store, job_ids, JobHash.spec_json, strict=False)
    jobs = {job_id: _parse(job.spec_json) for job_id, job in zip(job_ids, stored, strict=True)}
    # A job that names the secret only for its messages or its hook still runs.
    failing = {job_id for job_id in direct if _tasks_need(jobs.get(job_id, {}), name)}
    inner_jobs = {job_id: _jobs_run_by(job) for job_id, job in jobs.items()}
    while more := {job_id for job_id, inner in inner_jobs.items() if inner & failing} - failing:
        failing |= more
    schedule_ids = own.listed(store.keys.schedules, "zset")
    found = read_schedules(store, schedule_ids, StoredSchedule.spec_json, StoredSchedule.owned_by_job)
    schedules = [
        schedule_id
        for schedule_id, schedule in zip(schedule_ids, found, strict=True)
        if not schedule.owned_by_job and _jobs_run_by(_parse(schedule.spec_json)) & failing
    ]
    return failing, schedules


def _parse(definition: str) -> Mapping[str, object]:
    with suppress(ValueError, TypeError, RecursionError):
        return dict(json.loads(definition))
    return {}


def _tasks_of(definition: Mapping[str, object]) -> list[Mapping[str, object]]:
    """Return the task of a job or a schedule, or the steps of its workflow."""
    match definition:
        case {"workflow": {"tasks": dict(steps)}}:
            return [step for step in steps.values() if isinstance(step, dict)]
        case {"task": dict(task)}:
            return [task]
    return []


def _tasks_need(job: Mapping[str, object], name: str) -> bool:
    needs = [{field.name: task.get(field.name) for field in _SECRET_FIELDS} for task in _tasks_of(job)]
    return name in secrets_in(needs)


def _jobs_run_by(definition: Mapping[str, object]) -> set[str]:
    named = (part.get("job") for part in (definition, *_tasks_of(definition)))
    return {job_id for job_id in named if isinstance(job_id, str)}


def _waiting_tasks(store: TaskStore, name: str) -> Iterator[str]:
    """Yield the tasks that have not got the secret yet. Only tasks of its own project can name it."""
    for task_id, task in scan_tasks(store, _WAITING, *_SECRET_FIELDS):
        if any(name in _parse(text).values() for text in task.fields.values() if text):
            yield task_id
