"""Checks that what runs is what was approved: I47 and I48.

It sees only the runs in Redis, and only decisions that record their rule, which those before 0.16.0 don't.
"""

import re
from collections.abc import Iterator
from functools import lru_cache

from common.domain.status import Verb
from common.text.formatting import json_object
from common.text.timestamps import to_seconds_or_zero
from dts_tools.doctor.history.invariants import I47, I48, Violation
from dts_tools.doctor.history.records import Entry, TaskRecords
from dts_tools.doctor.history.trust import Lookup


class ApprovedWork:
    """`now` is the store's time before `lookup` reads anything."""

    def __init__(self, lookup: Lookup, now: float) -> None:
        self._lookup, self._now = lru_cache(maxsize=1000)(lookup), now
        self._approvals = lru_cache(maxsize=100)(self._read_approvals)

    def check(self, life: TaskRecords) -> Iterator[Violation]:
        """Yield each violation."""
        task = life.stored
        if not (task and task.job and (steps := self._steps_around(life.task_id, task.workflow, task.created))):
            return
        if steps[1:]:
            whole, started = self._lookup(f"task:{steps[1][0]}", "itemOf", "startedAt")
            plan = json_object(self._lookup(f"task:{whole or steps[1][0]}", "step")[0])
            kept = plan.get("revisions", {}).get(task.job, {}).get("number", task.revision)
            # Until 0.17.0, a child run was `pinned` only if it was built after a decision.
            approved = any(at < to_seconds_or_zero(started) <= task.created for _, at in self._approvals(steps[-1][1]))
            if kept != task.revision and (approved or self._lookup(f"workflow:{task.workflow}", "pinned")[0]):
                seen = f"it has revision {task.revision}, but {steps[1][0]} has recorded {kept}"
                yield Violation(I48, life.task_id, seen)
        retry = None
        for entry in life.entries if task.when not in ("failure", "always") else ():
            if entry.verb is Verb.RETRY or entry.more.get("addedLater"):
                retry = entry
            elif entry.verb is Verb.APPROVE:
                retry = None
            elif retry and (entry.verb is Verb.ASSIGN or entry.opens) and self._passed_gate(steps, retry, entry):
                seen = f"attempt {entry.attempt} began after a retry without a new approval"
                yield Violation(I47, life.task_id, seen, (retry.raw, entry.raw))

    def _passed_gate(self, steps: list[tuple[str, str]], retry: Entry, began: Entry) -> bool:
        """Return whether earlier steps were approved before an attempt, but none of them since its retry."""
        times = []
        # A decision on a whole child run may be about another task that was retried alone. I25 checks the other cases.
        is_with_step = steps[1:] and not retry.more.get("alone")
        whole = [] if is_with_step else [""]
        for task_id, workflow in steps if retry.more.get("alone") else steps[:1]:
            written = json_object(self._lookup(f"workflow:{workflow}", "spec")[0]).get("tasks", {})
            names = [task_id.removeprefix(f"{workflow}.").partition(".")[0]]
            for name in names if self._approvals(workflow) else ():
                names += [need for need in written.get(name, {}).get("needs", ()) if need not in names]
            times += [at for step, at in self._approvals(workflow) if step in whole + names[1:] and at <= began.at]
        return bool(times) and max(times) < retry.at and began.at < self._now

    def _read_approvals(self, workflow: str) -> list[tuple[str, float]]:
        """Return the step and the time of each approval in a run and its child runs, oldest first."""
        return [
            (re.split("[ /]", made["step"])[0], to_seconds_or_zero(made["decidedAt"]))
            for made in map(json_object, self._lookup(f"workflow:{workflow}", "decisions")[0].split("\n"))
            if made.get("state") == "approved" and "rule" in made
        ]

    def _steps_around(self, task_id: str, workflow: str, created: float) -> list[tuple[str, str]]:
        """Return a task and the steps around it, each with its workflow, unless a later run has that id by now."""
        steps: list[tuple[str, str]] = []
        while workflow and (task_id, workflow) not in steps:
            parent, born = self._lookup(f"workflow:{workflow}", "parent", "createdAt")
            if not 0 < to_seconds_or_zero(born) <= created:
                break
            steps.append((task_id, workflow))
            task_id, workflow = parent, parent and self._lookup(f"task:{parent}", "workflow")[0]
        return steps
