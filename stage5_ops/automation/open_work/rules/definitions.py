"""Makes the rule of a job from its definition, its schedules, its leader and the jobs of its steps."""

import json
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import date
from functools import cache, partial
from itertools import islice
from typing import Any, Literal

from common.domain.errors import InvalidSchedule
from common.features.schedules.runs import SCHEDULED_AT
from common.features.schedules.timetable import Timetable
from common.features.stage5.jobs.periods import PERIOD_TYPES, PeriodType, shift_of
from stage5_ops.automation.open_work.model import Because
from stage5_ops.automation.open_work.rules.leaders import inputs_of
from stage5_ops.automation.open_work.rules.periods import items_of, shifts_in
from stage5_ops.automation.open_work.rules.rule import Leader, Mode, Rule, RuleSchedule, StepDay

Document = Mapping[str, Any]

TIMES_SAMPLED = 40
"""How many times of each schedule show whether a day can have several."""
_TIMETABLE = frozenset(info.alias or name for name, info in Timetable.model_fields.items())


@dataclass(frozen=True, slots=True)
class Sources:
    """Reads what a rule depends on. Each function may raise Unavailable."""

    job: Callable[[str], Document | None]
    """Returns the definition of a job, or None."""
    rule: Callable[[str], Rule]
    """Returns the rule of a leader, or of the job of a step."""
    files_read_time: Callable[[str], bool]
    """Returns whether a file of this bundle names TASK_SCHEDULED_AT."""
    now: float


@dataclass(slots=True)
class _Steps:
    """What the commands of a definition and the jobs of its steps work on, at any depth."""

    days: set[StepDay] = field(default_factory=set)
    jobs: set[str] = field(default_factory=set)
    reads_time: bool = False
    counts: bool = False
    """Whether each run of one of those jobs counts."""
    has_each_time: bool = False
    """Whether one of them has other work at each time, so that no day stands for the whole run."""


def rule_schedule(schedule_id: str, schedule: Document) -> RuleSchedule:
    """Return what a rule keeps of a schedule."""
    timetable = json.dumps({name: value for name, value in schedule.items() if name in _TIMETABLE}, sort_keys=True)
    return RuleSchedule(schedule_id=schedule_id, timetable_json=timetable, params=schedule.get("params") or {})


def make_rule(old: Rule, definition: Document, schedules: Sequence[RuleSchedule], sources: Sources) -> Rule:
    """Return the rule for the definition of a job, or of a schedule without one. `old` is its rule until now."""
    params: Document = (definition.get("params") or {}) if old.kind == "job" else {}
    defaults = {name: parameter.get("default") for name, parameter in params.items()}
    dates = [name for name, parameter in params.items() if period_type_of(parameter)]
    leader = Leader.model_validate(definition["after"]) if definition.get("after") else None
    leaders = [sources.rule(job_id) for job_id in leader.jobs] if leader else []
    taken = {name: value for name, value in (leader.params if leader else {}).items() if isinstance(value, dict)}

    separate = [schedule for schedule in schedules if schedule.schedule_id != old.job_id]
    moved = [name for name in dates if name in old.moved or _gets_shift(name, defaults, separate)]
    from_leader = [name for name in dates if _is_day_of(leaders, taken.get(name)) or _covers(name, definition)]
    own = [name for name in dates if name in moved or (name not in taken and _moves(name, params[name], definition))]
    days = [name for name in dates if name in from_leader or name in own]
    passed = [name for name in taken if name not in days]

    steps = _Steps()
    _visit(definition, steps, sources)
    because = _because(definition, from_leader, own, steps) or ("unclear" if passed else "no-date")
    mode = _mode(definition, because)
    if mode == "once":
        days = [name for name in dates if name in definition["once"]]
        keys = set(definition["once"])
    else:
        keys = {*old.keys, *(leader.params if leader else ()), *(name for each in schedules for name in each.params)}
    types = [period_type_of(params[name]) for name in days] or [day.type for day in steps.days]
    period_type: PeriodType = next((shortest for shortest in PERIOD_TYPES if shortest in types), "date")
    has_step_days = mode == "all" and not steps.has_each_time
    step_days = sorted((day for day in steps.days if has_step_days and day.type == period_type), key=repr)
    # A follower with changing values has those to tell its runs apart.
    needs_time = mode == "all" and not (days or step_days) and (steps.reads_time or not passed)
    above = [job_id for of_leader in leaders for job_id in (of_leader.job_id, *of_leader.sources)]
    rule = Rule(
        job_id=old.job_id,
        kind=old.kind,
        created_at=old.created_at,
        mode=mode,
        because=because,
        defaults=defaults,
        dates=tuple(dates),
        days=tuple(sorted(days)),
        period_type=period_type if days or step_days else "date",
        moved=tuple(moved),
        passed=tuple(passed),
        keys=tuple(sorted(keys.difference(days, old.days if mode != "once" else ()))),
        step_days=tuple(step_days),
        unit=_unit(old, schedules, leader, sources.now) if needs_time else "",
        timezone=(definition.get("timezone") or "") if old.kind == "job" else "",
        schedules=tuple(schedules),
        leader=leader,
        needs_inputs=len(leaders) > 1 or any(_covers(name, definition) for name in dates),
        sources=tuple(sorted({*steps.jobs, *above} - {old.job_id})),
    )
    has_date_list = any(params[name].get("type") == "list" for name in days)
    return rule if has_date_list else rule.model_copy(update={"inputs": inputs_of(rule, leaders)})


