"""What a notification says to people: lines of plain text, in one of the languages in words/."""

import re
import shlex
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from functools import cache
from typing import Any, NamedTuple

from common.process.catalogue import read_catalogue
from common.text.decoding import UNSAFE
from dts_client.run_names import RunName
from stage5_ops.automation.pause_records.texts import author_of
from stage5_ops.base.runs import RunRef
from stage5_ops.console.translation import in_language

LONGEST = 300
"""How many characters of a text from users are shown."""
LONGEST_OWN = 1500
"""The same for the sentences and lists of a problem."""
LONGEST_NAMED = 120
"""The same for parameters and titles in a summary."""
MOST_WARNINGS = 10
MOST_ROWS = 40
"""How many jobs have a row of their own in a reminder."""
ZERO_WIDTH_SPACE = "\u200b"
"""An invisible character. After @ and < it keeps a chat from reading a name as a mention."""
_ENDS = ("failed", "recovered", "missed", "succeeded", "warning")
_GROUPED = (*_ENDS, "late")
"""A summary lists the runs with these events by their cause."""
_TIME = re.compile(r"\d{4}[-/]\d\d[-/]\d\d|(?<![\d.])\d\d:\d\d(:\d\d([.,]\d+)?)?(?!\d)")
"""Causes that differ only in these parts of a log line are the same."""
_DETAILS = {
    "late": ("job", "name", "dueAt", "lateAt", "finishedAt", "status", "agent", "unfinished", "reason"),
    "approval": ("job", "name", "params", "startedBy", "role", "expiresAt"),
    "rejected": ("job", "name", "params", "startedBy", "decidedBy", "comment"),
}
"""Event -> the fields of its data that people see."""


class _Command(str):
    """A line with a command. People paste it, so it must not get invisible characters."""

    __slots__ = ()


class TaskText(str):
    """A line with text that a task has written."""

    __slots__ = ()


def unlinked(line: str) -> str:
    """Keep a program that has no code blocks from turning the addresses in a line into links."""
    if isinstance(line, _Command):
        return line
    # Some programs also link a bare host, like example.com.
    dots = r"(?<=\w)\.(?=\w)" if isinstance(line, TaskText) else r"(?<=www)\."
    return re.sub(rf":(?=//)|{dots}", rf"\g<0>{ZERO_WIDTH_SPACE}", line, flags=re.IGNORECASE)


class _Words(NamedTuple):
    texts: Mapping[str, str]

    def title(self, name: str, kind: str = "task", about: str = "", count: int = 1) -> str:
        text = self.texts[f"title.{name}-many" if count > 1 else f"title.{name}"]
        return "dts: " + text.format(kind=self.texts[f"label.{kind}"], about=about, n=count)

    def row(self, label: str, value: object, most: int = LONGEST) -> str:
        if isinstance(value, Mapping):
            value = ", ".join(f"{name}={part}" for name, part in value.items())
        return self.texts["row"].format(label=self.texts[f"label.{label}"], value=_plain(value, most))

    def command(self, command: str, label: str = "next") -> str:
        return _Command(self.row(label, command))


@cache
def _words(language: str) -> _Words:
    return _Words(read_catalogue(language, f"{__package__}.words"))


def translated_body(value: Any, language: str) -> Any:
    """Return a message, or a part of it, with the sentences of dts in this language."""
    if isinstance(value, Mapping):
        return {name: translated_body(part, language) for name, part in value.items()}
    if isinstance(value, list):
        return [translated_body(part, language) for part in value]
    return in_language(value, language) if isinstance(value, str) and language != "en" else value


def message_lines(body: Mapping[str, Any], language: str = "en") -> list[str]:
    """Return the message as lines of plain text for people. The first one says what has happened."""
    title, *rows = _own_lines(body, language)
    combined = body.get("combined")
    if not combined:
        return [title, *rows]
    words = _words(language)
    named = combined["named"]
    if _event(body) in _ENDS:
        rows = []
        named = [body, *named] if combined.get("current") else named
    return [
        words.texts["title.combined"].format(title=title, n=combined["count"]),
        *rows,
        *map(TaskText, _summary_lines(named, language)),
        words.command(f"dts notify list --limit {combined['count'] + 50}", "all"),
    ]


