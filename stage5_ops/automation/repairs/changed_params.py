"""Finds a run that has done a failed day with other values."""

import json
from collections.abc import Iterator, Sequence
from contextlib import suppress
from datetime import date
from functools import cache

from common.domain.errors import Rejected
from common.domain.status import Status
from common.features.schedules.schedule import Schedule
from common.features.stage5.jobs.parameter_values import as_text
from common.features.stage5.teams.stored_run import StoredRun
from common.store.tasks import TaskStore
from common.text.phrases import phrase
from common.text.timestamps import to_seconds
from stage5_ops.automation.jobs.chains import Params
from stage5_ops.automation.jobs.once_advice import once_names, schedules_of
from stage5_ops.automation.jobs.references.checks import stored_jobs
from stage5_ops.automation.jobs.runs import Revision, RunRequest, build_run
from stage5_ops.automation.jobs.schedule_days import ScheduleDays
from stage5_ops.automation.jobs.store import JobStore
from stage5_ops.automation.open_work.model import OpenWork, WorkRun, WorkState, dates_in
from stage5_ops.automation.open_work.store import OpenWorkStore, PlannedRun
from stage5_ops.automation.repairs.documents import RepairReason
from stage5_ops.automation.repairs.reasons import reason
from stage5_ops.automation.repairs.store import Item
from stage5_ops.base.runs import RunRef
from stage5_ops.history.runs.reader import RunReader

SEARCHED_REVISIONS = 5
SEARCHED_RUNS = 20
LONGEST_VALUE = 80


