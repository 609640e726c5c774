"""Says in one line what a schedule runs. It needs no models, so `dts schedule list` starts quickly. Internal."""

import json
import shlex
from collections.abc import Mapping
from typing import Any


def command_of(schedule: Mapping[str, Any]) -> str:
    """Return what a schedule runs: its command, its job with the parameters, or the names of its workflow's tasks."""
    if workflow := schedule.get("workflow"):
        return ", ".join(workflow.get("tasks") or ())
    task = schedule.get("task") or schedule
    if task.get("job"):
        values = {
            name: one if isinstance(one, str) else json.dumps(one) for name, one in task.get("params", {}).items()
        }
        return " ".join(["job", task["job"], *(f"{name}={shlex.quote(text)}" for name, text in values.items())])
    content = task.get("content") or ""
    return content if isinstance(content, str) else shlex.join(content)
