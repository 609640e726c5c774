"""Checks cron expressions: five fields, like in Debian's cron. Errors say what to write instead."""

import re
from collections.abc import Iterator

from common.features.schedules.cron_fields import FIELDS, normalize_fields, unsupported_day
from common.features.schedules.quartz import SECOND, five_fields, from_quartz
from common.text.phrases import Phrase, in_sequence, phrase

LONGEST = 1000
"""The longest expression, in characters."""
MACROS = {
    "@hourly": "0 * * * *",
    "@daily": "0 0 * * *",
    "@midnight": "0 0 * * *",
    "@weekly": "0 0 * * 0",
    "@monthly": "0 0 1 * *",
    "@yearly": "0 0 1 1 *",
    "@annually": "0 0 1 1 *",
}
FIVE = "cron has five fields: minute, hour, day of month, month, day of week"

_NUMBERED_DAY = re.compile(r"(?<![#/0-9])[0-9]")
_NUMBERING = "1 is Monday in cron and dts, but Sunday in Quartz and AWS"


def split_zone(text: str) -> tuple[str, str]:
    """Split `CRON_TZ=Europe/Berlin 0 3 * * *` into the expression and the time zone ('' if there is none)."""
    found = re.match(r"\s*(?:CRON_TZ|TZ)=(\S+)\s+", text)
    return (text[found.end() :].strip(), found[1].strip("\"'")) if found else (text.strip(), "")


def normalize_cron(text: str) -> str:
    """Return the five fields with names replaced by numbers. Raises ValueError, which says what to write instead."""
    if len(text) > LONGEST:
        raise ValueError(
            Phrase(
                f"the expression has {len(text):,} characters; at most {LONGEST:,} are allowed", "cron.long", LONGEST
            )
        )
    words = text.split()
    if len(words) == 1 and words[0].startswith("@"):
        return _macro(words[0].lower())
    if len(words) != len(FIELDS) or words[0].startswith("@"):
        raise ValueError(_count(words))
    return normalize_fields(words)


def dialect_warning(text: str) -> str:
    """Return a warning if a valid expression looks like one of Quartz or AWS, where it means other days; else ''."""
    words = text.upper().split()
    if len(words) == len(FIELDS) and _NUMBERED_DAY.search(words[4]) and re.search("[?L#]", words[2] + words[4]):
        return phrase("cron.dialect", "check the day of the week in {}, or write its name: " + _NUMBERING, repr(text))
    return ""


def _macro(word: str) -> str:
    if word == "@reboot":
        raise ValueError(
            phrase(
                "cron.reboot",
                "@reboot is not supported, because a schedule belongs to no single machine. "
                "Use a systemd unit on that machine that calls `dts submit`",
            )
        )
    if word not in MACROS:
        raise ValueError(
            Phrase(f"{word!r} is unknown; use one of {', '.join(MACROS)}", "cron.macro", word, ", ".join(MACROS))
        )
    return MACROS[word]


def _count(words: list[str]) -> str:
    if words and words[0] == "@every":
        return phrase("cron.every", "'@every' is not cron: leave `cron` out and write `every: {}`", "".join(words[1:]))
    if words and words[0].startswith("@"):
        return Phrase(
            f"{words[0][:20]!r} replaces all five fields: remove what follows it",
            "cron.after-macro",
            words[0][:20],
        )
    if len(words) > len(FIELDS):
        return unsupported_day(words[3].upper()) or _out_of_range(words) or _surplus(words)
    return Phrase(
        f"{len(words)} field{'' if len(words) == 1 else 's'}; {FIVE}, like `30 2 * * *`", "cron.few", len(words)
    )


def _out_of_range(words: list[str]) -> str:
    """Return the error message for a wrong number in an expression of Quartz; '' for other expressions."""
    if "?" not in (words[3], words[5]):
        return ""
    try:
        for field, word in zip((SECOND, *FIELDS), words, strict=False):
            for number in re.findall(r"(?<![#/0-9])[0-9]+", word):
                field.number(number)
    except ValueError as error:
        return str(error)
    return ""


def _surplus(words: list[str]) -> str:
    """Return the error message for more than five fields, with what to write for each meaning that they may have."""
    english = "remove seconds, a year, a user or a command, and blanks within a field"
    hints = list(_readings([word.upper() for word in words])) or [phrase("cron.remove", english)]
    if any("`*" in hint for hint in hints):
        hints.append(phrase("cron.quotes", "in YAML, put the expression in quotes"))
    advice = in_sequence(hints)
    return Phrase(f"{len(words)} fields, but {FIVE}; {advice}", "cron.surplus", len(words), advice)


def _readings(words: list[str]) -> Iterator[str]:
    has_year = re.fullmatch(r"\*|[0-9]{4}.*", words[-1])
    with_seconds = _advice(words) if len(words) == 6 or (len(words) == 7 and has_year) else ""
    with_year = _advice(["0", *words]) if len(words) == 6 and has_year else ""
    if with_seconds:
        yield phrase("cron.with-seconds", "if the first is seconds, {}", with_seconds)
    if with_year:
        yield phrase("cron.with-year", "if the last is a year, {}", with_year)
    if (with_seconds or with_year) and has_year and words[-1] != "*":
        yield phrase("cron.years", "limit the years with `from` and `until`")


def _advice(words: list[str]) -> str:
    """Return what to write for fields that begin with seconds, apart from their year; '' if they are invalid."""
    exact = from_quartz(" ".join(words[:6]))
    if "every" in exact:
        fields = ", ".join(f"`{name}: {value}`" for name, value in exact.items())
        return phrase("cron.write-every", "write {} instead of `cron`", fields)
    try:
        seconds = sorted(SECOND.values(words[0]))
    except ValueError:
        return ""
    advice = _without_seconds(words[1:6], has_year=len(words) > 6)
    if not advice or seconds == [0]:
        return advice
    english = (
        "{}, which runs only at second 0. To keep the seconds {}, run a workflow with a step for each, like `delay: {}`"
    )
    return phrase("cron.keep-seconds", english, advice, words[0], seconds[-1])


def _without_seconds(five: list[str], *, has_year: bool) -> str:
    if _names_both_days(five):
        english = "Spring needs both the day and the weekday to match, but cron either; {} is each first Monday"
        return phrase("cron.both-days", english, "0 9 * * MON#1")
    of_spring = five_fields(five, sunday=0)
    # Quartz and AWS demand a question mark. Spring allows one, but has no year.
    of_quartz = five_fields(five, sunday=1) if "?" in five else ""
    if of_quartz and of_spring and of_quartz != of_spring and not has_year:
        english = "write `{}` (from Quartz or XXL-JOB, where 1 is Sunday) or `{}` (from Spring)"
        return phrase("cron.write-either", english, of_quartz, of_spring)
    expression = of_quartz or of_spring
    return expression and phrase("cron.write", "write `{}`", expression)


def _names_both_days(five: list[str]) -> bool:
    if {five[2], five[4]} & {"*", "?"}:
        return False
    try:
        normalize_fields(five)
    except ValueError:
        return False
    return True
