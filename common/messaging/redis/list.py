"""A queue on a Redis list. Anybody can add messages with LPUSH, for example with redis-cli.

A script moves taken messages to the consumer's held messages, and gives each an id that stays
the same if it is delivered again. So a consumer that crashes at any point gets them again, and acknowledging
them twice does no harm.
"""

import json
import logging
import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from typing import TYPE_CHECKING, Generic, TypeVar

from redis import Redis

from common.contracts import Message
from common.domain.errors import BadMessage, CorruptTask
from common.domain.ids import IdGenerator
from common.store.keys import Keys
from common.store.scripts import Scripts
from common.transports.redis.blocking import BlockingCommands
from common.transports.redis.client import LONGEST_BLOCK, redis_errors

if TYPE_CHECKING:
    from common.domain.messages import Order

T = TypeVar("T")
log = logging.getLogger("dts.queue")

MAX_DEAD_LETTERS = 10_000
MIN_BATCH_SIZE = 8
"""The least number of messages to request."""
CHECK_AFTER_EMPTY_ACKS = 8
"""If there is nothing to acknowledge so many times in a row, check whether the server has taken messages."""
MAX_WAIT_WITHOUT_TAKEOVER = 0.5
"""A wait of so many seconds ends before another reader can take over."""
_SURROGATE = re.compile("[\ud800-\udfff]")


