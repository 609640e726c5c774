"""Decides whether a step is skipped, and says why."""

import json
from contextlib import suppress
from dataclasses import replace
from functools import lru_cache

from common.domain.errors import InvalidJob, InvalidWorkflow
from common.domain.ids import name_of
from common.features.stage5.flows.references import BadValue, Condition, Reference, reference_in
from common.features.stage5.flows.steps import CONDITION_FAILED
from common.features.stage5.run_warnings import CLEAN_UP_SKIPPED, clean_up_skipped, encode_warnings
from common.features.workflows.store import StoredWorkflow
from common.store.tasks import TaskStore
from common.text.phrases import phrase
from dts_client.conditions import quoted
from stage5_ops.automation.jobs.flows.steps import End, Step
from stage5_ops.automation.jobs.flows.values import Values
from stage5_ops.automation.jobs.store import JobStore
from stage5_ops.base.store.runs import read_workflows
from stage5_ops.base.store.tasks import StoredTask


class Skips:
    """Raises Unavailable."""

    def __init__(self, store: TaskStore) -> None:
        self._store, self._jobs = store, JobStore(store)
        self._parameters = lru_cache(maxsize=100)(self._read_parameters)

    def end_of(self, step: Step, values: Values) -> End | None:
        """Return the end of a step that refers to a skipped one, or whose condition does not hold.

        Raises InvalidWorkflow or BadValue if the condition can't be decided.
        """
        for reference in (step.plan.only_if, step.plan.for_each, *map(reference_in, step.plan.params.values())):
            if isinstance(reference, Reference) and reference.task and (end := values.skip(step, reference)):
                return self._with_warning(step, values, end) if step.stored.when in ("always", "failure") else end
        return self._by_condition(step, values)

    def _with_warning(self, step: Step, values: Values, end: End) -> End:
        with suppress(InvalidWorkflow, BadValue):
            if self._by_condition(step, values):
                # Its author does not want it to run anyway.
                return end
        name, when = _name(step), step.stored.when
        warning = {"kind": CLEAN_UP_SKIPPED, "step": name, "when": when, "message": clean_up_skipped(name, when)}
        return replace(end, fields={**end.fields, StoredTask.run_warning.name: encode_warnings([warning])})

    def _by_condition(self, step: Step, values: Values) -> End | None:
        condition = step.plan.only_if
        if condition is False:
            found = self._parameter_value(step)
        elif isinstance(condition, Condition) and not condition.holds(value := values.read(step, condition)):
            found = quoted(value)
        else:
            return None
        english = "skipped: the onlyIf of {} does not hold, because the value is {}"
        why = phrase("skipped.value", english, step.task_id, found) if found else CONDITION_FAILED.format(step.task_id)
        return End.skipped(why, f"ok {step.task_id}")

    def _parameter_value(self, step: Step) -> str:
        """Return the value that has decided a condition when the run was created, or '' if there is none."""
        fields = StoredWorkflow.job_id, StoredWorkflow.job_revision, StoredWorkflow.job_params_json
        (run,) = read_workflows(self._store, [step.workflow_id], *fields, strict=False)
        name = run.job_id and self._parameters(run.job_id, run.job_revision).get(_name(step))
        return quoted(json.loads(run.job_params_json).get(name)) if name else ""

    def _read_parameters(self, job_id: str, revision: int) -> dict[str, str]:
        """Return the parameter in the condition of each step, if that revision of the job is still kept."""
        with suppress(InvalidJob):
            stored = self._jobs.get(job_id)
            if stored and (then := self._jobs.earlier(stored, revision)) and then.job.workflow:
                steps = then.job.workflow.tasks.items()
                return {name: step.only_if.param for name, step in steps if isinstance(step.only_if, Condition)}
        return {}


def _name(step: Step) -> str:
    return name_of(step.task_id, step.workflow_id).partition(".")[0]
