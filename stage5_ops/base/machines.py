"""Where a job or a schedule runs. Internal."""

from collections.abc import Mapping
from typing import Any

from common.domain.workflows.expansion import AGENT_LABEL


def machines_of(definition: Mapping[str, Any]) -> list[str]:
    """Return where a job or schedule runs: names of machines, labels, `$parameter`, `*` for all, and '' for any."""
    steps = (definition.get("workflow") or {}).get("tasks") or {"": definition.get("task")}
    places: list[str] = []
    for step in steps.values():
        if not step or step.get("job"):
            continue
        labels, each = step.get("labels") or {}, step.get("onEach")
        if isinstance(each, dict) and "reached" in each:
            continue
        if named := labels.get(AGENT_LABEL) or (each is not True and each):
            places += map(_text_of, named if isinstance(named, list) else [named])
        else:
            wanted = ", ".join(f"{name}={_text_of(value)}" for name, value in labels.items())
            places.append(wanted or ("*" if each else ""))
    return list(dict.fromkeys(places))


def _text_of(value: object) -> str:
    return f"${value.get('from') or value.get('task')}" if isinstance(value, dict) else str(value)
