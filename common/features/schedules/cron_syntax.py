"""Checks cron expressions: five fields, like in Debian's cron. Errors say what to write instead."""

import re
from dataclasses import dataclass

from common.text.phrases import Phrase, phrase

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
DAYS = ("SUN", "MON", "TUE", "WED", "THU", "FRI", "SAT")
MONTHS = ("JAN", "FEB", "MAR", "APR", "MAY", "JUN", "JUL", "AUG", "SEP", "OCT", "NOV", "DEC")
FIVE = "cron has five fields: minute, hour, day of month, month, day of week"

_NUMBERED_DAY = re.compile(r"(?<![#/0-9])[0-9]")
_NUMBERING = "1 is Monday in cron and dts, but Sunday in Quartz and AWS"


@dataclass(frozen=True)
class CronField:
    """One of the five fields: its range of values, and names for them."""

    name: str
    low: int
    high: int
    names: tuple[str, ...] = ()

    def number(self, word: str) -> int:
        """Convert a number or name to a value. Raises ValueError."""
        if word in self.names:
            return self.names.index(word) + self.low
        if not re.fullmatch(r"[0-9]{1,4}", word):
            known = f" or {self.names[0]} to {self.names[-1]}" if self.names else ""
            raise ValueError(
                Phrase(
                    f"{word!r} is not a {self.name}: write {self.low} to {self.high}{known}",
                    "cron.word",
                    word,
                    self.name,
                    self.low,
                    self.high,
                )
            )
        value = int(word)
        if not self.low <= value <= self.high:
            raise ValueError(
                Phrase(
                    f"{value} is not a {self.name}: it goes from {self.low} to {self.high}",
                    "cron.range",
                    value,
                    self.name,
                    self.low,
                    self.high,
                )
            )
        return value


FIELDS = (
    CronField(phrase("cron.minute", "minute"), 0, 59),
    CronField(phrase("cron.hour", "hour"), 0, 23),
    CronField(phrase("cron.day", "day of month"), 1, 31),
    CronField(phrase("cron.month", "month"), 1, 12, MONTHS),
    CronField(phrase("cron.weekday", "day of week"), 0, 7, DAYS),
)
_DAY, _WEEKDAY = FIELDS[2], FIELDS[4]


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
    return " ".join(_field(field, word.upper()) for field, word in zip(FIELDS, words, strict=True))


def dialect_warning(text: str) -> str:
    """Return a warning if a valid expression looks like one of Quartz or AWS, where it means other days; else ''."""
    words = text.upper().split()
    if len(words) == len(FIELDS) and _NUMBERED_DAY.search(words[4]) and re.search("[?L#]", words[2] + words[4]):
        return f"check the day of the week in {text!r}, or write its name: {_NUMBERING}"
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
        return Phrase(f"'@every' is not cron: leave `cron` out and write `every: {words[1]}`", "cron.every", words[1])
    if words and words[0].startswith("@"):
        return Phrase(
            f"{words[0][:20]!r} takes the place of all five fields: remove what follows it",
            "cron.after-macro",
            words[0][:20],
        )
    if len(words) > len(FIELDS):
        return _surplus(words)
    return Phrase(
        f"{len(words)} field{'' if len(words) == 1 else 's'}; {FIVE}, like `30 2 * * *`", "cron.few", len(words)
    )


def _surplus(words: list[str]) -> str:
    """Return the error message for more than five fields, with what to write for each meaning that they may have."""
    hints = []
    year = re.fullmatch(r"\*|[0-9]{4}.*", words[-1])
    if (len(words) == 6 or (len(words) == 7 and year)) and (five := _portable(words[1:6])):
        if words[0].isdecimal():
            hints.append(f"If the first is seconds, write `{five}`")
        elif step := re.fullmatch(r"\*|[*0]/([0-9]+)", words[0]):
            hints.append(f"If the first is seconds, write `every: {step[1] or 1}s` instead of `cron`")
    if len(words) == 6 and year and (five := _portable(words[:5])):
        hints.append(f"If the last is a year, write `{five}`")
    if any("DAY`" in hint for hint in hints):
        hints.append(f"For DAY write names like MON, because {_NUMBERING}")
    if hints and year and words[-1] != "*":
        hints.append("Limit the years with `from` and `until`")
    advice = ". ".join(hints) or "Remove seconds, a year, a user or a command, and blanks within a field"
    return Phrase(f"{len(words)} fields; {FIVE}. {advice}", "cron.many", len(words))


