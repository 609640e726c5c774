"""What a schedule keeps of the stored one that it replaces."""

from contextlib import suppress

from common.domain.errors import InvalidSchedule
from common.features.notifications.headers import restore_headers
from common.features.operations.declarations import Document
from common.features.schedules.schedule import Schedule
from common.features.schedules.store import StoredSchedule


def merged(schedule: Schedule, record: StoredSchedule | None) -> Schedule:
    """Return the schedule with what it keeps of the stored one: hidden headers, and `paused` unless it sets that."""
    wanted = _with_stored_headers(schedule, record)
    if record and "paused" not in schedule.model_fields_set:
        return wanted.model_copy(update={"paused": record.paused})
    return wanted


def _with_stored_headers(schedule: Schedule, record: StoredSchedule | None) -> Schedule:
    """Return the schedule with the stored value for each header that an answer showed as ***."""
    stored: Document = {}
    with suppress(InvalidSchedule):
        stored = record.schedule.document() if record else {}
    given = schedule.document()
    try:
        restored = restore_headers(given, stored)
    except ValueError as error:
        raise InvalidSchedule(str(error)) from None
    return schedule if restored == given else Schedule.of(restored)
