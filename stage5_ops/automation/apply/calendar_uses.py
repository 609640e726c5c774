"""Checks that schedules and their calendars fit each other after an apply."""

from collections.abc import Collection, Iterator, Mapping
from contextlib import suppress

from common.domain.errors import InvalidCalendar
from common.features.operations.declarations import Document
from common.features.schedules.timetable import Timetable
from stage5_ops.automation.apply.kinds import Key, Stored
from stage5_ops.automation.apply.plan import Plan
from stage5_ops.automation.apply.reader import Definition, FileError
from stage5_ops.automation.calendars.expiry import expiry_warning, utc_day
from stage5_ops.automation.calendars.model import Calendar
from stage5_ops.automation.calendars.moved_runs import MovedRuns
from stage5_ops.automation.calendars.operations import shared_warning, still_used
from stage5_ops.automation.calendars.working_days import WorkingDays, no_calendar


def check_calendar_uses(
    plan: Plan, wanted: Mapping[Key, Definition], stored: Mapping[Key, Stored], doubtful: Collection[str], now: float
) -> None:
    """Add errors and warnings to the plan. `doubtful` are the ids that a file with errors may define."""
    after: dict[Key, Document | None] = {key: stored_object["definition"] for key, stored_object in stored.items()}
    after |= {(step["kind"], step["id"]): step["definition"] for step in plan.steps}
    users = _users(after)
    for name, keys in users.items():
        definition, in_files = after.get(("calendar", name)), [wanted[key] for key in keys if key in wanted]
        if definition is not None:
            with suppress(InvalidCalendar):
                plan.warnings += _left_out(WorkingDays(name, "", Calendar.of(definition)), in_files, now)
                if (old := stored.get(("calendar", name))) and old["definition"] not in (None, definition):
                    before = {key: stored[key]["definition"] or {} for key in keys if key in stored}
                    plan.warnings += _moved(Calendar.of(old["definition"] or {}), Calendar.of(definition), before, now)
        elif name not in doubtful:
            plan.errors += [definition.error(_field_of(definition) + no_calendar(name)) for definition in in_files]
            others = [object_id for kind, object_id in keys if (kind, object_id) not in wanted]
            if others and ("calendar", name) in after:
                plan.errors.append(FileError(None, None, f"calendar {name} can't be deleted: {still_used(others)}"))
    changed = [key for key, old in stored.items() if old.get("shared") and after[key] not in (None, old["definition"])]
    plan.warnings += [shared_warning(name) for _, name in changed]
    in_use = {name for name, keys in users.items() if any(key in wanted for key in keys)}
    for (kind, name), definition in after.items():
        if kind == "calendar" and definition and (name in in_use or (kind, name) in wanted):
            warning = expiry_warning(name, Calendar.of(definition).last_valid_day, utc_day(now))
            plan.warnings += [warning] if warning else []


def _users(definitions: Mapping[Key, Document | None]) -> dict[str, list[Key]]:
    """Return the schedules and jobs by the name of their calendar."""
    users: dict[str, list[Key]] = {}
    for key, definition in definitions.items():
        if definition and (name := definition.get("schedule", definition).get("calendar")):
            users.setdefault(name, []).append(key)
    return users


def _left_out(days: WorkingDays, definitions: list[Definition], now: float) -> Iterator[str]:
    for definition in definitions:
        timetable: Timetable | None = getattr(definition.model, "schedule", definition.model)
        if timetable and (warning := days.left_out(timetable.timing, now)):
            yield f"{definition.kind.name} {definition.id}: {warning}"


def _moved(old: Calendar, new: Calendar, users: Mapping[Key, Document], now: float) -> Iterator[str]:
    """Yield a warning for each stored schedule or job that repeats or loses a moved run."""
    times = {info.alias or name for name, info in Timetable.model_fields.items()}
    for (kind, name), definition in users.items():
        fields = definition.get("schedule", definition)
        if fields.get("onDayOff"):
            timing = Timetable.of({field: fields[field] for field in times & fields.keys()}).timing
            if warning := MovedRuns(old, timing).change_warning(new, int(now)):
                yield f"{kind} {name}: {warning}"


def _field_of(definition: Definition) -> str:
    return "schedule." if definition.kind.name == "job" else ""
