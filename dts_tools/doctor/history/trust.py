"""Checks the guards that depend on a task's job, its workflow and its trust: I29, I30, and a part of I25. Internal.

What is no longer stored proves nothing. Tasks of 0.5.0 are never trusted, so I29 leaves them out.
"""

import json
from collections.abc import Callable, Iterator, Sequence, Set
from contextlib import suppress
from functools import lru_cache

from common.domain.result import Reason
from common.domain.stage5.trust import ANY, NOTHING
from common.domain.status import Status, Verb
from common.domain.timestamps import to_seconds, to_seconds_or_zero
from dts_tools.doctor.history.invariants import I25, I29, I30, Violation
from dts_tools.doctor.history.records import StoredTask, TaskRecords

Lookup = Callable[..., Sequence[str]]
"""Gets the key of a hash and names, and returns those fields; '' for missing ones. Raises Unavailable."""
_OF_A_COMMAND = (Reason.EXIT_CODE, Reason.TIMEOUT)


class TrustCheck:
    """Compares tasks with what `lookup` reads. `now` is the store's time before that reads anything."""

    def __init__(self, lookup: Lookup, now: float) -> None:
        self._lookup, self._now = lru_cache(maxsize=1000)(lookup), now

    def check(self, life: TaskRecords) -> Iterator[Violation]:
        """Yield each violation."""
        if (task := life.stored) is None:
            return
        # Other rules report a job that can't be read.
        with suppress(ValueError, TypeError, AttributeError):
            if task.job and task.approval is None:
                yield from self._missed_approvals(life, task)
            if task.trusted and task.needs and task.input != NOTHING and (seen := self._wrong_input(life, task)):
                yield Violation(I29, life.task_id, seen)

    def _missed_approvals(self, life: TaskRecords, task: StoredTask) -> Iterator[Violation]:
        """Yield the first attempts after the newest revision of its job, or its workflow's, which needs an approval."""
        step = life.task_id.removeprefix(f"{task.workflow}.").partition(".")[0] if task.workflow else ""
        outer = self._at_creation(life, f"workflow:{task.workflow}", "job") if task.workflow else None
        for job in filter(None, dict.fromkeys((task.job, outer))):
            changed, summary = self._lookup(f"job:{job}", "updatedAt", "summary")
            # Only jobs with an approval have `freeSteps`, and not those that 0.5.0 has stored.
            free = json.loads(summary or "{}").get("freeSteps")
            if free is None or step in free or (since := to_seconds(changed)) <= life.created:
                continue
            started = False
            for entry in life.entries:
                started = entry.after is Status.RUNNING or (started and entry.verb is not Verb.RETRY)
                if entry.verb is Verb.ASSIGN and not started and since < entry.at < self._now:
                    seen = f"attempt {entry.attempt} was assigned without the approval that the job {job} has got"
                    yield Violation(I25, life.task_id, seen, (f"job: changed at {changed}", entry.raw))

    def _wrong_input(self, life: TaskRecords, task: StoredTask) -> str:
        (spec,) = self._lookup(f"job:{task.job}:revisions", str(task.revision)) if task.job else ("{}",)
        job = json.loads(spec or "null")
        if job is None or job.get("anyInput"):
            return ""
        own = job.get("task", {})
        rules = (job.get("approval"), own.get("approval"), job.get("hook"))
        protected = own.get("secrets") or own.get("secretFiles") or any(rule is not None for rule in rules)
        if protected and task.workflow and self._at_creation(life, f"workflow:{task.workflow}", "trusted") == "":
            return f"it runs the protected job {task.job}, and gets results in a workflow that no admin wrote"
        for need in task.needs if task.input == ANY else ():
            if self._at_creation(life, f"task:{need}", "trusted") == "":
                return f"it is trusted, and gets the results of {need}, which is not"
        return ""

    def _at_creation(self, life: TaskRecords, key: str, name: str) -> str | None:
        """Return a field of a workflow or task; None if that is gone, or if its id belongs to a later one by now."""
        created, value = self._lookup(key, "createdAt", name)
        return value if 0 < to_seconds_or_zero(created) <= life.created else None


def check_refusals(life: TaskRecords, refusing: Set[tuple[str, str]]) -> Iterator[Violation]:
    """Yield each attempt of an untrusted task that ran under one of these boots."""
    if not refusing or life.stored is None or life.stored.trusted:
        return
    # A start in the history is only the permission, after which the agent can still refuse.
    ends = [entry for entry in life.entries if entry.verb is Verb.REPORT]
    ran = {end.attempt for end in ends if end.after is Status.SUCCESS or end.more.get("reason") in _OF_A_COMMAND}
    ran |= {line.attempt for line in life.starts}
    for entry in life.entries:
        if entry.verb is Verb.ASSIGN and entry.attempt in ran and entry.boot in refusing:
            seen = f"attempt {entry.attempt} ran on {entry.boot[0]}, which refuses untrusted tasks"
            yield Violation(I30, life.task_id, seen, (entry.raw,))
