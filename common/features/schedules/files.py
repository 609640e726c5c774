"""Reads and writes schedules as JSON and YAML files."""

from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from typing import Any

from common.domain.errors import InvalidSchedule, InvalidTask
from common.domain.parsing.coercion import EXTENSION
from common.features.notifications.headers import hide_headers
from common.features.schedules.schedule import Schedule, check_id
from common.text.decoding import trimmed
from common.text.syntax.values import line_of, to_plain, without_keys
from common.text.yaml_files import parse_typed_documents

RESPONSE_FIELDS = frozenset(
    (
        *("revision", "createdAt", "updatedAt", "updatedBy", "words", "next", "fired", "skipped", "missed"),
        *("running", "waiting", "trouble", "runs", "lastResult", "source", "ownedByJob", "skippedDays", "warnings"),
        *("stuck", "project", "effective"),
    )
)
"""Fields that the API adds. They are ignored, so that the output of `dts schedule get --json` can be applied."""
_IDS = frozenset({"scheduleId", "id"})


def parse_schedules(
    text: str, name: str, prepare: Callable[[Any], Any] = lambda fields: fields
) -> list[tuple[str, Schedule]]:
    """Return the schedules in a file with their ids. Raises InvalidSchedule, which names the file and the schedule.

    `prepare` converts the fields of each before they are validated.
    """
    found = [
        _named(document, name, number, prepare)
        for number, document in enumerate(_each(parse_typed_documents(text, name, InvalidSchedule), name), 1)
    ]
    if not found:
        raise InvalidSchedule(f"{name} contains no schedule")
    twice = [
        schedule_id for schedule_id, count in Counter(schedule_id for schedule_id, _ in found).items() if count > 1
    ]
    if twice:
        raise InvalidSchedule(
            f"{name} contains {', '.join(sorted(twice))} more than once; give each schedule its own id"
        )
    return found


def same_as(schedule: Schedule, document: Mapping[str, Any]) -> bool:
    """Return whether the schedule equals that in a document of the API, which hides the values of headers."""
    try:
        return schedule_from_document(document).digest() == Schedule.of(hide_headers(schedule.document())).digest()
    except InvalidSchedule:
        return False


def schedule_from_document(document: Mapping[str, Any]) -> Schedule:
    """Return the schedule in a document of the API. Raises InvalidSchedule."""
    return Schedule.of(without_keys(document, RESPONSE_FIELDS | _IDS))


def _each(documents: list[Any], name: str) -> Iterator[Mapping[str, Any]]:
    """Yield all schedules of the documents.

    A document is a schedule with its `scheduleId`, a list of schedules, or an object whose field `schedules` is such a
    list, or an object that maps ids to schedules.
    """
    for document in documents:
        if isinstance(document, list):
            yield from _each(document, name)
        elif not isinstance(document, dict):
            raise InvalidSchedule(
                f"{name}: {str(document)[:50]!r} is not a schedule; write fields like `scheduleId: a`"
            )
        elif "schedules" in document:
            yield from _listed(document, name)
        elif not document or not all(key.startswith(EXTENSION) for key in document):
            yield document


def _listed(document: Mapping[str, Any], name: str) -> Iterator[Mapping[str, Any]]:
    """Yield the schedules in the field `schedules`."""
    for key in document:
        # A page of the API has a nextCursor.
        if key not in ("schedules", "nextCursor") and not key.startswith(EXTENSION):
            raise InvalidSchedule(
                f"{_location(name, document, key)}: {key[:50]!r} beside `schedules` would have no effect; write it in "
                "each schedule or, if it only holds anchors, start its name with x-"
            )
    listed = document["schedules"]
    if not isinstance(listed, dict):
        yield from _each([listed] if isinstance(listed, list) or to_plain(listed) is not None else [], name)
        return
    for key, fields in listed.items():
        where = _location(name, listed, key)
        if not isinstance(fields, dict):
            raise InvalidSchedule(f"{where}: {key[:50]!r} is not a schedule; indent its fields below its id")
        if _id_of(fields, where) not in (None, trimmed(key)):
            raise InvalidSchedule(f"{where}: the schedule {key[:50]!r} has another id in its fields; remove that one")
        named = without_keys(fields, _IDS)
        named["scheduleId"] = key
        yield named


def _named(document: Mapping[str, Any], name: str, number: int, prepare: Callable[[Any], Any]) -> tuple[str, Schedule]:
    where = _location(name, document, next(iter(document), ""))
    schedule_id = _id_of(document, where)
    if schedule_id is None:
        raise InvalidSchedule(f"{where}: schedule {number} has no scheduleId; add one, like `scheduleId: backup`")
    # In a file that a person wrote, `missed: skip` and `running: false` are mistakes that must not be ignored.
    from_api = not {"revision", "createdAt", "updatedAt", "words"}.isdisjoint(document)
    counters = {key for key in ("fired", "skipped", "missed") if type(to_plain(document.get(key))) is int}
    try:
        check_id(schedule_id)
        schedule = Schedule.of(prepare(without_keys(document, _IDS | (RESPONSE_FIELDS if from_api else counters))))
        schedule.check_size()
    except (InvalidSchedule, InvalidTask) as error:
        raise InvalidSchedule(f"{name}: {schedule_id[:100]}: {error}") from None
    return schedule_id, schedule


def _id_of(document: Mapping[str, Any], where: str) -> str | None:
    """Return the id as it was typed, or None if there is none."""
    given = (document[key] for key in _IDS if to_plain(document.get(key)) is not None)
    ids = {trimmed(str(value).lower() if isinstance(value, bool) else str(value)) for value in given}
    if len(ids) > 1:
        raise InvalidSchedule(f"{where}: `scheduleId` and `id` are the same field, and differ; remove `id`")
    return next(iter(ids), None)


def _location(name: str, document: Mapping[str, Any], key: str) -> str:
    line = line_of(document, (key,))
    return f"{name}, line {line}" if line else name
