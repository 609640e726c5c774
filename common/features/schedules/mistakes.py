"""Finds fields of schedules that do nothing, or give other times than were meant."""

import re
from collections.abc import Iterable, Iterator
from datetime import UTC, datetime
from itertools import chain

from common.domain.task import TaskSpec
from common.features.admission.field_mistakes import notify_mistakes
from common.features.admission.mistake import Advice, Mistake, Path
from common.features.admission.variables import When
from common.features.notifications.receivers import NotifyValue, list_receivers
from common.features.schedules.cron import DAY
from common.features.schedules.cron_syntax import dialect_warning
from common.features.schedules.day_fields import either_day_warning
from common.features.schedules.runs import SCHEDULED_AT, TAG
from common.features.schedules.schedule import Schedule
from common.features.schedules.summary import cron_line, is_bare_cron_line
from common.features.schedules.timetable import Timetable
from common.features.schedules.timing import LAST_DAY, Interval, format_time, parse_interval
from common.features.workflows.function_names import tasks_by_path
from common.features.workflows.mistakes import defaults_mistakes, files_of, task_mistakes, unused_files
from common.text.durations import duration_text
from common.text.passwords import HIDDEN
from common.text.phrases import phrase

_WITHOUT_SUMMER = {"EST": ("America/New_York", "America/Panama"), "MST": ("America/Denver", "America/Phoenix")}
_SEASONS = [int(datetime(LAST_DAY.year, month, 1, tzinfo=UTC).timestamp()) for month in (1, 7)]
"""A time in each half of a year in which the newest rules of all zones apply."""
_WEEKDAYS = ("MON", "TUE", "WED", "THU", "FRI", "SAT", "SUN")
_FROM_CRONTAB = frozenset({"cron", "timezone", "content", "env"})
_RESULTS = frozenset({"failed", "recovered", "succeeded"})


def mistakes_of_schedule(schedule: Timetable) -> Iterator[Mistake]:
    """Yield all mistakes of a timetable, or of a schedule that is not part of a job, with those of its tasks."""
    if not isinstance(schedule, Schedule):
        yield from schedule_mistakes((), schedule)
        return
    tasks = tasks_by_path(schedule.task, schedule.workflow)
    findings = chain(
        schedule_mistakes((), schedule),
        task_mistakes(tasks, around={When.SCHEDULE, *files_of(schedule, schedule.workflow)}),
        unused_files(tasks.values(), {(): schedule, ("workflow",): schedule.workflow}),
        defaults_mistakes(("workflow",), schedule.workflow),
    )
    yield from unless_imported(schedule.task, findings)


def unless_imported(task: TaskSpec | None, findings: Iterable[Mistake]) -> Iterator[Mistake]:
    """Yield the findings. Those about an imported line of a crontab are only advice: it must go on as in cron."""
    is_imported = task is not None and bool(cron_line(task.content)) and not is_bare_cron_line(task.content)
    for finding in findings:
        # No crontab has *** in place of a password.
        if is_imported and not _FROM_CRONTAB.isdisjoint(finding.path) and finding.written != HIDDEN:
            yield Advice(finding.path, finding.written, finding.why)
        else:
            yield finding


def schedule_mistakes(path: Path, schedule: Timetable) -> Iterator[Mistake]:
    """Yield the mistakes of a schedule, of a job's `schedule` at `path`, or of a bare timetable."""
    for text in schedule.expressions:
        warnings = (dialect_warning(text), either_day_warning(text, schedule.expressions), _uneven_warning(text))
        yield from (Mistake((*path, "cron"), text, warning) for warning in warnings if warning)
    if warning := zone_warning(schedule.timezone):
        yield Mistake((*path, "timezone"), schedule.timezone, warning)
    if isinstance(interval := schedule.timing.sources[0], Interval):
        if warning := _grid_warning(schedule, interval):
            yield Mistake((*path, "every"), "every", warning)
        if parse_interval(schedule.offset or "0s") >= interval.seconds:
            english = "it acts like `offset: {}`, because whole intervals don't count. To begin later, write `from`"
            yield Mistake(
                (*path, "offset"), "offset", phrase("schedule.long-offset", english, duration_text(interval.offset))
            )
    if isinstance(schedule, Schedule):
        yield from _run_mistakes(path, schedule)


def _run_mistakes(path: Path, schedule: Schedule) -> Iterator[Mistake]:
    yield from (Mistake((*path, *subpath), subpath[-1], why) for subpath, why in _run_warnings(schedule))
    yield from notify_mistakes((*path, "notify"), schedule.notify)
    for subpath, task in tasks_by_path(schedule.task, schedule.workflow).items():
        yield from fixed_times((*path, *subpath), task)
        yield from bare_cron_line((*path, *subpath), task)


def fixed_times(path: Path, task: TaskSpec) -> Iterator[Mistake]:
    """Yield the times in a step of a schedule or job, which runs more than once."""
    for name, time, instead in (("startAt", task.start_at, "delay"), ("startBy", task.start_by, "startWithin")):
        if time:
            why = phrase("schedule.one-time", "a fixed time fits only one run; write `{}`", instead)
            yield Mistake((*path, name), name, why)


