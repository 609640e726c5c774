"""Where a job or a schedule runs."""

from collections.abc import Mapping
from typing import Any, TypedDict

from common.features.queries.overview import AGENT_LABEL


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


class Placement(TypedDict):
    """Where some steps run. `how` names a text of the console: `runs-on.<how>`."""

    how: str
    names: list[str]
    """Machines, labels, or the name of a parameter, step or job."""
    job: str
    """The job that is started for each machine. Its steps may choose other machines."""
    steps: list[str]


def placements_of(definition: Mapping[str, Any]) -> list[Placement]:
    """Like `machines_of`, but it distinguishes one machine from all, and names the steps."""
    steps = (definition.get("workflow") or {}).get("tasks") or {"": definition.get("task")}
    found: dict[tuple[str, ...], Placement] = {}
    for name, step in steps.items():
        if step:
            (how, names), job = _placement(step), (step.get("onEach") and step.get("job")) or ""
            found.setdefault((how, job, *names), Placement(how=how, names=names, job=job, steps=[]))["steps"].append(
                name
            )
    return list(found.values())


def _placement(step: Mapping[str, Any]) -> tuple[str, list[str]]:
    labels, each = step.get("labels") or {}, step.get("onEach")
    if step.get("job") and not each:
        return "job", [step["job"]]
    match (each is not True and each) or labels.get(AGENT_LABEL):
        case {"reached": earlier}:
            return "reached", [earlier]
        case {"from": parameter}:
            return "parameter", [parameter]
        case None:
            wanted = [f"{name}={_text_of(value)}" for name, value in labels.items()]
            how = "each" if each else "spread" if step.get("shards") or step.get("forEach") else "one"
            return f"{how}-with" if wanted else how, wanted
        case named:
            return "named", list(map(_text_of, named if isinstance(named, list) else [named]))
