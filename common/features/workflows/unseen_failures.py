"""Finds the failures that don't start a rollback, and so leave the work of its steps in place. Internal.

A failure reaches a rollback only through skipped steps. It ends at a step that runs despite it, like another rollback.
A set of steps is an int with one bit for each, because a workflow can have 1,000 steps with 100 needs each.
"""

from collections.abc import Iterable, Iterator
from functools import reduce
from graphlib import TopologicalSorter
from operator import or_

from common.domain.task import MAX_NEEDS
from common.features.admission.mistake import Mistake, Path
from common.features.stage5.flows.references import Condition
from common.features.workflows.rollbacks import MOST_NAMED, Steps
from common.features.workflows.step_spec import WorkflowTaskSpec
from common.text.phrases import phrase

StepSet = int


def unseen_failures(path: Path, steps: Steps) -> Iterator[Mistake]:
    """Yield a mistake for each rollback that misses a failure which its author probably expects to start it.

    That is a failure of a later step, one that starts a rollback before it, or one of a step beside it that has a
    rollback too. An author who means that writes an undone step into `needs`.
    """
    if not any(map(_undone_by, steps.values())):
        return
    graph = _Graph(steps)
    rollbacks = _Rollbacks(graph)
    for name, step in steps.items():
        if missed := rollbacks.missed.get(name):
            field = "undoes" if step.undoes else "onEach"
            only_later = missed == rollbacks.later[name]
            why = _later_advice(step, graph.names(missed)) if only_later else _advice(step, missed, graph)
            yield Mistake((*path, name, field), field, why)


class _Graph:
    """The order of a workflow's steps. Each set in `before`, `after` and `fails_with` includes the step itself."""

    def __init__(self, steps: Steps) -> None:
        self.steps = steps
        self.order = list(TopologicalSorter({name: step.needs for name, step in steps.items()}).static_order())
        self.bit = {name: 1 << number for number, name in enumerate(steps)}
        self.work = self.set_of(name for name, step in steps.items() if step.when == "success")
        self.may_fail = self.work & ~self.set_of(name for name, step in steps.items() if step.allow_failure)
        self.before = dict(self.bit)
        self.after = dict(self.bit)
        self.fails_with = dict(self.bit)
        """The steps whose failure a step passes on to those that need it."""
        for name in self.order:
            self.before[name] |= _union(self.before, steps[name].needs)
            if steps[name].when == "success":
                self.fails_with[name] |= _union(self.fails_with, steps[name].needs)
        for name in reversed(self.order):
            for need in steps[name].needs:
                self.after[need] |= self.after[name]

    def set_of(self, names: Iterable[str]) -> StepSet:
        return _union(self.bit, names)

    def names(self, found: StepSet) -> list[str]:
        """Return the steps of a set in the order in which they were written."""
        digits = reversed(f"{found:b}")
        return [name for name, digit in zip(self.steps, digits, strict=False) if digit == "1"]

    def last_of(self, found: StepSet) -> list[str]:
        """Return the fewest of these steps that a rollback must need to be started by a failure of each."""
        names = self.names(found)
        passed_on = reduce(or_, (self.fails_with[name] & ~self.bit[name] for name in names), 0)
        return self.names(found & ~passed_on)


