"""The client library of dts: tasks from Python, by the REST API.

    from dts_client import Client

    with Client("http://127.0.0.1:8080", token="…") as dts:
        task = dts.submit("make test", timeout=600, retries=2)
        for text in dts.follow(task.task_id):
            print(text, end="")
        print(dts.wait(task.task_id).status)

It needs only the standard library. dts_client.errors has a picture of its errors.
"""

from __future__ import annotations

import sys
from importlib import import_module

# Agents set this attribute. The files of a task never change.
if not hasattr(sys, "_dts_agent"):
    import_module("dts_client.import_times")

# The small parent process of an agent loads this: `typing` would be a tenth of its memory.
TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

    from dts_client.checkpoints import TaskProgress, last_progress, progress
    from dts_client.client import Client
    from dts_client.device_login import log_in
    from dts_client.errors import (
        DtsError,
        MistakeWarning,
        Rejected,
        TaskFailed,
        TaskStopped,
        Unanswered,
        Unavailable,
        Untrusted,
    )
    from dts_client.function_task import FunctionTask
    from dts_client.functions import Function, submittable
    from dts_client.http import Refused
    from dts_client.jobs import Run
    from dts_client.options import Options
    from dts_client.query import Query
    from dts_client.retry_after import RetryAfter
    from dts_client.search import Match
    from dts_client.status import Answer, RunWarning, Status, Submitted
    from dts_client.steps import Step, param
    from dts_client.task import Result, Task

__all__ = [
    "Answer",
    "Client",
    "DtsError",
    "Function",
    "FunctionTask",
    "Match",
    "MistakeWarning",
    "Options",
    "Query",
    "Refused",
    "Rejected",
    "Result",
    "RetryAfter",
    "Run",
    "RunWarning",
    "Status",
    "Step",
    "Submitted",
    "Task",
    "TaskFailed",
    "TaskProgress",
    "TaskStopped",
    "Unanswered",
    "Unavailable",
    "Untrusted",
    "last_progress",
    "log_in",
    "param",
    "progress",
    "submittable",
]

_MODULES = {
    "Answer": "status",
    "Client": "client",
    "DtsError": "errors",
    "MistakeWarning": "errors",
    "Function": "functions",
    "FunctionTask": "function_task",
    "Match": "search",
    "Options": "options",
    "Query": "query",
    "Refused": "http",
    "Rejected": "errors",
    "Result": "task",
    "RetryAfter": "retry_after",
    "Run": "jobs",
    "RunWarning": "status",
    "Status": "status",
    "Step": "steps",
    "Submitted": "status",
    "Task": "task",
    "TaskFailed": "errors",
    "TaskProgress": "checkpoints",
    "TaskStopped": "errors",
    "Unanswered": "errors",
    "Unavailable": "errors",
    "Untrusted": "errors",
    "last_progress": "checkpoints",
    "log_in": "device_login",
    "param": "steps",
    "progress": "checkpoints",
    "submittable": "functions",
}


def __getattr__(name: str) -> Any:
    """Load a name on first use. All processes of dts import the errors, and most need no HTTP library."""
    if name not in _MODULES:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    return getattr(import_module(f"{__name__}.{_MODULES[name]}"), name)
