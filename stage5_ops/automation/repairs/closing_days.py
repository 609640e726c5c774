"""Finds the work that a person means by closing a day, which may be in the future."""

from collections.abc import Iterator, Sequence
from contextlib import suppress
from datetime import date, timedelta
from itertools import islice

from common.domain.errors import InvalidJob
from common.features.schedules.stage5 import CalendarLookup, stored_calendars
from common.store.tasks import TaskStore
from common.text.phrases import phrase
from stage5_ops.automation.open_work.model import MOST_OPEN, has_values, is_for_day
from stage5_ops.automation.open_work.owed.followers import follower_piece
from stage5_ops.automation.open_work.owed.marks import Times
from stage5_ops.automation.open_work.rules.pieces import Piece, scheduled_piece
from stage5_ops.automation.open_work.rules.rule import Rule
from stage5_ops.automation.open_work.store import OpenWorkStore

NEARBY_DAYS = range(-2, 3)
"""A follower can count its day in another zone than its leader, and from another day."""


def pieces_of_day(store: TaskStore, work: OpenWorkStore, job_id: str, day: str, values: Sequence[str]) -> list[Piece]:
    """Return the open work of a day with these NAME=VALUE, or else all that schedules ask for on that day.

    So closing a failed hour leaves the later hours alone. Raises InvalidJob if there is neither, and Unavailable.
    """
    checked = _checked_day(day)
    listed = [each for row in work.of_jobs([job_id], all_reasons=True) for each in row["work"]]
    keys = [(job_id, each["workId"]) for each in listed if is_for_day(each, day) and has_values(each["params"], values)]
    if keys:
        return [record.piece for record in work.records(keys).values()]
    scheduled = _scheduled(work, work.rule(job_id), [checked], stored_calendars(store.redis, store.keys))
    pieces = {each.work_id: each for each in scheduled if each.period.day == day and has_values(each.params, values)}
    wanted = " ".join([day, *values])
    if not pieces:
        english = "{} has no open work for {}, and no schedule asks for that day's work, so nothing was closed"
        raise InvalidJob(phrase("repairs.no-such-day", english, job_id, repr(wanted)))
    if len(pieces) > MOST_OPEN:
        english = "{} has more than {} runs for {}. To leave them out, pause the job"
        raise InvalidJob(phrase("repairs.large-day", english, job_id, MOST_OPEN, repr(wanted)))
    return list(pieces.values())


def _checked_day(text: str) -> date:
    with suppress(ValueError):
        day = date.fromisoformat(text)
        if str(day) == text and 1970 < day.year < date.max.year:
            return day
    raise InvalidJob(phrase("repairs.date", "{} is not a date like 2027-03-01", repr(text[:50])))


def _scheduled(
    work: OpenWorkStore, rule: Rule, days: Sequence[date], calendars: CalendarLookup, followers: Sequence[str] = ()
) -> Iterator[Piece]:
    """Yield the work that the schedules of a job and of its leaders ask of it on these days, and maybe on others."""
    for schedule in rule.schedules if rule.is_dated else ():
        if counts := rule.counts_of(schedule):
            times = Times(schedule, schedule.timing(calendars), counts)
            for day in days:
                due = islice(times.of_day(day), MOST_OPEN + 1) if rule.unit == "time" else [times.last_of(str(day))]
                yield from (scheduled_piece(rule, schedule, time) for time in due if time)
    for leader in (job_id for job_id in rule.leaders if job_id not in followers):
        nearby = sorted({day + timedelta(shift) for day in days for shift in NEARBY_DAYS})
        of_leader = _scheduled(work, work.rule(leader), nearby, calendars, [*followers, rule.job_id])
        yield from filter(None, (follower_piece(rule, piece) for piece in of_leader))
