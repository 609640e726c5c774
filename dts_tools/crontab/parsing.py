"""Converts the lines of a crontab to schedules that do the same, or to messages that say why that is impossible.

Where crons differ, it follows cronie.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from common.domain.errors import InvalidSchedule
from common.domain.task_fields import MAX_TIMEOUT
from common.features.admission.shell_mistakes import unexpanded
from common.features.schedules.cron_fields import DAYS
from common.features.schedules.cron_syntax import FIVE, normalize_cron
from common.features.schedules.day_fields import without_list_advice
from common.features.schedules.mistakes import mistakes_of_schedule
from common.features.schedules.schedule import Schedule, check_id
from common.text.decoding import INVISIBLE, is_unicode, trimmed
from common.text.patterns import lazy_pattern
from common.text.phrases import Phrase, id_of, phrase, values_of
from dts_tools.crontab.commands import SH, command_in, notes_on, script_of
from dts_tools.crontab.ids import free_id, names_of
from dts_tools.crontab.users import ACCOUNTS, may_name_user, system_by_content

_SETTING = lazy_pattern(r"""(export\s+)?(?:([^\s="'@*]+)|"([^"=]+)"|'([^'=]+)')\s*=\s*(.*)""")
_ID_COMMENT = lazy_pattern(r"#\s*dts-id\s*[:=]\s*(.*)", re.IGNORECASE)
_COMMAND_START = re.compile(r"[.~]*/\D|\$|\w+=")
"""A path or a variable. An error must not quote it as a time, because it may have a password."""
_FIELD = lazy_pattern(rf"(?:[-0-9*?/,#~]|{'|'.join(DAYS)})+L?|L", re.IGNORECASE)
"""A word that is a day of the week or a year, and so does not begin a command."""
_JOB_IN_VALUE = lazy_pattern(r"\S+\s+(?:(?=.*\*)(?:[0-9*][-0-9*/,]*\s+){3}\S+\s+\S+|@[a-z]+ly)\s+\S")
_LONGEST_DELAY = 24 * 60
"""The largest RANDOM_DELAY that cronie takes, in minutes."""
_NOT_UTF8 = "it is not UTF-8 text. Save the file as UTF-8, or convert it with `iconv -f ENCODING -t UTF-8`"


@dataclass(frozen=True, slots=True)
class CrontabEntry:
    """A line with a command, or a setting that needs a note. If `schedule` is None, `message` says why."""

    line: int
    schedule_id: str = ""
    schedule: Schedule | None = None
    message: str = ""
    runs: bool = True
    """Whether the line has a command."""
    named: bool = False
    """Whether the id comes from a comment `# dts-id: NAME` above the line."""
    user: str = ""
    """The user in a line of a system crontab. It is not in `schedule`; the plan of an import may add it."""

    def notes(self, *, user_kept: bool) -> str:
        """Return `message`, without its note on the user if the schedule gets that user."""
        if not (user_kept and self.message.startswith(_user_note(self.user))):
            return self.message
        return str(values_of(self.message)[1]) if id_of(self.message) == "crontab.also" else ""


def _join_notes(first: str = "", *others: str) -> str:
    return phrase("crontab.also", "{}. Also: {}", first, _join_notes(*others)) if others else first


def _user_note(user: str) -> str:
    return phrase("crontab.user", "cron ran it as {}; dts runs it as the user of its agent", user[:40])


@dataclass(frozen=True)
class _Settings:
    """The settings from the lines above."""

    machine_zone: str
    cron_zone: str = ""
    shell: str = SH[0]
    jitter: int = 0
    env: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True)
class _Job:
    """A line that begins with times. `rest` is what follows them: perhaps a user, options, and the command."""

    line: int
    cron: str
    rest: str
    settings: _Settings
    name: str


def parse_crontab(text: str, timezone: str, *, system: bool | None = None) -> list[CrontabEntry]:
    """Return the entries of a crontab in order.

    `timezone` is that of the crontab's machine. `system` says whether each line has a user before its command, as in
    /etc/crontab; with None the lines must show it. Raises InvalidSchedule if they don't, or if a setting is unreadable,
    because that would change the meaning of the other lines.
    """
    found = list(_read(text, _Settings(timezone)))
    if system is None:
        jobs = [parsed for parsed in found if isinstance(parsed, _Job) and not _more_times(parsed.rest)]
        system = system_by_content({job.line: job.rest for job in jobs})
    return list(_with_ids([_entry(parsed, system=system) if isinstance(parsed, _Job) else parsed for parsed in found]))


def _read(text: str, settings: _Settings) -> Iterator[_Job | CrontabEntry]:
    name = ""
    # Not `splitlines`, which also splits at characters that a command may contain. Ctrl-Z ends files of DOS.
    for number, raw in enumerate(re.split(r"\r{0,2}\n|\r", text.removesuffix("\x1a")), 1):
        line = trimmed(raw)
        if comment := _ID_COMMENT.fullmatch(line):
            name = comment[1]
        elif not line or line.startswith(("#", "```")):
            continue
        elif setting := _SETTING.fullmatch(line):
            settings, message = _set(settings, setting, number)
            if message:
                yield CrontabEntry(number, message=message, runs=False)
        else:
            # A blank after a backslash is a part of the command.
            yield _job(number, line + raw[raw.rindex("\\") + 1 :][:1] if line.endswith("\\") else line, settings, name)
            name = ""


def _set(settings: _Settings, setting: re.Match[str], number: int) -> tuple[_Settings, str]:
    """Return the settings after this line, and a note or ''."""
    name, text = setting[2] or setting[3] or setting[4], setting[5]
    value = _value(name, text, number)
    if name == "MAILTO":
        return settings, _instead_of_mail(value) if value else ""
    if name == "CRON_TZ":
        return replace(settings, cron_zone=value), ""
    if name == "LOGNAME":
        return settings, phrase("crontab.logname", "LOGNAME is ignored, as in cron")
    if not re.fullmatch(r"[A-Za-z_][A-Za-z0-9_]*", name):
        raise InvalidSchedule(
            phrase(
                "crontab.bad-name",
                "line {}: {} is not a valid name of a variable, so nothing was imported. Use letters, digits and '_',"
                " or put '#' before the line",
                number,
                repr(name[:40]),
            )
        )
    env = {**settings.env, name: value}
    if name == "SHELL":
        settings = replace(settings, shell=value or SH[0])
        if settings.shell in SH:
            # Every task has this value already.
            del env[name]
    if name == "RANDOM_DELAY":
        return _set_delay(replace(settings, env=env), value)
    return replace(settings, env=env), _note_on(name, text, exported=bool(setting[1]))


def _set_delay(settings: _Settings, minutes: str) -> tuple[_Settings, str]:
    if re.fullmatch(r"[0-9]{1,4}", minutes) and int(minutes) <= _LONGEST_DELAY:
        return replace(settings, jitter=60 * int(minutes)), ""
    note = phrase("crontab.bad-delay", "RANDOM_DELAY has no effect: write 0 to {} minutes", _LONGEST_DELAY)
    return replace(settings, jitter=0), note


def _value(name: str, text: str, number: int) -> str:
    """Return a setting's value without its quotes. Raises InvalidSchedule."""
    quoted = text.startswith(('"', "'"))
    if not is_unicode(text):
        wrong = _NOT_UTF8
    elif quoted and (len(text) == 1 or text[-1] != text[0]):
        wrong = phrase(
            "crontab.open-quote",
            "its value begins with a quote, but does not end with it. Close it, and move comments to another line",
        )
    elif text.startswith(("\u2018", "\u201c", "\u201e")):
        wrong = phrase("crontab.curly-quote", "its value has typographic quotes. Write plain ones")
    elif not quoted and _JOB_IN_VALUE.match(text):
        wrong = phrase(
            "crontab.job-in-value",
            "cron would read the job after it as a part of the value. Give the job its own line",
        )
    else:
        return text[1:-1] if quoted else text
    raise InvalidSchedule(
        phrase("crontab.bad-value", "line {}: {} can't be read, so nothing was imported: {}", number, name[:40], wrong)
    )


def _note_on(name: str, text: str, *, exported: bool) -> str:
    if name == "TZ":
        return phrase(
            "crontab.tz",
            "TZ applies to the commands, not to their times, as in cron. For the times, use CRON_TZ or --timezone",
        )
    if unexpanded(text.strip("\"'")):
        return phrase(
            "crontab.unexpanded",
            "$ and ~ in the value of {} are not expanded, as in cron. Write the value in full",
            name,
        )
    if re.search(r"\s#", text) and not text.startswith(('"', "'")):
        return phrase(
            "crontab.comment",
            "the text from # on is a part of the value of {}, as in cron. Give a comment its own line",
            name,
        )
    return phrase("crontab.export", "{} is set, although cron does not accept `export`", name) if exported else ""


def _instead_of_mail(mailto: str) -> str:
    first = mailto.partition(",")[0].strip()
    address = first if re.fullmatch(r"[\w.+-]+@[\w.-]+", first) else "ops@example.com"
    return phrase(
        "crontab.mailto",
        "MAILTO={0}: output is not mailed; `dts logs` shows it. For a mail when a run fails, add `notify: "
        "{{url: 'mailto:{1}'}}` to the schedule, or set DTS_NOTIFY_URL=mailto:{1}",
        mailto[:100],
        address,
    )


def _job(number: int, line: str, settings: _Settings, name: str) -> _Job | CrontabEntry:
    """Split a line into its times and the rest."""
    # In cronie a leading '-' only keeps the job out of syslog.
    line = line.removeprefix("-")
    count = 2 if line.startswith("@every") else 1 if line.startswith("@") else 5
    words = line.split(None, count)
    path = next((index for index, word in enumerate(words[:count]) if _COMMAND_START.match(word)), None)
    if not is_unicode(line):
        wrong = _NOT_UTF8
    elif not re.match(r"[\d*@?~]|H\b", line):
        wrong = phrase(
            "crontab.no-job",
            "it is neither a job nor NAME=value. Join it to the line above if it belongs there, or put # before it",
        )
    elif path is not None:
        english = f"it has only {path} time field{'' if path == 1 else 's'}; {FIVE}"
        wrong = Phrase(english, "crontab.few-times", path)
    elif len(words) <= count:
        wrong = Phrase(f"there is no command after the times; {FIVE}", "crontab.only-times")
    else:
        return _Job(number, " ".join(words[:count]), words[count].lstrip(INVISIBLE), settings, name)
    return CrontabEntry(number, message=wrong)


def _more_times(rest: str) -> list[str]:
    """Return the time fields with which the text after five fields begins."""
    words = rest.split()
    end = next((index for index, word in enumerate(words) if not _FIELD.fullmatch(word)), len(words))
    return words[:end]


def _entry(job: _Job, *, system: bool) -> CrontabEntry:
    settings = job.settings
    try:
        command, notes = _command(job, system=system)
        fields: dict[str, Any] = {
            "cron": job.cron,
            "timezone": settings.cron_zone or settings.machine_zone,
            # Like cron: start each run on time, even if the previous one still runs, and don't make up for missed ones.
            "overlap": "allow",
            "catchUp": "none",
            "jitter": settings.jitter,
            "task": {"content": script_of(command, settings.shell), "timeout": int(MAX_TIMEOUT)},
        }
        if settings.env:
            fields["task"]["env"] = dict(settings.env)
        schedule = Schedule.of(fields)
        # A variable gets its note in the line that sets it.
        mistakes = [mistake for mistake in mistakes_of_schedule(schedule) if "env" not in mistake.path]
        reasons = [without_list_advice(mistake.why) for mistake in mistakes]
        notes += [why.replace("`timezone: ", "`CRON_TZ=") if "`timezone: " in why else why for why in reasons]
        message = _join_notes(*notes, *notes_on(command, settings.shell))
        name, user = job.name and check_id(job.name), job.rest.split()[0] if system else ""
        return CrontabEntry(job.line, name, schedule, message, named=bool(name), user=user)
    except (InvalidSchedule, ValueError) as error:
        return CrontabEntry(job.line, message=str(error))


def _command(job: _Job, *, system: bool) -> tuple[str, list[str]]:
    """Return the job's command without user and options, and notes on these. Raises ValueError."""
    command, notes = job.rest, []
    more = _more_times(command)
    # `sun` is also a name.
    if more and not (system and len(more) == 1 and more[0].isalpha() and more[0].islower()):
        # This raises the error for too many fields.
        normalize_cron(" ".join([job.cron, *more]))
    if system:
        if not may_name_user(command):
            raise ValueError(
                phrase(
                    "crontab.no-user",
                    "a system crontab needs a user and a command after the times. If it has none, use --user",
                )
            )
        user, command = command.split(None, 1)
        notes.append(_user_note(user))
    elif may_name_user(command) and command.split()[0] in ACCOUNTS:
        notes.append(
            phrase(
                "crontab.user-as-program",
                "{} is run as a program, as in a user's crontab. If it is a user, use --system",
                command.split()[0],
            )
        )
    if option := re.match(r"-n\s+", command):
        command = command[option.end() :]
        notes.append(
            phrase(
                "crontab.no-mail", "-n is dropped, because output is not mailed. `notify` sends a mail when a run fails"
            )
        )
    if command.startswith(("-", "*", "?")):
        raise ValueError(
            phrase(
                "crontab.bad-start",
                "the command begins with {}. Check the five time fields; the only option is -n",
                repr(command[0]),
            )
        )
    return command, notes


def _with_ids(entries: Sequence[CrontabEntry]) -> Iterator[CrontabEntry]:
    """Give each schedule an id that no other line has."""
    jobs = {
        entry.line: (entry.schedule.expressions[0], command_in(entry.schedule.document()["task"]["content"]) or "")
        for entry in entries
        if entry.schedule and not entry.named
    }
    names = dict(zip(jobs, names_of(list(jobs.values())), strict=True))
    owners = {entry.schedule_id: entry.line for entry in reversed(entries) if entry.named}
    for entry in entries:
        if entry.line in names:
            schedule_id = free_id(names[entry.line], owners)
            owners[schedule_id] = entry.line
            yield replace(entry, schedule_id=schedule_id)
        elif entry.named and owners[entry.schedule_id] != entry.line:
            yield CrontabEntry(
                entry.line,
                message=phrase(
                    "crontab.same-id", "line {} has the same dts-id. Choose another one", owners[entry.schedule_id]
                ),
            )
        else:
            yield entry
