"""The options of functions and steps, which are fields of their tasks. docs/tasks.md explains each."""

import os
from collections.abc import Mapping, Sequence
from typing import Any, Literal, TypedDict

from dts_client.errors import InvalidTask
from dts_client.times import Duration, Time

Selection = Sequence[str | os.PathLike[str]] | Mapping[str, Any]
"""Files, folders and patterns, or {"root": folder, "include": such a list}."""
Receivers = str | Mapping[str, Any] | Sequence[str | Mapping[str, Any]]
"""A URL, an object like {"url": ..., "on": [...]}, or a list of these."""


class _SharedOptions(TypedDict, total=False):
    name: str | None
    tags: Mapping[str, str] | None
    timeout: Duration | str | None
    retries: int | None
    retry_on: Sequence[type[BaseException] | str] | None
    retry_delay: Duration | str | None
    max_retry_delay: Duration | str | None
    backoff: Literal["exponential", "fixed"] | None
    on_agent_lost: Literal["requeue", "fail", "wait"] | None
    max_lost: int | None

    priority: int | None
    delay: Duration | str | None
    start_at: Time | None
    start_by: Time | None
    start_within: Duration | str | None
    late_after: Duration | str | None
    when: Literal["success", "failure", "always"] | None
    limits: Mapping[str, int] | None
    labels: Mapping[str, str] | None
    strategy: str | None
    notify: Receivers | None

    files: Selection | None
    dependencies: Literal["project"] | None
    cwd: str | os.PathLike[str] | None
    env: Mapping[str, str] | None
    secrets: Mapping[str, str] | None
    secret_files: Mapping[str, str] | None
    user: str | None
    sandbox: bool | None
    reuse: bool | None
    memory: int | str | None
    processes: int | None
    output_limit: int | str | None
    output_encoding: str | None
    returns: Literal["json"] | None


class Options(_SharedOptions, total=False):
    """The options of `submittable` and `Function.options`. None removes an option that was set before."""

    task_id: str | None
    request_id: str | None
    needs: Sequence[str] | None


class StepOptions(_SharedOptions, total=False):
    """The options of `Step.options`. `at_once` and `stop_after` are for the steps that `map` returns."""

    at_once: int | None
    stop_after: int | None


COUNTERPARTS = {"startAt": "delay", "delay": "start_at", "startBy": "start_within", "startWithin": "start_by"}
"""The fields that set the same thing, as a time or as a duration. Internal."""
_UNLISTED = ("type", "scriptEncoding")
"""Fields of a task that are of no use as options, but were always accepted."""


def json_name(name: str) -> str:
    """Return the name of a field in JSON: retryDelay for retry_delay. Internal."""
    first, *others = str(name).split("_")
    return first + "".join(map(str.capitalize, others))


def check_options(options: Mapping[str, object], known: frozenset[str], function: str) -> None:
    """Raise InvalidTask if an option has none of the `known` names. The API checks the values. Internal."""
    for name in options:
        if name in known or json_name(name) in (*map(json_name, known), *_UNLISTED):
            continue
        if name in ("content", "args", "kwargs"):
            raise InvalidTask(f"{function}: {name}: is set by `submit`; pass the function's arguments to it")
        from difflib import get_close_matches

        advice = "`dts docs tasks` lists the fields of a task"
        if name in StepOptions.__optional_keys__:
            advice = f"Write .map(items).options({name}=...)"
        elif similar := sorted(get_close_matches(name, known)):
            advice = f"Did you mean {' or '.join(similar)}?"
        raise InvalidTask(f"{function}: there is no option {name}. {advice}")


def merged(defaults: Mapping[str, Any], given: Mapping[str, Any]) -> dict[str, Any]:
    """Return all fields. A given one replaces its default in either spelling, and its counterpart. Internal."""
    replaced = set(map(json_name, given))
    replaced |= {json_name(COUNTERPARTS.get(json_name(name), name)) for name in given if given[name] is not None}
    return {name: value for name, value in defaults.items() if json_name(name) not in replaced} | dict(given)
