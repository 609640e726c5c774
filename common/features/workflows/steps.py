"""Groups the tasks of a workflow into the steps that people wrote, for commands, console and messages.

It works on the JSON of a workflow, so clients can use it too. It loads neither pydantic nor redis.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import cast

from common.domain.status import Status
from common.features.workflows.answers import StepDocument, WorkflowDocument

PAGE = 50
"""Tasks on one page of a fan-out."""
PREVIEW = 5
"""How many failed tasks of a fan-out are named without opening it."""
STATES = ("failed", "running", "cancelled", "succeeded", "waiting", "skipped")
"""What the tasks of a fan-out are counted by, in the order in which they are listed."""
STATE_OF = {"FAILED": "failed", "RUNNING": "running", "CANCELLED": "cancelled", "SUCCESS": "succeeded"}


def step_name(name: str) -> str:
    """Return the step of a task: install for install.2."""
    return name.partition(".")[0]


def display_name(key: str, name: str, job_id: str = "") -> str:
    """Return the `name` of the task with this key in its workflow; '' if that is only a default, like its job's id."""
    step = step_name(key)
    # The client names a call after its module and function, and its step after the function.
    _, _, function = name.partition(":")
    is_function = function and step.startswith(function.rpartition(".")[2].lstrip("_")[:30])
    return "" if is_function or name in (step, job_id, "task") else name


def label(task: StepDocument) -> str:
    """Return what people call a task: `install (web1)` if it has a machine or an item, and otherwise its name."""
    return f"{step_name(task['name'])} ({task['title']})" if task.get("title") else str(task["name"])


def state_of(task: StepDocument) -> str:
    """Return one of STATES."""
    return "skipped" if task["skipped"] else STATE_OF.get(task["status"], "waiting")


def steps_of(tasks: Iterable[StepDocument]) -> list[StepDocument]:
    """Return the steps, with the fields of tasks. A fan-out also has `counts`, and `tasks` with failures first."""
    groups: dict[str, list[StepDocument]] = {}
    for task in tasks:
        # No agent runs the task of a child run, so it is stored as PENDING until that run ends.
        runs = task.get("child") and task["startedAt"] and task["status"] == Status.PENDING
        groups.setdefault(step_name(task["name"]), []).append({**task, "status": Status.RUNNING} if runs else task)
    return [_step(name, group) for name, group in groups.items()]


def with_steps(
    workflow: WorkflowDocument,
    opened: str = "",
    page: int = 1,
    since: str = "",
    items: Mapping[str, Mapping[str, str]] | None = None,
) -> WorkflowDocument:
    """Return the workflow with `steps` instead of `tasks`. Each fan-out has its first page, the `opened` one `page`.

    If `opened` names a task of a fan-out, like install.70, that fan-out has the page with this task.
    With the timestamp `since`, fan-outs also have all tasks that are running, or have run since that time.
    If the workflow has only some tasks of a step, `items` has the states of all (common.features.workflows.samples).
    """
    steps = steps_of(workflow["tasks"])
    for step in steps:
        if "tasks" in step:
            states = (items or {}).get(step["name"]) or {task["name"]: state_of(task) for task in step["tasks"]}
            step["counts"] = dict(Counter(states.values()))
            step["pages"] = (len(states) + PAGE - 1) // PAGE
            step["page"] = page_number(list(states), opened, page)
            listed = set(page_of(list(states), step["page"]))
            step["tasks"] = [
                {**task, "needs": step["needs"]}
                for task in step["tasks"]
                if task["name"] in listed or (since and _ran_since(task, since))
            ]
    shown = workflow | {"steps": steps}
    del shown["tasks"]
    return shown


