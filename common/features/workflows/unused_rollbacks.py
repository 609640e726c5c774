"""Finds the rollbacks that an unsuccessful run has not used, as after a rejection or a later failure.

Only the end of the whole run shows these. handlers.lua warns of those that it rules out after a failure.
"""

import json
from collections.abc import Collection, Iterator, Sequence

from common.domain.status import Status
from common.features.stage5.run_warnings import ROLLBACK_SKIPPED
from common.features.workflows.dependencies import WorkflowTaskState, workflow_status
from common.text.formatting import json_object
from common.text.phrases import find_phrase

MOST_NAMED = 10


def unused_rollbacks(tasks: Sequence[WorkflowTaskState], rollouts: Collection[str], stored: str) -> Iterator[str]:
    """Yield lines to add to the `stored` warnings. `rollouts` are the steps with `onEach`."""
    has_rollbacks = rollouts or any(task.undoes for task in tasks)
    if not has_rollbacks or workflow_status(tasks) not in (Status.FAILED, Status.CANCELLED):
        return
    steps: dict[str, list[WorkflowTaskState]] = {}
    for task in tasks:
        steps.setdefault(_step_of(task.name), []).append(task)
    warned = {json_object(line).get("step") for line in stored.splitlines()}
    for name, machines in steps.items():
        is_rollback = machines[0].when == "failure" and (machines[0].undoes or name in rollouts)
        is_unused = all(task.status is Status.CANCELLED and not task.attempt for task in machines)
        if is_rollback and is_unused and name not in warned and (begun := _begun_before(name, steps)):
            yield json.dumps({"kind": ROLLBACK_SKIPPED, "step": name, "begun": begun[:MOST_NAMED]}) + "\n"


def _begun_before(rollback: str, steps: dict[str, list[WorkflowTaskState]]) -> list[str]:
    """Return the steps that have begun among those that it undoes, or else among all before it; the nearest first."""
    if undone := steps[rollback][0].undoes:
        return [name for name in undone if any(map(_has_worked, steps.get(name, ())))]
    earlier = [rollback]
    for name in earlier:
        needs = dict.fromkeys(map(_step_of, steps[name][0].needs))
        earlier.extend([need for need in needs if need in steps and need not in earlier])
    return [name for name in earlier if any(map(_has_worked, steps[name]))]


def _has_worked(task: WorkflowTaskState) -> bool:
    if find_phrase(task.error, "once.step-done", "once.step-closed"):
        return False
    was_interrupted = task.status is Status.CANCELLED and bool(task.agent and task.started_at)
    return task.when == "success" and (task.status is Status.SUCCESS or was_interrupted)


def _step_of(task_name: str) -> str:
    return task_name.partition(".")[0]
