"""Metrics about the store: its answers, and the times until tasks start and end."""

from collections import Counter as Count
from collections.abc import Iterator, Sequence
from datetime import UTC, datetime
from itertools import product
from typing import Any

from prometheus_client import CollectorRegistry, Counter, Histogram

from common.domain.status import FINAL, Answer
from common.store.base import ScriptObserver
from common.text.timestamps import to_seconds
from stage5_ops.system.metrics.base import SECONDS

_TASK_VERBS = ("submit", "fire", "cancel", "retry", "abandon", "park", "wake")
_ATTEMPT_VERBS = ("assign", "dispatched", "start", "begun", "log", "write_tail", "report", "requeue")


class StoreMetrics:
    """An observer that counts the store's answers."""

    def __init__(self, own: CollectorRegistry) -> None:
        self._answers = Counter(
            "dts_store_answers",
            "Answers of Redis scripts by verb; all but OK, SAME and REQUESTED are refusals.",
            ["verb", "answer"],
            registry=own,
        )
        for verb, answer in product(_TASK_VERBS + _ATTEMPT_VERBS, Answer):
            self._answers.labels(verb, answer)
        self._answers.labels("retry", "ARCHIVED")

    def __call__(self, verb: str, answers: Sequence[Any]) -> None:
        counted = Count(answer if isinstance(answer, str) else answer[0] for answer in answers)
        for answer, count in counted.items():
            self._answers.labels(verb, answer).inc(count)


class TaskLatencyMetrics:
    """An observer that measures the times until tasks start and end. It calls the ScriptObserver `then`, too."""

    def __init__(self, own: CollectorRegistry, then: ScriptObserver) -> None:
        self._then = then
        self._wait = Histogram(
            "dts_task_wait_seconds",
            "Time from the submission of a task, or when it was due, until its first start.",
            buckets=SECONDS,
            registry=own,
        )
        self._whole = Histogram(
            "dts_task_end_to_end_seconds",
            "Time from the submission of a task, or when it was due, until its result was stored.",
            ["status"],
            buckets=SECONDS,
            registry=own,
        )
        for status in sorted(FINAL):
            self._whole.labels(status)

    def __call__(self, verb: str, answers: Sequence[Any]) -> None:
        self._then(verb, answers)
        if verb == "start":
            for seconds in _waits(answers):
                self._wait.observe(seconds)
        elif verb == "report":
            for status, seconds in _lifetimes(answers):
                self._whole.labels(status).observe(seconds)


def _waits(answers: Sequence[Any]) -> Iterator[float]:
    for answer, flat in answers:
        if answer != "OK":
            continue
        fields = dict(zip(flat[::2], flat[1::2], strict=True))
        if fields.get("attempt") == "1":
            since = fields.get("dueAt") or fields["createdAt"]
            yield max(0.0, to_seconds(fields["startedAt"]) - to_seconds(since))


def _lifetimes(answers: Sequence[Any]) -> Iterator[tuple[str, float]]:
    now = datetime.now(UTC).timestamp()
    for answer, status, *since in answers:
        if answer == "OK" and since[0]:
            # The start is by the store's clock, the end by ours, so the result is wrong by their difference.
            yield status, max(0.0, now - to_seconds(since[0]))
