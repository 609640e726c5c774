"""Formats values for pages: relative times, units, and invisible characters."""

import json
import re
from collections.abc import Iterator
from contextlib import suppress
from datetime import UTC, datetime
from itertools import pairwise

from markupsafe import Markup, escape

from common.features.schedules.cron_fields import DAYS
from common.text.formatting import format_size
from common.text.phrases import Phrase, values_of
from common.text.timestamps import to_seconds_or_none
from stage5_ops.base.scheduled_ids import SCHEDULED_ID, name_in, without_times
from stage5_ops.console.catalogue import Catalogue
from stage5_ops.console.manual_hints import link_hints, spell_hints

INVISIBLE = re.compile(
    "[\x00-\x08\x0b-\x1f\x7f-\x9f\xad\u061c\u180e\u200b-\u200f\u2028-\u202e\u2060-\u206f\ufeff\ud800-\udfff\ufff9-\uffff]"
)
"""Invisible characters: control characters, and those that change the direction of text."""


def show_invisible(value: object) -> object:
    """Replace invisible characters in text by visible ones. HTML and other types are returned unchanged."""
    if isinstance(value, Markup) or not isinstance(value, str):
        return "" if value is None else value
    return INVISIBLE.sub(lambda found: escape_character(found[0]), value)


def escape_form_value(value: str) -> Markup:
    """Escape a form's value without replacing characters, so that the form sends it back unchanged."""
    return escape(value)


def escape_character(character: str) -> str:
    """Return a visible symbol or the code number of an invisible character."""
    code = ord(character)
    if code < 0x20:
        return chr(0x2400 + code)
    return f"⟨U+{code:04X}⟩"


