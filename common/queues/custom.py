"""Loads the bus of DTS_BUS, or builds one from a queue of bytes. docs/own-parts.md explains it."""

import logging
import math
import threading
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import closing, contextmanager, suppress
from functools import partial
from typing import Any

from redis import Redis

from common.contracts import Bus, ControlMessageSender, Message, Queue, QueueStats, QueueSubscription
from common.domain.errors import BadMessage, Unanswered
from common.domain.ids import IdGenerator
from common.domain.messages import ControlMessage
from common.process.extensions import describe_error, implementing, load_part
from common.queues.redis.bus import RedisBus
from common.settings import Settings
from common.store.keys import Keys

log = logging.getLogger("dts.bus")

QueueClass = Callable[[Settings, str], Queue[bytes]]
"""Creates a handle of the queue with this name."""


def load_bus(settings: Settings, client: Callable[..., Redis], ids: IdGenerator) -> Bus:
    """Return the bus that DTS_BUS names. Raises BadSetting."""

    def create(named: Any) -> Bus:
        if hasattr(named, "put") or hasattr(named, "take"):
            return QueueBus(implementing(Queue, named), settings, client, ids)
        bus: Bus = implementing(Bus, named(settings))
        return bus

    return load_part("DTS_BUS", settings.bus, create)


class QueueBus(RedisBus):
    """Sends control messages, status updates and output through custom queues.

    Redis still chooses the task-manager that reads, and keeps the heartbeats, which have many readers.
    """

    def __init__(self, queue: QueueClass, settings: Settings, client: Callable[..., Redis], ids: IdGenerator) -> None:
        super().__init__(client, Keys(settings.namespace), ids, settings.session)
        self._connect = partial(queue, settings)
        self._inboxes: dict[str, QueueSubscription[ControlMessage]] = {}

    def orders(self) -> ControlMessageSender:
        return self

    def publish(self, orders: Sequence[ControlMessage]) -> None:
        for order in orders:
            self.warm([order.agent])
            self._inboxes[order.agent].put(order.parts())

    def warm(self, agents: Sequence[str]) -> None:
        self._inboxes |= {agent: self.inbox(agent) for agent in agents if agent not in self._inboxes}

    def forget(self, agents: Sequence[str]) -> None:
        self.warm(agents)
        for agent in agents:
            with closing(self._inboxes.pop(agent)) as inbox:
                while inbox.take(1000, 0):
                    inbox.ack()
        super().forget(agents)

    def traffic(self) -> Sequence[QueueStats]:
        """Return nothing, because a Queue can't count its messages."""
        return []

    def _create_queue[T](
        self, name: str, consumer: str, encode: Callable[[T], str | bytes], decode: Callable[[bytes], T]
    ) -> QueueSubscription[T]:
        queue = EncodedQueue(partial(self._connect, name), encode, decode, stale_after=self._session_timeout / 2)
        return self._clients.enter_context(closing(queue))


class EncodedQueue[T]:
    """A queue of objects on a custom queue of bytes, whose methods it calls one at a time.

    Any error becomes Unanswered, and the next call gets a new handle. So does a `take` after a pause of `stale_after`
    seconds: another reader may have died meanwhile, and only a new handle gets the messages that it had taken.
    """

    def __init__(
        self,
        connect: Callable[[], Queue[bytes]],
        encode: Callable[[T], str | bytes],
        decode: Callable[[bytes], T],
        stale_after: float = math.inf,
    ) -> None:
        self._connect = connect
        self._encode = encode
        self._decode = decode
        self._stale_after = stale_after
        self._stale_at = math.inf
        self._lock = threading.RLock()
        self._handle: Queue[bytes] | None = None
        self._taken: dict[str, Message[bytes]] = {}

    def open(self) -> None:
        """Do nothing: an agent drops the messages for its earlier boots."""

    def put(self, bodies: Iterable[T]) -> None:
        if encoded := [raw.encode() if isinstance(raw, str) else raw for raw in map(self._encode, bodies)]:
            with self._locked_handle("put") as handle:
                handle.put(encoded)

    def take(self, limit: int, timeout: float) -> Sequence[Message[T]]:
        if time.monotonic() > self._stale_at:
            self.close()
        with self._locked_handle("take") as handle:
            taken = _check_messages(handle.take(limit, timeout))
            self._taken |= {message.id: message for message in taken}
        self._stale_at = time.monotonic() + self._stale_after
        return [message for message in map(self._decode_or_reject, taken) if message]

    def ack(self) -> None:
        if self._taken:
            with self._locked_handle("ack") as handle:
                handle.ack()
            self._taken.clear()

    def reject(self, message: Message[Any], reason: str) -> None:
        if taken := self._taken.pop(message.id, None):
            log.warning("message %s is rejected: %s", message.id, reason)
            with self._locked_handle("reject") as handle:
                handle.reject(taken, reason)

    def close(self) -> None:
        with self._lock, suppress(Exception):
            handle = self._handle
            self._handle = None
            self._taken = {}
            if handle is not None:
                handle.close()

    def _decode_or_reject(self, message: Message[bytes]) -> Message[T] | None:
        try:
            return Message(message.id, self._decode(message.body))
        except Exception as error:  # noqa: BLE001  or the message would block the queue for ever
            self.reject(message, str(error) if isinstance(error, BadMessage) else repr(error))
            return None

    @contextmanager
    def _locked_handle(self, method: str) -> Iterator[Queue[bytes]]:
        with self._lock:
            try:
                if self._handle is None:
                    self._handle = self._connect()
                yield self._handle
            except Exception as error:
                self.close()
                raise Unanswered(f"the queue of DTS_BUS failed in `{method}`: {describe_error(error)}") from error


def _check_messages(taken: object) -> Sequence[Message[bytes]]:
    if isinstance(taken, Sequence) and all(isinstance(item, Message) and type(item.body) is bytes for item in taken):
        return taken
    raise TypeError(f"it returned {taken!r:.100} instead of a list of Message(id, bytes)")
