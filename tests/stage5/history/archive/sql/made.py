"""Records for tests of the archive's database."""

from typing import Any

from stage5_ops.history.archive.sql.records import ArchivedTask, ArchivedWorkflow

DAY = 86_400_000
NOW = 20_000 * DAY


def task(task_id: str, created: int = NOW, ended: int | None = None, revision: int = 1, **fields: Any) -> ArchivedTask:
    """Return a successful task with these fields in its hash, and these `outputs`."""
    outputs = fields.pop("outputs", ())
    usual = {"taskId": task_id, "status": "SUCCESS", "type": "SHELL", "name": "task"}
    return ArchivedTask(
        task_id, created, ended or created + 5, revision, usual | fields, ('{"verb":"submit"}',), outputs
    )


def workflow(workflow_id: str, names: str, created: int = NOW, **fields: str) -> ArchivedWorkflow:
    return ArchivedWorkflow(workflow_id, created, {"workflowId": workflow_id, "tasks": names, **fields})
