"""How a workflow is shown: as a row of a list, or as a tree of its tasks."""

from collections.abc import Iterator, Mapping, Sequence

from common.features.stage5.jobs.approval_reports import decision_text
from common.features.stage5.manual_waits import seconds_worked
from common.features.workflows.answers import StepDocument, WorkflowDocument
from common.features.workflows.steps import counts_text, first_failure, step_name, steps_of, visible_tasks, with_steps
from common.text.timestamps import from_seconds
from dts_client.checkpoints import read_progress
from dts_client.run_names import RunName
from dts_tools.cli.views.progress import progress_cell
from dts_tools.cli.views.task import job_details, state_cell
from dts_tools.cli.views.times import ago, format_duration
from dts_tools.output.console import Cell, on_terminal, print_note, print_table, status_cell

ROW = ("workflow", "status", "ended", "tasks", "created", "took", "functions")
TREE = ("task", "status", "attempt", "agent", "took", "needs", "message")
_FINAL = ("SUCCESS", "FAILED", "CANCELLED")


def workflow_row(workflow: WorkflowDocument, now: float) -> Sequence[Cell | str]:
    """The workflow as one row under `ROW`. Only a terminal has the last column."""
    ended, all_tasks = _counts(workflow)
    created = str(workflow["createdAt"])
    return (
        str(workflow["workflowId"]),
        state_cell(workflow),
        str(ended),
        str(all_tasks),
        Cell(ago(created, now), plain=created),
        _took(workflow, now),
        *([workflow.get("name") or ""] if on_terminal() else []),
    )


def progress_of(workflow: WorkflowDocument) -> str:
    """How far it is, in words."""
    ended, all_tasks = _counts(workflow)
    return f"{ended:,} of {all_tasks:,} tasks have ended"


def show_workflow(workflow: WorkflowDocument, now: float, opened: str = "") -> None:
    """Print the workflow: in a pipe its tasks; on a terminal its steps, and a page of the `opened` one."""
    if not on_terminal():
        tree = tree_of(workflow["tasks"])
        print_table(
            TREE, ((name, *_task_cells(workflow, task, now, _machine(task, workflow))) for name, _, task in tree)
        )
        _print_decisions(workflow)
        _print_earlier_attempts(steps_of(workflow["tasks"]))
        _print_drained(workflow)
        print_run_warnings(workflow)
        return
    took, state = _took(workflow, now), state_cell(workflow)
    seconds = took.text if isinstance(took, Cell) else took
    print_note(
        *filter(None, (workflow.get("name"), workflow["workflowId"])),
        Cell(state.text, state.style),
        seconds,
        f"({progress_of(workflow)})",
    )
    if workflow.get("late") or (workflow.get("lateAt") and not workflow["finishedAt"]):
        print_note(f"{'late since' if workflow['late'] else 'late at'} {workflow['lateAt']}")
    if job := workflow.get("job"):
        print_note(", ".join(f"{name} {value}" for name, value in job_details(job)))
    if parent := workflow.get("parent"):
        print_note(f"started by the step {parent}")
    if submitter := workflow.get("submittedBy"):
        print_note(f"submitted by the task {submitter}")
    _print_decisions(workflow)
    steps = (workflow if "steps" in workflow else with_steps(workflow, opened))["steps"]
    _print_earlier_attempts(steps)
    rows = _step_rows(workflow, steps, opened, now)
    # The tree shows what each task needs; the message has the reason why it did not run.
    shown = [at for at, column in enumerate(TREE) if column != "needs"]
    cells = ([row[at] for at in shown] for row in rows)
    print_table([TREE[at] for at in shown], cells, optional=["took", "agent", "attempt"])
    name = RunName(job["jobId"], number) if job and (number := job.get("number")) else workflow["workflowId"]
    _print_next_commands(str(name), steps, opened)
    print_log_command(str(name), steps)
    _print_drained(workflow)
    print_run_warnings(workflow)


def _print_drained(workflow: WorkflowDocument) -> None:
    for name, step in (workflow.get("each") or {}).items():
        if drained := [agent for agent, why in step["leftOut"].items() if why == "drained"]:
            print_note(f"{name} left out agents that were drained: {', '.join(drained)}")


def _print_decisions(workflow: WorkflowDocument) -> None:
    for decision in workflow.get("decisions", ()):
        print_note(decision_text(decision))


def _print_earlier_attempts(steps: Sequence[StepDocument]) -> None:
    for step in steps:
        if started := step.get("earlierStart"):
            ended = f" ({step['earlierStatus']})" if step.get("earlierStatus") else ""
            print_note(f"{step['name']} ran before the retry, at {started}{ended}")


def _machine(task: StepDocument, workflow: WorkflowDocument) -> str:
    """Return the machine of a task without an agent, like one with a child run. On a terminal, that is its name."""
    of_machine = step_name(task["name"]) in (workflow.get("each") or ()) and not task["agent"]
    return task.get("title", "") if of_machine else ""


