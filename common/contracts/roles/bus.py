"""Bus: the set of queues that connects schedulers, agents and task-managers, from stage 3 on.

Its implementations are in common/queues/: redis/bus.py and kafka/bus.py.
The start gate is the store's check that an attempt may start, which an agent must pass before it runs the attempt.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Protocol

from common.contracts.queue import Queue, T

if TYPE_CHECKING:
    from common.domain.messages import ControlMessage, Heartbeat, LogUpdate, StatusUpdate


class Dispatches(Protocol):
    """Sends the leader's control messages to agents. Thread-safe.

    Lost or repeated messages do no harm: the start gate decides what runs.
    """

    def publish(self, orders: Sequence[ControlMessage]) -> None:
        """Send messages, and wait until they are stored. Raises Unavailable, or Unanswered if some may be stored."""
        ...


class ControlMessageSender(Dispatches, Protocol):
    """Sends control messages over a bus, on which an agent's queue may have to be looked up first."""

    def warm(self, agents: Sequence[str]) -> None:
        """Look up these agents' queues in advance, so that the first messages go out faster. Raises Unavailable."""
        ...


class HeartbeatSubscription(Protocol):
    """Reads the heartbeats of all agents and keeps the newest of each."""

    def look(self, timeout: float) -> Mapping[str, tuple[Heartbeat, float]]:
        """Return each agent's newest heartbeat and its age in seconds. Waits up to `timeout` seconds for newer ones."""
        ...

    def close(self) -> None: ...


class QueueSubscription(Queue[T], Protocol[T]):
    """A queue that delivers only messages sent after it was opened."""

    def open(self) -> None:
        """Start reading at the current end of the queue. Later calls do nothing. Raises Unavailable."""
        ...


@dataclass(frozen=True, slots=True)
class QueueStats:
    """A destination on the bus: how many messages wait in it, and how many were sent to it so far."""

    name: str
    waiting: int
    sent: int | None = None
    """None if the bus does not count sent messages."""


class Bus(Protocol):
    """Connects the roles with queues. Use each returned object in one thread, unless it says otherwise."""

    def orders(self) -> ControlMessageSender:
        """Return the sender of control messages, for the leading scheduler."""
        ...

    def inbox(self, agent: str) -> QueueSubscription[ControlMessage]:
        """Return an agent's queue of control messages. It delivers only those sent after it was opened."""
        ...

    def status(self, manager: str = "") -> Queue[StatusUpdate]:
        """Return the queue of status updates, which task-managers share. Agents only `put`, and need no name."""
        ...

    def logs(self, manager: str = "") -> Queue[LogUpdate]:
        """Return the queue of task output for task-managers. It is separate, so that output never delays `status`."""
        ...

    def beat(self, beat: Heartbeat) -> None:
        """Publish one heartbeat. Raises Unavailable; safe to use from many threads."""
        ...

    def beats(self) -> HeartbeatSubscription:
        """Return a reader of all agents' heartbeats."""
        ...

    def destinations(self) -> Sequence[str]:
        """Return the agents that have a queue on the bus. Raises Unavailable."""
        ...

    def forget(self, agents: Sequence[str]) -> None:
        """Delete the queues of agents that will not come back. Raises Unavailable."""
        ...

    def traffic(self) -> Sequence[QueueStats]:
        """Return the number of messages to task-managers, and of dead letters. Read-only. Raises Unavailable."""
        ...

    def close(self) -> None:
        """Close all connections."""
        ...
