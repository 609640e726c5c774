"""The fields of a schedule that say when it runs, and its policies for late and overlapping runs."""

import re
from collections.abc import Callable, Mapping
from dataclasses import replace
from datetime import date, datetime
from difflib import get_close_matches
from functools import cache, cached_property, lru_cache
from typing import Annotated, Any, Literal, Self
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError, available_timezones

from pydantic import (
    AfterValidator,
    BaseModel,
    BeforeValidator,
    Field,
    StringConstraints,
    TypeAdapter,
    ValidationInfo,
    WithJsonSchema,
    field_validator,
    model_validator,
)

from common.domain.errors import InvalidSchedule
from common.domain.parsing.documents import DocumentReader
from common.domain.parsing.field_types import Instant
from common.domain.parsing.validation import DOCUMENT_CONFIG
from common.domain.task import TaskSpec
from common.features.schedules.cron import Cron, Zone
from common.features.schedules.cron_syntax import split_zone
from common.features.schedules.timing import (
    LAST_DAY,
    UNITS,
    Interval,
    Timing,
    WorkingDays,
    format_time,
    parse_interval,
    parse_time,
    stored_span,
)
from common.text.phrases import Phrase, phrase
from common.text.timestamps import to_seconds_or_none

MOST_EXPRESSIONS, MOST_EXCEPTIONS = 20, 400
LARGEST = 2_500_000
"""The largest schedule, including its task or workflow, in bytes."""
NOT_IN_TASKS = {
    "taskId": "each run gets its own id, made of the schedule's id and its time",
    "requestId": "each run is stored once anyway",
    "startAt": "the schedule says when it starts",
    "delay": "the schedule says when it starts; `jitter` spreads runs",
    "startBy": "it would fit only one run; write startWithin, which counts from the time of each run",
    "needs": "it would fit only one run; write a `workflow` instead of `task`",
}
READER = DocumentReader("schedule", InvalidSchedule, TaskSpec, LARGEST, not_in_task=NOT_IN_TASKS)
ID = r"[A-Za-z0-9][A-Za-z0-9._-]{0,62}"
ScheduleId = Annotated[str, StringConstraints(pattern=rf"^{ID}$")]
"""The length is limited, because the id is a part of the runs' task ids and a tag."""


def _text_of_date(value: object) -> object:
    """Convert a date, as some YAML parsers return it, to text."""
    return value.isoformat() if isinstance(value, date) else value


def _days(text: str) -> str:
    """Check a date or a range like 2027-12-24/2028-01-02. Raises ValueError."""
    first, slash, last = text.replace("..", "/").partition("/")
    try:
        days = [date.fromisoformat(part.strip()) for part in ((first, last) if slash else (first,))]
    except ValueError:
        raise ValueError(
            Phrase(
                f"{text[:50]!r} is neither a date like 2027-12-24 nor a range like 2027-12-24/2028-01-02",
                "schedule.date",
                text[:50],
            )
        ) from None
    if days != sorted(days) or days[-1] > LAST_DAY:
        raise ValueError(
            Phrase(
                f"{text[:50]!r} ends before it begins, or after {LAST_DAY}", "schedule.dates", text[:50], str(LAST_DAY)
            )
        )
    return "/".join(day.isoformat() for day in days)


def _text_of_number(value: object) -> object:
    """Convert a number to text, so that the error for a missing unit has an example."""
    return str(value) if isinstance(value, int) else value


Days = Annotated[str, BeforeValidator(_text_of_date), AfterValidator(_days)]
Span = Annotated[str, BeforeValidator(_text_of_number), AfterValidator(stored_span)]
Bound = Annotated[Instant, WithJsonSchema({"type": "string", "examples": ["2027-01-08", "2027-01-08T18:00+08:00"]})]
"""The first or last time of a schedule, which may be written as a date."""


