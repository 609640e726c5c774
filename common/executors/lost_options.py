"""Warns if a task lacks options of its function's decorator. The server can't see them in a name."""

from dataclasses import replace

from pydantic.alias_generators import to_camel

from common.domain.result import Result
from common.domain.task import TaskSpec
from common.text.durations import parse_duration

_COMPARED = (
    "retries", "retry_on", "timeout", "on_agent_lost", "env", "secrets", "secret_files", "user", "sandbox", "reuse",
    "memory", "processes", "cwd", "files", "dependencies", "returns", "output_encoding", "submits",
)  # fmt: skip
"""Joined agents don't get the fields that only the server uses, like `labels`."""
_DEFAULTS = {name: TaskSpec.model_fields[name].get_default(call_default_factory=True) for name in _COMPARED}
_NAMES = {spelling: name for name in _COMPARED for spelling in (name, to_camel(name))}


def with_lost_options(result: Result, spec: TaskSpec) -> Result:
    """Return the result with the warning, if any, in its `error`. `spec` is as submitted; executors change it."""
    options = {_NAMES[name]: value for name, value in result.decorator_options if name in _NAMES}
    lost = [to_camel(name) for name, value in options.items() if _is_lost(name, value, spec)]
    if not lost:
        return result
    warning = (
        f"warning: the task does not use these options of the decorator of {spec.content}: {', '.join(lost)}. "
        "If it names the function as text, copy all the decorator's options to its fields"
    )
    return replace(result, error=f"{result.error}; {warning}" if result.error else warning)


def _is_lost(name: str, value: str, spec: TaskSpec) -> bool:
    if getattr(spec, name) != _DEFAULTS[name]:
        return False
    wanted = (parse_duration(value) or parse_duration(f"{value}s")) if name == "timeout" else value
    return bool(wanted != _DEFAULTS[name])