def page_number(names: Sequence[str], opened: str, page: int) -> int:
    """Return the number of the page to list for a fan-out with these tasks. See `with_steps`.

    If the fan-out has fewer pages than requested, this is its last page.
    """
    if opened in names:
        return names.index(opened) // PAGE + 1
    return min(page, (len(names) - 1) // PAGE + 1) if step_name(names[0]) == opened else 1


def page_of(names: Sequence[str], page: int) -> Sequence[str]:
    """Return the names on a page."""
    return names[(page - 1) * PAGE : page * PAGE]


def listed_tasks(steps: Iterable[StepDocument]) -> list[StepDocument]:
    """Return the plain steps, and the tasks that the fan-outs list."""
    return [task for step in steps for task in step.get("tasks", [step])]


def visible_tasks(step: StepDocument, opened: str = "") -> list[StepDocument]:
    """Return the tasks to show below a step: its page if it is the `opened` one, and otherwise its first failures."""
    tasks: list[StepDocument] = step.get("tasks", [])
    return tasks if step["name"] == opened else [task for task in tasks[:PREVIEW] if state_of(task) == "failed"]


def counts_text(step: StepDocument) -> str:
    """Return the counts of a fan-out, like "1 failed, 4 skipped"; '' for a plain step."""
    return ", ".join(f"{count:,} {state}" for state, count in step.get("counts", {}).items())


def failed_steps(tasks: Iterable[StepDocument]) -> list[str]:
    """Name each step that has failed the run, a fan-out like "install (web1, web2)"."""
    names = []
    for step in steps_of(tasks):
        if step.get("failureAllowed"):
            continue
        if failed := [task.get("title") or task["name"] for task in visible_tasks(step)]:
            more = step["counts"]["failed"] - len(failed)
            names.append(f"{step['name']} ({', '.join([*failed, f'+{more:,}'] if more else failed)})")
        elif state_of(step) == "failed":
            names.append(step["name"])
    return names


def first_failure(steps: Sequence[StepDocument]) -> StepDocument | None:
    """Return the listed task that failed first, or else a step that failed although none of its items did."""
    for entries in (listed_tasks(steps), steps):
        failed: list[StepDocument] = [
            entry for entry in entries if state_of(entry) == "failed" and not entry.get("failureAllowed")
        ]
        if failed:
            return min(failed, key=lambda entry: entry["finishedAt"] or "")
    return None


def failure_path(
    steps: Sequence[StepDocument], read_child: Callable[[str], WorkflowDocument | None]
) -> list[StepDocument]:
    """Return the first failure, then the first failure in its child run, and so on. The last one is the cause.

    `read_child` returns a workflow with its steps, or None if it can't be read.
    """
    failed = first_failure(steps)
    if failed is None:
        return []
    child = read_child(failed["child"]) if failed.get("child") else None
    return [failed, *failure_path(child["steps"] if child else (), read_child)]


def _step(name: str, group: Sequence[StepDocument]) -> StepDocument:
    # A plain step is a task of that name. So is a step with forEach, which has its items beside it.
    own = next((task for task in group if task["name"] == name), None)
    members = [task for task in group if task is not own]
    step = _fan_out(own, members) if members else group[0]
    needs = dict.fromkeys(map(step_name, step["needs"]))
    awaited = step_name(step["waitsFor"] or name)
    waits_for = None if awaited == name else awaited
    return step | {"name": name, "needs": [need for need in needs if need != name], "waitsFor": waits_for}


def _fan_out(own: StepDocument | None, members: Sequence[StepDocument]) -> StepDocument:
    tasks = sorted(members, key=lambda task: (STATES.index(state_of(task)), not task.get("warnings")))
    counts = Counter(map(state_of, tasks))
    group = [*members, own] if own else members
    left = [task for task in group if not Status(task["status"]).final]
    asking = next((task for task in left if task.get("approval") == "waiting"), None)
    # The task that represents the step: one to approve, the last to wait for, or the one with the worst end.
    first = asking or (left[-1] if left else own or tasks[0])
    status, failed = first["status"], [task for task in group if state_of(task) == "failed"]
    if left:
        status = Status.PENDING if set(counts) == {"waiting"} else Status.RUNNING
    copied = ("taskId", "when", "skipped", "waitsFor", "approval", "behind", "displayName")
    rate = next(filter(None, (task.get("waitsForRate") for task in left)), "")
    return {
        **cast(StepDocument, {name: first.get(name) for name in copied if name in first}),
        **({"failureAllowed": True} if failed and all(task.get("failureAllowed") for task in failed) else {}),
        **({"waitsForRate": rate} if rate else {}),
        **_worst_earlier_attempt(group),
        "status": status,
        "needs": (own or first)["needs"],
        "attempt": 0,
        "agent": None,
        "startedAt": min((task["startedAt"] for task in group if task["startedAt"]), default=None),
        "finishedAt": None if left else max(task["finishedAt"] or "" for task in group) or None,
        "error": first["error"] if first is own or first["skipped"] else None,
        "warnings": next((task["warnings"] for task in group if task.get("warnings")), []),
        "counts": dict(counts),
        "tasks": tasks,
    }


def _worst_earlier_attempt(tasks: Sequence[StepDocument]) -> StepDocument:
    """Return the fields `earlierStart` and `earlierStatus` for a fan-out."""
    earlier = [task for task in tasks if task.get("earlierStart")]
    worst = max(earlier, key=lambda task: task.get("earlierStatus") != Status.SUCCESS, default=StepDocument())
    return cast(StepDocument, {name: worst.get(name) for name in ("earlierStart", "earlierStatus") if name in worst})


def _ran_since(task: StepDocument, since: str) -> bool:
    return state_of(task) == "running" or bool(task["startedAt"] and (task["finishedAt"] or "") >= since)
