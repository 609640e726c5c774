"""Tells who has started a run that it waits for an approval, and which command the approver needs."""

from contextlib import suppress

from common.features.workflows.answers import WorkflowDocument
from common.features.workflows.steps import listed_tasks, step_name
from dts_client.errors import DtsError
from dts_tools.cli.api_task import json_of
from dts_tools.cli.connection import TaskConnection
from dts_tools.cli.errors import NotFound
from dts_tools.cli.steps import read_steps
from dts_tools.cli.views.times import ago
from dts_tools.output.console import print_note

MOST_CHILD_RUNS, READ_EVERY = 5, 5.0
"""How many unended child runs of a workflow are searched for requests, and after how many seconds again."""


class ApprovalNotes:
    """Prints one note on stderr for each request. Never raises DtsError, because the run goes on."""

    def __init__(self, connection: TaskConnection) -> None:
        self._connection = connection
        self._noted: set[str] = set()
        self._children: dict[str, ApprovalNotes] = {}
        self._read_at = 0.0

    def of_workflow(self, workflow: WorkflowDocument) -> None:
        """Print the requests of a workflow's steps that are new."""
        waiting = {step["name"]: step for step in workflow["steps"] if step.get("approval") == "waiting"}
        # One that was decided may ask again after a retry.
        self._noted &= {*waiting, *([""] if waiting else ())}
        for name, task in waiting.items():
            if name not in self._noted:
                self._noted.add(name)
                self.of_task(task["taskId"], name)
        if (now := self._connection.clock.monotonic()) >= self._read_at:
            self._read_at = now + READ_EVERY
            self.of_child_runs(workflow)

    def of_retry(self, workflow_id: str) -> None:
        """Print for which run a retry waits, and which steps need an approval. Most have not asked for it yet."""
        with suppress(DtsError):
            tasks = (self._connection.tasks.workflow(workflow_id) or {}).get("tasks", ())
            for run in {task["behind"] for task in tasks if task.get("behind")}:
                print_note(
                    f"It waits for {run}, and may then replace that release. To stop it: dts cancel {workflow_id}"
                )
            steps = dict.fromkeys(
                step_name(task["name"])
                for task in tasks
                if task.get("approval") == "waiting" or (task.get("approval") == "later" and task["when"] != "failure")
            )
            if steps:
                print_note(
                    f"An approval is needed for {', '.join(steps)}. Once it is requested, another person can run:"
                )
                print_note(f"  dts approve {workflow_id}")

    def of_child_runs(self, workflow: WorkflowDocument) -> None:
        """Print the new requests in its first unended child runs. The workflow has `steps` or `tasks`."""
        tasks = listed_tasks(workflow["steps"]) if "steps" in workflow else workflow["tasks"]
        running = [task["child"] for task in tasks if task.get("child") and not task["finishedAt"]]
        self._children = {
            run: self._children.get(run) or ApprovalNotes(self._connection) for run in running[:MOST_CHILD_RUNS]
        }
        for run, notes in self._children.items():
            # A runner may not see the child run.
            with suppress(DtsError, NotFound):
                notes.of_workflow(read_steps(self._connection, run))

    def of_task(self, task_id: str, name: str = "The run") -> None:
        """Print the request of a task, if it waits."""
        with suppress(DtsError):
            task = self._connection.tasks.get(task_id)
            approval = ((json_of(task).get("job") or {}).get("approval") if task else None) or {}
            if task is None or approval.get("state") != "waiting":
                return
            if approval["scope"] == "workflow":
                if "" in self._noted:
                    return
                self._noted.add("")
                name = "The run"
            expires = ago(approval["until"], self._connection.clock.time())
            print_note(f"{name} waits for approval (expires {expires}). Another {approval['role']} can run:")
            print_note(f"  dts approve {task_id}")
