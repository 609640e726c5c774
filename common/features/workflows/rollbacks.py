"""What the rollbacks and clean-ups of a workflow undo, and what they wait for.

undo_order.lua holds them back, and handlers.lua decides whether they run. A rollout is a step that works on machines.
"""

from collections import defaultdict
from collections.abc import Callable, Collection, Iterator, Mapping

from common.features.admission.mistake import Mistake, Path
from common.features.queries.overview import AGENT_LABEL
from common.features.workflows.step_spec import WorkflowTaskSpec
from common.text.phrases import phrase
from dts_client.undo_order import Order, OrderedStep, undo_order

Steps = Mapping[str, WorkflowTaskSpec]
IsRollout = Callable[[WorkflowTaskSpec], bool]
Graph = Mapping[str, Collection[str]]
"""The nodes that each node waits for."""


def _is_rollout(step: WorkflowTaskSpec) -> bool:
    return step.is_rollout


def undone_steps(steps: Steps, name: str, is_rollout: IsRollout = _is_rollout) -> list[str]:
    """Return the steps that a step undoes.

    A stored rollback on machines may not name them. It then undoes the nearest rollouts before it, and the steps for
    one machine that it needs. If there is no rollout, it undoes the last steps that it needs.
    """
    step = steps[name]
    if step.undoes is not None or step.when != "failure" or not is_rollout(step):
        return step.undoes or []
    if step.reached:
        return [step.reached]
    needs = step.written_needs or step.needs
    if all(steps[need].when != "success" for need in needs):
        # It is the fallback of another rollback.
        return []

    def is_work_on_machines(other: str) -> bool:
        return steps[other].when == "success" and is_rollout(steps[other])

    nearest = _reachable(needs, lambda other: () if is_work_on_machines(other) else steps[other].needs)
    if rollouts := sorted(filter(is_work_on_machines, nearest)):
        canaries = [need for need in step.written_needs if _is_pinned_work(steps[need]) and need not in rollouts]
        return [*canaries, *rollouts]
    earlier = _reachable([need for other in needs for need in steps[other].needs], lambda other: steps[other].needs)
    return [need for need in needs if need not in earlier]


def _is_pinned_work(step: WorkflowTaskSpec) -> bool:
    return step.when == "success" and AGENT_LABEL in step.labels


def unclear_rollbacks(path: Path, steps: Steps, is_rollout: IsRollout = _is_rollout) -> Iterator[Mistake]:
    """Yield a mistake for each step that works on machines after a failure, and does not say what it undoes."""
    for name, step in steps.items():
        if step.when == "failure" and step.undoes is None and is_rollout(step):
            english = (
                "this step works on machines after a failure, so it must say what it undoes. Write `undoes: [{}]`, "
                "and add each other step that it reverts, like a canary. If it is no rollback, write `undoes: []`"
            )
            likely = undone_steps(steps, name, is_rollout) or ["STEP"]
            yield Mistake((*path, name, "when"), "when", phrase("effect.unclear-rollback", english, ", ".join(likely)))


def order_of(steps: Steps) -> Order:
    """Return what the rollbacks and clean-ups wait for, beside their `needs`."""
    ordered = {}
    for name, step in steps.items():
        undone = undone_steps(steps, name)
        # A stored step with `reached` and without `undoes` does not show who has added that step to its `needs`.
        written = step.needs if step.reached and step.undoes is None else step.written_needs
        lists_needs = not set(undone).isdisjoint(written)
        ordered[name] = OrderedStep(step.needs, step.when, undone, lists_needs, step.allow_failure)
    return undo_order(ordered)


def order_fields(steps: Steps) -> list[str]:
    """Return the field and value that undo_order.lua reads in the workflow's hash, if it needs them."""
    lines = "".join(f"\n{node} {' '.join(waits)}" for node, waits in order_of(steps).items())
    return ["undoOrder", lines] if lines else []


def graph_of(steps: Steps) -> Graph:
    """Return what each step waits for, because of its `needs` or its `undoes`. It has the order's junctions too."""
    order = order_of(steps)
    return order | {name: [*step.needs, *order.get(name, ())] for name, step in steps.items()}


def with_earlier(graph: Graph, names: Collection[str]) -> set[str]:
    """Return these nodes and all that they wait for."""
    return _reachable(names, graph.__getitem__)


def with_later(graph: Graph, names: Collection[str]) -> set[str]:
    """Return these nodes and all that wait for them."""
    awaited_by = defaultdict(list)
    for node, waits in graph.items():
        for other in waits:
            awaited_by[other].append(node)
    return _reachable(names, awaited_by.__getitem__)


def _reachable(names: Collection[str], neighbours: Callable[[str], Collection[str]]) -> set[str]:
    found = set[str]()
    level = set(names)
    while level:
        found |= level
        level = {other for name in level for other in neighbours(name)} - found
    return found
