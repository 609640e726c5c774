"""Says what an apply means for paused jobs. Internal."""

from collections.abc import Mapping, Sequence

from common.features.schedules.schedule import Schedule, to_utc
from stage5_ops.automation.apply.kinds import Key, Stored
from stage5_ops.automation.apply.plan import Plan
from stage5_ops.automation.apply.reader import Definition
from stage5_ops.automation.pauses.documents import Pause
from stage5_ops.automation.pauses.texts import describe, hides_time, lost_pause_warnings, some_names


def explain_pauses(
    plan: Plan, wanted: Mapping[Key, Definition], stored: Mapping[Key, Stored], pauses: Sequence[Pause]
) -> None:
    """Add warnings to the plan, and take out the next times that won't run."""
    leaving = _leaving(plan, stored)
    plan.warnings += lost_pause_warnings(leaving, pauses)
    changed = {(change.step["kind"], change.step["id"]) for change in plan.changes}
    for pause in pauses:
        jobs = set(pause["jobs"]).difference(leaving)
        covered = {
            key: found for key, found in wanted.items() if found.name in plan.effective and _owner(found) in jobs
        }
        for definition in covered.values():
            values = plan.effective[definition.name]
            if values["next"] and hides_time([pause], to_utc(values["next"])):
                values["next"] = None
        names = sorted(name for _, name in changed.intersection(covered))
        if names and pause["state"] == "active":
            plan.warnings.append(f"{some_names(names)}: still {describe(pause)}")


def _owner(definition: Definition) -> str:
    job_id = definition.model.job if isinstance(definition.model, Schedule) else None
    return job_id or definition.id


def _leaving(plan: Plan, stored: Mapping[Key, Stored]) -> list[str]:
    """Return the jobs and schedules that the plan deletes, and the schedules that get a job and so share its pauses."""
    deleted = {(change.step["kind"], change.step["id"]) for change in plan.changes if change.action == "delete"}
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