def handler_warnings(body: Mapping[str, Any]) -> str:
    """Return the sentences that follow the failed steps in a workflow's error, like that about a skipped rollback."""
    return str(body["data"].get("error", "")).partition(". ")[2] if body["type"] == "workflow.failed" else ""


def _event(body: Mapping[str, Any]) -> str:
    return str(body["type"]).partition(".")[2]


def _summary_lines(bodies: Sequence[Mapping[str, Any]], language: str) -> Iterator[str]:
    """Yield a row of names for each event and cause, with that cause below it."""
    words = _words(language)
    groups: dict[tuple[str, ...], list[Mapping[str, Any]]] = {}
    for body in translated_body(list(bodies), language):
        if _event(body) in _GROUPED:
            cause = _TIME.sub("", _short_cause(body))
            groups.setdefault((_event(body), cause, *_remarks(words, body)), []).append(body)
        else:
            yield words.row("also", _own_lines(body, language)[0].removeprefix("dts: "), LONGEST_NAMED)
    for (event, _, *remarks), group in groups.items():
        names = ", ".join(dict.fromkeys(map(_short_name, group)))
        yield words.texts["row"].format(label=words.texts[f"summary.{event}"], value=names)
        if cause := _short_cause(group[0]):
            yield "  " + words.row("error" if event == "failed" else "reason", cause)
        yield from (f"  {remark}" for remark in remarks)


def _short_name(body: Mapping[str, Any]) -> str:
    data = body["data"]
    kind = body["type"].partition(".")[0]
    name = _titled(_run_title(data) or data.get("schedule") or data.get(f"{kind}Id", ""), data)
    return f"{name} / {_plain(data['failedStep'], LONGEST_NAMED)}" if data.get("failedStep") else name


def _short_cause(body: Mapping[str, Any]) -> str:
    data = body["data"]
    if _event(body) == "failed":
        return ": ".join(filter(None, (data.get("stepError") or data.get("error"), data.get("lastLine"))))
    return str(data.get("reason", "")) if _event(body) in ("late", "missed") else ""


def _remarks(words: _Words, body: Mapping[str, Any]) -> Iterator[str]:
    """Yield the rows without which a name in a summary would mislead."""
    data = body["data"]
    if params := data.get("differingParams"):
        yield words.row("params", params, LONGEST_NAMED)
    if newest := data.get("newestStatus"):
        yield words.row("newestStatus", words.texts[f"newest.{newest}"])
    if data.get("openWork"):
        yield words.row("open", _open_days(words, data))
    if handlers := handler_warnings(body):
        yield words.row("warning", handlers, LONGEST_OWN)
    for warning in data.get("warnings", ())[:MOST_WARNINGS]:
        yield words.row("warning", warning["message"])


def _own_lines(body: Mapping[str, Any], language: str) -> list[str]:
    data, words = translated_body(body["data"], language), _words(language)
    kind, _, event = str(body["type"]).partition(".")
    if event in ("problem", "resolved"):
        return _problem_lines(words, data, body["timestamp"] if event == "resolved" else "")
    if event == "failing":
        return _reminder_lines(words, data)
    if event in _DETAILS:
        return _request_lines(words, kind, event, data)
    return _end_lines(words, kind, event, data) if event in _ENDS else [words.title("test")]


def _end_lines(words: _Words, kind: str, event: str, data: Mapping[str, Any]) -> list[str]:
    about = data.get(f"{kind}Id", "")
    run = _run_title(data)
    known = {"run": run, kind: about} | {name: data.get(name) for name in ("name", "reason", "error", "agent")}
    known |= {name: data.get(name) for name in ("job", "submittedBy", "firstAncestor")}
    if known["error"] in [f"warning: {warning['message']}" for warning in data.get("warnings", ())]:
        del known["error"]
    cause = _cause_lines(words, data, about) if event == "failed" else []
    newest = data.get("newestStatus")
    known["newestStatus"] = newest and words.texts[f"newest.{newest}"]
    if data.get("schedule") and not newest:
        kind, about = "schedule", data["schedule"]
    elif run:
        kind, about = "run", run
    rows = [words.row(name, value) for name, value in known.items() if value and value not in (about, "task")]
    if params := data.get("differingParams"):
        rows.insert(0, TaskText(words.row("params", params)))
    if warnings := data.get("warnings"):
        rows += [words.row("warning", warning["message"]) for warning in warnings[:MOST_WARNINGS]]
        rows += [words.row("moreWarnings", len(warnings) - MOST_WARNINGS)] if len(warnings) > MOST_WARNINGS else []
        rows.append(words.command(RunRef.of(data).show_command))
        event = "recovered-warning" if event == "recovered" else "warning"
    count = {"failed": data.get("failures", 1), "missed": data.get("count", 1)}.get(event, 1)
    return [words.title(event, kind, _titled(about, data), count), *_open_lines(words, data), *rows, *cause]


