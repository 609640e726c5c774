"""Dead letters: messages that could not be processed, with the reason. They can be sent again or deleted."""

import json
from collections.abc import Mapping, Sequence
from contextlib import ExitStack, closing
from dataclasses import dataclass, field
from hashlib import blake2b
from types import MappingProxyType
from typing import TYPE_CHECKING, Any, Protocol

from redis import Redis

from common.domain.errors import BadMessage
from common.redis_client.connect import redis_errors
from common.store.keys import Keys
from common.store.scripts import Scripts

if TYPE_CHECKING:
    from common.queues.kafka.client.connections import KafkaConnections

MAX_LETTERS_PER_QUEUE = 10_000
"""How many letters to read per destination."""


@dataclass(frozen=True, slots=True)
class DeadLetter:
    """A message that was sent to `queue`. Times are ISO 8601 text in UTC."""

    queue: str
    at: str
    reason: str
    body: str
    id: str = ""
    whole: bool = True
    """False if the body was too large and only its beginning was stored. The reason says so."""
    raw: Any = field(default=None, repr=False, compare=False)
    """Its identifier in the queue where it is stored."""

    @property
    def key(self) -> str:
        """A short name by which it can be found again, while it exists."""
        return blake2b(f"{self.queue} {self.raw}".encode(errors="surrogateescape"), digest_size=12).hexdigest()


class DeadLetters(Protocol):
    """The dead letters of one kind of bus. Not thread-safe. Raises Unavailable."""

    def newest(self, limit: int) -> Sequence[DeadLetter]:
        """Return up to `limit` letters of each destination, newest first."""
        ...

    def drop(self, letter: DeadLetter) -> bool:
        """Delete a letter. Returns whether it still existed."""
        ...

    def drop_all(self, letters: Sequence[DeadLetter]) -> int:
        """Delete letters. Returns how many still existed."""
        ...

    def replay(self, letter: DeadLetter) -> bool:
        """Send a letter again, unchanged, and delete it. Returns whether it still existed.

        Raises BadMessage if only its beginning was stored.
        """
        ...

    def close(self) -> None: ...


class RedisDeadLetters:
    """Dead letters in Redis lists: tasks pushed by hand and, if the bus is Redis, its messages."""

    def __init__(self, redis: Redis, keys: Keys) -> None:
        self._redis = redis
        self._keys = keys
        self._scripts = Scripts(redis, keys)

    def newest(self, limit: int) -> Sequence[DeadLetter]:
        queues = (self._keys.tasks_queue, self._keys.status_queue, self._keys.logs_queue)
        with redis_errors(), self._redis.pipeline(transaction=False) as pipe:
            for queue in queues:
                pipe.lrange(self._keys.dead_letters(queue), 0, min(limit, MAX_LETTERS_PER_QUEUE) - 1)
            found = pipe.execute()
        return [_letter(queue, str(text), text) for queue, texts in zip(queues, found, strict=True) for text in texts]

    def drop(self, letter: DeadLetter) -> bool:
        with redis_errors():
            return bool(self._redis.lrem(self._keys.dead_letters(letter.queue), 1, letter.raw))

    def drop_all(self, letters: Sequence[DeadLetter]) -> int:
        return sum(self.drop(letter) for letter in letters)

    def replay(self, letter: DeadLetter) -> bool:
        _check_whole(letter)
        keys = [self._keys.dead_letters(letter.queue), letter.queue]
        return bool(self._scripts.call("replay_dead_letter", "", keys, [letter.raw, letter.body]))

    def close(self) -> None:
        """Do nothing: there are no open connections."""


