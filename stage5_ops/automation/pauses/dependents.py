"""Finds the schedules, followers and workflows that a pause of some jobs affects."""

from collections.abc import Iterable, Mapping, Sequence

from common.features.schedules.store import StoredSchedule
from common.features.stage5.teams.names import Names
from common.store.tasks import TaskStore
from common.text.formatting import json_object
from stage5_ops.automation.pause_records.store import owner_of
from stage5_ops.base.store.jobs import JobHash, field_of_jobs, leaders_in
from stage5_ops.base.store.schedules import read_schedules

Links = Mapping[str, list[str]]


class Dependents:
    """Reads the jobs and schedules in the projects of these jobs once. Raises Unavailable."""

    def __init__(self, store: TaskStore, jobs: Sequence[str]) -> None:
        self._jobs = set(jobs)
        specs = {schedule.schedule_id: schedule.spec_json for schedule in _schedules_beside(store, jobs)}
        specs |= field_of_jobs(store, JobHash.spec_json, frozenset(map(Names(store).project, jobs)))
        self.definitions = {name: json_object(spec) for name, spec in specs.items()}
        self.followers: dict[str, list[str]] = {}
        self.steps: dict[str, list[str]] = {}
        for name, definition in self.definitions.items():
            after = definition.get("after")
            # Nobody misses an alarm for a run that did not happen.
            if after and after.get("when") != "failure":
                for leader in leaders_in(definition):
                    self.followers.setdefault(leader, []).append(name)
            steps = (definition.get("workflow") or {}).get("tasks", {})
            self.steps[name] = [step["job"] for step in steps.values() if step.get("job")]

    def workflows(self) -> dict[str, list[str]]:
        """Return the jobs and schedules that have some of these jobs as steps, each with those jobs."""
        return {name: sorted(found) for name, steps in self.steps.items() if (found := self._jobs.intersection(steps))}


def reached(jobs: Iterable[str], *kinds: Links) -> set[str]:
    """Return the jobs that these links lead to, in any number of steps."""
    found: set[str] = set()
    while jobs := {other for job_id in jobs for links in kinds for other in links.get(job_id, ())} - found:
        found.update(jobs)
    return found


def schedules_of(store: TaskStore, jobs: Sequence[str]) -> list[StoredSchedule]:
    """Return the schedules that a pause of these jobs stops. Raises Unavailable."""
    wanted = set(jobs)
    names = [schedule.schedule_id for schedule in _schedules_beside(store, jobs) if owner_of(schedule) in wanted]
    return list(filter(None, store.schedules(names)))


def _schedules_beside(store: TaskStore, jobs: Sequence[str]) -> list[StoredSchedule]:
    """Return the ids and definitions of the schedules in the projects of these jobs."""
    names = Names(store, frozenset(map(Names(store).project, jobs))).listed(store.keys.schedules, "zset")
    return read_schedules(store, names, StoredSchedule.schedule_id, StoredSchedule.spec_json, strict=False)
