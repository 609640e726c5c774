"""Converts between a schedule's times and the fields that the forms for jobs and schedules share."""

import re
import unicodedata
from collections.abc import Mapping
from contextlib import suppress
from datetime import datetime
from functools import cache
from typing import Any
from zoneinfo import ZoneInfo, available_timezones

from common.domain.errors import DtsError, InvalidSchedule, InvalidTask
from common.features.schedules.cron_syntax import LONGEST
from common.features.schedules.quartz import from_quartz, from_spring
from common.text.decoding import trimmed
from dts_client.param_texts import as_text
from stage5_ops.automation.calendars.operations import StoreCalendars
from stage5_ops.console.catalogue import Catalogue
from stage5_ops.console.page_request import PageRequest
from stage5_ops.console.refusals import InvalidField
from stage5_ops.console.typed_durations import field_text, typed_seconds

DEFAULTS = {"time": "02:30", "every": "15m", "monthday": "1"}
RULES = ("except", "calendar", "workday", "onDayOff", "from", "until", "overlap", "catchUp", "jitter", "lateAfter")
"""The form folds these fields away while they are empty."""
FIELDS = ("repeat", "cron", "dialect", "every", "offset", "time", "weekday", "monthday", "timezone", *RULES)
_LAST_DAY = "L"
_NOT_IN_FEBRUARY = ("29", "30")
"""Cron would leave out February for these days of the month, so a second expression adds its last day."""
_OTHER_MONTHS = "1,3-12"


class TimesForm:
    """The fields about times that a browser sent."""

    def __init__(self, sent: Mapping[str, str], words: Catalogue) -> None:
        self._texts = {name: trimmed(sent.get(name, "")) for name in FIELDS}
        self._words = words

    def schedule(self) -> dict[str, Any]:
        """Return the fields of the schedule; none if nothing repeats. Raises InvalidField."""
        if not self._texts["repeat"]:
            return {}
        schedule = self._repetition() | self._filled("timezone", *RULES)
        for name in ("every", "offset", "lateAfter"):
            if name in schedule:
                # The schedule keeps the text, which reads better in YAML.
                seconds_in(name, schedule[name])
        if "jitter" in schedule:
            seconds = seconds_in("jitter", schedule["jitter"])
            schedule["jitter"] = int(seconds) if seconds.is_integer() else seconds
        if "except" in schedule:
            schedule["except"] = re.findall(r"[^\s,，]+", schedule["except"])
        return schedule

    def conversions(self) -> list[str]:
        """Return a sentence for each expression of Quartz or Spring, which says what is stored instead."""
        if self._texts["repeat"] != "cron":
            return []
        sentences = []
        for line in self._lines():
            # `schedule` reports an expression with two meanings.
            with suppress(InvalidSchedule):
                if fields := self._converted(line):
                    sentences.append(self._words("editor.converted", pasted=line, stored=_as_written(fields)))
        return sentences

    def _filled(self, *names: str) -> dict[str, str]:
        return {name: self._texts[name] for name in names if self._texts[name]}

    def _lines(self) -> list[str]:
        # Chinese input methods write wide question marks and commas.
        text = unicodedata.normalize("NFKC", self._texts["cron"])
        return [trimmed(line) for line in text.splitlines() if trimmed(line)]

    def _converted(self, line: str) -> dict[str, str]:
        if len(self._texts["cron"]) > LONGEST:
            return {}
        fields = self._in_dialect(line)
        # A schedule with an interval can't have other times.
        if "every" in fields and len(self._lines()) > 1:
            return {}
        return fields

    def _in_dialect(self, line: str) -> dict[str, str]:
        """Convert an expression with seconds. Raises InvalidSchedule if the person must say where it is from."""
        if self._texts["dialect"] == "quartz" and re.fullmatch(r"(\S+\s+){4}\S*[0-9]\S*", line):
            raise InvalidField(self._words("editor.no-seconds", pasted=line), "cron")
        quartz = from_quartz(line)
        spring = from_spring(line)
        if self._texts["dialect"] == "spring":
            return spring
        if self._texts["dialect"] != "quartz" and quartz and spring and _weekdays(quartz) != _weekdays(spring):
            meanings = {"quartz": _as_written(quartz), "spring": _as_written(spring)}
            raise InvalidField(self._words("editor.two-meanings", pasted=line, **meanings), "dialect")
        return quartz

    def _repetition(self) -> dict[str, Any]:
        if self._texts["repeat"] == "every":
            return {"every": self._texts["every"]} | self._filled("offset")
        if self._texts["repeat"] != "cron":
            return {"cron": self._chosen_cron()}
        each = [self._converted(line) or {"cron": line} for line in self._lines() or [""]]
        if len(each) == 1:
            return each[0]
        return {"cron": [fields["cron"] for fields in each]}

    def _chosen_cron(self) -> str | list[str]:
        time = re.fullmatch("([01]?[0-9]|2[0-3])[:：]([0-5][0-9])", self._texts["time"])
        if not time:
            raise InvalidField(self._words("editor.no-time"), "time")
        lines = [f"{int(time[2])} {int(time[1])} {days}" for days in self._chosen_days()]
        return lines if len(lines) > 1 else lines[0]

    def _chosen_days(self) -> list[str]:
        """Return the last three fields of each expression."""
        monthday = self._texts["monthday"]
        weekday = self._texts["weekday"]
        match self._texts["repeat"]:
            case "daily":
                return ["* * *"]
            case "weekdays":
                return ["* * 1-5"]
            case "weekly" if re.fullmatch("[0-6]", weekday):
                return [f"* * {weekday}"]
            case "monthly" if monthday in (_LAST_DAY, "31"):
                return [f"{_LAST_DAY} * *"]
            case "monthly" if monthday in _NOT_IN_FEBRUARY:
                return [f"{monthday} {_OTHER_MONTHS} *", f"{_LAST_DAY} 2 *"]
            case "monthly" if re.fullmatch("[1-9]|1[0-9]|2[0-8]", monthday):
                return [f"{monthday} * *"]
        raise InvalidField(self._words("editor.no-day"), "monthday weekday")


