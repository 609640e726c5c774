"""Checks the guards that depend on a task's job, its workflow and its trust: I29, I30, and a part of I25.

What is no longer stored proves nothing. Tasks of 0.5.0 are never trusted, so I29 leaves them out.

I29 checks what the task's hash allows, not what the agent has copied. A job counts as protected by its own secrets,
approval or hook. I30 knows the setting of each agent's current boot only.
"""

import json
from collections.abc import Callable, Iterator, Sequence, Set
from contextlib import suppress
from functools import lru_cache
from itertools import takewhile
from typing import NamedTuple

from common.domain.result import Reason
from common.domain.status import Status, Verb
from common.features.stage5.trust import ANY, NOTHING
from common.text.timestamps import to_seconds, to_seconds_or_zero
from dts_tools.doctor.history.invariants import I25, I29, I30, Violation
from dts_tools.doctor.history.records import StoredTask, TaskRecords

Lookup = Callable[..., Sequence[str]]
"""Gets the key of a hash and names, and returns those fields; '' for missing ones. Raises Unavailable."""
_OF_A_COMMAND = (Reason.EXIT_CODE, Reason.TIMEOUT)
_BEGINS = {Verb.ASSIGN: "assigned", Verb.START: "started"}


class _OuterStep(NamedTuple):
    """A step that has started a child run. `role` is that of its approval, or ''."""

    task_id: str
    workflow: str
    role: str
    started: float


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
            if task.job and task.workflow:
                yield from self._missed_inheritance(life, task)
            if task.trusted and task.needs and task.input != NOTHING and (seen := self._wrong_input(life, task)):
                yield Violation(I29, life.task_id, seen)

    def _missed_approvals(self, life: TaskRecords, task: StoredTask) -> Iterator[Violation]:
        """Yield the first attempts after the newest revision of its job, or of a job around it, if that has a rule."""
        name = _step_name(life.task_id, task.workflow)
        runs = [(task.workflow, name)] if task.workflow else []
        around = takewhile(lambda step: not step.role, self._steps_around(life, task))
        runs += [(step.workflow, _step_name(step.task_id, step.workflow)) for step in around]
        jobs = {self._at_creation(life, f"workflow:{run}", "job"): step for run, step in runs} | {task.job: name}
        for job, step in ((job, step) for job, step in jobs.items() if job):
            changed, summary = self._lookup(f"job:{job}", "updatedAt", "summary")
            # Only jobs with an approval have `freeSteps`, and not those that 0.5.0 has stored.
            free = json.loads(summary or "{}").get("freeSteps")
            if free is None or step in free or (since := to_seconds(changed)) <= life.created:
                continue
            started = False
            for entry in life.entries:
                if entry.verb in _BEGINS and not started and since < entry.at < self._now:
                    began = f"attempt {entry.attempt} was {_BEGINS[entry.verb]}"
                    seen = f"{began} without the approval that the job {job} has got"
                    yield Violation(I25, life.task_id, seen, (f"job: changed at {changed}", entry.raw))
                    break
                started = entry.after is Status.RUNNING or (started and entry.verb is not Verb.RETRY)

    def _missed_inheritance(self, life: TaskRecords, task: StoredTask) -> Iterator[Violation]:
        """Compare a task of a child run with the approvals of the steps around it, since those steps last started."""
        for step in (step for step in self._steps_around(life, task) if step.role and step.started):
            by_operator = None
            for entry in (entry for entry in life.entries if step.started < entry.at < self._now):
                if entry.verb is Verb.APPROVE:
                    by_operator = entry.more.get("byOperator")
                if entry.verb is Verb.ASSIGN and by_operator and step.role == "admin":
                    seen = f"an operator has approved it, but the step {step.task_id} around it needs an admin"
                elif entry.verb is Verb.RETRY and entry.more.get("alone") and task.approval is None:
                    seen = f"it was retried without the approval that the step {step.task_id} around it needs"
                else:
                    continue
                yield Violation(I25, life.task_id, seen, (entry.raw,))

    def _steps_around(self, life: TaskRecords, task: StoredTask) -> Iterator[_OuterStep]:
        """Yield the steps whose child runs contain a task, the innermost first."""
        workflow, seen = task.workflow, {""}
        while workflow not in seen and (step_id := self._at_creation(life, f"workflow:{workflow}", "parent")):
            seen.add(workflow)
            fields = ("workflow", "approval", "startedAt", "stub")
            workflow, approval, started, archived = self._lookup(f"task:{step_id}", *fields)
            if archived or not self._at_creation(life, f"task:{step_id}", "workflow"):
                return
            role = json.loads(approval or "{}").get("role", "")
            yield _OuterStep(step_id, workflow, role, to_seconds_or_zero(started))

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


def _step_name(task_id: str, workflow: str) -> str:
    return task_id.removeprefix(f"{workflow}.").partition(".")[0] if workflow else ""


def check_refusals(life: TaskRecords, refusing: Set[tuple[str, str]]) -> Iterator[Violation]:
    """Yield each attempt of an untrusted task that ran under one of these boots."""
    if not refusing or life.stored is None or life.stored.trusted:
        return
    # A start in the history is only the permission, after which the agent can still refuse.
    ends = [entry for entry in life.entries if entry.verb is Verb.REPORT]
    ran = {end.attempt for end in ends if end.after is Status.SUCCESS or end.more.get("reason") in _OF_A_COMMAND}
    ran |= {line.attempt for line in life.starts}
    ran = {attempt for attempt in ran if attempt > life.stored.trusted_attempts}
    for entry in life.entries:
        if entry.verb is Verb.ASSIGN and entry.attempt in ran and entry.boot in refusing:
            seen = f"attempt {entry.attempt} ran on {entry.boot[0]}, which refuses untrusted tasks"
            yield Violation(I30, life.task_id, seen, (entry.raw,))
