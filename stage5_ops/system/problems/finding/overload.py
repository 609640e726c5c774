"""A server that gets more work than it can do."""

from common.store.tasks import TaskStore
from common.text.phrases import phrase
from common.text.timestamps import from_seconds
from stage5_ops.agents.presence.store import Presence
from stage5_ops.base.problems import Problem, ProblemKind

SUMMARY = phrase("found.overloaded", "The server is overloaded, so tasks start late and their output arrives late.")
ADVICE = phrase(
    "found.overloaded-do",
    "No task is lost, and it recovers when the load ends. If it lasts, give it more cores or a faster disk, "
    "add servers, or give each task more work.",
)


def find_overload(store: TaskStore, now: float) -> list[Problem]:
    """Task-apis report an overload while their requests wait too long."""
    since = Presence(store.redis, store.keys).overloaded_since(now)
    if since is None:
        return []
    return [Problem(ProblemKind.OVERLOADED, "", SUMMARY, ADVICE, since=from_seconds(since), page="/system")]