class Timetable(BaseModel):
    """A schedule without its task. JSON names are camelCase; unknown fields and wrong types are refused."""

    model_config = DOCUMENT_CONFIG

    cron: str | list[str] | None = Field(None, description="five fields, like `30 2 * * *`; or up to 20 expressions")
    every: Span | None = Field(None, description="instead of cron a fixed grid: 90s, 15m, 1h30m, 1d")
    offset: Span | None = Field(None, description="by how much the grid of `every` begins after 1970-01-01T00:00Z")
    timezone: str = Field("UTC", max_length=64, description="an IANA name, like Europe/Berlin")
    overlap: Literal["skip", "queue", "replace", "allow"] = Field(
        "skip", description="what a run does while the one before it has not ended"
    )
    catch_up: Literal["none", "last", "all"] = Field(
        "last", description="which runs are made up for whose time passed while no scheduler led"
    )
    jitter: int = Field(0, ge=0, le=86_400, description="seconds over which schedules are spread")
    excepted: list[Days] = Field(
        default_factory=list, alias="except", max_length=MOST_EXCEPTIONS, description="dates and ranges without runs"
    )
    calendar: ScheduleId | None = Field(None, description="runs only on the working days of this calendar (stage 5)")
    workday: int | None = Field(
        None, ge=-31, le=31, description="with calendar: only on this working day of each month; -1 is the last"
    )
    on_day_off: Literal["skip", "next", "previous"] | None = Field(
        None, description="with calendar: skip a run on a day off, or move it to the next or previous working day"
    )
    start: Bound | None = Field(None, alias="from", description="no run before that time or day")
    end: Bound | None = Field(None, alias="until", description="no run after that time or day")
    paused: bool | Instant = Field(default=False, description="true, or a time until which it is paused")

    @model_validator(mode="before")
    @classmethod
    def _zone_of_text(cls, values: Any) -> Any:
        """Use the time zone before an expression, as in `CRON_TZ=Europe/Berlin 0 3 * * *`, for the schedule."""
        if not isinstance(values, dict) or not values.get("cron"):
            return values
        given = values["cron"]
        texts = given if isinstance(given, list) else [given]
        if not all(isinstance(text, str) for text in texts):
            return values
        split = [split_zone(text) for text in texts]
        zones = {zone_name(zone) for _, zone in split if zone}
        if not zones:
            return values
        named = values.get("timezone", next(iter(zones)))
        if not isinstance(named, str):
            return values
        named = zone_name(named)
        if zones != {named}:
            others = ", ".join(sorted(zones - {named}))
            raise ValueError(
                Phrase(
                    f"there are several time zones, {named!r} and {others}: use only one",
                    "schedule.zones",
                    named,
                    others,
                )
            )
        plain = [text for text, _ in split]
        return {**values, "timezone": named, "cron": plain if isinstance(given, list) else plain[0]}

    @field_validator("timezone")
    @classmethod
    def _known(cls, name: str) -> str:
        return zone_name(name)

    @field_validator("start", "end", mode="before")
    @classmethod
    def _in_own_zone(cls, value: object, info: ValidationInfo) -> object:
        """Read a date, or a time without an offset, in the schedule's time zone. A date includes its whole day."""
        text = _text_of_date(value)
        if not isinstance(text, str):
            return value
        if to_seconds_or_none(text.strip().upper()) is None:
            english = "{} is neither a date like 2026-11-07 nor a time like 2026-11-07T03:00:00Z"
            raise ValueError(phrase("schedule.bound", english, repr(text[:50])))
        # The zone is missing if it is invalid, which has its own error.
        timezone = info.data.get("timezone", "UTC")
        if info.field_name == "end" and re.fullmatch(r"\d{4}-?\d\d-?\d\d", day := text.strip()):
            return with_zone(f"{day}T23:59:59", timezone, end=True)
        return with_zone(text, timezone)

    @field_validator("cron")
    @classmethod
    def _some(cls, cron: str | list[str] | None) -> str | list[str] | None:
        if isinstance(cron, list) and not 1 <= len(cron) <= MOST_EXPRESSIONS:
            raise ValueError(
                Phrase(
                    f"{len(cron)} expressions: write 1 to {MOST_EXPRESSIONS}", "schedule.expressions", MOST_EXPRESSIONS
                )
            )
        return cron

    @field_validator("excepted")
    @classmethod
    def _in_order(cls, days: list[str]) -> list[str]:
        return sorted(set(days))

    @model_validator(mode="after")
    def _runs(self) -> Self:
        if (self.cron is None) == (self.every is None):
            raise ValueError(
                phrase("schedule.when", "say when it runs: either `cron`, like '30 2 * * *', or `every`, like '15m'")
            )
        if self.offset and not self.every:
            raise ValueError(
                phrase(
                    "schedule.offset",
                    "offset: it can only be used with `every`; with `cron`, write the minutes themselves",
                )
            )
        if self.workday == 0:
            raise ValueError(phrase("calendar.zero", "workday: 1 is the first working day of a month, and -1 the last"))
        if self.workday and not self.calendar:
            raise ValueError(phrase("calendar.needed", "workday: it needs `calendar`, which lists the days off"))
        if self.start and self.end and self.end < self.start:
            raise ValueError(phrase("schedule.until", "until: it is before `from`, so there would be no run"))
        if max(self.start or "", self.end or "")[:10] > LAST_DAY.isoformat():
            raise ValueError(Phrase(f"from, until: the last day is {LAST_DAY}", "schedule.last-day", str(LAST_DAY)))
        # This checks the expressions and the time zone.
        _ = self.timing
        return self

    @model_validator(mode="after")
    def _can_move(self) -> Self:
        if self.on_day_off and not self.calendar:
            raise ValueError(phrase("calendar.move-needs", "onDayOff: it needs `calendar`, which lists the days off"))
        if self.timing.moves_runs and self.workday:
            raise ValueError(phrase("calendar.move-workday", "onDayOff: `workday` never selects a day off; remove one"))
        if self.timing.moves_runs and self.every and parse_interval(self.every) < UNITS["d"]:
            text = "onDayOff: with `every` below 1d, each working day has runs already; remove onDayOff"
            raise ValueError(phrase("calendar.move-every", text))
        return self

    @cached_property
    def timing(self) -> Timing:
        """The schedule's times. Raises ValueError, also if this machine does not know the time zone."""
        zone = load_zone(self.timezone)
        sources: list[Cron | Interval]
        if self.every:
            seconds = parse_interval(self.every)
            if not seconds:
                raise ValueError(phrase("schedule.every", "every: at least 1s"))
            sources = [Interval(seconds, parse_interval(self.offset or "0s") % seconds)]
        else:
            sources = [_cron(text, self.timezone) for text in self.expressions]
        ranges = [text.partition("/") for text in self.excepted]
        return Timing(
            sources,
            zone,
            [(date.fromisoformat(first), date.fromisoformat(last or first)) for first, _, last in ranges],
            parse_time(self.start) if self.start else None,
            parse_time(self.end) if self.end else None,
            self.calendar,
            self.workday,
            self.on_day_off,
        )

    def given_zone(self) -> dict[str, str]:
        """Return that field if it was given, even as the default, which then gets no warning."""
        return {"timezone": self.timezone} if "timezone" in self.model_fields_set else {}

    def loaded(self, calendars: Callable[[str], WorkingDays]) -> Self:
        """Return it with the days of its calendar. Until then, a timetable with a calendar has no times."""
        if not self.calendar:
            return self
        copy = self.model_copy()
        vars(copy)["timing"] = replace(self.timing, calendar=calendars(self.calendar))
        return copy

    @property
    def expressions(self) -> list[str]:
        """The cron expressions as a list."""
        return [self.cron] if isinstance(self.cron, str) else self.cron or []

    @classmethod
    def parse(cls, raw: bytes | str) -> Self:
        """Parse untrusted JSON. Raises InvalidSchedule, which names each invalid field."""
        return READER.parse(cls, raw)

    @classmethod
    def of(cls, values: Mapping[str, Any]) -> Self:
        """Like `parse`, for an object instead of JSON text."""
        return READER.of(cls, values)


