"""The messages between the processes of dts. They are only hints: the store is the single source of truth.

An agent's boot receives Dispatch, Cancel and Drain, and sends StatusUpdate, LogUpdate and Heartbeat. All are JSON
objects with a `schema` number. Unknown fields are ignored; an unknown schema is refused.
"""

import json
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from operator import attrgetter
from typing import Any, ClassVar, Self, TypeVar

from pydantic_core import from_json, to_json

from common.domain.attempt import (
    Attempt,
    FinishedAttempt,
    LogChunk,
    decode_attempt,
    decode_finished,
    decode_log,
    encode_attempt,
    encode_finished,
    encode_log,
)
from common.domain.errors import BadMessage
from common.domain.output import LAST_POSITION, TailPart
from common.domain.progress import decode_progress, encode_progress
from common.domain.task import Task

SCHEMA = 1
"""Fields that every message has."""
SHORT = 1_000
"""The largest size of an update in bytes, without its texts."""
Attempts = Sequence[tuple[str, int]]
"""A list of (task id, attempt)."""
T = TypeVar("T")

MARKER = "~"
"""Before an agent's id in a StatusUpdate: the leader has put this empty update behind those of the agent."""
LARGEST = 900_000
"""The largest encoded message in bytes. Kafka's default limit is 1 MB, including its own overhead."""
MAX_BATCH_BYTES = 262_144
"""Items are collected into one message up to this size, in bytes."""
MAX_BATCH_ITEMS = 500
"""The most items in one message."""
CPU_TOLERANCE = 0.25
"""By how much the CPU usage of machines may differ until one counts as busier."""
WIDEST = 6
"""The largest size of a character in JSON, in bytes: a control character is written like \\u0001."""


@dataclass(frozen=True, slots=True)
class Order:
    """An order from the leading scheduler to one boot of an agent, about some attempts."""

    kind: ClassVar[str] = ""
    agent: str
    boot: str
    tasks: Attempts = ()

    def encode(self) -> str:
        """Return the message as JSON."""
        tasks = [{"taskId": task_id, "attempt": attempt} for task_id, attempt in self.tasks]
        return json.dumps({"schema": SCHEMA, "kind": self.kind, "agent": self.agent, "boot": self.boot, "tasks": tasks})

    def parts(self) -> "list[Order]":
        """Split the order so that each part fits into one message."""
        return [
            replace(self, tasks=tasks) for tasks in split_batches(self.tasks, _max_attempt_size, together=10_000)
        ] or [self]

    @classmethod
    def decode(cls, raw: bytes) -> Self:
        """Decode an order of this class. Raises BadMessage with the reason."""
        order = decode_order(raw)
        if not isinstance(order, cls):
            raise BadMessage(f"a {order.kind} is not expected here")
        return order


class Dispatch(Order):
    """Assigns attempts to the agent, which asks the start gate before it runs them."""

    __slots__ = ()
    kind = "dispatch"


class Cancel(Order):
    """Orders the agent to stop attempts that were cancelled or do not belong to it any more."""

    __slots__ = ()
    kind = "cancel"


class Drain(Order):
    """Orders the agent to return the attempts that it has not started. It gets no new ones for now."""

    __slots__ = ()
    kind = "drain"


ORDERS: Mapping[str, type[Order]] = {order.kind: order for order in (Dispatch, Cancel, Drain)}


def decode_order(raw: bytes) -> Order:
    """Read an order of any kind. Raises BadMessage."""
    message = _message(raw)
    kind = ORDERS.get(message.get("kind", Dispatch.kind))
    if kind is None:
        raise BadMessage(f"kind is {message.get('kind')!r}; this dts knows {', '.join(ORDERS)}")
    agent, boot, tasks = message.get("agent"), message.get("boot"), message.get("tasks")
    if not (isinstance(agent, str) and isinstance(boot, str) and isinstance(tasks, list)):
        raise BadMessage(f"a {kind.kind} has an agent, a boot and a list of tasks")
    return kind(agent, boot, [_attempt(task) for task in tasks])


