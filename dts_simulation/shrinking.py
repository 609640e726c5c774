"""Searches for a shorter run with the same violation: with fewer faults, processes and tasks."""

from collections.abc import Callable, Iterator
from dataclasses import replace

from dts_simulation.plan import Plan
from dts_simulation.verdict import SimulationResult

TRIES = 60
"""The most runs to try."""


def shrink_plan(
    plan: Plan, verdict: SimulationResult, play: Callable[[Plan], SimulationResult]
) -> tuple[Plan, SimulationResult]:
    """Return the smallest plan found that breaks one of the same invariants, and its verdict."""
    left, kinds = TRIES, verdict.kinds
    smaller = True
    while smaller and left > 0:
        smaller = False
        for other in _smaller(plan):
            left -= 1
            found = play(other)
            if found.kinds & kinds:
                plan, verdict, smaller = other, found, True
                break
            if left <= 0:
                break
    return plan, verdict


def _smaller(plan: Plan) -> Iterator[Plan]:
    """Yield smaller plans, beginning with those that leave out most."""
    sizes = plan.sizes
    half = len(plan.faults) // 2
    if half:
        yield replace(plan, faults=plan.faults[:half])
        yield replace(plan, faults=plan.faults[half:])
    for tasks in (sizes.tasks // 10, sizes.tasks // 2):
        if tasks:
            yield replace(plan, sizes=replace(sizes, tasks=tasks))
    for fault in plan.faults:
        yield plan.without(fault)
    for role in ("agents", "schedulers", "managers"):
        if getattr(sizes, role) > 1:
            fewer = replace(plan, sizes=replace(sizes, **{role: getattr(sizes, role) - 1}))
            names = {name for name, _ in fewer.sizes.members(plan.stage)}
            if all(fault.target in names or not fault.target[-1:].isdigit() for fault in plan.faults):
                yield fewer
