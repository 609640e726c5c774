"""Asks jobs/repeats.py what the steps and followers of a repair's items would repeat."""

from collections.abc import Sequence

from common.features.schedules.store import StoredSchedule
from common.features.stage5.jobs.repeat import Repeat
from common.store.tasks import TaskStore
from common.text.phrases import phrase
from common.text.timestamps import to_seconds
from dts_client.run_names import RunName
from stage5_ops.automation.jobs.repeats import NewRun, Repeats
from stage5_ops.automation.repairs.store import Item
from stage5_ops.base.runs import RunRef
from stage5_ops.history.runs.reader import RunReader


def repeats_of(store: TaskStore, items: Sequence[Item]) -> dict[str, list[Repeat]]:
    """Return the repeats of each item, by its key. Raises Unavailable."""
    check = Repeats(store)
    new = [item for item in items if item.as_new_run and item.revision]
    schedules = {
        stored.schedule_id: stored for stored in store.schedules(list({item.schedule for item in new})) if stored
    }
    runs = [_new_run(item, schedules.get(item.schedule)) for item in new]
    found = dict(zip((item.key for item in new), check.of_new_runs(runs), strict=True))
    retried = {RunRef.parse(item.run): item.key for item in items if item.run and not item.as_new_run}
    has_followers = any(item.followers for item in items)
    for ref, repeats in check.of_retries(list(retried), followers=has_followers).items():
        found[retried[ref]] = repeats
    return {item.key: [repeat for repeat in found.get(item.key, ()) if repeat["place"] != "job"] for item in items}


def _new_run(item: Item, stored: StoredSchedule | None) -> NewRun:
    """Steps count `today` in the time zone of the schedule that starts their own job."""
    zone = stored.schedule.timezone if stored and stored.schedule.job == item.job_id else ""
    return NewRun(item.job_id, item.params, to_seconds(item.planned_at), item.followers, timezone=zone)


def repeated_step(store: TaskStore, repeats: Sequence[Repeat], *, is_retry: bool) -> str:
    """Return why a run must not start if the job of one of its steps has done that day alone, or ''."""
    for repeat in repeats:
        is_repeated = repeat["place"] == "step" and repeat["state"] == "done" and not repeat.get("once")
        if is_repeated and _ran_alone(store, repeat["run"]):
            if not is_retry:
                english = (
                    "{} has done the work of the step {}, which a new run repeats; "
                    "do its other steps manually, and close the work"
                )
                return phrase("repairs.step-done-new", english, repeat["run"], repeat["step"])
            english = (
                "{} has done the work of the step {}, which a retry repeats; "
                "run again from the step after it, or close the work"
            )
            return phrase("repairs.step-done", english, repeat["run"], repeat["step"])
    return ""


def _ran_alone(store: TaskStore, name: str) -> bool:
    """Many workflows may have the same step for the same day, like one that sends a message. Each needs its own."""
    parsed = RunName.parse(name)
    ref = RunReader(store).numbered(parsed.job_id, parsed.number) if parsed else RunReader(store).find(name)
    if ref and ref.kind == "workflow":
        (run,) = store.workflows([ref.id])
        return not (run and run.parent)
    task = store.get(ref.id) if ref else None
    return not (task and task.workflow)
