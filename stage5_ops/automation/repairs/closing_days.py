"""Finds the work that a person means by closing a day, an hour or a month, which may be in the future."""

from collections.abc import Iterator, Sequence
from datetime import date, timedelta
from itertools import islice

from common.domain.errors import InvalidJob
from common.features.schedules.stage5 import CalendarLookup, stored_calendars
from common.features.stage5.jobs.period_spellings import checked_period
from common.features.stage5.jobs.periods import start_of, type_of_label
from common.store.tasks import TaskStore
from common.text.phrases import phrase
from stage5_ops.automation.open_work.model import MOST_OPEN, has_values, is_for_day
from stage5_ops.automation.open_work.owed.expected import ExpectedWork
from stage5_ops.automation.open_work.owed.marks import Times
from stage5_ops.automation.open_work.rules.pieces import Piece
from stage5_ops.automation.open_work.rules.rule import Rule
from stage5_ops.automation.open_work.store import OpenWorkStore


def pieces_of_day(store: TaskStore, work: OpenWorkStore, job_id: str, day: str, values: Sequence[str]) -> list[Piece]:
    """Return the open work of a day with these NAME=VALUE, or else all that schedules ask for on that day.

    So closing a day with a failed hour leaves the later hours alone. `day` can also be the hour or month that is the
    period of the work. Raises InvalidJob if there is no such work, and Unavailable.
    """
    day = checked_period(day)
    listed = [each for row in work.of_jobs([job_id], all_reasons=True) for each in row["work"]]
    keys = [(job_id, each["workId"]) for each in listed if is_for_day(each, day) and has_values(each["params"], values)]
    if keys:
        return [record.piece for record in work.records(keys).values()]
    rule = work.rule(job_id)
    calendars = stored_calendars(store.redis, store.keys)
    has_too_many = _has_too_many_times(rule, start_of(day).date(), calendars)
    scheduled = () if has_too_many else _scheduled(ExpectedWork(work.rule, calendars), rule, day)
    pieces = [piece for piece in scheduled if has_values(piece.params, values)]
    wanted = " ".join([day, *values])
    if has_too_many or len(pieces) > MOST_OPEN:
        english = "{} has more than {} runs for {}. To leave them out, pause the job"
        raise InvalidJob(phrase("repairs.large-day", english, job_id, MOST_OPEN, repr(wanted)))
    if not pieces:
        english = "{} has no open work for {}, and no schedule asks for that work, so nothing was closed"
        raise InvalidJob(phrase("repairs.no-such-day", english, job_id, repr(wanted)))
    return pieces


def _has_too_many_times(rule: Rule, day: date, calendars: CalendarLookup) -> bool:
    """Count first, because a schedule for every second would make 86,400 pieces."""
    for schedule in rule.schedules if rule.is_dated and rule.unit == "time" else ():
        times = Times(schedule, schedule.timing(calendars), rule.counts_of(schedule))
        if any(islice(times.of_day(day), MOST_OPEN, None)):
            return True
    return False


def _scheduled(expected: ExpectedWork, rule: Rule, period: str) -> Iterator[Piece]:
    """Yield the work with this period or day that the schedules of a job and of its leaders ask for."""
    # In the job's time zone, an hour can belong to the day before or after.
    shifts = (-1, 0, 1) if type_of_label(period) == "hour" else (0,)
    for shift in shifts:
        for time, piece in expected.of_day(rule, start_of(period).date() + timedelta(shift)):
            if time and period in (piece.period.label, piece.period.day):
                yield piece
