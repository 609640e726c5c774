"""The order of a workflow's steps, for the checks of rollbacks and clean-ups.

A set of steps is an int with one bit for each, because a workflow can have 1,000 steps with 100 needs each.
"""

from collections.abc import Iterable
from functools import reduce
from graphlib import TopologicalSorter
from operator import or_

from common.features.workflows.rollbacks import Steps

StepSet = int


class StepGraph:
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
            self.before[name] |= union(self.before, steps[name].needs)
            if steps[name].when == "success":
                self.fails_with[name] |= union(self.fails_with, steps[name].needs)
        for name in reversed(self.order):
            for need in steps[name].needs:
                self.after[need] |= self.after[name]

    def set_of(self, names: Iterable[str]) -> StepSet:
        return union(self.bit, names)

    def names(self, found: StepSet) -> list[str]:
        """Return the steps of a set in the order in which they were written."""
        digits = reversed(f"{found:b}")
        return [name for name, digit in zip(self.steps, digits, strict=False) if digit == "1"]

    def last_of(self, found: StepSet) -> list[str]:
        """Return the fewest of these steps that a rollback must need to be started by a failure of each."""
        names = self.names(found)
        passed_on = reduce(or_, (self.fails_with[name] & ~self.bit[name] for name in names), 0)
        return self.names(found & ~passed_on)


def union(sets: dict[str, StepSet], names: Iterable[str]) -> StepSet:
    """Return the steps that are in the set of at least one of these names."""
    return reduce(or_, map(sets.__getitem__, names), 0)
