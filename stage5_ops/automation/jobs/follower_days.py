"""Finds followers that get no day from the job before them, and so may count `today` in another time zone."""

from collections.abc import Callable, Iterator, Mapping
from typing import Any

from common.features.admission.mistake import Advice, Mistake
from common.features.stage5.jobs.periods import shift_of
from common.features.stage5.run_warnings import OTHER_DAY, day_advice, other_day
from common.text.phrases import phrase
from dts_client.local_zone import zone_offsets
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.open_work.rules.definitions import Sources, make_rule
from stage5_ops.automation.open_work.rules.periods import DayCount, day_at, items_of, shifts_in
from stage5_ops.automation.open_work.rules.rule import Rule
from stage5_ops.base.store.jobs import leaders_in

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
        yield Advice(("after",), "", phrase("follower.no-day", english, job.after.jobs[0]))
    for day in _days_in_utc(job, job.after.params if job.after else {}, definitions):
        english = "{} is counted in UTC, but in {} for the job {}, so their days can differ. {}"
        why = phrase("follower.day-in-utc", english, day["word"], day["zone"], day["job"], day_advice(day))
        yield Mistake(("params", day["param"]), "", why)


def day_warnings(
    job: Job, given: Mapping[str, Any], time: float, followed: Mapping[str, Any], definitions: Definitions
) -> Iterator[dict[str, str]]:
    """Yield the warnings of a follower's run. The run before it ended at `time`, and had the parameters `followed`."""
    for day in _days_in_utc(job, given, definitions):
        (shift,) = shifts_in(day["word"])
        own = str(day_at(time, [DayCount("UTC", shift)]))
        other = str(day_at(time, [DayCount(day["zone"], shift)]))
        if own not in (other, followed.get(day["source"])):
            record = {"kind": OTHER_DAY, **day, "own": own, "other": other}
            yield record | {"message": other_day(record)}


def _misses_failed_days(job: Job, definitions: Definitions) -> bool:
    if job.repair != "all" or not job.after or job.after.when != "success" or job.after.jobs[1:]:
        return False
    (leader_id,) = job.after.jobs
    leader = definitions(leader_id)
    references = job.after.references.values()
    # Its work is then a batch or a version, which does not exist until the job before it has succeeded.
    gets_new_values = any(reference.task or not (leader or {}).get("schedule") for reference in references)
    return not gets_new_values and not _may_count_days(leader_id, definitions)


def _may_count_days(job_id: str, definitions: Definitions) -> bool:
    """Return False if the definitions show that only the last run of a job counts."""
    return _rules(definitions, may_be_moved=True)(job_id).is_dated


def _rules(definitions: Definitions, *, may_be_moved: bool) -> Callable[[str], Rule]:
    """Return the rules as far as the definitions show them, which lack the separate schedules and the files."""
    rules: dict[str, Rule] = {}

    def rule_of(name: str) -> Rule:
        if name not in rules:
            job = definitions(name) or {"repair": "all"}
            # A separate schedule may move any date, and any files may read the time. The first entry ends a circle.
            rules[name] = Rule(job_id=name, kind="job", moved=tuple(job.get("params", ())) if may_be_moved else ())
            sources = Sources(definitions, rule_of, lambda _: may_be_moved, now=0)
            rules[name] = make_rule(rules[name], job, (), sources)
        return rules[name]

    return rule_of


def _has_inputs(job: Job, definitions: Definitions) -> bool:
    """Return whether a follower takes its period from its leaders, and so needs no clock."""
    with_job = _rules(lambda name: definitions(name) if name else job.document(), may_be_moved=False)
    return with_job("").inputs is not None


def _days_in_utc(job: Job, given: Mapping[str, Any], definitions: Definitions) -> Iterator[dict[str, str]]:
    """Yield the values for a message about each such parameter. A follower with a time zone has chosen its days."""
    if not job.after or job.timezone or job.schedule_zone != "UTC" or _has_inputs(job, definitions):
        return
    first = job.after.jobs[0]
    for name, parameter in job.params.items():
        items = items_of(given.get(name, parameter.default)) if parameter.kind == "date" else []
        word = next((str(item) for item in items if shift_of(item)), "")
        if not word:
            continue
        leader, zone = _nearest_zone(first, definitions)
        if any(zone_offsets(zone)):
            source = _date_to_pass(name, definitions(first) or {}) if parameter.type == "date" else ""
            yield {"param": name, "word": word, "job": leader, "zone": zone, "source": source}


def _nearest_zone(job_id: str, definitions: Definitions) -> tuple[str, str]:
    """Go back along `after`, and return the first job that has a time zone, with that zone."""
    seen = {""}
    while job_id not in seen and (job := definitions(job_id)):
        if zone := job.get("timezone") or (job.get("schedule") or {}).get("timezone"):
            return job_id, zone
        seen.add(job_id)
        job_id = next(iter(leaders_in(job)), "")
    return job_id, "UTC"


def _date_to_pass(name: str, leader: Mapping[str, Any]) -> str:
    """Return the leader's date with this name, or its only date, or ''."""
    dates = [other for other, parameter in leader.get("params", {}).items() if parameter.get("type") == "date"]
    if name in dates:
        return name
    return dates[0] if len(dates) == 1 else ""
