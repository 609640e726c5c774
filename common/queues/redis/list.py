"""A queue on a Redis list. Anybody can add messages with LPUSH, for example with redis-cli.

A script moves taken messages to the consumer's hash of in-flight messages, and gives each an id that stays the same if
it is delivered again. So a consumer that crashes at any point gets them again, and acknowledging them twice does no
harm.
"""

import json
import logging
import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from typing import TYPE_CHECKING

from redis import Redis
from redis.exceptions import OutOfMemoryError

from common.contracts import Message
from common.domain.errors import BadMessage, CorruptTask
from common.domain.ids import IdGenerator
from common.redis_client.blocking import BlockingCommands
from common.redis_client.connect import LONGEST_BLOCK, redis_errors
from common.store.keys import Keys
from common.store.scripts import Scripts

if TYPE_CHECKING:
    from common.domain.messages import ControlMessage

log = logging.getLogger("dts.queue")

MAX_DEAD_LETTERS = 10_000
MIN_BATCH_SIZE = 8
BATCH_GROWTH_FACTOR = 4
"""After a full batch, the next request asks for so many times more messages."""
CHECK_AFTER_EMPTY_ACKS = 8
"""If there is nothing to acknowledge so many times in a row, check whether the server has taken messages."""
SHORT_WAIT_TIMEOUT = 0.5
"""A wait of so many seconds ends before another process can replace this reader."""
_SURROGATE = re.compile("[\ud800-\udfff]")