def format_duration(seconds: float | None, words: Catalogue) -> str:
    """Format a duration with one or two units."""
    if not isinstance(seconds, int | float):
        return "–"
    if seconds < 1:
        return words("unit.ms", n=round(max(0.0, seconds) * 1000))
    if seconds < 60:
        return words("unit.s", n=f"{seconds:.1f}" if seconds < 10 and seconds % 1 else int(seconds))
    for unit, name, part, part_name in ((86_400, "d", 3600, "h"), (3600, "h", 60, "min"), (60, "min", 1, "s")):
        if seconds >= unit:
            whole, rest = divmod(int(seconds), unit)
            first, second = words(f"unit.{name}", n=whole), words(f"unit.{part_name}", n=rest // part)
            return f"{first} {second}" if rest // part else first
    return ""


def format_relative_time(stamp: str | None, now: float, words: Catalogue) -> Markup | str:
    """Format an ISO 8601 time relative to now, with the exact time as a tooltip.

    A past time has its clock time, and after a day its date. The script shows both in the user's time zone.
    """
    then = to_seconds_or_none(stamp)
    if not isinstance(stamp, str) or then is None:
        return str(stamp or "–")
    utc, passed = datetime.fromtimestamp(then, UTC), int(now - then)
    if passed >= 86_400:
        text = f"{utc:%Y-%m-%d %H:%M} UTC"
    elif passed > 0:
        unit = next(unit for unit in (3600, 60, 1) if passed >= unit)
        text = words("time.ago", clock=f"{utc:%H:%M} UTC", span=format_duration(passed - passed % unit, words))
    else:
        text = words("time.in", span=format_duration(-passed, words)) if passed else words("time.now")
    exactly = f"{utc:%Y-%m-%d %H:%M:%S}.{utc.microsecond // 1000:03d} UTC"
    return Markup('<time class="moment" datetime="{}" title="{}">{}</time>').format(stamp, exactly, text)


def format_date_time(stamp: str) -> Markup | str:
    """Format an ISO 8601 time with its date. The script shows it in the page's time zone."""
    then = to_seconds_or_none(stamp)
    if then is None:
        return stamp
    text = f"{datetime.fromtimestamp(then, UTC):%Y-%m-%d %H:%M:%S}"
    return Markup('<time class="dated" datetime="{}">{} UTC</time>').format(stamp, text)


def format_elapsed(since: float | None, now: float, words: Catalogue) -> Markup:
    """Format the time since then, in seconds since 1970. The script counts on."""
    begun = now if since is None else min(since, now)
    stamp = datetime.fromtimestamp(begun, UTC).isoformat(timespec="milliseconds")
    text = format_duration(now - begun if now - begun < 1 else int(now - begun), words)
    return Markup('<time class="lasts" datetime="{}">{}</time>').format(stamp, text)


def format_weekday(timestamp: str, words: Catalogue) -> str:
    """Return the day of the week, in the timestamp's own time zone."""
    return words("weekday." + DAYS[datetime.fromisoformat(timestamp).isoweekday() % 7])


def format_run_ids(text: str) -> Markup:
    """Return a text as HTML, with the name and time of each scheduled run in place of its id."""
    text = str(show_invisible(text))
    html = Markup()
    end = 0
    for found in SCHEDULED_ID.finditer(text):
        # Anybody can choose an id with a date that does not exist.
        with suppress(ValueError):
            time = format_date_time(datetime.fromisoformat(found["time"]).isoformat())
            html += Markup("{}{} ({})").format(text[end : found.start()], name_in(found), time)
            end = found.end()
    return html + text[end:]


def format_bytes(count: float | None) -> str:
    """Format a number of bytes with a unit."""
    return format_size(count) if isinstance(count, int | float) else "–"


def format_number(value: float | None) -> str:
    """Format a number with thin spaces between thousands."""
    if not isinstance(value, int | float):
        return "–"
    return f"{value:,.0f}".replace(",", "\u202f")


def format_json(value: object) -> str:
    """Return any value as JSON text."""
    return json.dumps(value, ensure_ascii=False)


def format_output(value: object) -> object:
    """Prepare each value that a template prints. Only messages of dts have `code`."""
    if isinstance(value, Phrase) and ("`" in value or SCHEDULED_ID.search(value)):
        return format_code(value)
    return show_invisible(value)


def format_code(text: str) -> Markup:
    """Return a message as HTML, with its `commands` as code, and with links to the manual."""
    parts = enumerate(_split_at_code(text))
    html = Markup().join(_as_code(part) if index % 2 else format_run_ids(part) for index, part in parts)
    return link_hints(html)


def quote_code(text: str) -> str:
    """Return a message with its `commands` in quotes, for a place without HTML, like a tooltip."""
    if not isinstance(text, Phrase):
        return text
    return spell_hints(quote_commands(text))


def quote_commands(text: str) -> str:
    """Like `quote_code`, but hints to the manual stay, so that a later page can link them."""
    if not isinstance(text, Phrase):
        return text
    parts = enumerate(_split_at_code(text))
    return "".join(_quote(part) if index % 2 else without_times(part) for index, part in parts)


def _quote(code: str) -> str:
    return f"`{code}`" if code.startswith("dts docs ") else f"“{code}”"


def _as_code(text: str) -> Markup:
    return Markup("<code>{}</code>").format(show_invisible(text))


def _split_at_code(text: str) -> list[str]:
    """Return prose and code in turns. Backticks in the message's values come from users, and stay."""
    masked = text
    for value in sorted(_values_with_backticks(text), key=len, reverse=True):
        if value not in text:
            # The message has shortened or escaped it, so any backtick may be a part of it.
            return [text]
        masked = masked.replace(value, " " * len(value))
    cuts = [index for found in re.finditer("`[^`]+`", masked) for index in (found.start(), found.end() - 1)]
    return [text[start + 1 : end] for start, end in pairwise([-1, *cuts, len(text)])]


def _values_with_backticks(text: str) -> Iterator[str]:
    for value in values_of(text):
        if isinstance(value, Phrase):
            yield from _values_with_backticks(value)
        elif "`" in str(value):
            yield str(value)