class ChangedParams:
    """Reads each job once, so use it for one call. Raises Unavailable."""

    def __init__(self, store: TaskStore) -> None:
        self._store = store
        self._jobs = JobStore(store)
        self._work = OpenWorkStore(store)
        self._revisions = cache(lambda job_id: list(self._read_revisions(job_id)))
        self._runs = cache(lambda job_id: RunReader(store).page(job_id, SEARCHED_RUNS).runs)
        self._open_work = cache(self._read_open_work)
        self._schedule = cache(lambda schedule_id: store.schedules([schedule_id])[0])
        self._schedules_of = cache(lambda job_id: schedules_of(store, job_id))
        self._once_names = cache(self._read_once_names)

    def obstacle(self, item: Item) -> RepairReason | None:
        """Return why it must not run, if such a run has succeeded or is unfinished."""
        dates = self._dates(item, item.params) if item.revision > 1 else {}
        if not dates:
            return None
        others = []
        for revision in self._revisions(item.job_id):
            with suppress(Rejected):
                values = self._values(item, revision)
                if values != item.params and sorted(self._dates(item, values).values()) == sorted(dates.values()):
                    others.append(PlannedRun(values))
        for other, state in zip(others, self._work.of_planned(item.job_id, others), strict=True):
            if not state["dated"]:
                continue
            if (done := state["doneBy"]) and not self._is_other_work(item, done, other):
                params = self._start_of(done)[0] or other.params
                return reason("done-changed", _done_in_other_revision(done["name"], params, item.params))
            if (running := state["running"]) and not self._is_other_work(item, running, other):
                return reason("running", running["name"])
        return None

    def _is_other_work(self, item: Item, run: WorkRun, found_as: PlannedRun) -> bool:
        """Return whether a run certainly does other work, although it was found with the values of another revision.

        A revision without `region` also finds the run of the default region. But a new parameter can as well be a
        batch size, and a run without it may have done all regions.
        """
        lacking = self._own_names(item) - found_as.params.keys()
        if not lacking:
            return False
        params, started_by = self._start_of(run)
        if not any(name in params and params[name] != item.params[name] for name in lacking):
            return False
        starter, _, schedule_id = started_by.partition(":")
        if starter == "schedule" and schedule_id != item.schedule and self._schedule(schedule_id):
            return True
        return not self._doubtful_names(item, params)

    def _start_of(self, run: WorkRun) -> tuple[Params, str]:
        """Return the values of a run and its starter. Both are empty if the store no longer has it."""
        reader = RunReader(self._store)
        (stored,) = reader.fields([RunRef.of(run)], StoredRun.job_params_json, StoredRun.job_started_by)
        return json.loads(stored.job_params_json or "{}"), stored.job_started_by

    def _own_names(self, item: Item) -> set[str]:
        """Return the parameters in which its schedule or leader has chosen another value than their default."""
        revisions = self._revisions(item.job_id)
        chosen = self._chosen(item, revisions[0]).keys() & item.params.keys()
        declared = [pair for revision in revisions for pair in revision.job.params.items() if pair[0] in chosen]
        return {
            name
            for name, parameter in declared
            if parameter.type != "date" and not parameter.required
            if item.params[name] not in (parameter.default, "")
        }

    def notes(self, item: Item) -> Iterator[str]:
        """Name the runs by hand for its dates. Only a person knows whether they have done its work."""
        if not (dates := self._dates(item, item.params)):
            return
        has_other_success = False
        for run in self._runs(item.job_id):
            if run.started_by.startswith("schedule:") or self._dates(item, run.params) != dates:
                continue
            name = f"{item.job_id}#{run.number}"
            if run.status is Status.SUCCESS:
                if differing := self._doubtful_names(item, run.params):
                    has_other_success = True
                    english = "{} succeeded for this day with {}; this has {}. Check whether that was the same work."
                    theirs = _as_pairs(run.params, differing)
                    yield phrase("repairs.other-values", english, name, theirs, _as_pairs(item.params, differing))
            elif run.ref.kind == "workflow" and (item.never_ran or run.number < item.number) and not run.from_step:
                english = "{} ran earlier for the same dates, and may have done some of the steps. Check it first."
                yield phrase("repairs.earlier-run", english, name)
        if has_other_success and (names := self._once_names(item.job_id)):
            english = (
                "To let dts decide this in future, give the job {} the field `once`, "
                "with only those of its parameters that say which work a run does. It has: {}."
            )
            yield phrase("repairs.use-once", english, item.job_id, ", ".join(names))

    def _doubtful_names(self, item: Item, done: Params) -> list[str]:
        """Return the parameters in which a success differs from this work; none if it is certainly other work."""
        differing = _differing_names(item.params, done)
        current = self._revisions(item.job_id)[0]
        if any(name in item.params and name in done for name in differing if name in (current.job.once or ())):
            return []
        return [] if self._is_work_of_other_schedule(item, done) else differing

    def _is_work_of_other_schedule(self, item: Item, done: Params) -> bool:
        """Return whether these are exactly the values that another schedule has for that day, like that of a region."""
        current = self._revisions(item.job_id)[0]
        for stored in self._schedules_of(item.job_id):
            asked = {**stored.schedule.params, **self._dates(item, done)}
            with suppress(Rejected):
                run = build_run(current, RunRequest(item.job_id, "", to_seconds(item.planned_at), asked)).job_run
                has_values = run and run.params == done and stored.schedule_id != item.schedule
                if has_values and self._works_on(stored.schedule, self._dates(item, done)):
                    return True
        return False

    def _works_on(self, schedule: Schedule, dates: dict[str, str]) -> bool:
        """A yearly schedule with the default batch size says nothing about a run in June."""
        days = ScheduleDays(self._store, stored_jobs(self._store), schedule)
        # What one revision declares as a date can be any text in another.
        with suppress(ValueError, OverflowError):
            return any(days.times_of(date.fromisoformat(day)) for day in dates_in(dates))
        return False

    def _read_once_names(self, job_id: str) -> list[str]:
        with suppress(Rejected):
            return once_names(self._store, stored_jobs(self._store), job_id, self._revisions(job_id)[0].job)
        return []

    def warnings(self, state: WorkState | None) -> list[str]:
        """Return what a plan would say about this open work, for somebody who repeats it without a repair."""
        if not (state and state["open"] and state["dated"]):
            return []
        work = self._open_work(state["jobId"]).get(state["workId"])
        revisions = self._revisions(state["jobId"])
        if not (work and work["run"] and revisions):
            return []
        item = Item.of(work, revisions[0].number)
        obstacle = self.obstacle(item)
        return [obstacle["text"]] if obstacle else list(self.notes(item))

    def _read_open_work(self, job_id: str) -> dict[str, OpenWork]:
        return {work["workId"]: work for row in self._work.of_jobs([job_id]) for work in row["work"]}

    def _read_revisions(self, job_id: str) -> Iterator[Revision]:
        if job := self._jobs.get(job_id):
            with suppress(Rejected):
                yield job.current
                for number in range(job.revision - 1, job.revision - SEARCHED_REVISIONS, -1):
                    if earlier := self._jobs.earlier(job, number):
                        yield earlier.current

    def _values(self, item: Item, revision: Revision) -> Params:
        """Return the values of its work in this revision. Dates stay, and so does what was chosen, like a region."""
        declared = revision.job.params
        chosen = self._chosen(item, revision)
        dates = self._dates(item, item.params)
        params = {name: item.params.get(name, value) for name, value in chosen.items()} | dates
        # A renamed date keeps its value.
        added = [name for name in declared if declared[name].type == "date" and name not in dates]
        removed = [day for name, day in dates.items() if name not in declared]
        params |= zip(added, removed, strict=False)
        known = {name: value for name, value in params.items() if name in declared}
        run = build_run(revision, RunRequest(item.job_id, "", to_seconds(item.planned_at), known)).job_run
        return run.params if run else {}

    def _chosen(self, item: Item, revision: Revision) -> Params:
        """Return the parameters that its schedule or leader sets; all if that is gone."""
        stored = self._schedule(item.schedule)
        if stored and stored.schedule.job == item.job_id:
            return stored.schedule.params
        return revision.job.after.params if stored and revision.job.after else item.params

    def _dates(self, item: Item, params: Params) -> dict[str, str]:
        """Return the values that a recent revision of its job has declared as dates."""
        declared = [pair for revision in self._revisions(item.job_id) for pair in revision.job.params.items()]
        names = {name for name, parameter in declared if parameter.type == "date"}
        return {name: value for name, value in params.items() if name in names and value}


def _differing_names(own: Params, done: Params) -> list[str]:
    return [name for name in {**own, **done} if own.get(name) != done.get(name)]


def _done_in_other_revision(run_name: str, done: Params, own: Params) -> str:
    english = (
        "{} succeeded for the same dates with {}, the parameters of another revision; this has {}. "
        "If that was the same work, close this, and otherwise run it by itself"
    )
    names = _differing_names(own, done)
    return phrase("repairs.done-otherwise", english, run_name, _as_pairs(done, names), _as_pairs(own, names))


def _as_pairs(params: Params, names: Sequence[str]) -> str:
    """Return a text like `region=eu, batch=50`."""
    texts = {name: "" if params.get(name) is None else as_text(params[name]) for name in names}
    return ", ".join(f"{name}={_shortened(text) or repr('')}" for name, text in texts.items())


def _shortened(text: str) -> str:
    return text if len(text) <= LONGEST_VALUE else f"{text[:LONGEST_VALUE]}…"
