"""Checks that results belong to the current attempt, and that retries are limited and wait: I9, I10."""

from collections.abc import Iterator, Sequence
from itertools import pairwise

from redis import Redis

from common.domain.result import CHARGED, NOT_STARTED
from common.domain.retry_time import RetryTime, decode_retry_time
from common.domain.status import Status, Verb
from common.redis_client.connect import redis_errors
from common.store.keys import Keys
from common.text.timestamps import to_seconds_or_zero
from dts_tools.doctor.history.invariants import I9, I10, Violation
from dts_tools.doctor.history.records import Entry, TaskRecords

_CHARGED = frozenset(map(str, CHARGED))


def check_results(
    life: TaskRecords, *, max_lost: int, jobs_migrated: float, journaled_until: float
) -> Iterator[Violation]:
    """Yield each violation. Successes before `journaled_until` must be in the task's journal; 0: it has none."""
    yield from _results(life, journaled_until)
    for of_one_life in _split_at_retries(life.entries):
        yield from _budgets(life, of_one_life, max_lost, _own_max_lost(life, jobs_migrated))


def read_jobs_migrated(redis: Redis, keys: Keys) -> float:
    """Return since when the tasks of jobs have a `maxLost` by default; 0 if they always had. Raises Unavailable."""
    with redis_errors():
        return to_seconds_or_zero(str(redis.get(f"{keys.namespace}jobs:migrated") or ""))


def _own_max_lost(life: TaskRecords, jobs_migrated: float) -> int:
    """Return the task's `maxLost`, or the default for the task of a job; 0 for a plain task without one."""
    if not (stored := life.stored):
        return 0
    has_default = stored.of_job and stored.created >= jobs_migrated
    return stored.max_lost or (stored.retries + 1 if has_default else 0)


def check_retry_waits(life: TaskRecords, since: float) -> Iterator[Violation]:
    """Yield the retries that began before their `retryAt` or `retryAfter`, for failures after `since`.

    `retryAt` is not compared with `retryDelay`, because older versions waited only a random part of that.
    """
    changes = (entry for entry in life.entries if entry.verb in (Verb.REPORT, Verb.RETRY, Verb.ASSIGN))
    for failed, following in pairwise(changes):
        if following.verb is Verb.ASSIGN and failed.at > since and following.at < _earliest_retry(failed):
            seen = f"attempt {following.attempt} was assigned before its wait was over"
            yield Violation(I10, life.task_id, seen, (failed.raw, following.raw))


def _earliest_retry(failed: Entry) -> float:
    """Return the time that the store has noted, or that of the function's RetryAfter if it is later; 0 for neither."""
    requested = decode_retry_time(failed.more.get("retryAfter")) or RetryTime()
    times = [to_seconds_or_zero(failed.more.get("retryAt", "")), requested.at or 0.0]
    if requested.seconds:
        times.append(round(failed.at + requested.seconds, 3))
    return max(times)


def _results(life: TaskRecords, journaled_until: float) -> Iterator[Violation]:
    stored = life.stored
    if stored is None or stored.status is not Status.SUCCESS:
        return
    successes = [entry for entry in life.entries if entry.after is Status.SUCCESS]
    if successes and successes[-1].attempt != stored.attempt:
        seen = f"its current attempt is {stored.attempt}, but attempt {successes[-1].attempt} succeeded"
        yield Violation(I9, life.task_id, seen, (successes[-1].raw,))
    journaled = successes and successes[-1].at < journaled_until and not stored.on_server
    ended = {line.attempt for line in life.lines if line.what in ("end", "answered")}
    if journaled and stored.attempt not in ended:
        seen = f"attempt {stored.attempt} is stored as a success, but did not end"
        yield Violation(I9, life.task_id, seen, tuple(str(line) for line in life.lines))


def _split_at_retries(entries: Sequence[Entry]) -> Iterator[list[Entry]]:
    """Split a history at manual retries, because each resets the counters."""
    of_one: list[Entry] = []
    for entry in entries:
        if entry.verb is Verb.RETRY:
            yield of_one
            of_one = []
        of_one.append(entry)
    yield of_one


def _budgets(life: TaskRecords, entries: Sequence[Entry], max_lost: int, own_max_lost: int) -> Iterator[Violation]:
    again = [entry for entry in entries if entry.after is Status.PENDING]
    failed = [entry for entry in again if entry.verb is Verb.REPORT and entry.more.get("reason") in _CHARGED]
    lost = [entry for entry in again if _lost(entry)]
    if own_max_lost:
        # The task's own limit counts every command that was interrupted, whatever the reason.
        max_lost = own_max_lost
        lost = [entry for entry in again if _may_have_begun(entry) and entry not in failed]
    retries = life.stored.retries if life.stored else len(failed)
    if len(failed) > retries:
        seen = f"{len(failed)} failures were retried, but it has only {retries} retries"
        yield Violation(I10, life.task_id, seen, tuple(entry.raw for entry in failed))
    if len(lost) >= max_lost:
        seen = f"it ran again after {len(lost)} lost agents; the limit is {max_lost}"
        yield Violation(I10, life.task_id, seen, tuple(entry.raw for entry in lost))


def _may_have_begun(entry: Entry) -> bool:
    """Return whether the attempt that ends with this entry may have started its command."""
    never_began = entry.more.get("reason") == "AGENT_ERROR" or entry.more.get("proof") == NOT_STARTED.record()
    return entry.before is Status.RUNNING and not never_began


def _lost(entry: Entry) -> bool:
    """Return whether an agent was lost while running the task."""
    return entry.before is Status.RUNNING and entry.more.get("reason") == "AGENT_LOST"