def _reminder_lines(words: _Words, data: Mapping[str, Any]) -> list[str]:
    title, *rows = _failing_lines(words, data) if data["failing"] else [words.title("paused")]
    for pause in data.get("pauses", [])[:MOST_ROWS]:
        since = _time(pause["startsAt"])
        text = words.texts["pause"].format(n=pause["count"], who=author_of(pause), since=since, why=pause["reason"])
        rows.append(words.row("paused", text, LONGEST_OWN))
        rows.append(words.command(f"dts job resume --pause {pause['pauseId']}"))
    return [title, *rows, *_undone_lines(words, data.get("notDone", []))]


def _undone_lines(words: _Words, entries: Sequence[Mapping[str, Any]]) -> Iterator[str]:
    """Yield a row for each job with days that a repair runs only on request."""
    for entry in entries[:MOST_ROWS]:
        days = [_undone_day(words, named["day"], named["reason"]) for named in entry["days"]]
        more = f" (+{entry['count'] - len(days)})" if entry["count"] > len(days) else ""
        yield words.row("notDone", f"{entry['job']} {', '.join(days)}{more}", LONGEST_OWN)
    if others := [entry["job"] for entry in entries[MOST_ROWS:]]:
        yield words.row("notDone", _listed(others, len(others)).strip(), LONGEST_OWN)
    if entries:
        yield words.command("dts job days")


def _undone_day(words: _Words, day: str, reason: str) -> str:
    # A newer task-manager may have written a reason that this one does not know.
    return f"{_time(day) if 'T' in day else day} ({words.texts.get(f'undone.{reason}', reason)})"


def _failing_lines(words: _Words, data: Mapping[str, Any]) -> list[str]:
    entries = data["failing"]
    # The schedules of one job share its open work, and so its row.
    with_work = {entry.get("job", entry["name"]): entry for entry in entries if entry.get("openWork")}
    without = [entry for entry in entries if not entry.get("openWork")]
    count = data["count"] - len(entries) + len(with_work) + len(without)
    first = entries[0]
    event = "open" if any(entry.get("onlyOpenWork") for entry in entries) else "failing"
    if data["count"] == 1:
        title = words.title(event, first["kind"], _titled(first["name"], first))
        if first.get("leftOutByPause"):
            return [title, *_open_lines(words, first)]
        ended = words.row("finishedAt", _time(first["finishedAt"]))
        return [title, *_open_lines(words, first), ended, *_cause_lines(words, {}, first["run"])]
    title = words.title(event, "job", _titled(first.get("job", first["name"]), first), count)
    rows = [
        words.texts["row"].format(label=_titled(name, entry), value=_plain(_open_days(words, entry)))
        for name, entry in list(with_work.items())[:MOST_ROWS]
    ]
    if count > len(rows):
        others = [*list(with_work.values())[MOST_ROWS:], *without]
        names = _listed([entry.get("jobTitle") or entry["name"] for entry in others], count - len(rows))
        rows.append(words.row("otherJobs" if rows else "jobs", names.strip(), LONGEST_OWN))
    return [title, words.command("dts status"), *rows]


def _open_lines(words: _Words, data: Mapping[str, Any]) -> list[str]:
    if not data.get("openWork"):
        return []
    return [words.row("open", _open_days(words, data)), words.command("dts retry --open")]


