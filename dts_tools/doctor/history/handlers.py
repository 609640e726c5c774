"""Checks that what never began is not undone: I50. undo_order.py has the other half of that rule.

A child run that was only opened counts as begun.
Skips because of `reached` belong to I41, and so does work that a retry repeats without its set-up.
"""

from collections import defaultdict
from collections.abc import Iterator
from functools import lru_cache

from common.domain.ids import name_of
from common.domain.status import Status, Verb
from common.text.timestamps import to_seconds_or_zero
from dts_tools.doctor.history.invariants import I4, I41, I50, Violation
from dts_tools.doctor.history.records import Entry, StoredTask, TaskRecords
from dts_tools.doctor.history.rollbacks import follows_later_step, real_starts
from dts_tools.doctor.history.trust import Lookup
from dts_tools.doctor.history.undo_order import UndoOrderCheck


class HandlerCheck:
    """Gets the tasks in Redis. Ignores changes after `now`, and those of releases without this rule."""

    def __init__(self, lookup: Lookup, now: float) -> None:
        self._lookup, self._now = lookup, now
        self._steps: dict[str, tuple[tuple[str, ...], list[float]]] = {}
        """The needs of each step, and the times of its starts."""
        self._handlers: list[tuple[str, StoredTask, Entry]] = []
        """Each start of a step with `when: failure`."""
        self._tasks_of: dict[tuple[str, str], list[str]] = defaultdict(list)
        """The ids of the tasks of each step, by its run and its name."""
        self._order = UndoOrderCheck(lookup, now)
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
        self._tasks_of[task.workflow, _step_of(life.task_id, task)].append(life.task_id)
        self._order.note(life, task)
        self._redone += [
            (life.task_id, task, entry)
            for entry in life.entries
            if entry.before is Status.SUCCESS and follows_later_step(task, entry) and not task.undoes
        ]
        if task.when == "failure":
            self._handlers += [(life.task_id, task, entry) for entry in starts if entry.at < self._now]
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
        yield from self._order.violations()
        yield from self._needless_starts()
        for task_id, task, starts in self._clean_ups:
            for start in starts:
                if seen := self._missing_set_up(task, start.at):
                    yield Violation(I41, task_id, seen, (start.raw,))

    def _missing_set_up(self, clean_up: StoredTask, cleaned_at: float) -> str:
        """Describe a need of a clean-up that has started after it, although no retry had repeated the set-up."""
        set_ups = [clean_up.reached] if clean_up.reached else self._tasks_to_undo(clean_up)
        for set_up in self._retries.keys() & set_ups:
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
            if task.undoes:
                undone = self._tasks_to_undo(task)
                has_begun = any(at <= start.at for step in undone for at in self._steps[step][1])
                if not (has_begun or any(map(self._is_reused, undone))):
                    yield Violation(I50, task_id, f"it ran, although {task.undoes} had not begun", (start.raw,))
                continue
            latest = max((at for step in before for at in self._steps[step][1] if at <= start.at), default=0.0)
            if not machine and latest < to_seconds_or_zero(task.undoes_since) < start.at:
                yield Violation(I50, task_id, "it ran after a retry in which nothing began", (start.raw,))

    def _has_rollback(self, task_id: str, task: StoredTask, cause: str) -> bool:
        """Return False only if the task `cause` is in Redis, and does not undo this one."""
        when, undoes, is_stub = self._lookup(f"task:{cause}", "when", "undoes", "stub")
        # In runs of older releases, a rollback may not name its steps.
        is_named = _step_of(task_id, task) in undoes.split() if undoes else when == "failure"
        return cause not in self._steps or bool(is_stub) or is_named

    def _is_reused(self, task_id: str) -> bool:
        return self._lookup(f"task:{task_id}", "step")[0].startswith('{"kind":"reuse"')

    def _tasks_to_undo(self, task: StoredTask) -> list[str]:
        return [task_id for step in task.undoes.split() for task_id in self._tasks_of[task.workflow, step]]

    def _find_steps(self, needs: tuple[str, ...]) -> set[str] | None:
        """Return these tasks and all that they need; None if one of them has left Redis."""
        seen, level = set[str](), set(needs)
        while level:
            if not level <= self._steps.keys():
                return None
            seen |= level
            level = {need for task_id in level for need in self._steps[task_id][0]} - seen
        return seen


def _step_of(task_id: str, of_same_run: StoredTask) -> str:
    return name_of(task_id, of_same_run.workflow).partition(".")[0]