def bare_cron_line(path: Path, task: TaskSpec) -> Iterator[Mistake]:
    """Yield a mistake for an imported crontab line that names no shell, because it would not run as in cron."""
    if is_bare_cron_line(task.content):
        english = (
            "it begins like an imported crontab line, but would run in bash and stop at its first failure. "
            "To run it as cron does, add the first line `#!/bin/sh` (in YAML, under `|`). "
            "If it is not from a crontab, write `cd ~` instead of `cd`"
        )
        yield Mistake((*path, "content"), "cd", phrase("schedule.bare-cron-line", english))


def zone_warning(name: str) -> str:
    """Return a warning if a time zone is not what most people mean by its name; otherwise ''."""
    if name in _WITHOUT_SUMMER:
        meant, fixed = _WITHOUT_SUMMER[name]
        english = "{} has no daylight saving time. Write `timezone: {}`, or {} for the same offset all year"
        return phrase("schedule.no-summer", english, name, meant, fixed)
    return ""


def notify_warning(of_schedule: NotifyValue | None, of_run: NotifyValue | None, field: str) -> str:
    """Return a warning if a schedule's receiver expects results that go only to those in `field`; otherwise ''."""
    urls = {receiver["url"] for receiver in list_receivers(of_run)}
    others = [receiver for receiver in list_receivers(of_schedule) if receiver["url"] not in urls]
    if urls and any(_RESULTS.intersection(receiver.get("on", _RESULTS)) for receiver in others):
        english = "only `{}` gets the results of runs. Add the receivers there, or write `on: [missed]` here"
        return phrase("schedule.own-notify", english, field)
    return ""


def _uneven_warning(text: str) -> str:
    match text.split():
        case [minute, "*", "*", "*", "*"] if re.fullmatch(r"\*/(3[1-9]|[45]\d)", minute):
            english = "it runs at the minutes 0,{0} of each hour. For equal intervals, write `every: {0}m` instead"
            return phrase("schedule.uneven", english, minute[2:])
    return ""


def _grid_warning(schedule: Timetable, interval: Interval) -> str:
    """Return a warning if `every` seems to count from `from`, or from midnight in the schedule's zone."""
    zone, start, seconds = schedule.timing.zone, schedule.timing.start, interval.seconds
    winter, summer = map(zone.offset, _SEASONS)
    in_zone = seconds % DAY == 0 and bool(winter or summer)
    from_start = start is not None and (not schedule.offset or start % seconds == interval.offset)
    local = start + zone.offset(start) if start and from_start else interval.offset
    if in_zone and seconds in (DAY, 7 * DAY) and (winter != summer or not from_start):
        meant = datetime.fromtimestamp(local, UTC)
        cron = f"{meant.minute} {meant.hour} * * {'*' if seconds == DAY else _WEEKDAYS[meant.weekday()]}"
        english = "it counts in UTC, whatever `timezone` says. For {} in {}, write `cron: {}` instead"
        return phrase("schedule.every-zone", english, f"{meant:%H:%M}", schedule.timezone, cron)
    if schedule.offset:
        return ""
    # With a shorter interval, `from` is usually just the time before which nothing may start.
    if start and start % seconds and seconds >= DAY:
        english = (
            "it counts from 1970 in UTC and ignores clock changes, so its first time is {}. "
            "To count from `from`, add `offset: {}`; `offset: 0s` keeps the times"
        )
        return phrase(
            "schedule.every-from", english, format_time(next(interval.times(start))), duration_text(start % seconds)
        )
    if in_zone and not start:
        english = "it counts in UTC, and ignores clock changes. For midnight in {} in January, add `offset: {}`"
        return phrase("schedule.every-days", english, schedule.timezone, duration_text(-winter % seconds))
    return ""


def _run_warnings(schedule: Schedule) -> Iterator[tuple[Path, str]]:
    """Yield the fields that don't reach the runs as they are written, each with its warning."""
    if schedule.start_by_next and schedule.catch_up == "all":
        english = "with startByNext, all late runs except the last expire at once. Write `catchUp: last`"
        yield ("catchUp",), phrase("schedule.all-expire", english)
    work, kind = schedule.task or schedule.workflow, "task" if schedule.task else "workflow"
    if work and (warning := notify_warning(schedule.notify, work.notify, f"{kind}.notify")):
        yield ("notify",), warning
    yield from _task_warnings(schedule)


def _task_warnings(schedule: Schedule) -> Iterator[tuple[Path, str]]:
    for path, task in tasks_by_path(schedule.task, schedule.workflow).items():
        for field, name, values in (("env", SCHEDULED_AT, task.env), ("tags", TAG, task.tags)):
            if name in values:
                english = "the schedule needs this name for its runs; choose another one"
                yield (*path, field, name), phrase("schedule.own-name", english)
