"""Names workflows by their Python functions."""

import re

from common.domain.query import function_of
from common.domain.task import TaskSpec
from common.features.workflows.workflow import Workflow
from common.text.formatting import json_object

_GENERATED_ID = re.compile(r"([0-9a-f]{32}|[0-9A-Z]{26})(-\d+)?")


def workflow_name(workflow_id: str, spec_json: str) -> str:
    """Return a name like "app:urls, app:size"; '' if somebody chose the id, or if the workflow calls no function."""
    if not _GENERATED_ID.fullmatch(workflow_id) or '"CALL"' not in spec_json:
        return ""
    steps = json_object(spec_json).get("tasks", {}).values()
    names = list(dict.fromkeys(filter(None, (function_of(step.get("type"), step.get("content")) for step in steps))))
    return ", ".join(names if len(names) <= 3 else [names[0], "…", names[-1]])


def tasks_by_path(task: TaskSpec | None, workflow: Workflow | None) -> dict[tuple[str, ...], TaskSpec]:
    """Return the tasks of a job or schedule by their paths in its document."""
    if workflow:
        return {("workflow", "tasks", name): step for name, step in workflow.tasks.items()}
    return {("task",): task} if task else {}
