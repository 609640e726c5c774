"""Clean-ups that name their set-up: steps with `when: always` and `undoes`. Internal.

stage5/set_ups.lua decides whether a retry repeats the set-up.
"""

from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping

from common.domain.task import TaskSpec
from common.features.admission.mistake import Mistake, Path
from common.features.workflows.step_spec import WorkflowTaskSpec
from common.text.phrases import phrase

Steps = Mapping[str, TaskSpec]


def early_clean_ups(path: Path, step: WorkflowTaskSpec, tasks: Mapping[Path, TaskSpec]) -> Iterator[Mistake]:
    """Yield a mistake if the step at `path` may remove its set-up while other steps use it."""
    written = step.written_needs
    set_ups = [name for name in step.undoes if name not in written]
    if step.when != "always" or not set_ups:
        return
    steps = {other[-1]: task for other, task in tasks.items()}
    in_order = _with_earlier(steps, path[-1]) | _with_later(steps, path[-1:])
    unordered = _with_later(steps, set_ups) - in_order
    users = [name for name in steps if name in unordered and steps[name].when == "success"]
    if written:
        # Its author has chosen where the work ends. A later step may only publish the result.
        users = [name for name in users if not set(set_ups).isdisjoint(steps[name].needs)]
    if users:
        english = (
            "this clean-up does not wait for {0}, so it may undo {1} too early. "
            "Write `needs: [{2}]` if it should wait, or `needs: [{3}]` if not"
        )
        waiting = ", ".join([*written, *users])
        not_waiting = ", ".join([*written, *set_ups])
        why = phrase("effect.early-clean-up", english, ", ".join(users), ", ".join(set_ups), waiting, not_waiting)
        yield Mistake((*path, "undoes"), "undoes", why)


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
