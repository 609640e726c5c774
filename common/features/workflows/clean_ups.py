"""Clean-ups that name their set-up: steps with `when: always` and `undoes`.

stage5_ops/automation/reruns/scripts/set_ups.lua decides whether a retry repeats the set-up.
"""

from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping

from common.domain.task import MAX_NEEDS, TaskSpec
from common.features.admission.mistake import Mistake, Path
from common.features.workflows.step_graph import StepGraph, union
from common.features.workflows.step_spec import WorkflowTaskSpec
from common.features.workflows.undo_order import AdvisedOrder, undone_by
from common.text.phrases import phrase

Steps = Mapping[str, TaskSpec]


def early_clean_ups(path: Path, order: AdvisedOrder) -> Iterator[Mistake]:
    """Yield a mistake for each clean-up that may remove its set-up while other steps use it. `path` leads to the steps.

    Those steps are the work after the set-up, and the rollbacks and clean-ups of that work.
    """
    graph = order.graph
    set_ups = {name: found for name, step in graph.steps.items() if (found := _doubtful_set_ups(step))}
    users = {name: order.add_needs(name, _users(graph, name, set_ups[name])) for name in set_ups}
    undoing = graph.set_of(name for name, step in graph.steps.items() if undone_by(step))
    missed = {name: users[name] + order.add_inner_steps(name, set_ups[name], undoing) for name in set_ups}
    for name, steps in missed.items():
        if not steps:
            continue
        step = graph.steps[name]
        added = order.last_of(steps) if len(step.needs) + len(steps) > MAX_NEEDS else steps
        english = (
            "this clean-up does not wait for {0}, so it may undo {1} too early. "
            "Write `needs: [{2}]` if it should wait, or `needs: [{3}]` if not"
        )
        waiting = ", ".join([*step.written_needs, *added])
        not_waiting = ", ".join([*step.written_needs, *set_ups[name]])
        undone = ", ".join(set_ups[name])
        why = phrase("effect.early-clean-up", english, ", ".join(added), undone, waiting, not_waiting)
        yield Mistake((*path, name, "undoes"), "undoes", why)


def _doubtful_set_ups(step: WorkflowTaskSpec) -> list[str]:
    """Return the set-ups of a clean-up. An author who means its order writes them into `needs`."""
    return [name for name in step.undoes if name not in step.written_needs] if step.when == "always" else []


def _users(graph: StepGraph, clean_up: str, set_ups: list[str]) -> list[str]:
    """Return the work after the set-ups that can run at the same time as the clean-up."""
    in_order = graph.before[clean_up] | graph.after[clean_up]
    users = graph.names(union(graph.after, set_ups) & graph.work & ~in_order)
    if not graph.steps[clean_up].written_needs:
        return users
    # Its author has chosen where the work ends. A later step may only publish the result.
    return [name for name in users if not set(set_ups).isdisjoint(graph.steps[name].needs)]


def work_between(steps: Steps, set_up: str, clean_up: str) -> set[str]:
    """Return the steps with `when: success` from a set-up to its clean-up, or to the end if that is not in `steps`."""
    found = _with_later(steps, [set_up])
    if clean_up in steps:
        found &= _with_earlier(steps, clean_up)
    return {name for name in found if steps[name].when == "success"}


def _with_later(steps: Steps, names: Collection[str]) -> set[str]:
    needed_by = defaultdict(list)
    for name, step in steps.items():
        for need in step.needs:
            needed_by[need].append(name)
    return _reachable(names, needed_by)


def _with_earlier(steps: Steps, last: str) -> set[str]:
    return _reachable([last], {name: step.needs for name, step in steps.items()})


def _reachable(names: Collection[str], neighbours: Mapping[str, Collection[str]]) -> set[str]:
    found = set[str]()
    level = set(names)
    while level:
        found |= level
        level = {other for name in level for other in neighbours.get(name, ())} - found
    return found
