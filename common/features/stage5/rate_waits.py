"""Reads which rate a task waits for, and about how long."""

import json
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import NamedTuple

from redis import Redis

from common.domain.batches import batches
from common.features.stage5.rates import Rate
from common.features.stage5.run_warnings import two_rates
from common.features.stage5.teams.projects import without_project_prefix
from common.redis_client.connect import redis_errors
from common.store import SCRIPT_BATCH_SIZE
from common.store.keys import Keys
from common.store.scripts import Scripts
from common.text.durations import rough_duration
from common.text.phrases import encode_phrases, in_sequence, phrase


class RateWait(NamedTuple):
    """An estimate from the tasks that wait now. Later tasks go first if they are more urgent or have a faster rate."""

    line: str
    """The line of the rate that holds the task back longest."""
    seconds: int
    ahead: int
    faster: int
    """How many tasks wait with a faster rate for the same key."""
    keys: int
    may_be_longer: bool
    is_overdue: bool
    faster_rate: str
    """A faster rate for the same key, of a waiting task or of the last start; '' if there is none."""

    @property
    def text(self) -> str:
        rate = rate_of_line(self.line)
        if self.is_overdue:
            return phrase("rate-overdue", "waits for the rate {}, but no scheduler checks it; run `dts status`", rate)
        duration = rough_duration(max(1, self.seconds))
        if self.may_be_longer:
            duration = phrase("rate-longer", "{} or longer", duration)
        parts = [phrase("rate-wait", "waits for the rate {}: about {}", rate, duration)]
        if self.ahead:
            parts.append(phrase("rate-ahead", "tasks ahead: {}", self.ahead))
        if self.faster:
            parts.append(phrase("rate-faster", "tasks with a faster rate for this key go first: {}", self.faster))
        if self.faster_rate:
            _, own_rate, key = self.line.split(":", 2)
            parts.append(two_rates(key, own_rate, self.faster_rate))
        if self.keys > 1:
            english = "all its rates must be free at the same time, which other tasks can prevent"
            parts.append(phrase("rate-several", english))
        return in_sequence(parts)


def rate_of_line(line: str) -> str:
    """Return the rate that a line of parked tasks waits for, like "bank (10/m)"; '' for other lines."""
    if not line.startswith("rates:"):
        return ""
    rate, _, key = line.removeprefix("rates:").partition(":")
    return f"{without_project_prefix(key)} ({rate})"


def rate_reasons(redis: Redis, keys: Keys, task_ids: Sequence[str]) -> list[str]:
    """Return why each task waits; '' for one that waits for no rate. Raises Unavailable."""
    reasons = []
    for batch in batches(task_ids, SCRIPT_BATCH_SIZE):
        scripts = Scripts(redis, keys, "stage5_ops.automation.rates.scripts", only_read=True)
        rows = scripts.call("rate_waits", "", [keys.rate_wait_queues], batch)
        reasons += [RateWait(*row).text if row else "" for row in rows]
    return reasons


def add_rate_reasons(redis: Redis, keys: Keys, parked: Sequence[dict[str, str]]) -> None:
    """Add the reason to those hashes of parked tasks that wait for a rate. Raises Unavailable."""
    tasks = [task for task in parked if rate_of_line(task["parkedIn"])]
    reasons = rate_reasons(redis, keys, [task.get("taskId", "") for task in tasks])
    for task, reason in zip(tasks, reasons, strict=True):
        task["waiting"] = json.dumps({"because": reason})
        task["waitingIds"] = encode_phrases([reason])


def next_start(redis: Redis, keys: Keys, rates: Mapping[str, str]) -> float:
    """Return from when on these rates, by stored key, allow a start, in seconds since 1970. Raises Unavailable."""
    times = [0.0]
    for key, rate in rates.items():
        with redis_errors():
            last = redis.zscore(keys.last_starts, key) or 0
        # The doctor reports a task with a damaged rate.
        with suppress(ValueError):
            times.append(last / 1000 + Rate.parse(rate).interval)
    return max(times)
