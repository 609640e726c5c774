"""What `dts retry` asks a server of stage 5: the order of runs, their obstacles, and repeated work. Internal."""

from collections.abc import Sequence
from contextlib import suppress
from typing import TYPE_CHECKING

from common.domain.batches import batches
from common.domain.errors import DtsError
from common.domain.status import Answer
from dts_tools.cli.connection import TaskConnection
from dts_tools.cli.task_actions import Outcome
from dts_tools.output.console import print_note

if TYPE_CHECKING:
    from common.features.stage5.jobs.answers import RetryCheck

BATCH = 1000


def oldest_first(connection: TaskConnection, workflow_ids: Sequence[str]) -> list[str]:
    """Return workflows in the order for a retry. Tasks need no sorting, because they are sent together."""
    ordered = _checks(connection, "workflowIds", workflow_ids) if len(workflow_ids) > 1 else {}
    return list(dict.fromkeys([*ordered, *workflow_ids]))


def explain_outcomes(connection: TaskConnection, outcomes: Sequence[Outcome], *, as_json: bool) -> list[Outcome]:
    """Warn of repeated work, and return the outcomes with the obstacles of the runs that can't start."""
    waiting = [run for run in outcomes if run.answer.done or run.answer is Answer.STALE_STATE]
    tasks = _checks(connection, "taskIds", [run.id for run in waiting if not run.is_workflow])
    workflows = _checks(connection, "workflowIds", [run.id for run in waiting if run.is_workflow])
    explained = []
    warnings = []
    for run in outcomes:
        check = (workflows if run.is_workflow else tasks).get(run.id)
        if check and run.answer.done:
            warnings += check["warnings"]
        if check and check["obstacle"] and as_json and not run.is_workflow:
            warnings.append(f"{run.id}: {check['obstacle']}")
        explained.append(_with_obstacle(run, check["obstacle"]) if check and check["obstacle"] else run)
    for warning in dict.fromkeys(warnings):
        print_note(f"Warning: {warning}.")
    return explained


def _with_obstacle(run: Outcome, obstacle: str) -> Outcome:
    if not run.is_workflow:
        return run._replace(text=f"retried, but {obstacle}" if run.answer.done else f"{run.text}; {obstacle}")
    if run.answer.done:
        return run._replace(text=f"{run.id} is retried, but {obstacle}.")
    return run._replace(text=f"{run.text}. For now, {obstacle}")


def _checks(connection: TaskConnection, field: str, ids: Sequence[str]) -> dict[str, "RetryCheck"]:
    checks = []
    # Earlier stages and versions lack the route.
    with suppress(DtsError):
        for batch in batches(ids, BATCH):
            checks += connection.http.ask("POST", "/api/v1/runs:check", {field: list(batch)})["checks"]
    return {check["id"]: check for check in checks}
