"""Says what a pause does not stop, and what a resume does not start. All functions raise Unavailable."""

from collections.abc import Iterator, Sequence

from common.features.schedules.store import StoredSchedule
from common.features.schedules.unfinished import unfinished_warnings
from common.features.stage5.teams.scope import scope
from common.store.tasks import TaskStore
from common.text.formatting import json_object
from common.text.phrases import in_sequence, phrase
from stage5_ops.automation.open_work.store import OpenWorkStore
from stage5_ops.automation.pause_records.documents import Pause
from stage5_ops.automation.pause_records.store import PauseStore, owner_of
from stage5_ops.automation.pause_records.texts import describe, short_time, some_names
from stage5_ops.automation.pause_records.warnings import start_warnings
from stage5_ops.automation.pauses.dependents import Dependents, reached, schedules_of
from stage5_ops.base.store.jobs import leaders_in
from stage5_ops.base.store.schedules import has_own_pause
from stage5_ops.history.runs.reader import RunReader


def pause_warnings(store: TaskStore, pause: Pause) -> Iterator[str]:
    """Yield the warnings about a new pause."""
    for schedule in filter(None, store.schedules(pause["schedules"])):
        yield from schedule_warnings(store, schedule, "pause")
    if pause["jobs"]:
        yield from _job_warnings(store, pause)


def _job_warnings(store: TaskStore, pause: Pause) -> Iterator[str]:
    jobs = pause["jobs"]
    dependents = Dependents(store, jobs)
    for workflow, steps in dependents.workflows().items():
        if workflow not in jobs:
            english = "{} still runs {} as a step, unless it is paused too"
            yield phrase("pauses.as-step", english, workflow, some_names(steps))
    schedules = schedules_of(store, jobs)
    if pause["state"] == "active":
        yield from _unfinished(store, jobs, schedules)
    for other in PauseStore(store, scope()).pauses():
        shared = _shared_jobs(other, jobs)
        if shared and other["state"] == "active" and other["pauseId"] != pause["pauseId"]:
            yield phrase("pauses.already", "{}: already {}. That pause stays as it is", shared, describe(other))
    yield from _paused_schedules(store, schedules)
    if followers := reached(jobs, dependents.followers).difference(jobs, PauseStore(store).paused_jobs()):
        english = "{}: not paused, but will not start as a follower, because an earlier job is paused"
        yield phrase("pauses.followers", english, some_names(sorted(followers)))
    yield from undated_warnings(store, jobs, dependents)


def undated_warnings(store: TaskStore, jobs: Sequence[str], dependents: Dependents) -> Iterator[str]:
    """Name the followers and steps that lose days, because the paused job owes none."""
    scheduled = set(map(owner_of, schedules_of(store, jobs)))
    # These start again when the job before them is caught up.
    following = reached(jobs, dependents.followers)
    names = [*jobs, *reached(jobs, dependents.followers, dependents.steps)]
    rules = zip(names, OpenWorkStore(store).rules(names), strict=True)
    counting = {name for name, rule in rules if rule["repair"] == "all"}
    for job_id in jobs:
        follows_other = dependents.definitions.get(job_id, {}).get("after") and job_id not in following
        dated = counting & reached([job_id], dependents.followers, dependents.steps)
        if dated and job_id not in counting and (job_id in scheduled or follows_other):
            english = "{} does not count each day, so the days that {} misses are not caught up. Run them by hand"
            yield phrase("pauses.undated", english, job_id, some_names(sorted(dated)))


def resume_warnings(store: TaskStore, jobs: Sequence[str]) -> Iterator[str]:
    """Yield what stays paused of these jobs, and why."""
    yield from _remaining_pauses(store, jobs)
    yield from _paused_schedules(store, schedules_of(store, jobs))


def schedule_warnings(store: TaskStore, schedule: StoredSchedule, verb: str) -> list[str]:
    """Return the warnings for somebody who has asked to `pause`, `resume` or `run` a schedule."""
    owner = owner_of(schedule)
    if verb == "resume":
        now_stored = [found for found in store.schedules([schedule.schedule_id]) if found]
        return [*_remaining_pauses(store, [owner]), *_paused_schedules(store, now_stored)]
    if verb == "run":
        return start_warnings(store, owner)
    if not json_object(schedule.spec_json).get("job"):
        return []
    paused = PauseStore(store).paused_jobs()
    ways = {way: name for way, name in _ways_to_start(store, owner) if name not in paused}
    english = "{} is still started by {}. To stop that too: `dts job pause {} --reason TEXT`"
    names = " ".join(sorted(set(ways.values())))
    return [phrase("pauses.other-way", english, owner, in_sequence(ways), names)] if ways else []


def _ways_to_start(store: TaskStore, job_id: str) -> Iterator[tuple[str, str]]:
    """Yield what starts a job by itself, each with the job whose pause would stop it."""
    now = store.now()
    for schedule in schedules_of(store, [job_id]):
        if not has_own_pause(schedule, now):
            yield phrase("pauses.way-schedule", "the schedule {}", schedule.schedule_id), job_id
    dependents = Dependents(store, [job_id])
    job = dependents.definitions.get(job_id, {})
    for leader in leaders_in(job):
        yield phrase("pauses.way-after", "the end of {}", leader), job_id
    if job.get("hook"):
        yield phrase("pauses.way-hook", "its webhook"), job_id
    for workflow in dependents.workflows():
        yield phrase("pauses.way-step", "a step of {}", workflow), workflow


def _unfinished(store: TaskStore, jobs: Sequence[str], schedules: Sequence[StoredSchedule]) -> Iterator[str]:
    owners = {run_id: owner_of(schedule) for schedule in schedules for run_id in schedule.runs}
    for job_id, runs in zip(jobs, RunReader(store, scope()).newest(jobs, whole=False), strict=True):
        owners.update((run.ref.id, job_id) for run in runs if not run.status.final)
    running = [run_id for run_id, state in store.run_states(owners).items() if not state.ended]
    yield from unfinished_warnings(some_names(sorted({owners[run_id] for run_id in running})), running)
    if waiting := [schedule.schedule_id for schedule in schedules if schedule.due.state.waiting]:
        yield phrase("pauses.waiting", "{}: runs that wait for their turn are left out too", some_names(waiting))


def _remaining_pauses(store: TaskStore, jobs: Sequence[str]) -> Iterator[str]:
    for pause in PauseStore(store, scope()).pauses():
        shared = _shared_jobs(pause, jobs)
        if shared and pause["state"] == "active":
            yield phrase("pauses.stays", "{}: still {} (pause {})", shared, describe(pause), pause["pauseId"])
        elif shared:
            english = "{}: from {} on, {} (pause {})"
            start = short_time(pause["startsAt"])
            yield phrase("pauses.planned", english, shared, start, describe(pause), pause["pauseId"])


def _paused_schedules(store: TaskStore, schedules: Sequence[StoredSchedule]) -> Iterator[str]:
    now = store.now()
    if names := [schedule.schedule_id for schedule in schedules if has_own_pause(schedule, now)]:
        english = "{}: the schedule has a pause of its own, which stays as it is. `dts schedule resume ID` ends it"
        yield phrase("pauses.own", english, some_names(names))


def _shared_jobs(pause: Pause, jobs: Sequence[str]) -> str:
    return some_names(sorted(set(jobs).intersection(pause["jobs"])))
