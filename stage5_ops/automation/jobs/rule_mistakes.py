"""Finds the schedules with which the rule of a job would lose work. It reads no store."""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import replace
from datetime import datetime
from itertools import combinations, islice, pairwise
from typing import NamedTuple

from common.features.schedules.timetable import Timetable, load_zone
from common.text.phrases import phrase
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.open_work.rules.leaders import why_no_inputs
from stage5_ops.automation.open_work.rules.pieces import scheduled_piece
from stage5_ops.automation.open_work.rules.rule import Rule

DAYS_OF_YEAR = 366
SHORTEST_DAY = 23 * 3600


class RuleMistake(NamedTuple):
    """A mistake that is about one or two schedules of a job."""

    schedule_ids: tuple[str, ...]
    message: str


def rule_mistakes(rule: Rule, now: float) -> Iterator[RuleMistake]:
    """Yield the mistakes of a rule."""
    if rule.mode == "once":
        yield from _same_work(rule, now)
    if rule.is_dated and not rule.unit and rule.period_type == "date":
        yield from _moved_across_midnight(rule, now)


def input_mistakes(rule: Rule, leaders: Sequence[Rule]) -> Iterator[RuleMistake]:
    """Yield why a follower can't get its period from these leaders, if it has to."""
    if rule.needs_inputs and not rule.inputs:
        why = why_no_inputs(rule, leaders) or phrase("inputs.list", "a list of dates is no period")
        english = "after: {} can't wait for the periods of {}: {}"
        yield RuleMistake((), phrase("inputs.refused", english, rule.job_id, ", ".join(rule.leaders), why))


def type_mistakes(job: Job, rule: Rule) -> Iterator[RuleMistake]:
    """Yield the parameters that would give the runs of a job periods of two lengths."""
    types = {job.params[name].kind: name for name in rule.days}
    if rule.is_dated and len(types) > 1:
        english = (
            "params: {} and {} both change from run to run, but a job has only one period. "
            "Keep the shorter one, and let the command derive the other"
        )
        first, second, *_ = types.values()
        yield RuleMistake((), phrase("work.two-types", english, first, second))


def _same_work(rule: Rule, now: float) -> Iterator[RuleMistake]:
    """Yield the schedules that differ only in values which `once` does not name."""
    by_series = defaultdict(list)
    for schedule in sorted(rule.schedules, key=lambda schedule: schedule.schedule_id):
        by_series[scheduled_piece(rule, schedule, now).series].append(schedule)
    for first, second in (pair for schedules in by_series.values() for pair in combinations(schedules, 2)):
        values = rule.defaults | first.params
        others = rule.defaults | second.params
        named = [*rule.days, *rule.keys]
        if differing := [name for name in rule.defaults if name not in named and values[name] != others[name]]:
            english = (
                "once: the schedules {} and {} differ only in {}, which `once` does not name, so only one of them "
                "would run on each day. Write `once: [{}]`, or give both the same values"
            )
            ids = first.schedule_id, second.schedule_id
            once = ", ".join([*named, *differing])
            yield RuleMistake(ids, phrase("work.once-same", english, ids[0], ids[1], ", ".join(differing), once))


def _moved_across_midnight(rule: Rule, now: float) -> Iterator[RuleMistake]:
    for schedule in rule.schedules:
        for zone in sorted({count.zone for count in rule.counts_of(schedule)}):
            if times := _times_around_midnight(schedule.timetable, zone, now):
                english = (
                    "timezone: the days of the schedule {0} are counted in {1}. There, summer time moves it between "
                    "{2} and {3}, so it would skip one day and repeat another. "
                    "Write its time with `cron` and `timezone: {1}`"
                )
                message = phrase("work.summer-time", english, schedule.schedule_id, zone, times[0], times[1])
                yield RuleMistake((schedule.schedule_id,), message)


def _times_around_midnight(timetable: Timetable, zone: str, now: float) -> list[str]:
    """Return the two times of day that a daily time has in this zone within a year, if midnight is between them."""
    own_zone = "UTC" if timetable.every else timetable.timezone
    if own_zone == zone:
        return []
    timing = replace(timetable.timing, calendar=None, workday=None, on_day_off=None)
    times = list(islice(timing.times(int(now)), DAYS_OF_YEAR))
    if any(later - earlier < SHORTEST_DAY for earlier, later in pairwise(times)):
        return []
    by_own_time: dict[str, dict[int, str]] = defaultdict(dict)
    for time in times:
        own = datetime.fromtimestamp(time, load_zone(own_zone).info)
        there = datetime.fromtimestamp(time, load_zone(zone).info)
        by_own_time[f"{own:%H:%M}"][(there.date() - own.date()).days] = f"{there:%H:%M}"
    moved = next((by_distance for by_distance in by_own_time.values() if len(by_distance) > 1), {})
    return [moved[distance] for distance in sorted(moved)[:2]]
