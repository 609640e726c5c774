"""What `dts retry` asks a server of stage 5: the order of runs, their obstacles, and work that is done."""

from collections import Counter
from collections.abc import Sequence
from contextlib import suppress
from typing import TYPE_CHECKING

from common.domain.batches import batches
from common.domain.errors import DtsError
from common.domain.status import Answer
from dts_client.resources import item_path
from dts_tools.cli.connection import TaskConnection
from dts_tools.cli.task_actions import Outcome, first_names
from dts_tools.output.console import print_note

if TYPE_CHECKING:
    from common.features.stage5.jobs.answers import RetryCheck

BATCH = 1000
MOST_PLANS = 20
"""For how many steps of one command the plan is read. Each takes a request."""


def oldest_first(connection: TaskConnection, workflow_ids: Sequence[str]) -> list[str]:
    """Return workflows in the order for a retry. Tasks need no sorting, because they are sent together."""
    ordered = _checks(connection, "workflowIds", workflow_ids) if len(workflow_ids) > 1 else {}
    return list(dict.fromkeys([*ordered, *workflow_ids]))


class RetryChecks:
    """The checks of one command."""

    def __init__(self, connection: TaskConnection) -> None:
        self._connection = connection
        self._before: dict[tuple[bool, str], RetryCheck] = {}

    def before_retry(self, ids: Sequence[str], *, workflows: bool = False) -> None:
        """Read the warnings: once a short run has succeeded, nothing shows that its work was done before."""
        field = "workflowIds" if workflows else "taskIds"
        checks = _checks(self._connection, field, ids)
        for run_id, check in checks.items():
            self._before[workflows, run_id] = check
        # The id of a step has a dot, and other tasks repeat nothing.
        with_steps = [run_id for run_id in checks if workflows or "." in run_id]
        for run_id in with_steps[:MOST_PLANS]:
            checks[run_id]["warnings"] += _repeats(self._connection, "workflows" if workflows else "tasks", run_id)

    def why_refused(self, task_id: str) -> str:
        """Return why the gate has refused one of several tasks. The server gives the reason only for a single one."""
        check = self._before.get((False, task_id))
        why = check["warnings"][0] if check and check["warnings"] else "this work is done or may be"
        return f"{why}. To do it again, retry it alone, with --again"

    def explain(self, outcomes: Sequence[Outcome], *, as_json: bool) -> list[Outcome]:
        """Print the warnings, and return the outcomes with the obstacles of the runs that can't start."""
        waiting = [run for run in outcomes if run.answer.done or run.answer is Answer.STALE_STATE]
        tasks = _checks(self._connection, "taskIds", [run.id for run in waiting if not run.is_workflow])
        workflows = _checks(self._connection, "workflowIds", [run.id for run in waiting if run.is_workflow])
        explained = []
        warnings = []
        starting = Counter[str]()
        # Programs match the answers to their arguments by position.
        for run in outcomes if as_json else _in_order(outcomes, list(tasks)):
            before = self._before.get((run.is_workflow, run.id))
            check = (workflows if run.is_workflow else tasks).get(run.id, before)
            if check and run.answer.done:
                warnings += (before and before["warnings"]) or check["warnings"]
            if check and run.answer is Answer.OK and check["jobId"] and not check["obstacle"]:
                starting[check["jobId"]] += 1
            if check and check["obstacle"] and as_json and not run.is_workflow:
                warnings.append(f"{run.id}: {check['obstacle']}")
            explained.append(_with_obstacle(run, check["obstacle"]) if check and check["obstacle"] else run)
        for warning in dict.fromkeys(warnings):
            print_note(f"Warning: {warning}.")
        if jobs := [job_id for job_id, count in starting.items() if count > 1]:
            print_note(
                f"The runs of {first_names(jobs)} may run together. "
                "`dts retry --open` repairs a job's open work one by one, unless its schedule allows overlap."
            )
        return explained


def _in_order(outcomes: Sequence[Outcome], task_ids: Sequence[str]) -> list[Outcome]:
    """Put the outcomes of these tasks into their order. The others keep their places."""
    rank = {task_id: at for at, task_id in enumerate(task_ids)}
    moving = {at: run for at, run in enumerate(outcomes) if not run.is_workflow and run.id in rank}
    moved = dict(zip(moving, sorted(moving.values(), key=lambda run: rank[run.id]), strict=True))
    return [moved.get(at, run) for at, run in enumerate(outcomes)]


def _with_obstacle(run: Outcome, obstacle: str) -> Outcome:
    if not run.is_workflow:
        return run._replace(text=f"retried, but {obstacle}" if run.answer.done else f"{run.text}; {obstacle}")
    if run.answer.done:
        return run._replace(text=f"{run.id} is retried, but {obstacle}.")
    return run._replace(text=f"{run.text}. For now, {obstacle}")


def _repeats(connection: TaskConnection, kind: str, run_id: str) -> list[str]:
    """Return a warning if the retry repeats steps that have succeeded."""
    with suppress(DtsError):
        path = item_path(f"/api/v1/{kind}", run_id)
        if repeats := connection.http.ask("POST", f"{path}/retry/plan")["repeats"]:
            return [f"these steps had succeeded, and run again after a rollback or clean-up: {first_names(repeats)}"]
    return []


def _checks(connection: TaskConnection, field: str, ids: Sequence[str]) -> dict[str, RetryCheck]:
    checks = []
    # Stages 1 to 4 lack the route.
    with suppress(DtsError):
        for batch in batches(ids, BATCH):
            body = {field: list(batch)}
            checks += connection.http.ask("POST", "/api/v1/runs:check", body)["checks"]
    return {check["id"]: check for check in checks}
