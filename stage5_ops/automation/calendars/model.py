"""A calendar as people write it: its holidays, its weekend, and the weekend days on which people work."""

import re
from collections.abc import Mapping
from contextlib import suppress
from datetime import date, timedelta
from functools import cached_property
from typing import Annotated, Any, Literal, Self, get_args

from pydantic import BaseModel, Field, StringConstraints, TypeAdapter, field_validator, model_validator

from common.domain.errors import InvalidCalendar
from common.domain.parsing.documents import DocumentReader
from common.domain.parsing.validation import DOCUMENT_CONFIG
from common.features.schedules.timetable import ID, Days
from common.text.phrases import phrase
from common.text.syntax.json_reader import load_json
from common.text.syntax.values import BadSyntax

Weekday = Literal["MON", "TUE", "WED", "THU", "FRI", "SAT", "SUN"]
WEEKDAYS: tuple[Weekday, ...] = get_args(Weekday)
MOST_DAYS = 5000
"""How many days `holidays` and `workdays` may have each, with all days of their ranges."""
LARGEST = 2_500_000
RESPONSE_FIELDS = frozenset(
    {"revision", "source", "createdAt", "updatedAt", "updatedBy", "schedules", "warnings", "project"}
)
"""The fields that answers have beside the definition."""
Name = Annotated[str, StringConstraints(max_length=200)]
Listed = list[Days] | dict[Days, Name | None]
"""Dates and ranges, or a name for each."""
_LISTED, _MAPPED = TypeAdapter(list[Days]).validate_python, TypeAdapter(dict[Days, Name | None]).validate_python


class Calendar(BaseModel):
    """The working days for schedules. A day is a date like 2027-10-01, or a range like 2027-10-01/2027-10-07."""

    model_config = DOCUMENT_CONFIG

    calendar_id: str | None = Field(None, pattern=rf"^{ID}$", description="its name; in the API, the path has it")
    description: str = Field("", max_length=2000)
    holidays: Listed = Field(default_factory=list, description="days off: a list, or day -> its name")
    workdays: Listed = Field(default_factory=list, description="weekend days on which people work; like holidays")
    weekend: list[Weekday] = Field(["SAT", "SUN"], max_length=14, description="the days off in each week")
    valid_until: Days | None = Field(None, description="the last day for which the lists are complete")

    @field_validator("holidays", "workdays", mode="plain", json_schema_input_type=Listed)
    @classmethod
    def _in_order(cls, days: Any) -> Listed:
        # Checked first, because pydantic would report an error for each of the two forms.
        if not isinstance(days, list | dict) or not all(isinstance(day, str | date) for day in days):
            raise ValueError(
                phrase("calendar.form", "write a list of dates, or a name for each, like `2027-01-01: New Year`")
            )
        found = _MAPPED(days) if isinstance(days, dict) else dict.fromkeys(_LISTED(days))
        if any(re.search(r"[\x00-\x1f\x7f-\x9f]", name or "") for name in found.values()):
            raise ValueError(phrase("calendar.control", "a name can't have line breaks or other control characters"))
        if sum((last - first).days + 1 for first, last in map(_span, found)) > MOST_DAYS:
            raise ValueError(phrase("calendar.many", "more than {:,} days: remove those of past years", MOST_DAYS))
        return {day: found[day] or "" for day in sorted(found)} if any(found.values()) else sorted(found)

    @field_validator("weekend")
    @classmethod
    def _by_weekday(cls, weekend: list[Weekday]) -> list[Weekday]:
        return [name for name in WEEKDAYS if name in weekend]

    @field_validator("valid_until")
    @classmethod
    def _one_day(cls, day: str | None) -> str | None:
        if day and "/" in day:
            raise ValueError(phrase("calendar.one-day", "write one date, like 2027-12-31"))
        return day

    @model_validator(mode="after")
    def _consistent(self) -> Self:
        for day in self.workday_names:
            if day in self.holiday_names:
                raise ValueError(phrase("calendar.both", "workdays: {} is also in holidays; remove one", str(day)))
            if WEEKDAYS[day.weekday()] not in self.weekend:
                raise ValueError(
                    phrase(
                        "calendar.not-weekend",
                        "workdays: {} ({}) is a working day anyway; list only weekend days, or check the date",
                        str(day),
                        WEEKDAYS[day.weekday()],
                    )
                )
        return self

    @cached_property
    def holiday_names(self) -> dict[date, str]:
        """Each holiday with its name or ''."""
        return _each_day(self.holidays)

    @cached_property
    def workday_names(self) -> dict[date, str]:
        """Each working day on a weekend with its name or ''."""
        return _each_day(self.workdays)

    @property
    def last_valid_day(self) -> date | None:
        return date.fromisoformat(self.valid_until) if self.valid_until else None

    def is_weekend(self, day: date) -> bool:
        return WEEKDAYS[day.weekday()] in self.weekend

    def is_working_day(self, day: date) -> bool:
        return day in self.workday_names or not (day in self.holiday_names or self.is_weekend(day))

    def kind_of(self, day: date) -> Literal["holiday", "workday", "weekend", "usual"]:
        """Return what the day is; `workday` is a working day on a weekend."""
        if day in self.holiday_names:
            return "holiday"
        return "workday" if day in self.workday_names else "weekend" if self.is_weekend(day) else "usual"

    def name_of(self, day: date) -> str:
        return self.holiday_names.get(day) or self.workday_names.get(day, "")

    @classmethod
    def parse(cls, raw: bytes | str) -> Self:
        """Read untrusted JSON; an answer of the API can be sent back. Raises InvalidCalendar, which names the field."""
        try:
            return _READER.parse(cls, raw)
        except InvalidCalendar:
            with suppress(BadSyntax, UnicodeError, RecursionError):
                if len(raw) <= LARGEST and isinstance(values := load_json(raw), dict) and "revision" in values:
                    return cls.of_document(values)
            raise

    @classmethod
    def of(cls, values: Mapping[str, Any]) -> Self:
        """Read an object. Raises InvalidCalendar."""
        return _READER.of(cls, values)

    @classmethod
    def of_document(cls, document: Mapping[str, Any]) -> Self:
        """Like `of`, for an answer of the API."""
        return cls.of({name: value for name, value in document.items() if name not in RESPONSE_FIELDS})

    def document(self) -> dict[str, Any]:
        """Return it as JSON values, without its name and without defaults."""
        return self.model_dump(mode="json", by_alias=True, exclude_defaults=True, exclude={"calendar_id"})


_READER = DocumentReader("calendar", InvalidCalendar, Calendar, LARGEST)


def check_name(name: str) -> str:
    """Return the name if it is valid. Raises InvalidCalendar."""
    if not re.fullmatch(ID, name):
        raise InvalidCalendar(
            phrase(
                "calendar.name",
                "{} is not a valid name of a calendar: use up to 63 letters, digits, '.', '_' and '-'",
                repr(name[:100]),
            )
        )
    return name


def days_of(text: str) -> list[date]:
    """Return the days of a valid date or range."""
    first, last = _span(text)
    return [first + timedelta(days=number) for number in range((last - first).days + 1)]


def _span(text: str) -> tuple[date, date]:
    first, _, last = text.partition("/")
    return date.fromisoformat(first), date.fromisoformat(last or first)


def _each_day(listed: Listed) -> dict[date, str]:
    names = listed if isinstance(listed, dict) else dict.fromkeys(listed, "")
    found: dict[date, str] = {}
    for text, name in names.items():
        for day in days_of(text):
            found[day] = name or found.get(day, "")
    return dict(sorted(found.items()))