def _step_rows(
    workflow: WorkflowDocument, steps: Sequence[StepDocument], opened: str, now: float
) -> Iterator[Sequence[Cell | str]]:
    for name, depth, step in tree_of(steps):
        yield _drawn(name, depth), *_task_cells(workflow, step, now)
        for task in visible_tasks(step, opened):
            # Commands like `dts logs` take the name, so an opened step has both.
            names = [task["name"], task.get("title", "")] if opened else [task.get("title") or task["name"]]
            yield f"{'  ' * depth}· {' '.join(names)}", *_task_cells(workflow, task, now)


def _print_next_commands(workflow_id: str, steps: Sequence[StepDocument], opened: str) -> None:
    """Print how to see more of the fan-out that has the most failures."""
    step = max(
        (step for step in steps if "tasks" in step), key=lambda step: step["counts"].get("failed", 0), default=None
    )
    if step is None:
        return
    command = f"dts get {workflow_id} --step {step['name']}"
    if not opened:
        print_note(f"All tasks of {step['name']}: {command}")
    elif step["page"] < step["pages"]:
        print_note(f"Page {step['page']} of {step['pages']}. Next: {command} --page {step['page'] + 1}")


def print_log_command(run: str, steps: Sequence[StepDocument]) -> None:
    """Print on stderr how to see the output of the first failure, if there is one."""
    if failed := first_failure(steps):
        print_note(f"Output of the first failure: dts logs {run}.{failed['name']}")


def print_run_warnings(workflow: WorkflowDocument) -> None:
    """Print its warnings on stderr."""
    for warning in workflow.get("warnings", ()):
        print_note(f"warning: {warning['message']}")


def tree_of(tasks: Sequence[StepDocument]) -> Iterator[tuple[str, int, StepDocument]]:
    """Yield each task with its name and depth: below the last of the tasks that it needs, and so after all of them."""
    by_name = {str(task["name"]): task for task in tasks}
    depths: dict[str, int] = {}
    below: dict[str, list[str]] = {}
    for name in _in_order(by_name):
        needs = [need for need in by_name[name]["needs"] if need in by_name]
        parent = max(reversed(needs), key=lambda need: depths[need], default="")
        depths[name] = depths[parent] + 1 if parent else 0
        below.setdefault(parent, []).append(name)
    left = list(reversed(below.get("", [])))
    while left:
        name = left.pop()
        yield name, depths[name], by_name[name]
        left += reversed(below.get(name, []))


def _in_order(tasks: Mapping[str, StepDocument]) -> Iterator[str]:
    from graphlib import TopologicalSorter

    sorter = TopologicalSorter({name: [need for need in one["needs"] if need in tasks] for name, one in tasks.items()})
    return iter(sorter.static_order())


def _drawn(name: str, depth: int) -> Cell:
    return Cell(f"{'  ' * (depth - 1)}└ {name}" if depth else name, plain=name)


def _task_cells(workflow: WorkflowDocument, task: StepDocument, now: float, machine: str = "") -> Sequence[Cell | str]:
    status = status_cell(task["status"], task.get("warnings"))
    return (
        Cell("SKIPPED", "dim", plain=str(task["status"])) if task["skipped"] else status,
        str(task["attempt"] or ""),
        str(task["agent"] or ""),
        _took(workflow, now, task),
        " ".join(task["needs"]),
        _message(task, machine, now),
    )


def step_progress(task: StepDocument, now: float) -> str:
    """Return the bar of a task that has reported progress and has not succeeded; otherwise ''."""
    progress = read_progress(task.get("progress"))
    return progress_cell(progress, now, short=True).text if progress and task["status"] != "SUCCESS" else ""


def _message(task: StepDocument, machine: str, now: float) -> str:
    waits = f"needs {task['waitsFor']}" if task["waitsFor"] else "waits for its turn" if task.get("held") else ""
    waits = f"waits for {task['behind']}" if task.get("behind") else waits
    if rate := task.get("waitsForRate"):
        waits = f"waits for the rate {rate}"
    if task.get("approval") == "waiting":
        waits = f"waits for approval: dts approve {task['taskId']}"
    parts = (
        counts_text(task),
        step_progress(task, now) if on_terminal() else "",
        f"for {machine}" if machine else "",
        f"run {task['child']}" if task.get("child") else "",
        str(task["error"] or waits).removeprefix("skipped: "),
        f"returned {task['value']}" if task.get("value") else "",
    )
    return "; ".join(filter(None, parts))


def _took(workflow: WorkflowDocument, now: float, step: StepDocument | None = None) -> Cell | str:
    """How long the workflow or one of its steps ran, or has run so far."""
    timed = step or workflow
    ended_at = timed["finishedAt"] or from_seconds(now)
    seconds = seconds_worked(workflow.get("manualWaits", ()), timed["startedAt"], ended_at)
    if seconds is None:
        return ""
    return Cell(format_duration(seconds), plain=f"{seconds:.3f}")


def _counts(workflow: WorkflowDocument) -> tuple[int, int]:
    counts = workflow["counts"]
    return sum(counts.get(status, 0) for status in _FINAL), sum(counts.values())
