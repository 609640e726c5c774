"""Compares a run of a job with the last successful run before it."""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field

from common.domain.errors import DtsError
from stage5_ops.automation.jobs.console.definition import as_yaml
from stage5_ops.automation.jobs.console.lookup import jobs_of
from stage5_ops.automation.jobs.console.operations import StoreJobYear
from stage5_ops.automation.open_work.console.pages import repair_rule_of
from stage5_ops.base.runs import Run
from stage5_ops.console.page_request import PageRequest
from stage5_ops.console.text_diff import changes

MOST_SKIPPED = 10


@dataclass(frozen=True, slots=True)
class Comparison:
    """Pairs are the earlier value and the present one. All fields are empty if the earlier runs can't be read."""

    success: Run | None = None
    searched: int = 0
    """Without a success: how many earlier runs were read."""
    params: Mapping[str, tuple[object, object]] = field(default_factory=dict)
    machines: tuple[str, str] | None = None
    definition: Sequence[tuple[str, str]] = ()
    """The lines of a diff. Empty for runners, and if a revision is no longer stored."""
    has_other_day: bool = False
    """Whether a date has moved by the job's rule. `params` leaves it out."""


def since_last_success(visit: PageRequest, run: Run, machine: str | None) -> Comparison | None:
    """Return what has changed; None if the run has no job, or is its first."""
    if not (run.job_id and run.created_at):
        return None
    with suppress(DtsError):
        found = StoreJobYear.on(visit.context.service).last_success(run.job_id, run.created_at)
        if found and not found["run"]:
            return Comparison(searched=found["searched"]) if found["searched"] else None
        if found and found["run"] and not found["run"]["deleted"]:
            return _compare(visit, _comparable(visit, Run.of(found["run"]), run), run, machine)
    return Comparison()


def _comparable(visit: PageRequest, newest: Run, run: Run) -> Run:
    """Skip the successes of the job's other schedules, like those of other regions. Return `newest` if all are."""
    success = newest
    for _ in range(MOST_SKIPPED):
        starters = {run.started_by, success.started_by}
        if len(starters) == 1 or not all(starter.startswith("schedule:") for starter in starters):
            return success
        found = StoreJobYear.on(visit.context.service).last_success(run.job_id, success.created_at)
        if not (found and found["run"]) or found["run"]["deleted"]:
            break
        success = Run.of(found["run"])
    return newest


def _compare(visit: PageRequest, success: Run, run: Run, machine: str | None) -> Comparison:
    pairs = {name: (success.params.get(name), run.params.get(name)) for name in (*run.params, *success.params)}
    changed = {name: (old, new) for name, (old, new) in pairs.items() if old != new}
    moved = _moving_dates(visit, run).intersection(changed) if changed else set()
    task = visit.context.service.get(success.ref.id) if machine and success.ref.kind == "task" else None
    return Comparison(
        success,
        params={name: pair for name, pair in changed.items() if name not in moved},
        machines=(task.agent, machine) if task and machine and task.agent != machine else None,
        definition=_diff(visit, success, run),
        has_other_day=bool(moved),
    )


def _moving_dates(visit: PageRequest, run: Run) -> set[str]:
    """Return the parameters whose date a schedule has set. In any other run, somebody may have chosen it."""
    rule = repair_rule_of(visit, run.job_id) if run.started_by.startswith("schedule:") else None
    return set(rule["days"] if rule else ())


def _diff(visit: PageRequest, success: Run, run: Run) -> list[tuple[str, str]]:
    if success.revision == run.revision or not visit.may("viewer"):
        return []
    old, new = (jobs_of(visit).job(run.job_id, revision) for revision in (success.revision, run.revision))
    return list(changes(as_yaml(visit, old), as_yaml(visit, new))) if old and new else []
