"""Derives what rollbacks and clean-ups wait for from their `undoes`. The server and the test mode share it.

The result only orders steps. Unlike `needs`, it passes on no output, artifacts or trust.

If 500 rollbacks wait for 500 steps, a list for each would have 250,000 entries. So they share a *junction*: a node
that is not a step, and stands for all the nodes in its own list.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Collection, Generator, Iterable, Mapping, Sequence
from functools import reduce
from graphlib import TopologicalSorter
from operator import and_, or_
from typing import Any, NamedTuple

WORK = "#work"
"""The junction of the steps whose failure starts the rollbacks that wait for it."""
Order = dict[str, list[str]]
"""The nodes that each node waits for, beside its `needs`. The name of a junction begins with "#"."""
_StepSet = int
"""A set with one bit for each step."""
_Call = Generator[Any, Any, Any]
"""A recursive call for `_run`."""


class OrderedStep(NamedTuple):
    """The fields of a step that decide the order."""

    needs: Sequence[str]
    """All steps that it needs, also for its values and its `undoes`."""
    when: str = "success"
    undoes: Sequence[str] = ()
    lists_needs: bool = False
    """Whether its author wrote an undone step into `needs`, which means "only these"."""
    allows_failure: bool = False


def undo_order(steps: Mapping[str, OrderedStep]) -> Order:
    """Return what the rollbacks and clean-ups among these steps wait for. It has no cycle, even with their `needs`.

    Where the rules contradict each other, `needs` come first, and then the rules in their order below.
    """
    if not any(step.undoes for step in steps.values()):
        return {}
    graph = _Graph(steps)
    # The step that undoes the earliest work chooses first. So it runs last if the work of two steps alternates.
    undoing = sorted((name for name in steps if steps[name].undoes), key=graph.first_undone)
    rollbacks = [name for name in undoing if steps[name].when == "failure"]
    for_any_failure = [name for name in rollbacks if not steps[name].lists_needs]
    clean_ups = [name for name in undoing if steps[name].when == "always" and not steps[name].lists_needs]

    # A rollback waits for all work that can fail the run.
    work = [name for name in graph.not_after(for_any_failure) if steps[name].when == "success"]
    graph.order[WORK] = [name for name in work if not steps[name].allows_failure]
    for name in for_any_failure:
        graph.order[name].append(WORK)

    # Later work is undone first.
    undone_by = defaultdict(list)
    for name in undoing:
        for undone in steps[name].undoes:
            undone_by[undone].append(name)
    ordered = {*rollbacks, *clean_ups}
    _LaterSteps(graph, undone_by, runs_backwards=True).add_to([name for name in undoing if name in ordered])

    # A clean-up waits for the steps that may use its set-up.
    users = {name: [name] for name in steps if not steps[name].undoes}
    _LaterSteps(graph, users, runs_backwards=False).add_to(clean_ups)

    # A rollback also waits for optional work and for clean-ups, unless they wait for a rollback.
    others = [name for name in graph.not_after(for_any_failure) if steps[name].when != "failure"]
    graph.order[WORK] = others[::-1] if for_any_failure else []
    return {node: waits for node, waits in graph.order.items() if waits}


def awaited_steps(order: Order, nodes: Iterable[str]) -> list[str]:
    """Return the steps that these nodes stand for."""
    found = list(dict.fromkeys(nodes))
    seen = set(found)
    for node in found:
        for part in order[node] if node.startswith("#") else ():
            if part not in seen:
                seen.add(part)
                found.append(part)
    return [node for node in found if not node.startswith("#")]


class _Graph:
    """The steps with their `needs`, and the order that has been derived so far."""

    def __init__(self, steps: Mapping[str, OrderedStep]) -> None:
        self.steps = steps
        self.order: Order = defaultdict(list)
        self.sorted_steps = self._sorted_nodes()
        self.bit = {name: 1 << number for number, name in enumerate(self.sorted_steps)}
        self.needed_by = defaultdict(list)
        for name in self.sorted_steps:
            for need in steps[name].needs:
                self.needed_by[need].append(name)

    def first_undone(self, name: str) -> int:
        """Return a number that is lower for a step which undoes earlier work."""
        return min(self.bit[undone] for undone in self.steps[name].undoes)

    def waits_of(self, node: str) -> list[str]:
        needs = self.steps[node].needs if node in self.steps else ()
        return [*needs, *self.order.get(node, ())]

    def ancestors(self) -> dict[str, _StepSet]:
        """Return for each node the steps that it waits for, directly or not. A step's set includes itself."""
        found: dict[str, _StepSet] = {}
        for node in self._sorted_nodes():
            found[node] = reduce(or_, (found[other] for other in self.waits_of(node)), self.bit.get(node, 0))
        return found

    def not_after(self, names: Collection[str]) -> list[str]:
        """Return the other steps that wait for none of these."""
        ancestors = self.ancestors()
        excluded = sum(self.bit[name] for name in names)
        return [name for name in self.sorted_steps if not ancestors[name] & excluded]

    def _sorted_nodes(self) -> list[str]:
        waits = {node: self.waits_of(node) for node in (*self.steps, *self.order)}
        return list(TopologicalSorter(waits).static_order())


