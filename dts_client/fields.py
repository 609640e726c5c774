"""Converts the Python values of tasks, workflows, schedules and jobs to the documents of the API. Internal.

Both clients use this. Fields may have their names in Python (`retry_delay`) or in JSON (`retryDelay`). The API checks
the values; these functions raise InvalidTask only for those that the conversion would have to guess or change.
"""

import os
from collections.abc import Mapping, Sequence
from datetime import date, datetime, timedelta, tzinfo
from typing import Any

from dts_client.arguments import check_arguments
from dts_client.errors import InvalidTask
from dts_client.names import call_of
from dts_client.times import interval_text, time_text

Selection = Sequence[str | os.PathLike[str]] | Mapping[str, Any]
"""Files, folders and patterns, or {"root": folder, "include": such a list}."""
_DURATIONS = frozenset({"timeout", "retryDelay", "maxRetryDelay", "delay", "startWithin", "lateAfter", "jitter"})
_INTERVALS = frozenset({"every", "offset", "within"})
_TIMES = frozenset({"startAt", "startBy", "from", "until", "paused"})
_COUNTERPARTS = {"startAt": "delay", "delay": "start_at", "startBy": "start_within", "startWithin": "start_by"}


def task_document(fields: Mapping[str, Any], where: str = "") -> dict[str, Any]:
    """Return the document of a task. Its `content` may be a function. `where` is put before names in messages."""
    named = _named(fields, where)
    if callable(named.get("content")):
        function, args, kwargs = call_of(named["content"], named.get("args", ()), named.get("kwargs", {}))
        if str(named.setdefault("type", "CALL")).upper() != "CALL":
            raise InvalidTask(f"{where}type: a function runs as a CALL task; leave the type out")
        named |= {"content": function, "args": args, "kwargs": kwargs}
    if str(named.get("type")).strip().upper() == "CALL":
        check_arguments(named.get("args"), named.get("kwargs"), where)
    return {name: _value(name, value, where) for name, value in named.items()}


def workflow_document(fields: Mapping[str, Any], where: str = "") -> dict[str, Any]:
    """Return the document of a workflow."""
    named = _named(fields, where)
    if isinstance(tasks := named.get("tasks"), Mapping):
        named["tasks"] = {
            name: task_document(task, f"{where}tasks.{name}.") if isinstance(task, Mapping) else task
            for name, task in tasks.items()
        }
    return {name: _value(name, value, where) for name, value in named.items()}


def schedule_document(fields: Mapping[str, Any]) -> dict[str, Any]:
    """Return the document of a schedule. `from_` and `except_` stand for the fields that are keywords of Python."""
    named = _named(fields, "")
    if isinstance(named.get("task"), Mapping):
        named["task"] = task_document(named["task"], "task.")
    if isinstance(named.get("workflow"), Mapping):
        named["workflow"] = workflow_document(named["workflow"], "workflow.")
    if isinstance(zone := named.get("timezone"), tzinfo):
        named["timezone"] = str(zone)
    return {name: _value(name, value, "") for name, value in named.items()}


def job_document(fields: Mapping[str, Any]) -> dict[str, Any]:
    """Return the document of a job. The names of its parameters stay as they are."""
    named = _named(fields, "")
    if isinstance(params := named.get("params"), Mapping):
        named["params"] = {
            name: _named(one, f"params.{name}.") if isinstance(one, Mapping) else one for name, one in params.items()
        }
    if isinstance(named.get("schedule"), Mapping):
        named["schedule"] = schedule_document(named["schedule"])
    # A job has its task or workflow as a schedule does.
    return schedule_document(named)


def params_document(params: Mapping[str, Any]) -> dict[str, Any]:
    """Return the values for a run of a job. Dates and paths become text."""
    for name, value in params.items():
        if isinstance(value, datetime):
            raise InvalidTask(f"params.{name}: the day of a datetime depends on the time zone. Pass its .date()")
    return {name: _plain(value, f"params.{name}") for name, value in params.items()}


def _named(fields: Mapping[str, Any], where: str) -> dict[str, Any]:
    """Return the fields by their names in JSON. None means that a field is not set."""
    named: dict[str, Any] = {}
    for name, value in fields.items():
        first, *others = str(name).split("_")
        in_json = first + "".join(map(str.capitalize, others))
        if value is None:
            continue
        if in_json in named:
            raise InvalidTask(f"{where}{in_json}: is given twice, in two spellings. Remove one")
        named[in_json] = value
    return named


def _value(name: str, value: Any, where: str) -> Any:
    if name == "approval" and isinstance(value, Mapping):
        return {key: _value(key, one, f"{where}approval.") for key, one in value.items()}
    if not isinstance(value, date | timedelta):
        return _plain(value, where + name)
    if isinstance(value, timedelta) and name in _INTERVALS:
        return interval_text(value, where + name)
    if isinstance(value, timedelta) and name in _DURATIONS:
        seconds = value.total_seconds()
        return int(seconds) if seconds.is_integer() else seconds
    if name in _DURATIONS | _INTERVALS or (isinstance(value, timedelta) and name in _COUNTERPARTS):
        takes = "a time" if name in _TIMES else "a duration"
        instead = f"; use {_COUNTERPARTS[name]} instead" if name in _COUNTERPARTS else ""
        raise InvalidTask(f"{where}{name}: takes {takes}, not a {type(value).__name__}{instead}")
    time: Any = value
    return time_text(time, where + name) if name in _TIMES else _plain(value, where + name)


def _plain(value: Any, where: str) -> Any:
    if isinstance(value, Mapping):
        return {key: _plain(item, where) for key, item in value.items()}
    if isinstance(value, list | tuple):
        return [_plain(item, where) for item in value]
    if isinstance(value, os.PathLike):
        return os.fspath(value)
    if isinstance(value, datetime):
        return time_text(value, where)
    return value.isoformat() if isinstance(value, date) else value
