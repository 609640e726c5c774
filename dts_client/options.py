"""The options of functions and steps, which are fields of their tasks. docs/reference/fields.md explains each."""

import os
import sys
from abc import ABC, abstractmethod
from collections.abc import Collection, Mapping, Sequence
from typing import Any, Literal, TypedDict

from dts_client.errors import InvalidTask
from dts_client.mistakes import refuse
from dts_client.times import Duration, Time

Selection = Sequence[str | os.PathLike[str]] | Mapping[str, Any]
"""Files, folders and patterns, or {"root": folder, "include": such a list}."""
Receivers = str | Mapping[str, Any] | Sequence[str | Mapping[str, Any]]
"""A URL, an object like {"url": ..., "on": [...]}, or a list of these."""


class Composed(ABC):
    """The base of `Step`, which can be given in place of a task or a workflow."""

    @abstractmethod
    def _as_task(self) -> dict[str, Any]:
        """Return the fields of its task. Raises InvalidTask if it needs a workflow."""

    @abstractmethod
    def _as_workflow(self, job_params: Collection[str] = ()) -> dict[str, Any]:
        """Return the tasks of its workflow by their names."""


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
    rates: Mapping[str, str] | None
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
    submits: bool | None
    memory: int | str | None
    processes: int | None
    output_limit: int | str | None
    output_encoding: str | None
    returns: Literal["json"] | None


class Options(_SharedOptions, total=False):
    """The options of `submittable` and `Function.options`. None removes an option that was set before."""

    task_id: str | None
    request_id: str | None
    project: str | None
    needs: Sequence[str] | None


class StepOptions(_SharedOptions, total=False):
    """The options of `Step.options`. `at_once` and `stop_after` are for the steps that `map` returns."""

    at_once: int | str | list[int | str] | None
    stop_after: int | None
    allow_failure: bool | None
    undoes: Composed | Sequence[Composed] | None
    """A step, or a list of steps."""


COUNTERPARTS = {"startAt": "delay", "delay": "start_at", "startBy": "start_within", "startWithin": "start_by"}
"""The fields that set the same thing, as a time or as a duration."""
_UNLISTED = ("type", "scriptEncoding")
"""Fields of a task that are of no use as options, but were always accepted."""
_MAPPINGS = ("env", "secrets", "secret_files", "labels", "limits", "rates", "tags")


def json_name(name: str) -> str:
    """Return the name of a field in JSON: retryDelay for retry_delay."""
    first, *others = str(name).split("_")
    return first + "".join(map(str.capitalize, others))


def check_options(options: Mapping[str, object], known: frozenset[str], function: str) -> None:
    """Raise InvalidTask if an option has none of the `known` names. The API checks the values."""
    if str(options.get("type") or "CALL").upper() != "CALL":
        refuse(f"{function}: type: a function runs as a CALL task; leave the type out")
    for name in options:
        if name in known or json_name(name) in (*map(json_name, known), *_UNLISTED):
            continue
        if name in ("content", "args", "kwargs", "encoded"):
            raise InvalidTask(f"{function}: {name}: is set by `submit`; pass the function's arguments to it")
        raise InvalidTask(f"{function}: there is no option {name}. {_advice(name, options[name], known)}")


def _advice(name: str, value: object, known: frozenset[str]) -> str:
    """Return what to write instead of an unknown option."""
    from difflib import get_close_matches

    from dts_client.field_names import SIMILAR, Spelling, is_foreign, spellings_for

    options = {json_name(option): option for option in known | StepOptions.__optional_keys__}
    for field, ours in (Spelling(json_name(name)), *spellings_for(name, value)):
        option = options.get(field)
        if option in known:
            return f"Did you mean {option}?" if ours is None else f"Did you mean {option}={ours!r}?"
        if option == "undoes":
            return 'Only a step can undo another. Write .step(...).options(when="failure", undoes=[other_step])'
        if option:
            step = "step(...)" if option == "allow_failure" else "map(items)"
            return f"Write .{step}.options({option}={ours or '...'})"
        if field == "needs":
            return "Write .after(step)"
        if field in ("cron", "every"):
            return f"Write Client().apply_schedule(ID, {field}=..., task=function)"
    if not is_foreign(name) and (similar := sorted(get_close_matches(name, known, cutoff=SIMILAR))):
        return f"Did you mean {' or '.join(similar)}?"
    return "`dts docs fields` lists the fields of a task"


def merged(defaults: Mapping[str, Any], given: Mapping[str, Any]) -> dict[str, Any]:
    """Return all fields. A given one replaces its default in either spelling, and its counterpart.

    Raises InvalidTask if that would drop an entry of a mapping like `env`.
    """
    _check_dropped_entries(defaults, given)
    replaced = set(map(json_name, given))
    replaced |= {json_name(COUNTERPARTS.get(json_name(name), name)) for name in given if given[name] is not None}
    return {name: value for name, value in defaults.items() if json_name(name) not in replaced} | dict(given)


def _check_dropped_entries(defaults: Mapping[str, Any], given: Mapping[str, Any]) -> None:
    for name in filter(given.get, _MAPPINGS):
        old, new = defaults.get(name) or defaults.get(json_name(name)), given[name]
        if isinstance(old, Mapping) and isinstance(new, Mapping) and (lost := [key for key in old if key not in new]):
            advice = f"Repeat what it needs, or first remove the option with {name}=None"
            keys = ", ".join(map(str, lost))
            refuse(f"{name} replaces the earlier option, so the task would not get {keys}. {advice}")


def check_shared(options: Mapping[str, object], where: str) -> None:
    """Raise InvalidTask for options that can't be the same for all calls of a function."""
    for name in filter(options.get, ("task_id", "request_id")):
        advice = f"Remove it, and give each call its own id: .options({name}=...).submit(...)"
        refuse(f"{where}: all calls would share this {name}, so only the first one would run. {advice}")


def keep_running_code(options: Mapping[str, Any]) -> None:
    """Keep a copy of the `files` in a function's options, before a deployment can replace them."""
    # The files of a task never change. Agents set the attribute, because modules that they preload must not read the
    # variable.
    if options.get("files") and not hasattr(sys, "_dts_agent") and "TASK_ATTEMPT" not in os.environ:
        from dts_client.running_code import take_snapshot

        take_snapshot(options["files"])
