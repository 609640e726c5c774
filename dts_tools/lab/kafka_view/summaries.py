"""Describes a message of the bus in one short line. Output and results are left out: they may be secret."""

from collections.abc import Sequence

from common.domain.attempt import FinishedAttempt
from common.domain.messages import (
    MARKER,
    Heartbeat,
    LogUpdate,
    StartedAttempt,
    StatusUpdate,
    Update,
    decode_control_message,
)
from common.domain.status import Status
from common.queues.kafka.bus import DISPATCH_TOPIC, HEARTBEAT_TOPIC, LOG_TOPIC, STATUS_TOPIC

LONGEST = 100


def summarize(topic: str, raw: bytes) -> str:
    """Describe a message of `topic`, a name without namespace. Of an invalid message, only the size is shown."""
    describe = {STATUS_TOPIC: _report, LOG_TOPIC: _output, HEARTBEAT_TOPIC: _heartbeat, DISPATCH_TOPIC: _order}[
        topic.partition(".")[0]
    ]
    try:
        summary = describe(raw)
    except Exception:  # noqa: BLE001  anybody can write anything to a topic
        return f"? ({len(raw)} B)"
    return "".join(char if char.isprintable() else "?" for char in summary[:LONGEST])


def _report(raw: bytes) -> str:
    report = StatusUpdate.decode(raw)
    if report.agent.startswith(MARKER):
        return f"marker ({report.agent.removeprefix(MARKER)})"
    # The start and the end of a short task are in the same message.
    latest = {f"{update.task.task_id}#{update.task.attempt}": _status(update) for update in report.updates}
    updates = [f"{status} {attempt}" for attempt, status in latest.items()]
    return f"{_first_two(updates)} ({report.agent})".lstrip()


def _status(update: Update) -> str:
    if isinstance(update, FinishedAttempt):
        return update.result.status
    if isinstance(update, StartedAttempt):
        return Status.RUNNING
    return Status.PENDING


def _output(raw: bytes) -> str:
    task = LogUpdate.decode(raw).chunk.task
    return f"log {task.task_id}#{task.attempt} ({task.agent})"


def _heartbeat(raw: bytes) -> str:
    beat = Heartbeat.decode(raw)
    if beat.agent.startswith(MARKER):
        return f"marker ({beat.agent.removeprefix(MARKER)})"
    return f"running={beat.running} free={beat.free} ({beat.agent})"


def _order(raw: bytes) -> str:
    order = decode_control_message(raw)
    attempts = [f"{task_id}#{attempt}" for task_id, attempt in order.tasks]
    return f"{order.kind} {_first_two(attempts)}".rstrip()


def _first_two(items: Sequence[str]) -> str:
    shown = ", ".join(items[:2])
    if others := items[2:]:
        return f"{shown} +{len(others)}"
    return shown
