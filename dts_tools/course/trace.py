"""Trace: the messages and faults of one check, for the diagram after a mistake. No verdict depends on it."""

import re
import threading
import time
from collections import deque
from collections.abc import Collection, Sequence
from dataclasses import dataclass, field, replace
from itertools import groupby

from dts_tools.course.tasks import JournaledTask
from dts_tools.lab.clients.kafka_commands import produce

CHECK, SHELL, REDIS, ZOOKEEPER, KAFKA = "dts", "sh", "Redis", "ZK", "Kafka"
"""The columns beside those of the student's programs."""
KEPT, ROWS, LONGEST = 2000, 14, 2000
"""How many events are kept and drawn, and how many characters of each are kept."""
_PUSHED_TASK = re.compile(r"""'\{"taskId":"([^"]+-\w+)","content":(".*)\}'""")
_TASK_MESSAGE = re.compile(r'\{\s*"taskId":\s*"([^"]+)",\s*"type":.*', re.DOTALL)


@dataclass(frozen=True, slots=True)
class Event:
    """A message. Without `target`, something that happened to `source`."""

    source: str
    target: str
    text: str
    at: float
    """When the check saw it, by the monotonic clock."""
    lost: bool = False
    """Whether the check has discarded the answer."""
    count: int = 1


@dataclass(frozen=True, slots=True)
class _Produced:
    """A message that the check has sent to Kafka."""

    receiver: str
    text: str
    task_ids: Sequence[str]
    readers: set[str] = field(default_factory=set)


def _about(events: Sequence[Event], wanted: Collection[str], others: Collection[str]) -> list[Event]:
    """Leave out the events of other tasks, and the messages that the check sent as the set-up of earlier tasks."""
    kept: list[Event] = []
    begun = False
    for event in events:
        if any(task_id in event.text for task_id in wanted):
            begun = True
            kept.append(event)
        elif not any(task_id in event.text for task_id in others):
            kept.append(event)
        elif not begun and event.source == CHECK:
            kept = [earlier for earlier in kept if earlier.source != CHECK or earlier.target not in (REDIS, KAFKA)]
    return kept


def _folded(events: Sequence[Event], task_ids: Collection[str]) -> list[Event]:
    """Join neighbours that differ only in their task. Otherwise the set-up of ten tasks would fill the diagram."""

    def task_of(event: Event) -> str:
        return next((task_id for task_id in task_ids if task_id in event.text), "")

    def without_task(event: Event) -> Event:
        return replace(event, text=event.text.replace(task_of(event), ""), at=0.0)

    folded = []
    for _, group in groupby(events, without_task):
        similar = list(group)
        first = task_of(similar[0])
        last = task_of(similar[-1])
        if first == last:
            folded += similar
        else:
            text = similar[0].text.replace(first, f"{first}…{last}")
            folded.append(replace(similar[0], text=text, count=sum(event.count for event in similar)))
    return folded


def _changes(event: Event) -> bool:
    """Return whether the check has sent something new, and does not just poll a page."""
    return event.source == CHECK and not event.text.startswith("GET /metrics")