def _open_days(words: _Words, data: Mapping[str, Any]) -> str:
    """Return the days of a job's open work, and the number of runs that it needs besides."""
    counts = Counter(_time(day) if "T" in day else day for day in data["openDays"])
    days = ", ".join(day if count == 1 else f"{day} ({count})" for day, count in counts.items())
    further = data["openWork"] - counts.total()
    if not further:
        return days
    runs = words.texts["runs-many" if further > 1 else "runs"].format(n=further)
    return " + ".join(filter(None, (days, runs)))


def _cause_lines(words: _Words, data: Mapping[str, Any], run_id: str) -> list[str]:
    step = ": ".join(filter(None, (data.get("failedStep"), data.get("stepError"))))
    known = {"failedStep": step, "lastLine": data.get("lastLine")}
    rows = [TaskText(words.row(name, value)) for name, value in known.items() if value]
    return [*rows, words.command(shlex.join(["dts", "logs", data.get("run") or run_id]), "log")]


def _request_lines(words: _Words, kind: str, event: str, data: Mapping[str, Any]) -> list[str]:
    """Return a message that asks people to act. Its last line is the command to begin with."""
    about = data.get(f"{kind}Id", "")
    if kind == "schedule":
        title = words.title("not-started", kind, _titled(about, data), data.get("count", 1))
    else:
        what, run = "ended-late" if event == "late" and data.get("finishedAt") else event, _run_title(data)
        title = words.title(what, "run" if run else kind, _titled(run or about, data))
    show = f"dts get {about} --explain" if kind == "task" else f"dts {kind} show {about}"
    command = {"approval": f"dts approve {about}", "rejected": f"dts get {about}"}.get(event, show)
    shown = [name for name in _DETAILS[event] if data.get(name) and data[name] not in (about, "task")]
    return [title, *(words.row(name, data[name]) for name in shown), words.command(command)]


def _titled(name: str, data: Mapping[str, Any]) -> str:
    """Return the name of a run or schedule, after the title of its job. Commands need the name."""
    title = data.get("jobTitle")
    if not title or title == name.partition(" #")[0]:
        return _plain(name)
    return _plain(f"{title} ({name})")


def _run_title(data: Mapping[str, Any]) -> str:
    return name.title if (name := RunName.parse(data.get("run", ""))) else ""


def _problem_lines(words: _Words, data: Mapping[str, Any], ended_at: str) -> list[str]:
    summary = _plain(data["summary"], LONGEST_OWN)
    since = [words.row("since", _time(data["since"]))] if data.get("since") else []
    if ended_at:
        # The summary is in the present tense, so it would be a misleading title.
        title, was = words.title("resolved", about=_plain(data["problemId"])), data["summary"]
        return [title, words.row("was", was, LONGEST_OWN), *since, words.row("finishedAt", _time(ended_at))]
    runs = [RunRef.of(run).id for run in data.get("runs", ())]
    held_up = {"jobs": data.get("jobs"), "schedules": data.get("schedules"), "runs": runs}
    return [
        words.title("reminder" if data.get("reminder") else "problem", about=summary),
        # Chats get an invisible character after each backtick, which people would copy with a command.
        words.row("next", data.get("advice", "").replace("`", '"'), LONGEST_OWN),
        words.row("problem", data["problemId"]),
        *since,
        # Last, because chats cut long messages.
        *(words.row(label, _listed(names, len(names)), LONGEST_OWN) for label, names in held_up.items() if names),
    ]


def _listed(names: Sequence[str], total: int) -> str:
    """Return as many whole names as fit, and the number of the others."""
    text = ", ".join(names)
    if len(text) <= LONGEST_OWN and len(names) == total:
        return text
    shown = text[: LONGEST_OWN - 10].split(", ")[:-1]
    return f"{', '.join(shown)} + {total - len(shown)}"


def _time(stamp: str) -> str:
    return f"{stamp[:10]} {stamp[11:19]} UTC"


def _plain(value: object, most: int = LONGEST) -> str:
    text = UNSAFE.sub(" ", str(value))
    text = text if len(text) <= most else f"{text[:most]}…"
    return text.replace("@", f"@{ZERO_WIDTH_SPACE}").replace("<", f"<{ZERO_WIDTH_SPACE}")
