"""Inbox and Report: where an agent gets its tasks, and where it sends their results.

Their implementations are in the folders agent/ of stages 1 to 3.
"""

from collections.abc import Sequence
from typing import Protocol

from common.domain.attempt import Attempt, FinishedAttempt, LogChunk
from common.domain.task import Task


class Inbox(Protocol):
    """An agent's source of tasks. Each returned task was granted to this boot of the agent, and is RUNNING."""

    def take(self, limit: int, timeout: float) -> Sequence[Task]:
        """Take up to `limit` tasks to run now. Waits up to about `timeout` seconds for the first one.

        Raises Unavailable. Tasks that were granted without a reply are returned by the next call.
        """
        ...


class Report(Protocol):
    """Sends an agent's reports about its attempts. Repeated reports do no harm. Thread-safe."""

    def started(self, attempts: Sequence[tuple[Task | Attempt, float]]) -> None:
        """Report running attempts, each with the seconds since its start; does nothing if the start gate stored it."""
        ...

    def logs(self, chunks: Sequence[LogChunk]) -> None:
        """Publish output of running tasks. Raises Unavailable."""
        ...

    def finished(self, results: Sequence[FinishedAttempt]) -> None:
        """Publish results of attempts; returns when they are stored. Raises Unavailable."""
        ...

    def returned(self, attempts: Sequence[Task | Attempt]) -> None:
        """Release attempts that were not started, so that they can run elsewhere. Raises Unavailable."""
        ...
