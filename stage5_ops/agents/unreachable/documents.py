"""The JSON objects that the operations on lost agents return, and the REST API sends. Internal."""

from collections.abc import Mapping
from typing import Any, NotRequired

from typing_extensions import TypedDict


class WaitingTask(TypedDict):
    """A running task with `onAgentLost: wait`."""

    taskId: str
    name: str
    startedAt: str
    unreachableSince: str | None
    waitUntil: str
    cancelRequested: bool


class LostAgent(TypedDict):
    """An agent and the tasks that wait for it. `declared` says whether this request has released any."""

    agent: str
    connected: bool
    declared: bool
    tasks: list[WaitingTask]
    guestTasks: NotRequired[int]
    """How many tasks of other projects wait for it too."""


def task_count(lost: Mapping[str, Any]) -> int:
    """Return how many tasks wait for the agent of a LostAgent, with those of its guests."""
    return len(lost["tasks"]) + int(lost.get("guestTasks", 0))
