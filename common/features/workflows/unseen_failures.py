"""Finds the failures that don't start a rollback, and so leave the work of its steps in place.

A failure reaches a rollback only through skipped steps. It ends at a step that runs despite it, like another rollback.
"""

from collections.abc import Iterator

from common.domain.task import MAX_NEEDS
from common.features.admission.mistake import Mistake, Path
from common.features.stage5.flows.references import Condition
from common.features.workflows.rollbacks import MOST_NAMED, Steps
from common.features.workflows.step_graph import StepGraph, StepSet, union
from common.features.workflows.step_spec import WorkflowTaskSpec
from common.features.workflows.undo_order import AdvisedOrder, undone_by
from common.text.phrases import phrase


def unseen_failures(path: Path, order: AdvisedOrder) -> Iterator[Mistake]:
    """Yield a mistake for each rollback that misses a failure which its author probably expects to start it.

    That is a failure of a later step, one that ends at a rollback, alarm or clean-up before it, or one of a step beside
    it that has a rollback too. An author who means that writes an undone step into `needs`.
    This adds the advised needs to `order`.
    """
    graph = order.graph
    rollbacks = _Rollbacks(graph)
    rollbacks.put_in_reverse_order(order)
    for name, step in graph.steps.items():
        if missed := rollbacks.missed.get(name):
            field = "undoes" if step.undoes else "onEach"
            inner = rollbacks.inner.get(name, [])
            is_short = missed.bit_count() <= MOST_NAMED or not missed & graph.may_fail
            if missed == rollbacks.later[name] and is_short:
                why = _later_advice(step, graph.names(missed), inner)
            else:
                why = _advice(step, missed, inner, graph)
            yield Mistake((*path, name, field), field, why)


class _Rollbacks:
    """Has the failures that each rollback has `missed`, and which of them are only `later` steps."""

    def __init__(self, graph: StepGraph) -> None:
        self._graph = graph
        after_failure = [name for name in graph.order if graph.steps[name].when == "failure"]
        self._undone = {name: undone for name in after_failure if (undone := undone_by(graph.steps[name]))}
        self._all = graph.set_of(self._undone)
        self._awaited: dict[str, StepSet] = {}
        """The steps that each step waits for, also behind an alarm or a clean-up, but not behind a rollback."""
        for name in graph.order:
            needs = [need for need in graph.steps[name].needs if need not in self._undone]
            self._awaited[name] = graph.bit[name] | union(self._awaited, needs)
        self._seen = {name: union(graph.fails_with, graph.steps[name].needs) for name in self._undone}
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
        self.inner: dict[str, list[str]] = {}
        """The rollbacks of later work that a rollback should wait for, if that work's failure is to start it."""
        for name in self._undone:
            self._find_missed(name)

    def put_in_reverse_order(self, order: AdvisedOrder) -> None:
        """Find the `inner` rollbacks of each one that gets advice."""
        warned = [name for name in self._undone if self.missed[name]]
        for name in warned:
            order.add_needs(name, self._graph.names(self.missed[name]))
        for name in warned:
            self.inner[name] = order.add_inner_steps(name, self._undone[name], self._all)
        # A rollback must also see the failures that start its inner ones.
        if any(self.inner.values()):
            for name in order.in_order(self._all):
                self._find_missed(name)

    def _find_missed(self, name: str) -> None:
        graph = self._graph
        self.missed[name] = self.later[name] | self._missed_by_others(name)
        self._advised[name] = self._seen[name] | union(graph.fails_with, graph.names(self.missed[name]))

    def _safe_needs(self, name: str) -> StepSet:
        """Return the steps that it can need without a cycle, even if all other rollbacks follow their advice too."""
        graph = self._graph
        if not graph.after[name] & graph.work:
            return graph.work
        not_before = self._all & ~graph.before[name] | graph.bit[name]
        return graph.work & ~union(graph.after, graph.names(not_before))

    def _later_steps(self, name: str) -> StepSet:
        """Return the steps after the undone ones, like a check. With any `needs`, its author has chosen among them."""
        step = self._graph.steps[name]
        if step.written_needs:
            return 0
        return union(self._graph.after, step.undoes) & ~self._graph.before[name] & self._safe[name]

    def _missed_by_others(self, name: str) -> StepSet:
        """Return the failures that start a step before it, or a rollback beside it, but not this rollback."""
        graph = self._graph
        undone = self._undone[name]
        earlier = self._all & graph.before[name] & ~graph.bit[name]
        is_meant = not set(undone).isdisjoint(graph.steps[name].written_needs)
        is_second = all(self._rollbacks_of[work] & earlier for work in undone)
        if is_meant or is_second:
            return 0
        unseen = graph.may_fail & self._safe[name] & ~self._seen[name]
        of_same_steps = union(self._rollbacks_of, undone)
        before_work = union(graph.before, undone)
        awaited = graph.names(earlier & ~of_same_steps & ~before_work) + self.inner.get(name, [])
        hidden = self._awaited[name] & ~before_work
        beside = graph.names(self._has_rollback & unseen & ~before_work & ~union(graph.after, undone))
        beside = [other for other in beside if not self._rollbacks_of[other] & of_same_steps]
        if all(graph.steps[work].only_if for work in undone):
            beside = [other for other in beside if not _are_alternatives(graph.steps, undone, other)]
        return (hidden | union(self._advised, awaited) | union(self._checks_of, beside)) & unseen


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


def _later_advice(step: WorkflowTaskSpec, later: list[str], inner: list[str]) -> str:
    english = "a failure of {} does not start this rollback. Write `needs: [{}]` if it should, or `needs: {}` if not"
    needs = ", ".join([*later[:MOST_NAMED], *inner])
    return phrase("effect.unseen-failure", english, _any_of(later), needs, step.undoes[0])


def _advice(step: WorkflowTaskSpec, missed: StepSet, inner: list[str], graph: StepGraph) -> str:
    missed &= graph.may_fail
    undone = undone_by(step)
    failing = graph.names(missed)
    left = ", ".join(undone[:MOST_NAMED])
    added = [*graph.last_of(missed), *inner]
    meant = ", ".join([undone[0], *step.written_needs])
    if len({*added, *step.needs}) > MAX_NEEDS:
        english = (
            "a failure of {} and more steps does not start this rollback, so {} is not undone. "
            "If it should be, let this rollback need a new step that comes after them all. If not, write `needs: [{}]`"
        )
        return phrase("effect.many-not-undone", english, ", ".join(failing[:MOST_NAMED]), left, meant)
    english = (
        "a failure of {} does not start this rollback, so {} is not undone. "
        "Write `needs: [{}]` if it should be, or `needs: [{}]` if not"
    )
    needs = ", ".join(dict.fromkeys([*added, *step.written_needs]))
    return phrase("effect.not-undone", english, _any_of(failing), left, needs, meant)


def _any_of(names: list[str]) -> str:
    if len(names) > MOST_NAMED:
        return phrase("effect.any-of-many", "{} or another step", ", ".join(names[:MOST_NAMED]))
    *others, last = names
    return phrase("effect.any-of", "{} or {}", ", ".join(others), last) if others else last
