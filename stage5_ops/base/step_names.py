"""What pages call a step: its `name`, or else its key. Addresses and commands always have the key. Internal."""

from common.features.workflows.answers import StepDocument
from common.features.workflows.steps import display_name, label, step_name


def step_title(key: str, name: str) -> str:
    """Return the title of a task's step, from the task's key in its workflow and its `name`."""
    return display_name(key, name) or step_name(key)


def step_label(task: StepDocument) -> str:
    """Return the title of a step or task, with its machine, item or shard: `Install the release (web1)`."""
    name = task.get("displayName")
    if not name:
        return label(task)
    member = task.get("title") or task["name"].partition(".")[2]
    return f"{name} ({member})" if member else name