@dataclass(frozen=True, slots=True)
class StartedAttempt:
    """An attempt that started `seconds` ago."""

    task: Task | Attempt
    seconds: float


@dataclass(frozen=True, slots=True)
class ReturnedAttempt:
    """An attempt that its agent returns without having started it."""

    task: Task | Attempt


Update = StartedAttempt | ReturnedAttempt | FinishedAttempt


def update_size(update: Update) -> int:
    """Return the size of an update in a message, in bytes, or a little more."""
    if not isinstance(update, FinishedAttempt):
        return SHORT
    result = update.result
    texts = (update.log.text, result.output, result.error, result.returned_json, str(result.exception or ""))
    widest = SHORT + WIDEST * sum(map(len, texts))
    if update.progress:
        widest += SHORT + WIDEST * len(update.progress.text)
    # An estimate for short ones, because encoding each update twice would cost too much.
    return widest if widest <= 4 * SHORT else len(to_json(encode_finished(update), inf_nan_mode="constants"))


@dataclass(frozen=True, slots=True)
class StatusUpdate:
    """Reports from one boot of an agent about its attempts. `number` counts the messages of that boot."""

    agent: str
    boot: str
    number: int
    updates: Sequence[Update]

    def encode(self) -> bytes:
        """Return the message as JSON."""
        entries = [_entry(update) for update in self.updates]
        payload = {"schema": SCHEMA, "agent": self.agent, "boot": self.boot, "number": self.number, "updates": entries}
        return to_json(payload, inf_nan_mode="constants")

    @classmethod
    def decode(cls, raw: bytes) -> Self:
        """Decode the message. Raises BadMessage with the reason."""
        message = _message(raw)
        agent, boot, number, entries = (message.get(name) for name in ("agent", "boot", "number", "updates"))
        if not (isinstance(agent, str) and isinstance(boot, str) and type(number) is int and isinstance(entries, list)):
            raise BadMessage("a status update has an agent, a boot, a number and a list of updates")
        return cls(agent, boot, number, [_update(entry) for entry in entries])


@dataclass(frozen=True, slots=True)
class LogUpdate:
    """A part of an attempt's output."""

    chunk: LogChunk

    def encode(self) -> bytes:
        """Return the message as JSON."""
        chunk = self.chunk
        message = {"schema": SCHEMA, "of": encode_attempt(chunk.task), "offset": chunk.offset, **encode_log(chunk.text)}
        if chunk.tail:
            message["tail"] = {"position": chunk.tail.position, **encode_log(chunk.tail.text)}
        return to_json(message | encode_progress(chunk.progress))

    @classmethod
    def decode(cls, raw: bytes) -> Self:
        """Decode the message. Raises BadMessage."""
        message = _message(raw)
        offset = message.get("offset")
        try:
            text = decode_log(message)
        except (ValueError, KeyError, TypeError) as error:
            raise BadMessage("a piece of a log has an offset and a log") from error
        if type(offset) is not int or offset < 0:
            raise BadMessage("a piece of a log has an offset and a log")
        progress = decode_progress(message.get("progress"))
        tail = _tail(message.get("tail"))
        return cls(LogChunk(decode_attempt(message.get("of")), offset, text, tail=tail, progress=progress))


def _tail(members: Any) -> TailPart | None:
    if members is None:
        return None
    try:
        part = TailPart(members["position"], decode_log(members))
    except (ValueError, KeyError, TypeError) as error:
        raise BadMessage("a tail has a position and a log") from error
    if type(part.position) is not int or not 0 <= part.position <= LAST_POSITION:
        raise BadMessage("a tail has a position and a log")
    return part


