"""Finds the steps that would run after a failure, because a clean-up or an alarm stands between them and the work."""

from collections.abc import Iterator
from functools import reduce
from graphlib import TopologicalSorter
from operator import or_

from common.features.admission.mistake import Mistake, Path
from common.features.workflows.rollbacks import Steps, graph_of
from common.features.workflows.step_spec import WorkflowTaskSpec
from common.text.phrases import phrase

_StepSet = int
"""A set with one bit for each step, so that 1,000 steps need little time and memory."""


def hidden_failures(path: Path, steps: Steps) -> Iterator[Mistake]:
    """Yield a mistake for each such step. `path` leads to the steps."""
    followers = {name: handlers for name, step in steps.items() if (handlers := _followed_handlers(step, steps))}
    if not followers:
        return
    bits = {name: 1 << number for number, name in enumerate(steps)}
    earlier, stopping = _earlier_steps(steps, bits)
    work = sum(bits[name] for name, step in steps.items() if step.when == "success" and not step.allow_failure)
    for name, handlers in followers.items():
        needs = steps[name].needs
        alarms = [handler for handler in handlers if steps[handler].when == "failure"]
        if alarms and len(handlers) == len(needs):
            english = (
                "this step runs whether or not the work before {} has failed. "
                "If it is for a failure, add that work to `needs`, and write `when: failure`"
            )
            yield Mistake((*path, name, "needs"), "needs", phrase("effect.needs-alarm", english, alarms[0]))
            continue
        for clean_up in (handler for handler in handlers if handler not in alarms):
            if hidden := earlier[clean_up] & work & ~stopping[name]:
                last = list(steps)[hidden.bit_length() - 1]
                english = (
                    "this step runs whether or not the work before {} has failed. "
                    "Add {} to `needs`, or write `when: always`"
                )
                yield Mistake((*path, name, "needs"), "needs", phrase("effect.needs-clean-up", english, clean_up, last))
                break


def _followed_handlers(step: WorkflowTaskSpec, steps: Steps) -> list[str]:
    """Return the clean-ups and alarms that an ordinary step only waits for. One that it reads is its input."""
    if step.when != "success":
        return []
    handlers = [need for need in step.needs if steps[need].when != "success" and steps[need].needs]
    if not handlers:
        return []
    content = str(step.content)
    if len(handlers) == len(step.needs) and "TASK_NEEDS" in content:
        return []
    sources = {reference.task for reference in step.references.values()}
    return [name for name in handlers if name not in sources and f"TASK_NEEDS/{name}/" not in content]


def _earlier_steps(steps: Steps, bits: dict[str, _StepSet]) -> tuple[dict[str, _StepSet], dict[str, _StepSet]]:
    """Return for each step all steps that it waits for, and those among them whose failure would stop it."""
    graph = graph_of(steps)
    earlier: dict[str, _StepSet] = {}
    stopping: dict[str, _StepSet] = {}
    for node in TopologicalSorter(graph).static_order():
        earlier[node] = reduce(or_, (earlier[other] | bits.get(other, 0) for other in graph[node]), 0)
        needs = steps[node].needs if node in steps and steps[node].when == "success" else ()
        stopping[node] = reduce(or_, (stopping[need] | bits[need] for need in needs), 0)
    return earlier, stopping
