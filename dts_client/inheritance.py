"""What a task passes on to the tasks that it submits. The server and the test mode share these rules.

Everything here is JSON with the names of the REST API. `parent` has the fields of the submitting task, with its
`taskId` and `project`. If it has no `notify` of its own, it has that of its workflow.
"""

import hashlib
import re
from collections.abc import Mapping
from typing import Any

from dts_client.errors import NotAllowed

Fields = Mapping[str, Any]
ONLY_DESCENDANTS = "the token of a task can only submit tasks and workflows, and read them and their descendants by id"
RANDOM_ID = re.compile(r"[0-7][0-9A-HJKMNP-TV-Z]{25}|[0-9a-f]{32}|[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}")
"""A ULID or a UUID. It has no dot, so it is never the id of a step, an item or a scheduled run."""
OWN_ID = "uuid.uuid5(uuid.NAMESPACE_URL, os.environ['TASK_ID'] + '/your text').hex"
Rules = Mapping[str, str]
"""Whether each field of a task is "free" or "inherited". Any other field is refused."""
_OF_RUN = ("project", "files", "notify")
"""A workflow inherits these as a whole, and not in each step."""
_OTHER_RULES = dict.fromkeys(_OF_RUN, "inherited") | dict.fromkeys(
    ("requestId", "tasks", "params", "shards", "onlyIf", "forEach", "atOnce", "stopAfter", "allowFailure"), "free"
)
_OWN_PREFIXES = ("PARAM_", "DTS_API_TOKEN")
_OWN_VARIABLES = frozenset({"TASK_SHARD", "TASK_SHARDS", "TASK_MACHINE", "TASK_SCHEDULED_AT"})
"""They say which part of a run the parent is."""
_USUAL_PRIORITY, _LONGEST_REQUEST_ID = 4, 200


def child_task(parent: Fields, task: Fields, rules: Rules) -> dict[str, Any]:
    """Return a task with the fields that it inherits. Raises NotAllowed if it asks for more."""
    child = _inherit(parent, task, rules, (*_of_task(rules), *_OF_RUN))
    if task.get("requestId"):
        # Each parent has its own request ids, so it can't take one that somebody else will use.
        own = f"{parent['taskId']}/{task['requestId']}"
        child["requestId"] = own if len(own) <= _LONGEST_REQUEST_ID else hashlib.sha256(own.encode()).hexdigest()
    return child


def child_workflow(parent: Fields, workflow: Fields, rules: Rules) -> dict[str, Any]:
    """Return a workflow with the fields that it and its steps inherit. Raises NotAllowed if it asks for more."""
    steps = {
        name: _inherit(parent, step, rules, _of_task(rules), f"{name}.") for name, step in workflow["tasks"].items()
    }
    return _inherit(parent, workflow, rules, _OF_RUN) | {"tasks": steps}


def _of_task(rules: Rules) -> tuple[str, ...]:
    return tuple(name for name, rule in rules.items() if rule == "inherited" and name not in _OF_RUN)


def _inherit(
    parent: Fields, child: Fields, rules: Rules, inherited: tuple[str, ...], place: str = ""
) -> dict[str, Any]:
    for name, value in child.items():
        if value and (why := _why_refused(name, value, parent.get(name), rules.get(name) or _OTHER_RULES.get(name))):
            raise NotAllowed(f"{place}{name}: {why}")
    fields = dict(child) | {name: parent[name] for name in inherited if parent.get(name)}
    if "labels" in inherited:
        # A machine needs all labels of a task, so further ones only narrow the choice.
        fields["labels"] = {**(child.get("labels") or {}), **(parent.get("labels") or {})}
        fields.setdefault("priority", parent.get("priority", _USUAL_PRIORITY))
        if env := _inherited_env(parent):
            fields["env"] = env | (child.get("env") or {})
    return fields


def _inherited_env(parent: Fields) -> dict[str, str]:
    """Return the parent's `env`, without its parameters, its token, and the variables that dts has put there."""
    env = parent.get("env") or {}
    return {
        name: value for name, value in env.items() if not (name.startswith(_OWN_PREFIXES) or name in _OWN_VARIABLES)
    }


def _why_refused(name: str, value: Any, of_parent: Any, rule: str | None) -> str:
    if name == "labels":
        changed = ", ".join(f"{key}={own}" for key, own in (of_parent or {}).items() if value.get(key, own) != own)
        allowed, why = not changed, f"the submitting task has {changed}. A child can add labels, but not change them"
    elif rule == "inherited":
        allowed = _is_part(name, value, of_parent)
        why = "is inherited from the task that submits this one. Leave it out, or give that task the same"
    elif name == "dependencies":
        # A build can read the agent's passwords for indexes, so it must not run packages that the token has chosen.
        allowed, why = value in ("project", of_parent), "can be `inline` only if the submitting task has that too"
    elif name == "type":
        # Other executors can have credentials and machines of their own.
        allowed = value in ("SHELL", "PYTHON", "CALL", of_parent)
        why = "must be SHELL, PYTHON, CALL, or the type of the submitting task"
    elif name == "priority":
        highest = max(of_parent or 0, _USUAL_PRIORITY)
        allowed, why = value <= highest, f"can be at most {highest}; give the submitting task a higher priority"
    elif name == "tags":
        allowed = not {"schedule", "workflow"} & set(value)
        why = "a task can't give others the tags `schedule` and `workflow`; choose another name"
    elif name in ("taskId", "workflowId"):
        allowed = bool(RANDOM_ID.fullmatch(value))
        why = f"a task can only choose ids that are UUIDs. Leave it out, or use {OWN_ID}"
    else:
        allowed = rule == "free"
        why = "a task can't submit work with this field; use it in a job or workflow around that task"
    return "" if allowed else why


def _is_part(name: str, value: Any, whole: Any) -> bool:
    if name == "notify":
        return all(receiver in _as_list(whole) for receiver in _as_list(value))
    return bool(value.items() <= (whole or {}).items() if isinstance(value, Mapping) else value == whole)


def _as_list(value: Any) -> list[Any]:
    return value if isinstance(value, list) else [value]