@dataclass(frozen=True, slots=True)
class Heartbeat:
    """An agent's heartbeat, with its load and its attempts."""

    agent: str
    boot: str
    number: int
    """The number of this heartbeat, counted per boot."""
    told: int
    """The number of its last StatusUpdate. Attempts missing below were reported in this update or an earlier one."""
    running: int
    free: int
    """The number of free slots."""
    cpu: float
    """The CPU usage of its machine, from 0 to 1."""
    own: float
    """The CPU usage of its own tasks, in processors."""
    memory: float
    """The memory usage of its machine, from 0 to 1."""
    idle: float
    """Seconds since it last took tasks."""
    draining: bool
    waiting: frozenset[tuple[str, int]]
    """Attempts that were assigned to it and have not started."""
    held: frozenset[tuple[str, int]]
    """Attempts that run, or have ended but are not reported yet."""
    part: int = 1
    parts: int = 1
    """A heartbeat with very many attempts is sent in several messages with the same number."""
    disk: tuple[int, int] | None = None
    """The free and the total bytes of the disk of its work directory, if they are known."""
    disk_path: str = ""
    """The directory that contains the work directories of its boots, if it is known."""

    @property
    def busy(self) -> float:
        """The load from 0 to 1, of this agent alone. To compare agents, use `agent_loads`."""
        return self.beside(self.cpu)

    def beside(self, cpu: float) -> float:
        """Return the load from 0 to 1, if its machine has this CPU usage."""
        # The agent's own tasks count twice, so that agents on one machine differ. Both are rounded, because small
        # differences should not stop agents from taking turns.
        return (round(cpu * 5) / 5 + round(self.own * 10) / 10) / 2

    def split(self) -> "list[Heartbeat]":
        """Split the heartbeat so that each part fits into one message."""
        whole = [(attempt, True) for attempt in self.waiting] + [(attempt, False) for attempt in self.held]
        parted = list(split_batches(whole, lambda one: _max_attempt_size(one[0]), LARGEST, len(whole) + 1))
        if len(parted) < 2:
            return [self]
        return [
            replace(
                self,
                waiting=frozenset(attempt for attempt, waits in part if waits),
                held=frozenset(attempt for attempt, waits in part if not waits),
                part=number,
                parts=len(parted),
            )
            for number, part in enumerate(parted, 1)
        ]

    def encode(self) -> bytes:
        """Return the message as JSON."""
        payload: dict[str, Any] = {
            "schema": SCHEMA,
            **{name: getattr(self, name) for name in _BEAT},
            "waiting": _pairs(self.waiting),
            "held": _pairs(self.held),
            **({"part": self.part, "parts": self.parts} if self.parts > 1 else {}),
            **({"disk": self.disk} if self.disk else {}),
            **({"diskPath": self.disk_path} if self.disk_path else {}),
        }
        return to_json(payload)

    @classmethod
    def decode(cls, raw: bytes) -> Self:
        """Decode the message. Raises BadMessage."""
        message = _message(raw)
        values: dict[str, Any] = {}
        for name, kinds in _BEAT.items():
            values[name] = message.get(name)
            if not isinstance(values[name], kinds):
                raise BadMessage(f"{name} of a heartbeat is {values[name]!r:.50}")
        waiting, held = message.get("waiting"), message.get("held")
        if not (isinstance(waiting, list) and isinstance(held, list)):
            raise BadMessage("a heartbeat has two lists of attempts, waiting and held")
        part, parts = message.get("part", 1), message.get("parts", 1)
        if not (type(part) is type(parts) is int and 1 <= part <= parts):
            raise BadMessage("the parts of a heartbeat are numbered from 1 on")
        match message.get("disk"):
            case [int(free), int(size)]:
                values["disk"] = free, size
                values["disk_path"] = str(message.get("diskPath", ""))
        return cls(
            **values,
            waiting=frozenset(map(_attempt, waiting)),
            held=frozenset(map(_attempt, held)),
            part=part,
            parts=parts,
        )


Beat = Heartbeat
"""The old name. It is kept for programs that import it."""


def agent_loads(beats: Collection[Heartbeat]) -> dict[str, float]:
    """Return the load of each agent from 0 to 1.

    Agents on one machine measure its load at different moments. So similar machines count as equally busy.
    """
    found, level = {}, -1.0
    for beat in sorted(beats, key=attrgetter("cpu")):
        if beat.cpu > level + CPU_TOLERANCE:
            level = beat.cpu
        found[beat.agent] = beat.beside(level)
    return found