class KafkaDeadLetters:
    """Dead letters in Kafka, in topics named `<topic>.dlq` that begin with `namespace`, or in all if it is None."""

    def __init__(self, connections: KafkaConnections, namespace: str | None = None) -> None:
        from common.queues.kafka.bus import dead_letter_topics
        from common.queues.kafka.dead_letters import DeadLetterReader

        self._connections = connections
        self._ours = dead_letter_topics(namespace)
        self._letters = DeadLetterReader(connections, bodies=True)

    def newest(self, limit: int) -> Sequence[DeadLetter]:
        topics = [name for name in self._connections.topics() if self._ours.fullmatch(name)]
        found: list[DeadLetter] = []
        for topic, letters in self._letters.letters(topics).items():
            # In the order of arrival, because offsets of a partition are ascending.
            for position, body in list(letters.items())[::-1][:limit]:
                text = body.decode(errors="surrogateescape")
                found.append(_letter(topic.removesuffix(".dlq"), text, position))
        return found

    def drop(self, letter: DeadLetter) -> bool:
        return self.drop_all([letter]) == 1

    def drop_all(self, letters: Sequence[DeadLetter]) -> int:
        return sum(
            self._letters.settle(f"{queue}.dlq", [letter.raw for letter in letters if letter.queue == queue])
            for queue in {letter.queue for letter in letters}
        )

    def replay(self, letter: DeadLetter) -> bool:
        _check_whole(letter)
        # Sent first, deleted afterwards: a repeated message does no harm, a lost one would.
        self._connections.send([(letter.queue, None, letter.body.encode(errors="surrogateescape"), [])])
        return self.drop(letter)

    def close(self) -> None:
        self._letters.close()
        self._connections.close()


class AllDeadLetters:
    """The dead letters of all destinations, for people who handle them. Not thread-safe. Raises Unavailable."""

    def __init__(self, keepers: Sequence[DeadLetters]) -> None:
        """`close` closes the `keepers`."""
        self._keepers = keepers
        self._of: dict[int, DeadLetters] = {}

    def newest(self, limit: int = MAX_LETTERS_PER_QUEUE) -> list[DeadLetter]:
        """Return up to `limit` letters of each destination, newest first."""
        found = []
        for keeper in self._keepers:
            for letter in keeper.newest(limit):
                self._of[id(letter)] = keeper
                found.append(letter)
        return sorted(found, key=lambda letter: letter.at, reverse=True)

    def drop(self, letters: Sequence[DeadLetter]) -> int:
        """Delete letters from `newest`. Returns how many still existed."""
        return sum(
            keeper.drop_all([letter for letter in letters if self._of[id(letter)] is keeper])
            for keeper in self._keepers
        )

    def replay(self, letters: Sequence[DeadLetter]) -> int:
        """Send letters from `newest` again, unchanged. Returns how many still existed.

        Raises BadMessage if only the beginning of one was stored.
        """
        return sum(self._of[id(letter)].replay(letter) for letter in letters)

    def close(self) -> None:
        with ExitStack() as all_of_them:
            for keeper in self._keepers:
                all_of_them.enter_context(closing(keeper))


def open_dead_letters(
    redis: Redis, keys: Keys, kafka: str, access: Mapping[str, Any] = MappingProxyType({})
) -> list[DeadLetters]:
    """Return the dead letters in Redis and, if it is used, in Kafka."""
    sources: list[DeadLetters] = [RedisDeadLetters(redis, keys)]
    if kafka:
        from common.queues.kafka.client.connections import KafkaConnections

        sources.append(KafkaDeadLetters(KafkaConnections(kafka, "dts", access), keys.namespace))
    return sources


def _letter(queue: str, text: str, raw: Any) -> DeadLetter:
    """Parse a stored letter. Invalid text is returned as the letter's body."""
    try:
        letter = json.loads(text)
    except ValueError:
        letter = None
    if not isinstance(letter, dict):
        return DeadLetter(queue, "", "", text, raw=raw)
    fields = {name: str(letter.get(name, "")) for name in ("at", "reason", "body", "id")}
    return DeadLetter(queue, **fields, whole="bytes" not in letter, raw=raw)


def _check_whole(letter: DeadLetter) -> None:
    if not letter.whole:
        raise BadMessage(
            "only the beginning of this dead letter is kept, so it can't be replayed; its sender must resend it"
        )