def _because(definition: Document, from_leader: Sequence[str], own: Sequence[str], steps: _Steps) -> Because | None:
    """Return why each day of it counts, or why its author has decided that."""
    reasons: dict[Because, object] = {
        "declared": definition.get("repair") or definition.get("once"),
        "leader": from_leader,
        "schedule": own,
        "scheduled-time": steps.reads_time,
        "step": steps.counts,
    }
    return next((because for because, applies in reasons.items() if applies), None)


def _mode(definition: Document, because: Because) -> Mode:
    if definition.get("once"):
        return "once"
    return "last" if definition.get("repair") == "last" or because in ("no-date", "unclear") else "all"


def period_type_of(parameter: Document) -> PeriodType | None:
    """Return whether a parameter, or each of its items, is an hour, a date or a month."""
    return next((name for name in PERIOD_TYPES if name in (parameter.get("type"), parameter.get("of"))), None)


def _gets_shift(name: str, defaults: Document, schedules: Iterable[RuleSchedule]) -> bool:
    return any(shifts_in(schedule.params.get(name, defaults[name])) for schedule in schedules)


def _is_day_of(leaders: Sequence[Rule], reference: Document | None) -> bool:
    """Return whether a reference takes a date from a step of a leader, or one of a leader's own days."""
    if not reference:
        return False
    return any("task" in reference or reference.get("from") in leader.days for leader in leaders)


def _covers(name: str, definition: Document) -> bool:
    """Return whether this date gets the period of the job's leaders, because nothing else gives it a value."""
    after = definition.get("after") or {}
    return bool(after) and _is_required(definition["params"][name]) and name not in (after.get("params") or {})


def _is_required(parameter: Document) -> bool:
    return parameter.get("default") is None and not parameter.get("optional")


def _moves(name: str, parameter: Document, definition: Document) -> bool:
    """Return whether the job's own schedule, its `after` or its default gives a date a new value each day."""
    default = parameter.get("default")
    if starters := [starter for starter in (definition.get("schedule"), definition.get("after")) if starter]:
        return any(shifts_in((starter.get("params") or {}).get(name, default)) for starter in starters)
    return _is_required(parameter) or bool(shifts_in(default))


def _tasks_of(definition: Document) -> list[Document]:
    workflow = definition.get("workflow")
    return list(workflow["tasks"].values()) if workflow else [definition.get("task") or {}]


def any_step_reads_time(definition: Document, sources: Sources) -> bool:
    """Return whether a command of a job, or of the jobs of its steps, names TASK_SCHEDULED_AT."""
    steps = _Steps()
    _visit(definition, steps, sources)
    return steps.reads_time


def _reads_time(definition: Document, sources: Sources) -> bool:
    tasks = _tasks_of(definition)
    if SCHEDULED_AT in str([task.get(name) for task in tasks for name in ("content", "args", "http")]):
        return True
    bundles = {part.get("files") for part in (definition, definition.get("workflow") or {}, *tasks)}
    return any(sources.files_read_time(bundle) for bundle in bundles if bundle)


def _visit(definition: Document, steps: _Steps, sources: Sources) -> None:
    """Add what a definition works on. Each job is read once, because many steps can lead to it."""
    if _reads_time(definition, sources):
        steps.reads_time = steps.has_each_time = True
    for step in _tasks_of(definition):
        job_id = step.get("job")
        job = sources.job(job_id) if job_id else None
        is_new = job_id not in steps.jobs
        steps.jobs.update([job_id] if job_id else [])
        if not (job and job_id) or job.get("repair") == "last":
            continue
        days = _days_of_step(step, job, sources.rule(job_id))
        steps.days.update(days)
        steps.counts = steps.counts or bool(days) or job.get("repair") == "all"
        if is_new:
            _visit(job, steps, sources)
        if job.get("repair") == "all" and not days and not sources.rule(job_id).step_days:
            steps.has_each_time = True


def _days_of_step(step: Document, job: Document, rule: Rule) -> list[StepDay]:
    values = rule.defaults | (step.get("params") or {})
    shifts = (shift_of(item) for name in rule.dates for item in items_of(values[name]))
    own_zone = job.get("timezone") or ""
    return [
        StepDay(shift=shift.periods, type=shift.type, own_zone=own_zone, default_zone=rule.zone_for({}) or "UTC")
        for shift in shifts
        if shift
    ]


def _unit(old: Rule, schedules: Sequence[RuleSchedule], leader: Leader | None, now: float) -> Literal["day", "time"]:
    """Return what tells the runs apart, for a job whose parameters don't."""
    is_daily = not leader and (_has_one_time_a_day(schedules, now) if schedules else old.unit != "time")
    return "day" if is_daily else "time"


def _has_one_time_a_day(schedules: Sequence[RuleSchedule], now: float) -> bool:
    """Return whether no day has two times with the same values. Calendars only remove or move times."""
    next_days = cache(partial(_next_days, now=now))
    days = []
    for schedule in schedules:
        values = json.dumps(schedule.params, sort_keys=True)
        days += [(values, day) for day in next_days(schedule.timetable_json)]
    return len(set(days)) == len(days)


def _next_days(timetable_json: str, now: float) -> list[date]:
    unbounded = {"calendar": None, "workday": None, "onDayOff": None, "from": None, "until": None}
    with suppress(InvalidSchedule):
        timing = Timetable.of(json.loads(timetable_json) | unbounded).timing
        return [timing.day_of(time) for time in islice(timing.times(int(now)), TIMES_SAMPLED)]
    return []
