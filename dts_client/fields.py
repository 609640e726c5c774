"""Converts the Python values of tasks, workflows, schedules and jobs to the documents of the API.

Both clients use this. Fields may have their names in Python (`retry_delay`) or in JSON (`retryDelay`). The API checks
the values; these functions raise InvalidTask only for those that the conversion would have to guess or change.
"""

import os
from collections.abc import Callable, Collection, Mapping
from datetime import date, datetime, timedelta, tzinfo
from enum import Enum
from typing import Any

from dts_client.errors import InvalidTask
from dts_client.names import call_of, exception_names, options_of
from dts_client.options import COUNTERPARTS, Composed, json_name, keep_running_code, merged
from dts_client.times import interval_text, time_text, zone_name

_DURATIONS = frozenset({"timeout", "retryDelay", "maxRetryDelay", "delay", "startWithin", "lateAfter", "jitter"})
_INTERVALS = frozenset({"every", "offset", "within"})
_TIMES = frozenset({"startAt", "startBy", "from", "until", "paused"})


TaskLike = Mapping[str, Any] | Callable[..., Any] | Composed
"""The fields of a task, a function, or a step."""


def with_options(task: Any) -> Any:
    """Return the fields of a TaskLike, with the options of its function where it sets none. Other values stay."""
    if callable(task) or isinstance(task, Composed):
        task = {"content": task}
    content = task.get("content") if isinstance(task, Mapping) else None
    if callable(content) or isinstance(content, Composed) or (isinstance(content, str) and task.get("type") == "CALL"):
        keep_running_code(task)
    if isinstance(content, Composed):
        call = content._as_task()  # noqa: SLF001
        return merged(call, {**task, "content": call["content"]})
    return merged(options_of(content), task) if callable(content) else task


def task_document(fields: Mapping[str, Any], where: str = "") -> dict[str, Any]:
    """Return the document of a task. Its `content` may be a function. `where` is put before names in messages."""
    fields = with_options(fields)
    if "timeout" in fields and fields["timeout"] is None:
        advice = 'Pass timeout="30d" for the longest limit, or "1h"'
        raise InvalidTask(f"{where}timeout: None would mean the default of one hour. {advice}")
    named = _named(fields, where)
    if callable(content := named.get("content")):
        function, args, kwargs = call_of(named["content"], named.get("args", ()), named.get("kwargs", {}))
        if str(named.setdefault("type", "CALL")).upper() != "CALL":
            raise InvalidTask(f"{where}type: a function runs as a CALL task; leave the type out")
        named |= {"content": function, "args": args, "kwargs": kwargs}
    if str(named.get("type")).strip().upper() == "CALL":
        # Imported here, because it is a quarter of the client, and most commands submit no function.
        from dts_client.arguments import encode_arguments

        arguments, place = (named.get("args"), named.get("kwargs")), f"{named.get('content')}: {where}"
        named |= encode_arguments(content, *arguments, place, named.get("encoded", ()))
    if "retryOn" in named:
        named["retryOn"] = exception_names(named, where)
    return {name: _value(name, value, where) for name, value in named.items()}


def workflow_document(fields: Mapping[str, Any], where: str = "", job_params: Collection[str] = ()) -> dict[str, Any]:
    """Return the document of a workflow."""
    named = _named(fields, where)
    if isinstance(named.get("tasks"), Composed):
        keep_running_code(named)
        named["tasks"] = named["tasks"]._as_workflow(job_params)  # noqa: SLF001
    if isinstance(tasks := named.get("tasks"), Mapping):
        named["tasks"] = {name: _task(task, f"{where}tasks.{name}.") for name, task in tasks.items()}
    return {name: _value(name, value, where) for name, value in named.items()}


