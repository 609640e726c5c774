"""Keeps the advice for rollbacks and clean-ups in reverse order, and free of cycles.

If `vm` comes after `net`, the step that undoes `vm` is the inner one, and the step that undoes `net` the outer one.
"""

from common.features.workflows.step_graph import StepGraph, StepSet, union
from common.features.workflows.step_spec import WorkflowTaskSpec


def undone_by(step: WorkflowTaskSpec) -> list[str]:
    """Return the steps that a rollback or clean-up reverts. Return nothing for a step that may be only an alarm."""
    return [step.reached] if step.reached and step.when == "failure" else step.undoes


class AdvisedOrder:
    """The order of the steps once their author has followed all advice so far. `graph` has the written order."""

    def __init__(self, graph: StepGraph) -> None:
        self.graph = graph
        self._before = dict(graph.before)
        self._undone = {name: graph.set_of(undone_by(step)) for name, step in graph.steps.items() if undone_by(step)}

    def in_order(self, names: StepSet) -> list[str]:
        """Return these steps, each after those that it waits for."""
        return sorted(self.graph.names(names), key=lambda name: self._before[name].bit_count())

    def last_of(self, names: list[str]) -> list[str]:
        """Return those of these steps that none of the others waits for."""
        return _last_of(names, self._before, self.graph)

    def add_needs(self, name: str, needs: list[str]) -> list[str]:
        """Let a step wait for others. Return them without those that would make a cycle."""
        bit = self.graph.bit[name]
        possible = [need for need in needs if not self._before[need] & bit]
        if gained := union(self._before, possible) & ~self._before[name]:
            for other, before in self._before.items():
                if before & bit:
                    self._before[other] = before | gained
        return possible

    def add_inner_steps(self, name: str, undone: list[str], candidates: StepSet) -> list[str]:
        """Let a step wait for the candidates that undo the work between `undone` and itself. Return its new needs."""
        graph = self.graph
        later_work = union(graph.after, undone) & ~self._undone[name]
        unordered = graph.names(candidates & ~graph.before[name])
        added: list[str] = []
        # An inner step can wait for more work, which has inner steps too.
        while True:
            work = later_work & self._before[name]
            inner = [other for other in unordered if self._undone[other] & work]
            if not inner:
                return _last_of(added, graph.before, graph)
            unordered = [other for other in unordered if not self._undone[other] & work]
            added += self.add_needs(name, [other for other in inner if not self._is_also_outer(other, name)])

    def _is_also_outer(self, inner: str, name: str) -> bool:
        """Return whether the work of two rollbacks, or two clean-ups, alternates. Only their author knows the order."""
        steps = self.graph.steps
        later_work = union(self.graph.after, undone_by(steps[inner])) & ~self._undone[inner]
        return steps[inner].when == steps[name].when and bool(later_work & self._undone[name])


def _last_of(names: list[str], before: dict[str, StepSet], graph: StepGraph) -> list[str]:
    awaited = 0
    for name in names:
        awaited |= before[name] & ~graph.bit[name]
    return [name for name in names if not graph.bit[name] & awaited]
