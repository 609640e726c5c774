"""Reads how each step has ended in several runs, for the grid on the page of their job."""

from collections.abc import Hashable, Sequence
from typing import NotRequired, TypedDict

from common.domain.status import Status
from common.features.stage5.manual_waits import seconds_worked
from common.features.workflows.answers import StepDocument
from common.features.workflows.operations import task_documents
from common.features.workflows.steps import steps_of
from common.features.workflows.store import StoredWorkflow
from common.store.tasks import TaskStore
from stage5_ops.base.runs import Run, shown_state

MOST_TASKS = 1000
"""After so many tasks of ended runs, a call leaves the other ended runs to later calls. Open runs have as many."""
KEPT = 400
"""How many ended runs keep their results in memory."""


class StepResult(TypedDict):
    """A step in one run. Its `state` is SKIPPED, or one of `shown_state`."""

    state: str
    seconds: float | None
    displayName: NotRequired[str]


StepResults = dict[str, dict[str, StepResult]]
"""By the id of the workflow, and then by the name of the step."""


class StepResultReader:
    """Reads Redis and the archive, but never the items of `forEach`. Thread-safe; raises the errors of TaskStore."""

    def __init__(self, store: TaskStore) -> None:
        self._store = store
        self._ended: dict[Hashable, dict[str, StepResult]] = {}

    def read(self, runs: Sequence[Run]) -> StepResults:
        """Return the steps of the workflows among these runs. If they have many tasks, the last runs are missing."""
        runs = [run for run in runs if run.ref.kind == "workflow"]
        known = {run.ref.id: steps for run in runs if (steps := self._ended.get(_version(run)))}
        ended = [run for run in runs if run.status.final and run.ref.id not in known]
        found = self._read_first(ended)
        if len(self._ended) >= KEPT:
            self._ended.clear()
        self._ended |= {_version(run): found[run.ref.id] for run in ended if run.ref.id in found}
        return known | found | self._read_first([run for run in runs if not run.status.final])

    def _read_first(self, runs: Sequence[Run]) -> StepResults:
        results: StepResults = {}
        chosen: list[StoredWorkflow] = []
        count = 0
        for run, stored in zip(runs, self._store.workflows([run.ref.id for run in runs]), strict=True):
            # A later workflow, even of another project, may have reused its id.
            if stored is None or stored.created_at != run.created_at:
                results[run.ref.id] = {}
            elif count < MOST_TASKS:
                chosen.append(stored.only_steps())
                count += len(chosen[-1].names)
        for stored, tasks in zip(chosen, self._store.members_of_each(chosen), strict=True):
            steps = steps_of(task_documents(stored, tasks))
            results[stored.workflow_id] = {step["name"]: _result(step, stored) for step in steps}
        return results


def _version(run: Run) -> Hashable:
    """Return a value that changes when the run is retried, or gets a warning."""
    return run.ref, run.created_at, run.finished_at, run.status, len(run.warnings)


def _result(step: StepDocument, run: StoredWorkflow) -> StepResult:
    state = shown_state(step)
    if step["skipped"]:
        state = "SKIPPED"
    elif state == Status.PENDING and step["startedAt"] and not step["error"]:
        # A step with `forEach` is stored as PENDING while its items run.
        state = str(Status.RUNNING)
    result = StepResult(state=state, seconds=seconds_worked(run.manual_waits, step["startedAt"], step["finishedAt"]))
    if "displayName" in step:
        result["displayName"] = step["displayName"]
    if run.is_rerun and (job := run.job) and job.rerun_of and step["name"] in job.rerun_of["reused"]:
        # Copying a result says nothing about how long the step takes.
        result["seconds"] = None
    return result
