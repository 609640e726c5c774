"""Checks that what never began is not undone, and that no rollback is skipped wrongly or silently: I50.

For a start, any earlier step counts as the guarded work, and so does a child run that was only opened.
For a rollback with `undoes`, only those steps count. For a skip, only commands count.
Skips because of `reached` belong to I41, and so does work that a retry repeats without its set-up.
"""

from collections.abc import Iterator
from functools import lru_cache

from common.domain.ids import name_of
from common.domain.status import Status, Verb
from common.text.timestamps import to_seconds_or_zero
from dts_tools.doctor.history.invariants import I4, I41, I50, Violation
from dts_tools.doctor.history.records import Entry, StoredTask, TaskRecords
from dts_tools.doctor.history.rollbacks import follows_later_step, real_starts
from dts_tools.doctor.history.trust import Lookup


class HandlerCheck:
    """Gets the tasks in Redis. Ignores changes after `now`, and those of releases without this rule."""

    def __init__(self, lookup: Lookup, now: float) -> None:
        self._lookup, self._now = lookup, now
        self._steps: dict[str, tuple[tuple[str, ...], list[float]]] = {}
        """The needs of each step, and the times of its starts."""
        self._handlers: list[tuple[str, StoredTask, Entry]] = []
        """Each start of a step with `when: failure`."""
        self._skips: list[tuple[str, StoredTask, Entry]] = []
        """Each such step that is skipped now."""
        self._redone: list[tuple[str, StoredTask, Entry]] = []
        """Each retry of a task that had succeeded, because of a later step."""
        self._work: dict[str, list[float]] = {}
        """When the commands of each step have started, unless it is a handler."""
        self._clean_ups: list[tuple[str, StoredTask, list[Entry]]] = []
        """Each step with `when: always` and `undoes`, and the starts of its command."""
        self._retries: dict[str, list[float]] = {}
        """When each step that is no handler was retried."""
        self._steps_before = lru_cache(maxsize=100)(self._find_steps)

    def note(self, life: TaskRecords) -> None:
        """Record a task."""
        if not ((task := life.stored) and task.workflow and life.entries) or task.item_of:
            return
        starts = [entry for entry in life.entries if entry.verb is Verb.START or entry.opens]
        self._steps[life.task_id] = task.needs, [entry.at for entry in starts]
        self._redone += [
            (life.task_id, task, entry)
            for entry in life.entries
            if entry.before is Status.SUCCESS and follows_later_step(task, entry)
        ]
        if task.when == "failure":
            self._handlers += [(life.task_id, task, entry) for entry in starts if entry.at < self._now]
            last = life.entries[-1]
            if last.verb is Verb.JUDGE and last.after.final and last.at < self._now and not task.reached:
                self._skips.append((life.task_id, task, last))
        elif task.when != "always":
            self._work[life.task_id] = [entry.at for entry in real_starts(life.entries)]
            self._retries[life.task_id] = [entry.at for entry in life.entries if entry.verb is Verb.RETRY]
        elif task.undoes:
            self._clean_ups.append((life.task_id, task, real_starts(life.entries)))

    def violations(self) -> Iterator[Violation]:
        """Yield the handlers that ran without a reason, or were skipped in spite of one."""
        for task_id, task, retry in self._redone:
            if not self._has_rollback(task_id, task, str(retry.more["follows"])):
                yield Violation(I4, task_id, "it was redone without a rollback", (retry.raw,))
        for task_id, task, skip in self._skips:
            if seen := self._why_wrong(task_id, task, skip):
                yield Violation(I50, task_id, seen, (skip.raw,))
        yield from self._needless_starts()
        for task_id, task, starts in self._clean_ups:
            for start in starts:
                if seen := self._missing_set_up(task, start.at):
                    yield Violation(I41, task_id, seen, (start.raw,))

    def _missing_set_up(self, clean_up: StoredTask, cleaned_at: float) -> str:
        """Describe a need of a clean-up that has started after it, although no retry had repeated the set-up."""
        for set_up in self._retries.keys() & ([clean_up.reached] if clean_up.reached else _tasks_to_undo(clean_up)):
            redone_at = min((at for at in self._retries[set_up] if at >= cleaned_at), default=self._now)
            for work in clean_up.needs:
                has_started = any(cleaned_at < at < redone_at for at in self._work.get(work, ()))
                if has_started and set_up in (self._steps_before(self._steps[work][0]) or ()):
                    return f"it has undone {set_up}, but the retry of {work} did not redo that task"
        return ""

    def _needless_starts(self) -> Iterator[Violation]:
        for task_id, task, start in self._handlers:
            since, machine = self._lookup(f"task:{task_id}", "checkedSince", "title")
            before = self._steps_before(task.needs)
            if before is None or not 0 < to_seconds_or_zero(since) <= start.at:
                continue
            latest = max((at for step in before for at in self._steps[step][1] if at <= start.at), default=0.0)
            to_undo = [at for step in _tasks_to_undo(task) for at in self._steps[step][1] if at <= start.at]
            if task.undoes and not (to_undo or any(map(self._is_reused, _tasks_to_undo(task)))):
                yield Violation(I50, task_id, f"it ran, although {task.undoes} had not begun", (start.raw,))
            elif machine and not latest:
                yield Violation(I50, task_id, f"it ran on {machine}, although nothing had begun", (start.raw,))
            elif latest < to_seconds_or_zero(task.undoes_since) < start.at:
                yield Violation(I50, task_id, "it ran after a retry in which nothing began", (start.raw,))

    def _has_rollback(self, task_id: str, task: StoredTask, cause: str) -> bool:
        """Return False only if the task `cause` is in Redis, and does not undo this one."""
        when, reached, undoes = self._lookup(f"task:{cause}", "when", "reached", "undoes")
        is_named = (when == "failure" and reached == task_id) or _step_of(task_id, task) in undoes.split()
        return cause not in self._steps or is_named

    def _is_reused(self, task_id: str) -> bool:
        return self._lookup(f"task:{task_id}", "step")[0].startswith('{"kind":"reuse"')

    def _why_wrong(self, task_id: str, task: StoredTask, skip: Entry) -> str:
        ruled_out_at, undone_at, warning, ended_at = self._lookup(
            f"task:{task_id}", "ruledOutAt", "undoneAt", "runWarning", "finishedAt"
        )
        # Otherwise it was skipped for another reason or by an earlier release, or was retried during the check.
        if not to_seconds_or_zero(ruled_out_at) == to_seconds_or_zero(ended_at) == skip.at:
            return ""
        since = to_seconds_or_zero(max(undone_at, task.undoes_since))
        before = _tasks_to_undo(task) or self._steps_before(task.needs) or ()
        begun = {step for step in before if any(since < at <= skip.at for at in self._work.get(step, ()))}
        # A resolved step may need another one only for its value.
        if (named := begun.intersection(task.needs)) and (task.undoes or not task.is_step):
            return f"it was skipped, although it needs {min(named)}, which had begun"
        if begun and not warning:
            return f"it was skipped without a warning, although {min(begun)} had begun"
        return ""

    def _find_steps(self, needs: tuple[str, ...]) -> set[str] | None:
        """Return these tasks and all that they need; None if one of them has left Redis."""
        seen, level = set[str](), set(needs)
        while level:
            if not level <= self._steps.keys():
                return None
            seen |= level
            level = {need for task_id in level for need in self._steps[task_id][0]} - seen
        return seen


def _tasks_to_undo(task: StoredTask) -> list[str]:
    steps = task.undoes.split()
    return [need for need in task.needs if _step_of(need, task) in steps]


def _step_of(task_id: str, of_same_run: StoredTask) -> str:
    return name_of(task_id, of_same_run.workflow).partition(".")[0]
