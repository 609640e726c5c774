"""Queue: carries messages from one process to another.

Its implementations are in common/queues/: redis/list.py, kafka/queue.py and memory.py.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Protocol, TypeVar

T = TypeVar("T")


@dataclass(frozen=True, slots=True)
class Message[T]:
    """A message from a queue: its decoded body, and an id that stays the same if it is delivered again."""

    id: str
    body: T


class Queue(Protocol[T]):
    """A message queue with many producers and one consumer per handle.

    Delivery is at least once: messages that were taken but not acknowledged are delivered again to the consumer's next
    handle, before new ones. `put` may be called from many threads; `take`, `ack` and `reject` from one at a time. A
    handle can still be used after it raised Unavailable.
    """

    def put(self, bodies: Iterable[T]) -> None:
        """Append messages; returns when they are stored. Raises Unanswered if they may have been stored."""
        ...

    def take(self, limit: int, timeout: float) -> Sequence[Message[T]]:
        """Take up to `limit` messages, oldest first. Waits up to about `timeout` seconds for the first one only.

        Messages that can't be decoded are not returned; they go to the dead-letter list, with the reason.
        """
        ...

    def ack(self) -> None:
        """Acknowledge all messages that this handle has taken so far. Calling it again is safe."""
        ...

    def reject(self, message: Message[T], reason: str) -> None:
        """Move a taken message to the dead-letter list, with a reason for the operator."""
        ...

    def close(self) -> None:
        """Close the handle's connections. Messages without an acknowledgement are delivered to the next handle."""
        ...
