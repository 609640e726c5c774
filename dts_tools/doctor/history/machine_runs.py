"""Checks that the tasks of a machine's run stay on that machine, with the rollout's revisions: I40."""

from collections.abc import Iterator
from functools import lru_cache

from common.domain.status import Verb
from common.features.queries.overview import AGENT_LABEL
from common.text.formatting import json_object
from common.text.timestamps import to_seconds_or_zero
from dts_tools.doctor.history.invariants import I40, Violation
from dts_tools.doctor.history.records import TaskRecords
from dts_tools.doctor.history.trust import Lookup


class MachineRuns:
    """Finds a task's machine by the runs around it, not by the label that pins it, because that may be the mistake."""

    def __init__(self, lookup: Lookup) -> None:
        self._lookup = lru_cache(maxsize=1000)(lookup)

    def check(self, life: TaskRecords) -> Iterator[Violation]:
        """Yield each violation."""
        if not (task := life.stored) or not (task.job and task.workflow):
            return
        name = life.task_id.removeprefix(f"{task.workflow}.").partition(".")[0]
        step, machine = self._step_around(task.workflow, life.created), ""
        if step:
            title, labels, plan = self._lookup(f"task:{step}", "title", "machineLabels", "step")
            kept = json_object(plan).get("revisions", {}).get(task.job, {}).get("number", task.revision)
            if kept != task.revision:
                yield Violation(I40, life.task_id, f"it has revision {task.revision}, but {step} began with {kept}")
            machine = title if self._stays(life, name, json_object(labels)) else ""
        each, pinned = self._lookup(f"workflow:{task.workflow}", "each", "pinned")
        # Before 0.16.0, no run was `pinned`, and an inner `onEach` chose its machines freely.
        if (chosen := json_object(each).get(name)) and not (pinned and machine in chosen["agents"]):
            (machine,) = self._lookup(f"task:{life.task_id}", "title")
        for entry in life.entries if machine else ():
            if entry.verb is Verb.ASSIGN and entry.boot[0] != machine:
                seen = f"attempt {entry.attempt} was given to {entry.boot[0]}, but its machine is {machine}"
                yield Violation(I40, life.task_id, seen, (entry.raw,))

    def _step_around(self, workflow: str, created: float) -> str:
        """Return the nearest step around a run that is for one machine; '' if Redis has none."""
        seen = {""}
        while workflow not in seen and (step := self._lookup(f"workflow:{workflow}", "parent")[0]):
            seen.add(workflow)
            workflow, labels, born = self._lookup(f"task:{step}", "workflow", "machineLabels", "createdAt")
            # The id of a step can be used again after its workflow was deleted.
            if not 0 < to_seconds_or_zero(born) <= created:
                break
            if labels:
                return step
        return ""

    def _stays(self, life: TaskRecords, name: str, of_machine: dict[str, str]) -> bool:
        """Return whether the task's own labels fit the machine; False if they are no longer stored."""
        content, labels, job, revision = self._lookup(f"task:{life.task_id}", "content", "labels", "job", "jobRevision")
        definition, own = json_object(self._lookup(f"job:{job}:revisions", revision)[0]), json_object(labels)
        written = definition.get("task") or definition.get("workflow", {}).get("tasks", {}).get(name, {})
        if AGENT_LABEL not in written.get("labels", {}):
            own.pop(AGENT_LABEL, None)
        return bool(content and written) and own.items() <= of_machine.items()