class _Gathered(NamedTuple):
    nodes: list[str]
    """A junction, a step or nothing."""
    blockers: _StepSet
    """The steps on the search's path because of which it leaves something out. It is valid while they stay there."""


class _LaterSteps:
    """Lets steps wait for the `members` of each step that comes after the ones that they undo.

    It is a depth-first search. It leaves out a member that waits for a step on its path, because that would be a cycle.
    `runs_backwards` says that the members of later steps end first.
    """

    def __init__(self, graph: _Graph, members: Mapping[str, Sequence[str]], *, runs_backwards: bool) -> None:
        self._graph = graph
        self._members = members
        self._runs_backwards = runs_backwards
        self._ancestors = graph.ancestors()
        self._waiting = set[str]()
        self._visited = set[str]()
        self._path: list[_StepSet] = [0]
        """For each depth of the search, the steps that are on its path up to there."""
        self._gathered: dict[tuple[str, bool], _Gathered] = {}
        self._peers: dict[tuple[object, ...], _StepSet] = defaultdict(int)
        """The steps of each `_duty`. They don't wait for each other."""
        self._awaited_by_all: dict[str, _StepSet] = {}
        """For each step with members at it or after it: the steps that all those members wait for."""
        for name in reversed(graph.sorted_steps):
            sets = [self._ancestors[member] for member in members.get(name, ())]
            sets += [self._awaited_by_all[later] for later in graph.needed_by[name] if later in self._awaited_by_all]
            if sets:
                self._awaited_by_all[name] = reduce(and_, sets)

    def add_to(self, names: Sequence[str]) -> None:
        self._waiting = set(names)
        for name in names:
            self._peers[_duty(self._graph.steps[name])] |= self._graph.bit[name]
        for name in names:
            _run(self._visit(name))

    def _visit(self, node: str) -> _Call:
        """Complete the order of a node, and of all that it waits for."""
        if node in self._visited:
            return
        self._visited.add(node)
        graph = self._graph
        self._path.append(self._path[-1] | graph.bit.get(node, 0))
        for other in graph.waits_of(node):
            yield self._visit(other)
        if node in self._waiting:
            self._path[-1] |= self._peers[_duty(graph.steps[node])]
            for undone in graph.steps[node].undoes:
                later = yield self._gather(undone, with_own=False)
                graph.order[node] += [other for other in later.nodes if other not in graph.order[node]]
        self._path.pop()

    def _gather(self, step: str, *, with_own: bool) -> _Call:
        """Return a node for the members of the steps after this one, and optionally for its own members."""
        if with_own and (blockers := self._blockers(self._awaited_by_all[step])):
            return _Gathered([], blockers)
        known = self._gathered.get((step, with_own))
        if known and not known.blockers & ~self._path[-1]:
            return known
        parts: list[_Gathered] = []
        if with_own:
            for member in self._members.get(step, ()):
                if not (blockers := self._blockers(self._ancestors[member])):
                    yield self._visit(member)
                parts.append(_Gathered([] if blockers else [member], blockers))
            parts.append((yield self._gather(step, with_own=False)))
        else:
            for later in filter(self._awaited_by_all.__contains__, self._graph.needed_by[step]):
                parts.append((yield self._gather(later, with_own=True)))  # noqa: PERF401 - a comprehension can't yield
        self._gathered[step, with_own] = self._joined(parts)
        return self._gathered[step, with_own]

    def _joined(self, parts: list[_Gathered]) -> _Gathered:
        nodes = list(dict.fromkeys(node for part in parts for node in part.nodes))
        if len(nodes) > 1:
            junction = f"#{len(self._graph.order)}"
            # The store waits for one task at a time. It is woken least often if it begins with the one that ends last.
            self._graph.order[junction] = nodes if self._runs_backwards else nodes[::-1]
            nodes = [junction]
        return _Gathered(nodes, reduce(or_, (part.blockers for part in parts), 0))

    def _blockers(self, awaited: _StepSet) -> _StepSet:
        """Return the shortest beginning of the path that has one of these steps, or 0 if the path has none."""
        depth = bisect_left(self._path, 1, key=lambda steps: steps & awaited)
        return self._path[depth] if depth < len(self._path) else 0


def _duty(step: OrderedStep) -> tuple[object, ...]:
    return step.when, frozenset(step.undoes)


def _run(call: _Call) -> None:
    """Run a generator that yields its recursive calls. A chain of 1,000 steps is too deep for Python's own stack."""
    stack = [call]
    result = None
    while stack:
        try:
            stack.append(stack[-1].send(result))
            result = None
        except StopIteration as end:
            stack.pop()
            result = end.value