def schedule_document(fields: Mapping[str, Any]) -> dict[str, Any]:
    """Return the document of a schedule. `from_` and `except_` stand for the fields that are keywords of Python."""
    named = _named(fields, "")
    params = named["params"] if isinstance(named.get("params"), Mapping) else {}
    if callable(function := named.get("task")):
        from dts_client.signatures import check_signature

        check_signature(function, call_of(function, (), {})[0], (), params)
    if "task" in named:
        named["task"] = _task(named["task"], "task.")
    if callable(function := named.get("workflow")):
        raise InvalidTask(f"workflow: {call_of(function, (), {})[0]} is a function. Pass it as task=, or pass a step")
    if isinstance(named.get("workflow"), Composed):
        named["workflow"] = {"tasks": named["workflow"]}
    if isinstance(named.get("workflow"), Mapping):
        named["workflow"] = workflow_document(named["workflow"], "workflow.", params)
    if isinstance(zone := named.get("timezone"), tzinfo):
        named["timezone"] = zone_name(zone)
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
    """Return the values for a run of a job. Dates, paths, decimals and UUIDs become text, and enums their values."""
    for name, value in params.items():
        if isinstance(value, datetime):
            raise InvalidTask(f"params.{name}: the day of a datetime depends on the time zone. Pass its .date()")
    return {name: _plain(value, f"params.{name}") for name, value in params.items()}


def may_be_period(value: object) -> bool:
    """Return whether a value, or an item of it, is a datetime or the first day of a month."""
    if isinstance(value, list | tuple):
        return any(map(may_be_period, value))
    return isinstance(value, datetime) or (isinstance(value, date) and value.day == 1)


def period_text(value: object, parameter: Mapping[str, Any], where: str) -> object:
    """Return a datetime as text for an `hour`, and a first day as text for a `month`. Other values stay."""
    if isinstance(value, list | tuple):
        return [period_text(item, parameter, where) for item in value]
    kind = parameter.get("of", parameter.get("type"))
    if isinstance(value, datetime):
        return time_text(value, where) if kind == "hour" else value
    if kind == "month" and isinstance(value, date) and value.day == 1:
        return value.isoformat()[:7]
    return value


def _task(task: object, where: str) -> object:
    fields = with_options(task)
    return task_document(fields, where) if isinstance(fields, Mapping) else task


def _named(fields: Mapping[str, Any], where: str) -> dict[str, Any]:
    """Return the fields by their names in JSON. None means that a field is not set."""
    named: dict[str, Any] = {}
    for name, value in fields.items():
        in_json = json_name(name)
        if value is None:
            continue
        if in_json in named:
            raise InvalidTask(f"{where}{in_json}: is given twice, in two spellings. Remove one")
        named[in_json] = value
    return named


def _value(name: str, value: Any, where: str) -> Any:
    if name in ("approval", "defaults") and isinstance(value, Mapping):
        return {key: _value(key, one, f"{where}{name}.") for key, one in value.items()}
    if not isinstance(value, date | timedelta):
        return _plain(value, where + name)
    if isinstance(value, timedelta) and name in _INTERVALS:
        return interval_text(value, where + name)
    if isinstance(value, timedelta) and name in _DURATIONS:
        seconds = value.total_seconds()
        return int(seconds) if seconds.is_integer() else seconds
    if name in _DURATIONS | _INTERVALS or (isinstance(value, timedelta) and name in COUNTERPARTS):
        takes = "a time" if name in _TIMES else "a duration"
        instead = f"; use {COUNTERPARTS[name]} instead" if name in COUNTERPARTS else ""
        raise InvalidTask(f"{where}{name}: takes {takes}, not a {type(value).__name__}{instead}")
    time: Any = value
    # A schedule reads a day in its own time zone.
    is_day_of_schedule = name in ("from", "until") and type(value) is date
    return time_text(time, where + name) if name in _TIMES and not is_day_of_schedule else _plain(value, where + name)


def _plain(value: Any, where: str) -> Any:
    if isinstance(value, Mapping):
        return {key: _plain(item, where) for key, item in value.items()}
    if isinstance(value, list | tuple):
        return [_plain(item, where) for item in value]
    if isinstance(value, Enum):
        return _plain(value.value, where)
    # By name, because importing these modules would slow down each command.
    if (module := type(value).__module__) in ("decimal", "uuid", "ipaddress"):
        return format(value, "f") if module == "decimal" else str(value)
    if isinstance(value, os.PathLike):
        return os.fspath(value)
    if isinstance(value, datetime):
        return time_text(value, where)
    return value.isoformat() if isinstance(value, date) else value