def _portable(five: list[str]) -> str:
    """Return valid fields in a form that means the same in all systems, with DAY for numbered days; '' for others."""
    try:
        normalize_cron(" ".join(five))
    except ValueError:
        return ""
    return " ".join([*five[:4], "DAY" if _NUMBERED_DAY.search(five[4]) else five[4]]).replace("?", "*")


def _field(field: CronField, word: str) -> str:
    if word == "?":
        if field not in (_DAY, _WEEKDAY):
            raise ValueError(
                Phrase(
                    f"'?' is for the two day fields only: write '*' as the {field.name}", "cron.question", field.name
                )
            )
        return "*"
    return ",".join(_term(field, term) for term in word.split(","))


def _term(field: CronField, term: str) -> str:
    _refuse_dialects(field, term)
    body, slash, step = term.partition("/")
    if slash:
        _check_step(field, step)
    if body == "*" or (field is _DAY and term in ("L", "LW")):
        return term
    if field is _WEEKDAY and (found := re.fullmatch(r"(\w+?)(L|#[0-9]+)", term)):
        if found[2] not in ("L", "#1", "#2", "#3", "#4", "#5"):
            raise ValueError(
                Phrase(f"{term!r}: a month has at most five of each day of the week, write #1 to #5", "cron.nth", term)
            )
        return f"{field.number(found[1])}{found[2]}"
    first, dash, last = body.partition("-")
    low = field.number(first)
    if not dash:
        return f"{low}{slash}{step}"
    return f"{low}-{_range_end(field, low, last)}{slash}{step}"


def _range_end(field: CronField, low: int, last: str) -> int:
    high = field.number(last)
    if field is _WEEKDAY and high == 0 < low:
        # At the end of a range, Sunday is the last day of the week.
        high = 7
    if high < low:
        raise ValueError(
            Phrase(
                f"the range {low}-{high} runs backwards: write {_forwards(field, low, high)}",
                "cron.backwards",
                _forwards(field, low, high),
            )
        )
    return high


def _forwards(field: CronField, low: int, high: int) -> str:
    if field is _WEEKDAY:
        return ",".join(DAYS[day % 7] for day in range(low, high + 8))
    return f"{low}-{field.high},{field.low}-{high}"


def _check_step(field: CronField, step: str) -> None:
    values = field.high - field.low + 1
    if not re.fullmatch(r"[0-9]{1,4}", step) or int(step) == 0:
        raise ValueError(Phrase(f"'/{step}' is not a step: write a number from 1 on, like */5", "cron.step", step))
    if int(step) > values:
        raise ValueError(
            Phrase(
                f"'/{step}' is more than the {values} values of a {field.name}, so it would not mean every {step}: "
                "write `every: 90m` or the like instead of `cron`",
                "cron.large-step",
                step,
                field.name,
            )
        )


def _refuse_dialects(field: CronField, term: str) -> None:
    """Refuse the syntax of other systems, with a hint what to write instead."""
    if re.match(r"H\b", term):
        raise ValueError(
            Phrase(
                f"'H' is not cron: write a {field.name}, and `jitter: 3600` to spread schedules over an hour",
                "cron.hash",
                field.name,
            )
        )
    if "~" in term:
        raise ValueError(
            phrase(
                "cron.tilde", "'~' is not cron: write one value, and `jitter: 600` to spread schedules over ten minutes"
            )
        )
    if field is _DAY and re.fullmatch(r"[0-9]+W", term):
        raise ValueError(
            Phrase(
                f"{term!r} (the nearest working day) is not supported: write the day itself, or LW for the last one",
                "cron.working-day",
                term,
            )
        )
    if field is _DAY and re.match(r"L-", term):
        raise ValueError(
            Phrase(
                f"{term!r} (days before the last one) is not supported: write L, or a day like 28",
                "cron.before-last",
                term,
            )
        )