def seconds_in(field: str, text: str) -> float:
    """Return the duration that is typed into a field. Raises InvalidField."""
    try:
        return typed_seconds(text)
    except InvalidTask as error:
        raise InvalidField(str(error), field) from None


def _weekdays(fields: Mapping[str, str]) -> set[str]:
    return set(fields.get("cron", "*").split()[-1].split(","))


def _as_written(fields: Mapping[str, str]) -> str:
    return fields.get("cron") or ", ".join(f"{name}: {value}" for name, value in fields.items())


def texts_of_times(schedule: Mapping[str, Any]) -> dict[str, str]:
    """Return the texts from which `TimesForm` gets the times of this stored schedule."""
    texts = {name: as_text(schedule[name]) for name in ("every", "offset", *RULES) if name in schedule}
    texts["timezone"] = schedule.get("timezone", "UTC")
    texts["except"] = " ".join(schedule.get("except", ()))
    for name in schedule.keys() & {"lateAfter", "jitter"}:
        texts[name] = field_text(schedule[name])
    for name in schedule.keys() & {"from", "until"}:
        texts[name] = _wall_clock(schedule[name], texts["timezone"])
    if "every" in schedule:
        return texts | {"repeat": "every"}
    cron = schedule["cron"]
    return texts | _texts_of_cron(cron if isinstance(cron, str) else "\n".join(cron))


def _wall_clock(instant: str, zone: str) -> str:
    """Return a time as the clocks of a zone show it, if that is exact. In an hour that they repeat, it stays in UTC."""
    with suppress(OverflowError):
        local = datetime.fromisoformat(instant).astimezone(ZoneInfo(zone))
        if not (local.fold or local.microsecond):
            return local.replace(tzinfo=None).isoformat(" ").removesuffix(":00")
    return instant


def _texts_of_cron(cron: str) -> dict[str, str]:
    for repeat, days in (
        ("daily", r"\* \* \*"),
        ("weekdays", r"\* \* 1-5"),
        ("weekly", r"\* \* (?P<weekday>[0-6])"),
        ("monthly", r"(?P<monthday>1?[0-9]|2[0-8]|L) \* \*"),
        ("monthly", rf"(?P<monthday>29|30) {_OTHER_MONTHS} \*\n\1 \2 L 2 \*"),
    ):
        if found := re.fullmatch(f"([1-5]?[0-9]) ([12]?[0-9]) {days}", cron):
            return found.groupdict() | {"repeat": repeat, "cron": cron, "time": f"{found[2]:0>2}:{found[1]:0>2}"}
    return {"repeat": "cron", "cron": cron}


def choices_of_times(visit: PageRequest, sent: Mapping[str, str]) -> dict[str, Any]:
    """Return what the template of these fields needs. The chosen calendar is always offered, so saving keeps it."""
    calendars = {sent.get("calendar", "")}
    with suppress(DtsError):
        calendars.update(calendar["calendarId"] for calendar in StoreCalendars.on(visit.context.service).calendars())
    return {
        "zones": _zones(),
        "calendars": sorted(calendars - {""}),
        "has_rules": any(map(sent.get, RULES)),
        "conversions": TimesForm(sent, visit.words).conversions(),
    }


@cache
def _zones() -> list[str]:
    return sorted(available_timezones())