def join_heartbeat(parts: Iterable[Heartbeat]) -> Heartbeat | None:
    """Join the parts of a heartbeat. Returns None if a part is missing."""
    known = {beat.part: beat for beat in parts}
    first = next(iter(known.values()), None)
    if first is None or len(known) < first.parts:
        return None
    waiting = frozenset[tuple[str, int]]().union(*(beat.waiting for beat in known.values()))
    held = frozenset[tuple[str, int]]().union(*(beat.held for beat in known.values()))
    return replace(first, waiting=waiting, held=held, part=1, parts=1)


_BEAT: Mapping[str, tuple[type, ...]] = {
    **dict.fromkeys(("agent", "boot"), (str,)),
    **dict.fromkeys(("number", "told", "running", "free"), (int,)),
    **dict.fromkeys(("cpu", "own", "memory", "idle"), (float, int)),
    "draining": (bool,),
}


def _message(raw: bytes) -> dict[str, Any]:
    try:
        message = from_json(raw)
    except ValueError as error:
        raise BadMessage(f"not JSON: {error}") from error
    if not isinstance(message, dict):
        raise BadMessage("not a JSON object")
    if message.get("schema") != SCHEMA:
        raise BadMessage(f"schema is {message.get('schema')!r:.50}; this dts reads {SCHEMA}")
    return message


def _attempt(task: Any) -> tuple[str, int]:
    if isinstance(task, dict):
        task_id, attempt = task.get("taskId"), task.get("attempt")
        if isinstance(task_id, str) and type(attempt) is int and attempt > 0:
            return task_id, attempt
    raise BadMessage("each task of an order or heartbeat has a taskId and an attempt above 0")


def _max_attempt_size(attempt: tuple[str, int]) -> int:
    """Return the largest size of an attempt in an order or heartbeat, in bytes."""
    return 50 + WIDEST * len(attempt[0]) if not attempt[0].isascii() else 50 + len(attempt[0])


def _pairs(attempts: Iterable[tuple[str, int]]) -> list[dict[str, Any]]:
    return [{"taskId": task_id, "attempt": attempt} for task_id, attempt in attempts]


def _entry(update: Update) -> dict[str, Any]:
    """`status` is only for other consumers of the topic. Older agents don't send it, so `_update` does not read it."""
    if isinstance(update, FinishedAttempt):
        return {"status": update.result.status, **encode_finished(update)}
    if isinstance(update, StartedAttempt):
        return {"status": "RUNNING", "of": encode_attempt(update.task), "began": round(update.seconds, 3)}
    return {"status": "PENDING", "of": encode_attempt(update.task), "returned": True}


def _update(entry: Any) -> Update:
    if not isinstance(entry, dict):
        raise BadMessage("each update is an object")
    if "result" in entry:
        return decode_finished(entry)
    task = decode_attempt(entry.get("of"))
    if "returned" in entry:
        return ReturnedAttempt(task)
    began = entry.get("began")
    if not isinstance(began, int | float):
        raise BadMessage("an update has a result, or says that its attempt was started or returned")
    return StartedAttempt(task, float(began))


def split_batches(
    items: Iterable[T], size: Callable[[T], int], most: int = MAX_BATCH_BYTES, together: int = MAX_BATCH_ITEMS
) -> Iterator[list[T]]:
    """Split items into lists that each fit into one message, in order. `size` returns an item's encoded size in bytes.

    An item that is too large gets its own list.
    """
    portion: list[T] = []
    total = 0
    for item in items:
        own = size(item)
        if portion and (total + own > most or len(portion) >= together):
            yield portion
            portion, total = [], 0
        portion.append(item)
        total += own
    if portion:
        yield portion


def truncate(text: str, most: int) -> str:
    """Cut `text` so that it takes at most `most` bytes in JSON, and append a note about the cut."""
    if len(text) * WIDEST <= most:
        return text
    head = text[: most // WIDEST]
    return f"{head}\n… {len(text) - len(head):,} characters cut by dts: too large for one message …"
