"""Says what an apply means for paused jobs."""

from collections.abc import Collection, Iterator, Mapping

from common.features.schedules.schedule import Schedule
from common.features.schedules.timetable import to_utc
from stage5_ops.automation.apply.kinds import Key, Stored
from stage5_ops.automation.apply.plan import Plan
from stage5_ops.automation.apply.reader import Definition
from stage5_ops.automation.pause_records.documents import PauseList
from stage5_ops.automation.pause_records.texts import describe, hides_time, lost_pause_warnings, some_names


def explain_pauses(
    plan: Plan, wanted: Mapping[Key, Definition], stored: Mapping[Key, Stored], listed: PauseList
) -> None:
    """Add warnings to the plan, and take out the next times that won't run."""
    pauses = listed["pauses"]
    leaving = _leaving(plan, stored)
    plan.warnings += lost_pause_warnings(leaving, pauses)
    plan.warnings += _removed_while_paused(plan, wanted, listed, leaving)
    changed = {(change.step["kind"], change.step["id"]) for change in plan.changes}
    heirs = {step["id"]: step["renamedTo"] for step in plan.steps if "renamedTo" in step}
    for pause in pauses:
        jobs = {heirs.get(name, name) for name in pause["jobs"]}.difference(leaving)
        schedules = {heirs.get(name, name) for name in pause["schedules"]}
        covered = {
            key: found
            for key, found in wanted.items()
            if found.name in plan.effective and (_owner(found) in jobs or found.id in schedules)
        }
        for definition in covered.values():
            values = plan.effective[definition.name]
            if values["next"] and hides_time([pause], to_utc(values["next"])):
                values["next"] = None
        names = sorted(name for _, name in changed.intersection(covered))
        if names and pause["state"] == "active":
            plan.warnings.append(f"{some_names(names)}: still {describe(pause)}")


def _removed_while_paused(
    plan: Plan, wanted: Mapping[Key, Definition], listed: PauseList, leaving: Collection[str]
) -> Iterator[str]:
    """Name each paused job or schedule that the files no longer have. It may have a new id there, without the pause.

    The pauses of those in `leaving` end, which has a warning of its own.
    """
    removed = {name for kind, name in plan.removed if kind in ("job", "schedule")}
    # A job and a schedule with the same id share their pauses.
    replaced = {name for kind, name in wanted if kind in ("job", "schedule")}
    left_over = removed.difference(replaced, leaving)
    advice = "A job that replaces one of these does not get the pause. To pause it: `dts job pause JOB --reason TEXT`"
    for pause in listed["pauses"]:
        if names := sorted(left_over.intersection(pause["jobs"])):
            state = describe(pause) if pause["state"] == "active" else f"will be {describe(pause)}"
            yield f"{', '.join(names)}: no longer in the files, and {state}. {advice}"
    if names := sorted(removed.intersection(listed["pausedSchedules"])):
        yield f"{', '.join(names)}: no longer in the files, and the schedule was paused. {advice}"


def _owner(definition: Definition) -> str:
    job_id = definition.model.job if isinstance(definition.model, Schedule) else None
    return job_id or definition.id


def _leaving(plan: Plan, stored: Mapping[Key, Stored]) -> list[str]:
    """Return the jobs and schedules that the plan deletes, and the schedules that get a job and so share its pauses."""
    # A renamed job leaves its pauses to the new one.
    deleted = {
        (step["kind"], step["id"]) for step in plan.steps if step["definition"] is None and "renamedTo" not in step
    }
    # A job and a schedule with the same id share their pauses.
    kept = {name for kind, name in stored.keys() - deleted if kind in ("job", "schedule")}
    names = [name for kind, name in deleted if kind in ("job", "schedule") and name not in kept]
    for change in plan.changes:
        name = change.step["id"]
        old = stored.get(("schedule", name)) if change.step["kind"] == "schedule" else None
        job_id = (change.step["definition"] or {}).get("job")
        if old and not old["definition"].get("job") and job_id not in (None, name):
            names.append(name)
    return names
