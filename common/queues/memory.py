"""A queue inside one process, for tests and for systems that run step by step in one thread."""

from collections import deque
from collections.abc import Callable, Iterable, Sequence
from threading import Condition

from common.contracts import Message
from common.domain.errors import BadMessage
from common.domain.ids import IdGenerator


class MemoryBroker:
    """The data of a server: a queue of messages, the messages taken by each consumer, and the dead letters.

    All data is guarded by `changed`, which is notified after each `put`.
    """

    def __init__(self) -> None:
        self.changed = Condition()
        self.waiting: deque[bytes] = deque()
        self.in_flight: dict[str, dict[str, bytes]] = {}
        """Per consumer, message id -> body, in the order in which they were taken."""
        self.dead: list[tuple[bytes, str]] = []
        """Bodies with the reasons, oldest first."""


class MemoryQueue[T]:
    """The Queue on a MemoryBroker, for one consumer. `decode` raises BadMessage for invalid messages."""

    def __init__(
        self,
        broker: MemoryBroker,
        consumer: str,
        *,
        ids: IdGenerator,
        encode: Callable[[T], bytes],
        decode: Callable[[bytes], T],
    ) -> None:
        self._broker = broker
        self._ids = ids
        self._encode = encode
        self._decode = decode
        self._in_flight = broker.in_flight.setdefault(consumer, {})
        self._taken: set[str] = set()
        """Ids of the messages taken by this handle. Other in-flight ones are from the consumer's earlier handles."""

    def put(self, bodies: Iterable[T]) -> None:
        encoded = [self._encode(body) for body in bodies]
        with self._broker.changed:
            self._broker.waiting.extend(encoded)
            self._broker.changed.notify_all()

    def take(self, limit: int, timeout: float) -> Sequence[Message[T]]:
        with self._broker.changed:
            self._broker.changed.wait_for(lambda: self._ids_to_redeliver() or self._broker.waiting, timeout)
            taken = self._ids_to_redeliver()[:limit] or self._move_to_in_flight(limit)
            self._taken |= set(taken)
            return [message for message_id in taken if (message := self._decode_or_reject(message_id))]

    def ack(self) -> None:
        with self._broker.changed:
            for message_id in self._taken:
                self._in_flight.pop(message_id, None)
            self._taken.clear()

    def reject(self, message: Message[T], reason: str) -> None:
        with self._broker.changed:
            self._move_to_dead_letters(message.id, reason)

    def close(self) -> None:
        pass

    def _ids_to_redeliver(self) -> list[str]:
        return [message_id for message_id in self._in_flight if message_id not in self._taken]

    def _move_to_in_flight(self, limit: int) -> list[str]:
        waiting = self._broker.waiting
        bodies = [waiting.popleft() for _ in range(min(limit, len(waiting)))]
        new = dict(zip(self._ids.batch(len(bodies)), bodies, strict=True))
        self._in_flight |= new
        return list(new)

    def _decode_or_reject(self, message_id: str) -> Message[T] | None:
        try:
            return Message(message_id, self._decode(self._in_flight[message_id]))
        except Exception as error:  # noqa: BLE001
            # Catch unexpected errors of `decode` too: the message would be delivered again and block the queue for
            # ever.
            self._move_to_dead_letters(message_id, str(error) if isinstance(error, BadMessage) else repr(error))
            return None

    def _move_to_dead_letters(self, message_id: str, reason: str) -> None:
        if message_id in self._in_flight:
            self._broker.dead.append((self._in_flight.pop(message_id), reason))