def to_utc(text: str) -> str:
    """Convert a time with a time zone to UTC. Raises InvalidSchedule."""
    return READER.checked(Timetable, lambda: TypeAdapter[str](Instant).validate_python(text))


def with_zone(text: str, timezone: str, *, end: bool = False) -> str:
    """Convert a time without an offset from a time zone to UTC. Other text stays, for its reader to check.

    A time that the clocks repeat is the first one or, at the `end` of a period, the second. A time that they skip is
    the moment of the change, as in schedules.
    """
    try:
        typed = datetime.fromisoformat(text.strip())
        if typed.tzinfo:
            return text
        zone = load_zone(timezone)
        first, second = (int(typed.replace(tzinfo=zone.info, fold=fold).timestamp()) for fold in (0, 1))
        is_skipped = second < first
        if is_skipped:
            return format_time(zone.steady(second // 60 * 60))
        return format_time(second if end else first)
    except ValueError, OverflowError:
        return text


def zone_name(name: str) -> str:
    """Return the name as the time zone database spells it: Europe/Berlin for europe/berlin. Raises ValueError."""
    try:
        return ZoneInfo(name).key
    except ZoneInfoNotFoundError, ValueError, OSError:
        wanted = name.strip().lower().replace(" ", "_")[:64]
    names = _zones_by_lower_case()
    if wanted in names:
        return names[wanted]
    # Offsets are not suggested, because their sign is reversed: Etc/GMT+2 is two hours behind UTC.
    regional = [zone_name for zone_name in names if "/" in zone_name and not zone_name.startswith("etc/")]
    near = [zone_name for zone_name in regional if zone_name.endswith(f"/{wanted}")]
    if not near:
        near = get_close_matches(wanted, regional, 1, 0.8)
    example = names[near[0]] if near else "Europe/Berlin"
    raise ValueError(
        Phrase(
            f"timezone: {name[:64]!r} is not a time zone that this machine knows; write a name like {example}",
            "schedule.zone",
            name[:64],
            example,
        )
    )


@cache
def _zones_by_lower_case() -> dict[str, str]:
    return {name.lower(): name for name in sorted(available_timezones())}


def load_zone(name: str) -> Zone:
    """Return the time zone. Raises ValueError if this machine does not know it."""
    return Zone(zone_name(name))


@lru_cache(2048)
def _cron(text: str, timezone: str) -> Cron:
    """Cached, because parsing expressions takes most of the time for reading a schedule, and many are the same."""
    return Cron(text, load_zone(timezone))