class RedisListQueue(Generic[T]):
    """A consumer's handle on the list `name`. `redis` must be a client that never repeats commands.

    `decode` raises BadMessage for invalid messages. `rejected` is the number of dead letters from this handle.
    """

    def __init__(
        self,
        redis: Redis,
        keys: Keys,
        name: str,
        consumer: str,
        *,
        ids: IdGenerator,
        encode: Callable[[T], str | bytes],
        decode: Callable[[bytes], T],
    ) -> None:
        self._redis, self._blocking = redis, BlockingCommands(redis)
        self.interrupt = self._blocking.interrupt
        """Ends the wait of `take`; None if this client can't."""
        self._scripts = Scripts(redis, keys)
        self._name, self._consumer, self._ids = name, consumer, ids
        self._moving, self._in_flight_key = keys.moving(name, consumer), keys.in_flight_messages(name, consumer)
        self._dead = keys.dead_letters(name)
        self._encode, self._decode = encode, decode
        self._unsettled: dict[str, str] = {}
        """Messages that were taken and not acknowledged: id -> original body."""
        self._again: list[tuple[str, str]] = []
        """Held messages to deliver again."""
        # A new handle does not know which messages the previous one held, nor does this one after a lost answer.
        self._in_doubt = True
        self._quiet = False
        """Whether the last wait ended without a message. Then `take` waits first, and reads afterwards."""
        self._expected = MIN_BATCH_SIZE
        """How many messages to request first: about as many as the last time."""
        self._settled = 0
        """How many times in a row there was nothing to acknowledge."""
        self.rejected = 0

    def open(self) -> None:
        """Do nothing: an agent ignores messages in its list that were sent before."""

    def put(self, bodies: Iterable[T]) -> None:
        encoded = [self._encode(body) for body in bodies]
        if encoded:
            with redis_errors():
                self._redis.lpush(self._name, *encoded)

    def take(self, limit: int, timeout: float) -> Sequence[Message[T]]:
        try:
            with self._naming_wrong_type_keys():
                if self._in_doubt:
                    self._recover_in_flight()
                should_read_first = not self._quiet or timeout <= 0 or self._again
                taken = self._next(limit) if should_read_first else []
                if not taken and self._wait(timeout):
                    taken = self._next(limit)
                self._quiet = not taken
                return self._decoded(taken)
        except Exception:
            self._in_doubt, self._quiet = True, False
            raise

    def ack(self) -> None:
        self._settled = 0 if self._unsettled else (self._settled + 1) % CHECK_AFTER_EMPTY_ACKS
        if self._settled:
            return
        with self._naming_wrong_type_keys(), redis_errors(), self._redis.pipeline(transaction=False) as pipe:
            if self._unsettled:
                pipe.hdel(self._in_flight_key, *self._unsettled)
            pipe.hlen(self._in_flight_key)
            in_flight = pipe.execute()[-1]
        self._unsettled = {}
        # The server has more messages than this handle knows: a `take` was carried out after its time limit.
        self._in_doubt = self._in_doubt or in_flight != len(self._again)

    def reject(self, message: Message[T], reason: str) -> None:
        known = dict(self._again) | self._unsettled
        with self._naming_wrong_type_keys():
            self._dead_letter([(message.id, known.get(message.id, ""), reason)])
        self._again = [(message_id, body) for message_id, body in self._again if message_id != message.id]

    def close(self) -> None:
        self._redis.close()

    def _recover_in_flight(self) -> None:
        with redis_errors():
            in_flight = self._redis.hgetall(self._in_flight_key)
        # All of them are delivered again, so there is nothing to acknowledge.
        self._again = sorted((str(message_id), str(body)) for message_id, body in in_flight.items())
        self._unsettled, self._in_doubt = {}, False

    def _next(self, limit: int) -> list[tuple[str, str]]:
        if self._again:
            again, self._again = self._again[:limit], self._again[limit:]
            return again
        taken: list[tuple[str, str]] = []
        # Each message needs an id. Creating one for every possible message would take longer than the rest.
        wanted = self._expected
        while len(taken) < limit:
            ids = self._ids.batch(min(wanted, limit - len(taken)))
            flat = self._scripts.call("take", self._consumer, [self._name, self._moving, self._in_flight_key], ids)
            taken += zip(flat[::2], flat[1::2], strict=True)
            if len(flat) < 2 * len(ids):
                break
            wanted *= 4
        self._expected = max(MIN_BATCH_SIZE, len(taken))
        return taken

    def _wait(self, timeout: float) -> bool:
        if timeout <= 0:
            return False
        with redis_errors():
            moved = self._blocking.move(self._name, self._moving, min(timeout, LONGEST_BLOCK))
            if moved is None and timeout > MAX_WAIT_WITHOUT_TAKEOVER:
                # The last wait of a frozen or disconnected reader may have moved a message after this one took over.
                return bool(self._redis.exists(self._moving))
        return moved is not None

    def _decoded(self, taken: list[tuple[str, str]]) -> list[Message[T]]:
        messages: list[Message[T]] = []
        unreadable: list[tuple[str, str, str]] = []
        for message_id, body in taken:
            try:
                messages.append(Message(message_id, self._decode(body.encode(errors="surrogateescape"))))
            except Exception as error:  # noqa: BLE001
                # Catch unexpected errors of `decode` too: the message would be delivered again and block the queue for
                # ever.
                unreadable.append((message_id, body, str(error) if isinstance(error, BadMessage) else repr(error)))
        if unreadable:
            self._dead_letter(unreadable)
        # Stored last, so that the next `ack` does not include messages that the caller never received.
        self._unsettled |= dict(taken)
        return messages

    def _dead_letter(self, letters: list[tuple[str, str, str]]) -> None:
        """Move messages to the dead-letter list. Each is an id, the original body and the reason."""
        args = [part for message_id, body, reason in letters for part in (message_id, _members(reason, body))]
        self._scripts.call("dead_letter", self._consumer, [self._in_flight_key, self._dead], [MAX_DEAD_LETTERS, *args])
        self.rejected += len(letters)
        for message_id, _, reason in letters:
            what = (message_id, self._name, self._dead, reason)
            log.warning("message %s of %s can't be read, and was moved to %s: %s", *what)

    @contextmanager
    def _naming_wrong_type_keys(self) -> Iterator[None]:
        try:
            yield
        except CorruptTask as error:
            kinds = {self._name: "list", self._moving: "list", self._in_flight_key: "hash", self._dead: "list"}
            with redis_errors():
                wrong_type = [key for key, kind in kinds.items() if self._redis.type(key) not in (kind, "none")]
            names = ", ".join(wrong_type) or self._name
            raise CorruptTask(
                f"{names}: another program changed the type of this key, so nothing can be read from {self._name}; "
                "move it out of the way with `dts redis RENAME`"
            ) from error


def _members(reason: str, body: str) -> str:
    """Return the fields of a JSON object. Bytes that are not UTF-8 become escaped surrogates, so it is always valid."""
    letter = {"reason": reason, "body": body}
    readable = json.dumps(letter, ensure_ascii=False)
    return (json.dumps(letter) if _SURROGATE.search(readable) else readable)[1:-1]


class RedisDispatches:
    """Appends orders to `queue:agent:<agentId>`, all in one round trip. Thread-safe.

    The client may repeat commands, because repeated orders do no harm.
    """

    def __init__(self, redis: Redis, keys: Keys) -> None:
        self._redis, self._keys = redis, keys

    def publish(self, orders: "Sequence[Order]") -> None:
        with redis_errors(), self._redis.pipeline(transaction=False) as pipe:
            for order in orders:
                pipe.lpush(self._keys.agent_queue(order.agent), order.encode())
            pipe.execute()
