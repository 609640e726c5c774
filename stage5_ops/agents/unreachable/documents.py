"""The JSON objects that the operations on lost agents return, and the REST API sends."""

from collections.abc import Mapping
from typing import Any, NotRequired, TypedDict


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
    boot: NotRequired[str]
    """In the preview for a connected agent: its boot. The listed tasks are those of earlier boots."""
    guestTasks: NotRequired[int]
    """How many tasks of other projects wait for it too."""


def is_refused(lost: Mapping[str, Any]) -> bool:
    """Return whether the agent of a LostAgent is connected, and no task of an earlier boot is released."""
    return bool(lost["connected"]) and not task_count(lost)


def task_count(lost: Mapping[str, Any]) -> int:
    """Return how many tasks wait for the agent of a LostAgent, with those of its guests."""
    return len(lost["tasks"]) + int(lost.get("guestTasks", 0))
