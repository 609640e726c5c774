"""Jobs with waves and a rollback."""

from random import Random
from typing import Any

from common.domain.task import Task
from stage5_ops.automation.jobs.model import Job

WIDTHS = (1, "50%", [1, "100%"], [1, 1, 2], [2, "25%"])
"""The values of `atOnce` that a seed chooses from."""
CHILD = "smoke"


def rollout_job(random: Random) -> Job:
    """Return a rollout in which some attempts of the machines fail, or the first check after them.

    Half of them begin with an approval, and have a child run of `CHILD`. Some others miss their deadline,
    or have a set-up that a clean-up undoes.
    """
    failing = [f"{number}/{attempt}" for number in range(3) for attempt in (1, 2) if random.random() < 0.25]
    deploy = {
        "content": f"run {random.choice((0.0, 0.1))} 0",
        "env": {"FAILING": " ".join(failing)},
        "onEach": True,
        "atOnce": random.choice(WIDTHS),
        "stopAfter": random.choice((None, 1, 2)),
    }
    check = {"content": f"run 0.05 {random.randint(0, 1)} 1", "needs": ["deploy"]}
    undo = {"content": "run 0.05 0", "onEach": {"reached": "deploy"}, "undoes": ["deploy"], "when": "failure"}
    steps: dict[str, Any] = {"deploy": deploy, "check": check, "undo": undo | {"atOnce": random.choice((None, 1))}}
    # A task of a job waits for its lost agent until its timeout.
    tasks = {name: step | {"timeout": 8} for name, step in steps.items()}
    if random.random() < 0.5:
        tasks["deploy"]["needs"] = ["gate"]
        tasks["gate"] = {"content": "run 0 0", "timeout": 8, "approval": True}
        tasks["child"] = {"job": CHILD, "needs": ["gate"]}
    elif len(failing) == 1:
        tasks["deploy"]["startWithin"] = 0.001
        tasks["undo"] |= {"onEach": True}
    elif len(failing) == 2:
        tasks["deploy"]["needs"] = ["up"]
        tasks["up"] = {"content": "run 0 0", "timeout": 8}
        tasks["down"] = tasks["up"] | {"when": "always", "undoes": ["up"]}
    return Job.of({"workflow": {"tasks": tasks}, "oneAtATime": random.random() < 0.5})


def child_job(random: Random) -> Job:
    """Return a new revision of `CHILD`."""
    return Job.of({"workflow": {"tasks": {"probe": {"content": f"run {random.random() / 10:.4f} 0", "timeout": 8}}}})


def machine_fails(task: Task) -> bool:
    """Return whether this is a failing attempt of a rollout."""
    return f"{task.task_id.rpartition('.')[2]}/{task.attempt}" in task.spec.env.get("FAILING", "").split()
