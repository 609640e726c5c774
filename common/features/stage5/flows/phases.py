"""The phases of a step that the server has to prepare or end."""

from common.text.phrases import phrase

UNRESOLVED = "unresolved"
"""The field of a task's hash that has the phase of a step."""
VALUES, READY, OPEN = "values", "ready", "open"
"""The values of a task's field `unresolved`; see stage5_ops/automation/jobs/flows/scripts/steps.lua."""


def step_text(phase: str) -> str:
    """Return why a task waits that has this value in its field `unresolved`."""
    if phase == OPEN:
        return phrase("step-open", "waits for the tasks that it has started")
    return phrase("resolving", "waits for a task-manager to prepare this step")
