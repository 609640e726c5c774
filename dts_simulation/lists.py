"""Workflows with `forEach`, and the values that their simulated commands return."""

import json
from random import Random

from common.domain.task import Task
from common.features.workflows.workflow import Workflow
from dts_simulation.rollouts import WIDTHS

BATCH = 3
"""How many items one script creates in a simulation, so that a crash can interrupt a short list."""
FAILS, ATTEMPT = "!", "#"
"""Marks in an item: its first attempt fails; a placeholder for the attempt number of the task that returns the list."""


def list_workflow(random: Random) -> Workflow:
    """Return a workflow whose first task fails once. Its retry makes the list again, which can then be another one."""
    version = random.choice(("", ATTEMPT))
    items = [name + version + random.choice(("", "", "", FAILS)) for name in "abcdefgh"[: random.randint(2, 8)]]
    source = {"content": "run 0.05 0", "returns": "json", "env": {"LIST": json.dumps(items)}}
    each = {
        "content": f"run {random.choice((0.0, 0.1, 0.5))} 0",
        "forEach": {"task": "list"},
        "returns": "json",
        "when": random.choice(("success", "always")),
        "atOnce": random.choice((None, 2, 3, *WIDTHS)),
        "stopAfter": random.choice((None, 1, 2, 3)),
    }
    tasks = {
        "prepare": {"content": "run 0.05 1 1"},
        "list": {**source, "needs": ["prepare"], "when": "always"},
        "each": each,
        "sum": {"content": "run 0.05 0", "params": {"all": {"task": "each"}}},
    }
    if "stopAfter" not in each and not isinstance(each.get("atOnce"), list) and len(items) % 2:
        each["allowFailure"] = True
        tasks["sum"] = {"content": "run 0.05 0", "params": {"all": {"task": "each", "default": "none"}}}
    return Workflow.of({"tasks": tasks})


def item_fails(task: Task) -> bool:
    """Return whether this is the failing attempt of an item."""
    return task.attempt == 1 and FAILS in task.spec.env.get("PARAM_ITEM", "")


def returned_by(task: Task) -> str:
    """Return the list or the item of a task as JSON; '' for other tasks."""
    if item := task.spec.env.get("PARAM_ITEM"):
        return json.dumps(item)
    return task.spec.env.get("LIST", "").replace(ATTEMPT, str(task.attempt))
