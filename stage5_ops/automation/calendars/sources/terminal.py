"""Shows the events of an iCalendar file in a terminal, and asks which of them are days off."""

import re
from functools import partial

import click

from dts_tools.output.console import print_note
from stage5_ops.automation.calendars.sources.ics import SortedEvents
from stage5_ops.automation.calendars.sources.ics_events import Event
from stage5_ops.automation.calendars.sources.imported import some


def ask_about(events: list[Event]) -> SortedEvents:
    """Let the user sort the events. It prints only on stderr, so that stdout can go to a file. Raises click.Abort."""
    by_text: dict[str, list[Event]] = {}
    for event in sorted(events, key=lambda event: min(event.days)):
        by_text.setdefault(_text(event), []).append(event)
    for number, (text, alike) in enumerate(by_text.items(), 1):
        days = sorted({day for event in alike for day in event.days})
        print_note(f"{number:>3}  {text}: {some([f'{day:%a} {day}' for day in days], most=3)}")

    groups = dict(enumerate(by_text.values(), 1))
    off = _choose("Which are days off? Type numbers like 1,3-5, or all", set(groups))
    rest = groups.keys() - off
    working = _choose("Which of the others make a weekend day a working day?", rest, "none") if rest else set()

    def events_of(numbers: set[int]) -> list[Event]:
        return [event for number in sorted(numbers) for event in groups[number]]

    return events_of(off), events_of(working), events_of(rest - working)


def _text(event: Event) -> str:
    # Some feeds mark a day off only in its category, or at the start of its description.
    details = "; ".join(filter(None, (event.categories, event.description[:40])))
    title = event.title or "(no title)"
    return f"{title} ({details})" if details else title


def _choose(question: str, offered: set[int], default: str | None = None) -> set[int]:
    chosen: set[int] = click.prompt(question, default, value_proc=partial(_parse_numbers, offered), err=True)
    return chosen


def _parse_numbers(offered: set[int], answer: str) -> set[int]:
    """Raises click.BadParameter, after which click asks again."""
    answer = answer.strip().lower()
    if answer in ("all", "none"):
        return offered if answer == "all" else set()
    chosen: set[int] = set()
    for word in re.split(r"[\s,，]+", answer):
        found = re.fullmatch(r"(\d{1,5})(?:-(\d{1,5}))?", word)
        numbers = set(range(int(found[1]), int(found[2] or found[1]) + 1)) if found else set()
        if not numbers or not numbers <= offered:
            raise click.BadParameter(f"{word!r} is not among {some(sorted(offered))}. Type numbers, all or none")
        chosen |= numbers
    return chosen
