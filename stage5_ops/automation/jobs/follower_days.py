"""Warns of followers that count `today` in UTC, although the job before them has another time zone. Internal."""

from collections.abc import Callable, Iterator, Mapping
from datetime import UTC, datetime, timedelta
from typing import Any

from common.features.admission.mistake import Mistake
from common.features.schedules.schedule import load_zone
from common.features.stage5.jobs.parameter_values import RELATIVE_DAYS
from common.features.stage5.run_warnings import OTHER_DAY, day_advice, other_day
from common.text.phrases import phrase
from dts_client.local_zone import zone_offsets
from stage5_ops.automation.jobs.model import Job

Definitions = Callable[[str], Mapping[str, Any] | None]
"""Returns the definition of the job with an id, or None."""


def day_mistakes(job: Job, definitions: Definitions) -> Iterator[Mistake]:
    """Yield a mistake for each parameter of a follower that may get another day than the job before it."""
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
            # Older processes can show only the `message`.
            yield record | {"message": other_day(record)}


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