class Trace:
    """Events in the order in which the check saw them. Thread-safe."""

    def __init__(self) -> None:
        self._events: deque[Event] = deque(maxlen=KEPT)
        self._tasks: list[JournaledTask] = []
        self._active: deque[JournaledTask] = deque(maxlen=3)
        """The last tasks that programs have named. Reading all journals for each event would slow the cables down."""
        self._read: dict[str, int] = {}
        self._produced: list[_Produced] = []
        self._last_reader = ""
        self._lock = threading.Lock()

    def follow(self, task: JournaledTask) -> None:
        """Also record when the command of this task begins and ends."""
        with self._lock:
            self._tasks.append(task)

    def add(self, source: str, target: str, text: str, *, lost: bool = False, at: float = 0.0) -> None:
        """Record an event, after what the commands of tasks have done so far."""
        at = at or time.monotonic()
        with self._lock:
            for task in self._tasks:
                if source != CHECK and task.id in text:
                    text = text.replace(task.content, task.shown)
                    if task not in self._active:
                        self._active.append(task)
            self._read_journals(self._active, at)
            event = Event(source, target, text[:LONGEST], at, lost)
            if not self._count_repeat(event):
                self._events.append(event)

    def did(self, command: str, programs: Collection[str]) -> None:
        """Record an action of the check, given as the command that a person would type."""
        if command.startswith("redis-cli "):
            self.add(CHECK, REDIS, _PUSHED_TASK.sub(r"{\1} \2", command.removeprefix("redis-cli ")))
            return
        named = [name for name in programs if name in command]
        # Requests, messages for Kafka and starts are recorded where they happen.
        if not command.startswith(("curl ", produce(""), "PORT=", "DTS_AGENT=")):
            self.add(named[0] if named else CHECK, "", command.removeprefix("# ").partition("     #")[0])

    def produced(self, receiver: str, text: str) -> None:
        """Record a message that the check sends to Kafka, for programs with this name or role."""
        self.add(CHECK, KAFKA, text)
        with self._lock:
            self._produced.append(_Produced(receiver, text, [task.id for task in self._tasks if task.id in text]))

    def infer_read(self, program: str, command: Sequence[str], at: float = 0.0) -> None:
        """Record that a program has read a message from Kafka, if this Redis command names a task of that message.

        The read itself is not visible, because programs connect to Kafka without a proxy.
        """
        with self._lock:
            for message in self._produced:
                if program in message.readers or not program.startswith(message.receiver):
                    continue
                if any(f"task:{task_id}" in command for task_id in message.task_ids):
                    message.readers.add(program)
                    self._last_reader = program
                    self._events.append(Event(KAFKA, program, f"read {message.text}", at or time.monotonic()))
                    return

    def committed(self, offset: int) -> None:
        """Record a commit. Kafka does not store who has sent it, so it is drawn from the last reader."""
        if self._last_reader:
            self.add(self._last_reader, KAFKA, f"commit offset {offset}")

    def redis(self, program: str, command: Sequence[str], answer: bytes, lost: bool, at: float) -> None:
        """Record a command that Redis has executed, with the answer in Redis's protocol."""
        self.infer_read(program, command, at)
        name, *arguments = (word[:LONGEST] for word in command)
        if name.upper() in ("EVAL", "EVALSHA"):
            arguments = ["…", *arguments[2:]]
        lines = answer[:LONGEST].decode(errors="replace").split("\r\n")
        values = [line.lstrip(":+") for line in lines if not re.fullmatch(r"([$*%~]-?\d+)?", line)]
        words = [name, *arguments, "→", *values]
        self.add(program, REDIS, " ".join(_TASK_MESSAGE.sub(r"{\1}", word) for word in words), lost=lost, at=at)

    def last(self, mistake: str) -> Sequence[Event]:
        """Return the last events. If they are too many and `mistake` names tasks, leave out those of other tasks."""
        with self._lock:
            self._read_journals(self._tasks, time.monotonic())
            events, ids = sorted(self._events, key=lambda event: event.at), {task.id for task in self._tasks}
        wanted = {task_id for task_id in ids if task_id in mistake}
        if len(events) > ROWS and wanted:
            events = _about(events, wanted, ids - wanted)
        return _folded(events, ids)[-ROWS:]

    def _count_repeat(self, event: Event) -> bool:
        """Count a message of a loop in its first line. Otherwise a program that polls would fill the diagram."""
        for back in range(1, min(len(self._events), ROWS) + 1):
            earlier = self._events[-back]
            if replace(earlier, at=event.at, count=1) == event:
                self._events[-back] = replace(earlier, count=earlier.count + 1)
                return True
            if not earlier.target or _changes(earlier) or _changes(event):
                break
        return False

    def _read_journals(self, tasks: Sequence[JournaledTask], at: float) -> None:
        for task in tasks:
            try:
                entries = task.noted()
            except ValueError:
                continue
            for entry in entries[self._read.get(task.id, 0) :]:
                attempt = f" TASK_ATTEMPT={entry.attempt}" if entry.attempt else ""
                self._events.append(Event(SHELL, "", f"{entry.what} {task.id}{attempt}", at))
            self._read[task.id] = len(entries)
