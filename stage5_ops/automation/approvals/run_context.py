"""What an approver sees of the run around a request: its warnings, decisions and output so far."""

from collections.abc import Iterator, Sequence

from common.domain.errors import CorruptTask, Unavailable
from common.domain.status import Status
from common.domain.task import Task
from common.features.stage5.teams.stored_run import StoredRun
from common.features.workflows.answers import StepDocument
from common.features.workflows.operations import task_documents
from common.features.workflows.steps import label
from common.features.workflows.store import StoredWorkflow
from common.store.tasks import TaskStore
from common.text.phrases import phrase
from dts_client.status import RunWarning, warning_documents
from stage5_ops.automation.approvals.answers import NeededOutput, RunContext
from stage5_ops.automation.jobs.inputs import listed
from stage5_ops.automation.open_work.store import OpenWorkStore
from stage5_ops.base.approval_views import decisions_in
from stage5_ops.base.runs import RunRef
from stage5_ops.base.store.runs import read_runs
from stage5_ops.history.archive.sql.search.excerpts import plain_text

MOST_OUTPUTS, TAIL = 10, 4000
"""A request shows the output of so many tasks, and so many bytes from the end of each."""
MOST_RUNS = 10
"""How many child runs are read for their output."""


def run_context(store: TaskStore, members: Sequence[Task]) -> RunContext:
    """Return the `warnings`, `decisions` and `outputs` for the tasks of a request. Raises Unavailable."""
    runs = list(_runs_around(store, members[0]))
    if not runs:
        insisting = _insisting(store, [RunRef("task", members[0].task_id)])
        return {
            "warnings": warning_documents((*members[0].warnings, *insisting)),
            "decisions": decisions_in(store.history(members[0].task_id)),
            "outputs": [],
            "outputsNotShown": 0,
        }
    warnings = dict.fromkeys(warning for run in runs for warning in run.warnings(store.members(run)))
    insisting = _insisting(store, [RunRef("workflow", run.workflow_id) for run in runs])
    needed = _needed(
        store, runs[0], {need for task in members for need in task.spec.needs} - {task.task_id for task in members}
    )
    return {
        "warnings": warning_documents((*_reuse_notes(runs[0]), *warnings, *insisting)),
        "decisions": runs[-1].decisions,
        "outputs": [_output(store, task) for task in needed[:MOST_OUTPUTS]],
        "outputsNotShown": len(needed[MOST_OUTPUTS:]),
    }


def _reuse_notes(run: StoredWorkflow) -> Iterator[RunWarning]:
    """Yield a note if the run takes results from an earlier run."""
    origin = run.job.rerun_of if run.job else None
    if origin and origin["reused"]:
        english = "reused from {1} without running again: {0}"
        yield RunWarning("reused", phrase("rerun.asks-again", english, listed(origin["reused"]), origin["name"]))


def _insisting(store: TaskStore, refs: Sequence[RunRef]) -> Iterator[RunWarning]:
    """Yield a warning for each of these runs that has passed the gate only because somebody insisted."""
    for ref, run in zip(refs, read_runs(store, refs, StoredRun.insisted_by, strict=False), strict=True):
        if not run.insisted_by:
            continue
        state = OpenWorkStore(store).of_runs([ref]).get(ref)
        if state and (done := state["doneBy"]):
            english = "this run does the work of {} again, because {} has insisted"
            yield RunWarning("again", phrase("once.insisted", english, done["name"], run.insisted_by))
        else:
            english = "this run may do its work a second time, because {} has insisted"
            yield RunWarning("again", phrase("once.insisted-unsure", english, run.insisted_by))


def _runs_around(store: TaskStore, task: Task | None) -> Iterator[StoredWorkflow]:
    while task and task.workflow and (run := store.workflows([task.workflow])[0]):
        yield run
        task = store.get(run.parent) if run.parent else None


def _needed(store: TaskStore, run: StoredWorkflow, needs: set[str]) -> list[StepDocument]:
    """Return the needed tasks that have run, failures first. The output of a step is in its items and child runs."""
    left = [task for task in _ended(store, run) if {task["taskId"], task["taskId"].rpartition(".")[0]} & needs]
    found, runs_read = [], 0
    reused = run.job.rerun_of["reused"] if run.job and run.job.rerun_of else []
    while left:
        task = left.pop(0)
        if "child" in task and runs_read < MOST_RUNS and (child := store.workflows([task["child"]])[0]):
            left += _ended(store, child, f"{task['name']}/")
            runs_read += 1
        elif task["agent"] or "child" in task or task["name"].partition(".")[0] in reused:
            found.append(task)
    return sorted(found, key=lambda task: ("child" in task, task["status"] is Status.SUCCESS))


def _ended(store: TaskStore, run: StoredWorkflow, prefix: str = "") -> list[StepDocument]:
    ended = [task for task in store.members(run) if task.status.final and not task.skipped]
    ended.sort(key=lambda task: task.status is Status.SUCCESS)
    return [task | {"name": prefix + label(task)} for task in task_documents(run, ended)]


def _output(store: TaskStore, task: StepDocument) -> NeededOutput:
    """Agents mask secrets before they store a log, and whoever may read a request may read all logs."""
    unread = NeededOutput(name=task["name"], taskId=task["taskId"], status=task["status"], text=None, truncated=False)
    try:
        page = store.read_log(task["taskId"], task["attempt"], -TAIL, TAIL).read_as("")
    except Unavailable, CorruptTask:
        # An archive that is away must not prevent a decision.
        return unread
    return unread | {"text": plain_text(page.text), "truncated": bool(page.offset or page.lost)}
