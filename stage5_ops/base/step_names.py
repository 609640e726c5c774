"""What pages call a step: its `name`, or else its key. Addresses and commands always have the key."""

from common.domain.ids import name_of
from common.features.queries.answers import TaskDocument
from common.features.workflows.answers import StepDocument
from common.features.workflows.steps import display_name, label, step_name


def step_title(task: TaskDocument, *, only_of: str | None = None) -> str:
    """Return the title of the step that a task belongs to. A runner may see names `only_of` its own job."""
    step = as_step(task)
    job = task["job"]
    if job and only_of not in (None, job["jobId"]):
        return step_name(step["name"])
    return step["displayName"] or step_name(step["name"])


def as_step(task: TaskDocument) -> StepDocument:
    """Return the names that a task has in its workflow."""
    key = name_of(task["taskId"], task.get("workflow") or "")
    job = task["job"]
    return {"name": key, "displayName": display_name(key, task["name"], job["jobId"] if job else "")}


def step_label(task: StepDocument) -> str:
    """Return the title of a step or task, with its machine, item or shard: `Install the release (web1)`."""
    name = task.get("displayName")
    if not name:
        return label(task)
    member = task.get("title") or task["name"].partition(".")[2]
    return f"{name} ({member})" if member else name
