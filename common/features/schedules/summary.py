"""Summarizes the document of a schedule or job. It needs no models, so commands start quickly."""

import json
import re
import shlex
from collections.abc import Mapping, Sequence
from typing import Any

from common.domain.task_limits import DEFAULT_TIMEOUT

CRON_SCRIPT = re.compile(r"cd; (.*)|cd\n\{ ([^\n]*)\n\} <<'(DTS_INPUT_*)'\n(.*)\n\3", re.DOTALL)
"""What `dts schedule import` makes of a line: its command; or its command, an end mark and its input."""
SH_LINE = "#!/bin/sh\n"
"""The first line of that script. Without it, the command would run in bash, and stop at its first failure."""
MAX_LISTED_COMMAND = 600
"""Lists cut a command to so many characters."""
_SHELL = re.compile(r"((/usr(/local)?)?/bin/)?(ba|da|a|z|k)?sh")


def command_of(schedule: Mapping[str, Any]) -> str:
    """Return what a schedule runs: its command, its job with the parameters, or the names of its workflow's tasks."""
    if workflow := schedule.get("workflow"):
        return ", ".join(workflow.get("tasks") or ())
    task = schedule.get("task") or schedule
    if task.get("job"):
        values = {
            name: value if isinstance(value, str) else json.dumps(value)
            for name, value in task.get("params", {}).items()
        }
        return " ".join(["job", task["job"], *(f"{name}={shlex.quote(text)}" for name, text in values.items())])
    if task.get("http"):
        # Loaded late, because it needs pydantic.
        from common.features.stage5.http_call import call_line

        return call_line(task["http"])
    content = task.get("content") or ""
    return cron_line(content) or (content if isinstance(content, str) else shlex.join(content))


def timeouts_of(definition: Mapping[str, Any]) -> dict[str, float]:
    """Return the time limit of its `task`, or of each step, in seconds. A job that it names has its own limits."""
    tasks = (definition.get("workflow") or {}).get("tasks") or {"task": definition.get("task")}
    return {name: task.get("timeout", DEFAULT_TIMEOUT) for name, task in tasks.items() if task and not task.get("job")}


def steps_by_timeout(timeouts: Mapping[str, float]) -> list[tuple[float, list[str]]]:
    """Return each time limit with the names of its steps, beginning with the most common limit."""
    steps: dict[float, list[str]] = {}
    for name, seconds in timeouts.items():
        steps.setdefault(seconds, []).append(name)
    return sorted(steps.items(), key=lambda pair: (-len(pair[1]), pair[0] != DEFAULT_TIMEOUT))


def is_bare_cron_line(content: object) -> bool:
    """Return whether this is the script of an imported crontab line, but without a first line that names its shell."""
    return isinstance(content, str) and content.startswith("cd") and bool(cron_line(content))


def cron_line(content: str | Sequence[str]) -> str:
    """Return an imported command as it was written in the crontab; '' for any other content."""
    if len(content) == 3 and content[1] == "-c" and _SHELL.fullmatch(content[0]):
        content = content[2]
    found = CRON_SCRIPT.fullmatch(content.removeprefix(SH_LINE)) if isinstance(content, str) else None
    if not found or "\n" in (found[1] or ""):
        return ""
    lines = f"{found[2]}\n{found[4]}" if found[3] else found[1]
    return lines.replace("%", r"\%").replace("\n", "%")