class RedisListQueue[T]:
    """The Queue on the Redis list `name`, for one consumer. `redis` must be a client that never repeats commands.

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
        """Set up one consumer of the Redis list `name`. Taken messages stay in Redis until they are acknowledged."""
        self._redis = redis
        self._blocking = BlockingCommands(redis)
        self.interrupt = self._blocking.interrupt
        """Ends the wait of `take`; None if this client can't."""
        self._scripts = Scripts(redis, keys)
        self._name = name
        self._consumer = consumer
        self._ids = ids
        self._staging_list_key = keys.moving(name, consumer)
        """A blocking wait moves a message to this list. It stays there until it gets an id and is in flight."""
        self._in_flight_key = keys.in_flight_messages(name, consumer)
        self._dead_letter_key = keys.dead_letters(name)
        self._encode = encode
        self._decode = decode
        self._unacked: dict[str, str] = {}
        """Messages that were taken and not acknowledged: id -> original body."""
        self._to_redeliver: list[tuple[str, str]] = []
        """In-flight messages to deliver again."""
        self._needs_recovery = True
        """Whether to read the in-flight messages from Redis again: at the start, and after a lost reply."""
        self._was_empty = False
        """Whether the last wait ended without a message. Then `take` waits first, and reads afterwards."""
        self._batch_size = MIN_BATCH_SIZE
        """How many messages to request first: about as many as the last time."""
        self._empty_acks = 0
        """How many times in a row there was nothing to acknowledge."""
        self.rejected = 0

    def open(self) -> None:
        """Do nothing: an agent ignores messages in its list that were sent before."""

    def put(self, bodies: Iterable[T]) -> None:
        encoded = [self._encode(body) for body in bodies]
        if encoded:
            with redis_errors():
                try:
                    self._redis.lpush(self._name, *encoded)
                except OutOfMemoryError:
                    self._scripts.call("push", "", [self._name], encoded)

    def take(self, limit: int, timeout: float) -> Sequence[Message[T]]:
        """Return up to `limit` messages, and wait up to `timeout` seconds if there are none."""
        try:
            with self._explain_wrong_type_errors():
                if self._needs_recovery:
                    self._recover_in_flight()
                # An idle queue waits first, which saves a request.
                should_read_first = not self._was_empty or timeout <= 0 or self._to_redeliver
                taken = self._fetch(limit) if should_read_first else []
                if not taken and self._wait_for_message(timeout):
                    taken = self._fetch(limit)
                self._was_empty = not taken
                return self._decode_messages(taken)
        except Exception:
            self._needs_recovery = True
            self._was_empty = False
            raise

    def ack(self) -> None:
        """Acknowledge the taken messages by deleting them from the in-flight hash."""
        if self._should_skip_ack():
            return
        with self._explain_wrong_type_errors(), redis_errors(), self._redis.pipeline(transaction=False) as pipe:
            if self._unacked:
                pipe.hdel(self._in_flight_key, *self._unacked)
            pipe.hlen(self._in_flight_key)
            in_flight_count = pipe.execute()[-1]
        self._unacked = {}
        # Now the hash should only have the messages that wait for redelivery. But if a request for messages timed out
        # here and Redis still ran it, the hash also has messages that never arrived.
        has_unknown_messages = in_flight_count != len(self._to_redeliver)
        if has_unknown_messages:
            self._needs_recovery = True

    def _should_skip_ack(self) -> bool:
        """Return whether `ack` can save its request to Redis, because there is nothing to acknowledge.

        Every few calls, `ack` must ask Redis anyway. It then counts the in-flight messages there, to detect those that
        were lost on the way to this consumer.
        """
        if self._unacked:
            self._empty_acks = 0
            return False
        self._empty_acks = (self._empty_acks + 1) % CHECK_AFTER_EMPTY_ACKS
        is_check_due = self._empty_acks == 0
        return not is_check_due

    def reject(self, message: Message[T], reason: str) -> None:
        bodies = dict(self._to_redeliver) | self._unacked
        with self._explain_wrong_type_errors():
            self._move_to_dead_letters([(message.id, bodies.get(message.id, ""), reason)])
        self._to_redeliver = [(message_id, body) for message_id, body in self._to_redeliver if message_id != message.id]

    def close(self) -> None:
        self._redis.close()

    def _recover_in_flight(self) -> None:
        """Read this consumer's unacknowledged messages from Redis, so that they are delivered again."""
        with redis_errors():
            in_flight = self._redis.hgetall(self._in_flight_key)
        # All of them are delivered again, so there is nothing to acknowledge.
        self._to_redeliver = sorted((str(message_id), str(body)) for message_id, body in in_flight.items())
        self._unacked = {}
        self._needs_recovery = False

    def _fetch(self, limit: int) -> list[tuple[str, str]]:
        """Return up to `limit` pairs of id and body without waiting. Messages to deliver again come first."""
        if self._to_redeliver:
            redelivered = self._to_redeliver[:limit]
            self._to_redeliver = self._to_redeliver[limit:]
            return redelivered
        taken: list[tuple[str, str]] = []
        # Messages in the list have no ids. This client generates ids, and the script assigns them to the messages.
        # Generating `limit` ids at once is slow, so the batches begin small and grow.
        batch_size = self._batch_size
        while len(taken) < limit:
            ids = self._ids.batch(min(batch_size, limit - len(taken)))
            ids_and_bodies = self._scripts.call(
                "take", self._consumer, [self._name, self._staging_list_key, self._in_flight_key], ids
            )
            taken += zip(ids_and_bodies[::2], ids_and_bodies[1::2], strict=True)
            is_list_empty = len(ids_and_bodies) < 2 * len(ids)
            if is_list_empty:
                break
            batch_size *= BATCH_GROWTH_FACTOR
        self._batch_size = max(MIN_BATCH_SIZE, len(taken))
        return taken

    def _wait_for_message(self, timeout: float) -> bool:
        """Block until a message arrives, and return whether one did. Redis moves it to the staging list."""
        if timeout <= 0:
            return False
        with redis_errors():
            moved = self._blocking.move(self._name, self._staging_list_key, min(timeout, LONGEST_BLOCK))
            if moved is None and timeout > SHORT_WAIT_TIMEOUT:
                # A hung predecessor of this process may still have a blocking move open in Redis, and so may have put
                # a message into the staging list. A short wait skips this check to save a request.
                return bool(self._redis.exists(self._staging_list_key))
        return moved is not None

    def _decode_messages(self, taken: list[tuple[str, str]]) -> list[Message[T]]:
        """Decode pairs of id and body. Invalid messages are moved to the dead-letter list."""
        messages: list[Message[T]] = []
        unreadable: list[tuple[str, str, str]] = []
        for message_id, body in taken:
            try:
                messages.append(Message(message_id, self._decode(body.encode(errors="surrogateescape"))))
            except Exception as error:  # noqa: BLE001
                # Catch unexpected errors of `decode` too: the message would be delivered again and block the queue for
                # ever.
                reason = str(error) if isinstance(error, BadMessage) else repr(error)
                unreadable.append((message_id, body, reason))
        if unreadable:
            self._move_to_dead_letters(unreadable)
        # Stored last, so that the next `ack` does not include messages that the caller never received.
        self._unacked |= dict(taken)
        return messages

    def _move_to_dead_letters(self, letters: list[tuple[str, str, str]]) -> None:
        """Move messages to the dead-letter list. Each is an id, the original body and the reason."""
        args = [part for message_id, body, reason in letters for part in (message_id, _json_fields(reason, body))]
        self._scripts.call(
            "dead_letter", self._consumer, [self._in_flight_key, self._dead_letter_key], [MAX_DEAD_LETTERS, *args]
        )
        self.rejected += len(letters)
        for message_id, _, reason in letters:
            log.warning(
                "message %s of %s can't be read, and was moved to %s: %s",
                message_id,
                self._name,
                self._dead_letter_key,
                reason,
            )

    @contextmanager
    def _explain_wrong_type_errors(self) -> Iterator[None]:
        """Replace a WRONGTYPE error of Redis with one that names the key, and says how to repair it."""
        try:
            yield
        except CorruptTask as error:
            expected_types = {
                self._name: "list",
                self._staging_list_key: "list",
                self._in_flight_key: "hash",
                self._dead_letter_key: "list",
            }
            with redis_errors():
                wrong_type = [
                    key for key, expected in expected_types.items() if self._redis.type(key) not in (expected, "none")
                ]
            names = ", ".join(wrong_type) or self._name
            raise CorruptTask(
                f"{names}: another program changed the type of this key, so nothing can be read from {self._name}; "
                "move it out of the way with `dts redis RENAME`"
            ) from error


def _json_fields(reason: str, body: str) -> str:
    """Return the fields of a JSON object. Bytes that are not UTF-8 become escaped surrogates, so it is always valid."""
    letter = {"reason": reason, "body": body}
    readable = json.dumps(letter, ensure_ascii=False)
    text = json.dumps(letter) if _SURROGATE.search(readable) else readable
    return text[1:-1]


class RedisDispatches:
    """Appends control messages to `queue:agent:<agentId>`, all in one round trip. Thread-safe.

    The client may repeat commands, because repeated messages do no harm.
    """

    def __init__(self, redis: Redis, keys: Keys) -> None:
        self._redis = redis
        self._keys = keys

    def publish(self, orders: Sequence[ControlMessage]) -> None:
        """Push each control message to its agent's list."""
        with redis_errors(), self._redis.pipeline(transaction=False) as pipe:
            for order in orders:
                pipe.lpush(self._keys.agent_queue(order.agent), order.encode())
            try:
                pipe.execute()
            except OutOfMemoryError:
                if any(order.kind != "cancel" for order in orders):
                    raise
                scripts = Scripts(self._redis, self._keys)
                for order in orders:
                    scripts.call("push", "", [self._keys.agent_queue(order.agent)], [order.encode()])
