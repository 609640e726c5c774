"""Tells who has started a run that it waits for an approval, and which command the approver needs. Internal."""

from collections.abc import Mapping
from contextlib import suppress
from typing import Any

from dts_client.errors import DtsError
from dts_tools.cli.api_task import json_of
from dts_tools.cli.connection import TaskConnection
from dts_tools.cli.views.times import ago
from dts_tools.output.console import print_note


class ApprovalNotes:
    """Prints one note on stderr for each request. Never raises DtsError, because the run goes on."""

    def __init__(self, place: TaskConnection) -> None:
        self._place = place
        self._noted: set[str] = set()

    def of_workflow(self, workflow: Mapping[str, Any]) -> None:
        """Print the requests of a workflow's steps that are new."""
        waiting = {step["name"]: step for step in workflow["steps"] if step.get("approval") == "waiting"}
        # One that was decided may ask again after a retry.
        self._noted &= {*waiting, *([""] if waiting else ())}
        for name, task in waiting.items():
            if name not in self._noted:
                self._noted.add(name)
                self.of_task(task["taskId"], name)

    def of_task(self, task_id: str, name: str = "The run") -> None:
        """Print the request of a task, if it waits."""
        with suppress(DtsError):
            task = self._place.tasks.get(task_id)
            approval = ((json_of(task).get("job") or {}).get("approval") if task else None) or {}
            if task is None or approval.get("state") != "waiting":
                return
            if approval["scope"] == "workflow":
                if "" in self._noted:
                    return
                self._noted.add("")
                name = "The run"
            expires = ago(approval["until"], self._place.clock.time())
            print_note(f"{name} waits for approval (expires {expires}). Another {approval['role']} can run:")
            print_note(f"  dts approve {task_id}")