class _Rollbacks:
    """Has the failures that each rollback has `missed`, and which of them are only `later` steps."""

    def __init__(self, graph: _Graph) -> None:
        self._graph = graph
        self._undone = {name: undone for name in graph.order if (undone := _undone_by(graph.steps[name]))}
        self._all = graph.set_of(self._undone)
        self._seen = {name: _union(graph.fails_with, graph.steps[name].needs) for name in self._undone}
        self._safe = {name: self._safe_needs(name) for name in self._undone}
        self.later = {name: self._later_steps(name) for name in self._undone}
        self._rollbacks_of: dict[str, StepSet] = {}
        self._checks_of: dict[str, StepSet] = {}
        """For each undone step: itself, and the steps after it that start its rollback, or should."""
        for name, undone in self._undone.items():
            for work in undone:
                checks = (self._seen[name] | self.later[name]) & graph.after[work]
                self._rollbacks_of[work] = self._rollbacks_of.get(work, 0) | graph.bit[name]
                self._checks_of[work] = self._checks_of.get(work, 0) | checks
        self._has_rollback = graph.set_of(self._rollbacks_of)
        self._advised: dict[str, StepSet] = {}
        """The failures that start a rollback once it has the advised `needs`. So one round of changes mends a chain."""
        self.missed: dict[str, StepSet] = {}
        for name in self._undone:
            self.missed[name] = self.later[name] | self._missed_by_others(name)
            self._advised[name] = self._seen[name] | _union(graph.fails_with, graph.names(self.missed[name]))

    def _safe_needs(self, name: str) -> StepSet:
        """Return the steps that it can need without a cycle, even if all other rollbacks follow their advice too."""
        graph = self._graph
        if not graph.after[name] & graph.work:
            return graph.work
        not_before = self._all & ~graph.before[name] | graph.bit[name]
        return graph.work & ~_union(graph.after, graph.names(not_before))

    def _later_steps(self, name: str) -> StepSet:
        """Return the steps after the undone ones, like a check. With any `needs`, its author has chosen among them."""
        step = self._graph.steps[name]
        if step.written_needs:
            return 0
        return _union(self._graph.after, step.undoes) & ~self._graph.before[name] & self._safe[name]

    def _missed_by_others(self, name: str) -> StepSet:
        """Return the failures that start the rollback of another step, before or beside it, but not this rollback."""
        graph = self._graph
        undone = self._undone[name]
        earlier = self._all & graph.before[name] & ~graph.bit[name]
        is_meant = not set(undone).isdisjoint(graph.steps[name].written_needs)
        is_second = all(self._rollbacks_of[work] & earlier for work in undone)
        if is_meant or is_second:
            return 0
        unseen = graph.may_fail & self._safe[name] & ~self._seen[name]
        of_same_steps = _union(self._rollbacks_of, undone)
        before_work = _union(graph.before, undone)
        awaited = graph.names(earlier & ~of_same_steps & ~before_work)
        beside = graph.names(self._has_rollback & unseen & ~before_work & ~_union(graph.after, undone))
        beside = [other for other in beside if not self._rollbacks_of[other] & of_same_steps]
        if all(graph.steps[work].only_if for work in undone):
            beside = [other for other in beside if not _are_alternatives(graph.steps, undone, other)]
        return (_union(self._advised, awaited) | _union(self._checks_of, beside)) & unseen


def _union(sets: dict[str, StepSet], names: Iterable[str]) -> StepSet:
    return reduce(or_, map(sets.__getitem__, names), 0)


def _undone_by(step: WorkflowTaskSpec) -> list[str]:
    """Return nothing for a step that is no rollback, like a clean-up, or that may be only an alarm."""
    if step.when != "failure":
        return []
    return [step.reached] if step.reached else step.undoes


def _are_alternatives(steps: Steps, undone: list[str], other: str) -> bool:
    return all(_exclude_each_other(steps[work].only_if, steps[other].only_if) for work in undone)


def _exclude_each_other(first: object, second: object) -> bool:
    if not (isinstance(first, Condition) and isinstance(second, Condition)):
        return False
    if (first.task, first.param, first.at) != (second.task, second.param, second.at):
        return False
    if first.comparison == second.comparison:
        return first.comparison == "equals" and first.operand != second.operand
    return {first.comparison, second.comparison} == {"equals", "notEquals"} and first.operand == second.operand


def _later_advice(step: WorkflowTaskSpec, later: list[str]) -> str:
    english = "a failure of {} does not start this rollback. Write `needs: [{}]` if it should, or `needs: {}` if not"
    named = ", ".join(later[:MOST_NAMED])
    return phrase("effect.unseen-failure", english, named, named, step.undoes[0])


def _advice(step: WorkflowTaskSpec, missed: StepSet, graph: _Graph) -> str:
    missed &= graph.may_fail
    undone = _undone_by(step)
    failing = ", ".join(graph.names(missed)[:MOST_NAMED])
    left = ", ".join(undone[:MOST_NAMED])
    added = graph.last_of(missed)
    meant = ", ".join([undone[0], *step.written_needs])
    if len({*added, *step.needs}) > MAX_NEEDS:
        english = (
            "a failure of {} and more steps does not start this rollback, so {} is not undone. "
            "If it should be, let this rollback need a new step that comes after them all. If not, write `needs: [{}]`"
        )
        return phrase("effect.many-not-undone", english, failing, left, meant)
    english = (
        "a failure of {} does not start this rollback, so {} is not undone. "
        "Write `needs: [{}]` if it should be, or `needs: [{}]` if not"
    )
    needs = ", ".join(dict.fromkeys([*added, *step.written_needs]))
    return phrase("effect.not-undone", english, failing, left, needs, meant)
