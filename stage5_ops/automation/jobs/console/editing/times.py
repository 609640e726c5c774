"""Converts between a schedule's times and the fields that the forms for jobs and schedules share."""

import re
import unicodedata
from collections.abc import Mapping
from contextlib import suppress
from datetime import datetime
from functools import cache
from typing import Any
from zoneinfo import ZoneInfo, available_timezones

from common.domain.errors import DtsError, InvalidSchedule
from common.features.schedules.cron_syntax import LONGEST
from common.features.schedules.quartz import from_quartz, from_spring
from common.features.stage5.jobs.parameter_values import as_text
from common.text.decoding import trimmed
from common.text.durations import duration_text
from stage5_ops.automation.calendars.operations import StoreCalendars
from stage5_ops.console.catalogue import Catalogue
from stage5_ops.console.page_request import PageRequest

DEFAULTS = {"time": "02:30", "every": "15m", "monthday": "1"}
RULES = ("except", "calendar", "workday", "onDayOff", "from", "until", "overlap", "catchUp", "jitter", "lateAfter")
"""The form folds these fields away while they are empty."""
FIELDS = ("repeat", "cron", "dialect", "every", "offset", "time", "weekday", "monthday", "timezone", *RULES)


class TimesForm:
    """The fields about times that a browser sent."""

    def __init__(self, sent: Mapping[str, str], words: Catalogue) -> None:
        self._texts = {name: trimmed(sent.get(name, "")) for name in FIELDS}
        self._words = words

    def schedule(self) -> dict[str, Any]:
        """Return the fields of the schedule; none if nothing repeats. Raises InvalidSchedule for an unreadable time."""
        if not self._texts["repeat"]:
            return {}
        schedule = self._repetition() | self._filled("timezone", *RULES)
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
            raise InvalidSchedule(self._words("editor.no-seconds", pasted=line))
        quartz = from_quartz(line)
        spring = from_spring(line)
        if self._texts["dialect"] == "spring":
            return spring
        if self._texts["dialect"] != "quartz" and quartz and spring and _weekdays(quartz) != _weekdays(spring):
            meanings = {"quartz": _as_written(quartz), "spring": _as_written(spring)}
            raise InvalidSchedule(self._words("editor.two-meanings", pasted=line, **meanings))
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

    def _chosen_cron(self) -> str:
        days = {
            "daily": ("*", "*"),
            "weekdays": ("*", "1-5"),
            "weekly": ("*", self._texts["weekday"]),
            "monthly": (self._texts["monthday"], "*"),
        }
        monthday, weekday = days.get(self._texts["repeat"], ("", ""))
        time = re.fullmatch("([0-9]{1,2})[:：]([0-9]{2})", self._texts["time"])
        if not (time and len(monthday.split()) == len(weekday.split()) == 1):
            raise InvalidSchedule(self._words("editor.no-time"))
        return f"{int(time[2])} {int(time[1])} {monthday} * {weekday}"


def _weekdays(fields: Mapping[str, str]) -> set[str]:
    return set(fields.get("cron", "*").split()[-1].split(","))


def _as_written(fields: Mapping[str, str]) -> str:
    return fields.get("cron") or ", ".join(f"{name}: {value}" for name, value in fields.items())


def texts_of_times(schedule: Mapping[str, Any]) -> dict[str, str]:
    """Return the texts from which `TimesForm` gets the times of this stored schedule."""
    texts = {name: as_text(schedule[name]) for name in ("every", "offset", *RULES) if name in schedule}
    texts["timezone"] = schedule.get("timezone", "UTC")
    texts["except"] = " ".join(schedule.get("except", ()))
    if "lateAfter" in schedule:
        texts["lateAfter"] = duration_text(schedule["lateAfter"])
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
    for repeat, days in {
        "daily": r"\* \* \*",
        "weekdays": r"\* \* 1-5",
        "weekly": r"\* \* (?P<weekday>[0-6])",
        "monthly": r"(?P<monthday>[0-9]+) \* \*",
    }.items():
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
