"""What a rollback undoes: the steps in its `undoes`, or else what its `needs` suggest.

handlers.lua decides whether a rollback runs. A rollout is a step that works on several machines.
"""

from collections.abc import Callable, Iterator, Mapping
from itertools import takewhile
from typing import NamedTuple

from common.features.admission.mistake import Mistake, Path
from common.features.stage5.run_warnings import UNCLEAR_ROLLBACK, encode_warnings, undoes_advice
from common.features.workflows.step_spec import WorkflowTaskSpec
from common.text.formatting import compact_json
from common.text.phrases import phrase

MOST_NAMED = 20
Steps = Mapping[str, WorkflowTaskSpec]
IsRollout = Callable[[WorkflowTaskSpec], bool]


class Doubt(NamedTuple):
    """The steps that a rollback without `undoes` may be meant for."""

    likely: list[str]
    """The nearest rollouts before it. Without any, the last steps that it names."""
    earlier: list[str]
    """The other steps before those, like a build or a canary. Of many, it has only the last ones."""


def rollback_fields(steps: Steps, name: str) -> list[str]:
    """Return the fields and values that handlers.lua needs in each task of this step."""
    step = steps[name]
    if step.undoes:
        return ["undoes", " ".join(step.undoes)]
    if not step.may_be_unclear_rollback:
        return []
    fields = []
    if value_needs := _value_needs(step):
        fields += ["valueNeeds", compact_json(value_needs)]
    if doubt := _find_doubt(steps, name, _has_on_each):
        record = {"kind": UNCLEAR_ROLLBACK, "step": name, "message": "a rollback ran although no rollout had begun"}
        fields += ["ifUnclear", encode_warnings([record | doubt._asdict()])]
    return fields


def unclear_rollbacks(path: Path, steps: Steps, is_rollout: IsRollout | None = None) -> Iterator[Mistake]:
    """Yield a mistake for each rollback that may undo a release which has not begun. `path` leads to the steps.

    Whether a step with `job` is a rollout depends on that job. So with `is_rollout`, this checks the rollbacks that are
    such a step or come after one. Without it, this checks all others.
    """
    knows_jobs = is_rollout is not None
    is_rollout = is_rollout or _has_on_each
    for name, step in steps.items():
        if not step.may_be_unclear_rollback:
            continue
        depends_on_jobs = any(steps[other].job for other in (name, *_steps_before(steps, [name])))
        if depends_on_jobs != knows_jobs or not is_rollout(step):
            continue
        if doubt := _find_doubt(steps, name, is_rollout):
            english = "this rollback does not say what it undoes, so it may undo a release that never began. {}"
            why = phrase("effect.unclear-rollback", english, undoes_advice(*doubt))
            yield Mistake((*path, name, "needs"), "needs", why)


def _has_on_each(step: WorkflowTaskSpec) -> bool:
    return bool(step.on_each)


def _find_doubt(steps: Steps, name: str, is_rollout: IsRollout) -> Doubt | None:
    """Return None if a rollback can only be meant for the steps that start it."""
    step = steps[name]
    nearest = {need: _nearest_rollouts(steps, need, is_rollout) for need in step.needs}
    rollouts = {rollout for need in step.written_needs for rollout in nearest[need]}
    # A step before the rollouts starts it if it names that step, and so does a rollout whose value it only uses.
    others = {need for need in step.written_needs if not nearest[need] and steps[need].when == "success"}
    others |= {rollout for found in nearest.values() for rollout in found} - rollouts
    # Without any rollout, each earlier step starts it, because a skipped step stands for the steps that it needs.
    if rollouts and not others:
        return None
    likely = rollouts or set(step.written_needs) - _steps_before(steps, step.written_needs)
    candidates = (others | _steps_before(steps, [*likely, *others])) - likely
    earlier = [other for other in steps if other in candidates and steps[other].when == "success"]
    return Doubt([other for other in steps if other in likely], earlier[-MOST_NAMED:]) if earlier else None


def _steps_before(steps: Steps, names: list[str]) -> set[str]:
    return _reachable(steps, [need for name in names for need in steps[name].needs], lambda _: False)


def _nearest_rollouts(steps: Steps, name: str, is_rollout: IsRollout) -> set[str]:
    """Return this step if it is a rollout, or else the last rollout on each path that leads to it."""

    def is_work_on_machines(other: str) -> bool:
        return steps[other].when == "success" and is_rollout(steps[other])

    return set(filter(is_work_on_machines, _reachable(steps, [name], is_work_on_machines)))


def _reachable(steps: Steps, names: list[str], stops_at: Callable[[str], bool]) -> set[str]:
    """Return these steps and all that they need, but not the needs of a step for which `stops_at` is true."""
    found = set[str]()
    level = set(names)
    while level:
        found |= level
        level = {need for name in level if not stops_at(name) for need in steps[name].needs} - found
    return found


def _value_needs(step: WorkflowTaskSpec) -> dict[str, str]:
    """Return whether a rollback has `named` the steps whose values it uses in its `needs`, or left them `unnamed`.

    Definitions that were stored before 0.22.0 have all those steps at the end of `needs`, whether or not their author
    wrote them. A step in that place gets no entry, so that such a definition keeps its result.
    """
    sources = [reference.task for reference in step.references.values() if reference.task]
    at_the_end = set(takewhile(sources.__contains__, reversed(step.written_needs)))
    return {name: "named" if name in step.written_needs else "unnamed" for name in sources if name not in at_the_end}
