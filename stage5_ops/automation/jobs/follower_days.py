"""Finds followers that get no day from the job before them, or count `today` in another time zone."""

from collections.abc import Callable, Iterator, Mapping
from datetime import UTC, datetime, timedelta
from typing import Any

from common.features.admission.mistake import Advice, Mistake
from common.features.schedules.runs import SCHEDULED_AT
from common.features.schedules.timetable import load_zone
from common.features.stage5.jobs.parameter_values import RELATIVE_DAYS
from common.features.stage5.run_warnings import OTHER_DAY, day_advice, other_day
from common.text.phrases import phrase
from dts_client.local_zone import zone_offsets
from stage5_ops.automation.jobs.model import Job

Definitions = Callable[[str], Mapping[str, Any] | None]
"""Returns the definition of the job with an id, or None."""


def day_mistakes(job: Job, definitions: Definitions) -> Iterator[Mistake]:
    """Yield a mistake for each parameter of a follower that may get another day than the job before it.

    Also yield advice if the follower owes each day, but a failed day of that job leaves no trace.
    """
    if job.after and _misses_failed_days(job, definitions):
        english = (
            "each day of this job counts, but only the last run of {0} does, so a day on which {0} fails is not "
            "listed. Give {0} a parameter with `type: date` and `default: today`, "
            "and pass it on with `day: {{from: day}}`"
        )
        yield Advice(("after",), "", phrase("follower.no-day", english, job.after.job))
    for day in _days_in_utc(job, job.after.params if job.after else {}, definitions):
        english = "{} is counted in UTC, but in {} for the job {}, so their days can differ. {}"
        why = phrase("follower.day-in-utc", english, day["word"], day["zone"], day["job"], day_advice(day))
        yield Mistake(("params", day["param"]), "", why)


def day_warnings(
    job: Job, given: Mapping[str, Any], time: float, followed: Mapping[str, Any], definitions: Definitions
) -> Iterator[dict[str, str]]:
    """Yield the warnings of a follower's run. The run before it ended at `time`, and had the parameters `followed`."""
    for day in _days_in_utc(job, given, definitions):
        shift = timedelta(RELATIVE_DAYS[day["word"]])
        own = str(datetime.fromtimestamp(time, UTC).date() + shift)
        other = str(datetime.fromtimestamp(time, load_zone(day["zone"]).info).date() + shift)
        if own not in (other, followed.get(day["source"])):
            record = {"kind": OTHER_DAY, **day, "own": own, "other": other}
            yield record | {"message": other_day(record)}


def _misses_failed_days(job: Job, definitions: Definitions) -> bool:
    if job.repair != "all" or not job.after or job.after.when != "success":
        return False
    leader = definitions(job.after.job)
    references = job.after.references.values()
    # Its work is then a batch or a version, which does not exist until the job before it has succeeded.
    gets_new_values = any(reference.task or not (leader or {}).get("schedule") for reference in references)
    return not gets_new_values and not _may_count_days(job.after.job, definitions, set())


def _may_count_days(job_id: str, definitions: Definitions, seen: set[str]) -> bool:
    """Return False if the definitions show that only the last run of a job counts. `seen` ends a circle."""
    if job_id in seen:
        return False
    seen.add(job_id)
    job = definitions(job_id)
    if job is None or job.get("repair"):
        return job is None or job["repair"] == "all"
    if any("date" in (parameter.get("type"), parameter.get("of")) for parameter in job.get("params", {}).values()):
        return True
    steps = (job.get("workflow") or {}).get("tasks", {}).values()
    reads_time = SCHEDULED_AT in str([job.get("task"), *steps])
    return reads_time or any(_may_count_days(step["job"], definitions, seen) for step in steps if step.get("job"))


def _days_in_utc(job: Job, given: Mapping[str, Any], definitions: Definitions) -> Iterator[dict[str, str]]:
    """Yield the values for a message about each such parameter. A follower with a time zone has chosen its days."""
    if not job.after or job.timezone or job.schedule_zone != "UTC":
        return
    for name, parameter in job.params.items():
        word = _relative_day(given.get(name, parameter.default)) if parameter.kind == "date" else ""
        if not word:
            continue
        leader, zone = _nearest_zone(job.after.job, definitions)
        if any(zone_offsets(zone)):
            source = _date_to_pass(name, definitions(job.after.job) or {}) if parameter.type == "date" else ""
            yield {"param": name, "word": word, "job": leader, "zone": zone, "source": source}


def _relative_day(value: object) -> str:
    items = value if isinstance(value, list | tuple) else [value]
    return next((word for word in RELATIVE_DAYS if word in items), "")


def _nearest_zone(job_id: str, definitions: Definitions) -> tuple[str, str]:
    """Go back along `after`, and return the first job that has a time zone, with that zone."""
    seen = {""}
    while job_id not in seen and (job := definitions(job_id)):
        if zone := job.get("timezone") or (job.get("schedule") or {}).get("timezone"):
            return job_id, zone
        seen.add(job_id)
        job_id = (job.get("after") or {}).get("job", "")
    return job_id, "UTC"


def _date_to_pass(name: str, leader: Mapping[str, Any]) -> str:
    """Return the leader's date with this name, or its only date, or ''."""
    dates = [other for other, parameter in leader.get("params", {}).items() if parameter.get("type") == "date"]
    if name in dates:
        return name
    return dates[0] if len(dates) == 1 else ""
