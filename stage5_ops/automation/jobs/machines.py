"""What a child run gets from the steps around it: its machine, and the revisions of its jobs."""

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cache

from common.domain.errors import InvalidWorkflow
from common.domain.ids import task_id_of
from common.features.queries.overview import AGENT_LABEL
from common.features.stage5.flows.steps import KeptRevision, StepPlan
from common.features.stage5.run_warnings import OTHER_MACHINE, encode_warnings
from common.features.workflows.expansion import MACHINE, pinned_to
from common.features.workflows.step_spec import WorkflowTaskSpec
from common.features.workflows.store import StoredWorkflow
from common.features.workflows.workflow import Workflow
from common.store.tasks import TaskStore
from common.text.phrases import phrase
from stage5_ops.access.secrets.checks import is_only_reworded
from stage5_ops.access.secrets.store import SecretStore
from stage5_ops.automation.jobs.graph import paths_from
from stage5_ops.automation.jobs.protection import Protection
from stage5_ops.automation.jobs.references.checks import stored_jobs
from stage5_ops.automation.jobs.references.runs import Lookup, check_labels_known, find
from stage5_ops.automation.jobs.runs import Revision
from stage5_ops.automation.jobs.store import JobStore
from stage5_ops.base.store.runs import read_workflows
from stage5_ops.base.store.tasks import StoredTask, read_tasks

_OF_STEP = (
    *(StoredTask.task_id, StoredTask.workflow_id, StoredTask.plan_json, StoredTask.title),
    *(StoredTask.machine_labels_json, StoredTask.retried_by, StoredTask.item_of),
)


@dataclass(frozen=True, slots=True)
class Pins:
    """The revisions that a step has recorded for its child runs."""

    revisions: Mapping[str, KeptRevision]
    guards_secrets: bool = False
    """Whether old revisions with secrets are refused, because an operator may have retried or delayed the run."""

    def jobs(self, store: TaskStore) -> Lookup:
        """Return a lookup for these revisions. It raises InvalidWorkflow if one can't run any more."""
        newest, jobs = stored_jobs(store), JobStore(store)

        @cache
        def lookup(job_id: str) -> Revision | None:
            present, kept = newest(job_id), self.revisions.get(job_id)
            if not (present and kept) or (present.number, present.job.digest()) == (kept["number"], kept["digest"]):
                return present
            earlier = jobs.earlier(stored, kept["number"]) if (stored := jobs.get(job_id)) else None
            if not earlier or earlier.job.digest() != kept["digest"]:
                english = "this run uses revision {} of the job {}, which is no longer stored; start a new run"
                raise InvalidWorkflow(phrase("nested.revision-gone", english, kept["number"], repr(job_id)))
            is_guarded = self.guards_secrets and any(task.secret_names for task in earlier.job.tasks.values())
            if is_guarded and not is_only_reworded(store, job_id, kept["number"]):
                english = "the job {} has secrets, and was changed since this run began; start a new run"
                raise InvalidWorkflow(phrase("nested.revision-secrets", english, repr(job_id)))
            return replace(earlier.current, trusted=kept["trusted"])

        return lookup


@dataclass(frozen=True, slots=True)
class Machine:
    """The machine that a child run is for, at any depth."""

    agent_id: str
    labels: Mapping[str, str]
    """Its labels when it was chosen. With its present ones, removing a label would send its steps to other machines."""
    rollout_id: str = ""
    step: str = ""
    """The step of the workflow `rollout_id` that has chosen this machine."""

    def place(self, store: TaskStore, run: Workflow, written: Workflow, lookup: Lookup) -> Workflow:
        """Return a resolved child run whose tasks stay on this machine, unless they choose others."""
        for step in written.tasks.values():
            if step.job:
                check_labels_known(find(lookup, step.job), step)
        if run.job_run and (warnings := self._warnings(store, run)):
            cause = (*run.job_run.cause, StoredWorkflow.warnings_json.name, warnings)
            run = run.as_run(replace(run.job_run, cause=cause))
        return run.model_copy(update={"tasks": {name: self._placed(store, step) for name, step in run.tasks.items()}})

    def _placed(self, store: TaskStore, step: WorkflowTaskSpec) -> WorkflowTaskSpec:
        # Deeper child runs are placed when they start.
        pin = pinned_to(self.agent_id, step) if self._has(step.labels) and not (step.on_each or step.job) else {}
        for name, secret in SecretStore(store).read(step.secret_names).items() if pin and step.secret_names else ():
            if not self._has(secret.record.labels):
                english = "{} lacks the labels of the secret {}. Give them to it or to the step {}, and start a new run"
                raise InvalidWorkflow(phrase("nested.secret-labels", english, self.agent_id, name, step.name))
        named = isinstance(step.on_each, list) and self.agent_id in step.on_each
        if named or (step.on_each is True and self._has(step.labels)):
            pin = {"on_each": [self.agent_id], "require_all": False}
        return step.model_copy(update={"env": step.env | {MACHINE: self.agent_id}, **pin})

    def _warnings(self, store: TaskStore, run: Workflow) -> str:
        """Return the warnings about steps whose labels fit other machines of the rollout, but not this one."""
        away = {
            name: step.labels.items()
            for name, step in run.tasks.items()
            if not (self._has(step.labels) or AGENT_LABEL in step.labels) and (step.on_each is True or not step.on_each)
        }
        others, records = self._labels_in_rollout(store) if away else [], []
        for name, wanted in away.items():
            if any(wanted <= labels.items() for labels in others):
                lacks = ", ".join(map("=".join, sorted(wanted - self.labels.items())))
                records.append({"kind": OTHER_MACHINE, "step": name, "agent": self.agent_id, "lacks": lacks})
        return encode_warnings(records)

    def _labels_in_rollout(self, store: TaskStore) -> list[dict[str, str]]:
        """Return the labels of each machine when it was chosen, or its present ones if its task is archived."""
        (outer,) = store.workflows([self.rollout_id])
        agents = outer.each[self.step]["agents"] if outer else []
        task_ids = [task_id_of(self.rollout_id, f"{self.step}.{number}") for number in range(len(agents))]
        texts = [task.machine_labels_json for task in read_tasks(store, task_ids, StoredTask.machine_labels_json)]
        leases = store.leases([agent for agent, text in zip(agents, texts, strict=True) if not text])
        return [json.loads(text) for text in (*texts, *(lease.get("labels") for lease in leases.values())) if text]

    def _has(self, labels: Mapping[str, str]) -> bool:
        return labels.items() <= {**self.labels, AGENT_LABEL: self.agent_id}.items()


def steps_around(store: TaskStore, step_id: str | None) -> list[StoredTask]:
    """Return a step, and the steps whose child runs contain it, from the inside. They have only a few fields."""
    steps = []
    while step_id and (step := read_tasks(store, [step_id], *_OF_STEP, strict=False)[0]).workflow_id:
        steps.append(step)
        step_id = read_workflows(store, [step.workflow_id], StoredWorkflow.parent, strict=False)[0].parent
    return steps


def machine_of(steps: Sequence[StoredTask]) -> Machine | None:
    """Return the machine of the innermost of these steps that has `onEach`."""
    for step in steps:
        if step.machine_labels_json:
            labels, name = json.loads(step.machine_labels_json), step.task_id.split(".")[-2]
            return Machine(step.title or "", labels, step.workflow_id, name)
    return None


def pins_of(store: TaskStore, steps: Sequence[StoredTask]) -> Pins | None:
    """Return the revisions of the innermost of these steps that has some. Before 0.16.0, only rollouts had."""
    for step in steps:
        whole = read_tasks(store, [step.item_of], StoredTask.plan_json, strict=False)[0] if step.item_of else step
        if revisions := StepPlan.parse(whole.plan_json or "{}").revisions:
            return Pins(revisions, any(outer.retried_by is not None for outer in steps))
    return None


def jobs_of_step(store: TaskStore, step_id: str) -> Lookup:
    """Return a lookup for the revisions that a new child run of this step would get."""
    pins = pins_of(store, steps_around(store, step_id))
    # Also those that a retry may not start: the same request can cover machines that nobody has retried.
    return replace(pins, guards_secrets=False).jobs(store) if pins else stored_jobs(store)


def why_not_on_each(store: TaskStore, job_id: str, *, trusted: bool) -> str:
    """Return why a workflow may not choose the machines of this job, or ''. `trusted` is about that workflow.

    Whoever wrote a job between the workflow and a protected job has also chosen to run it on those machines.
    """
    lookup, protection = stored_jobs(store), Protection(store)

    def steps_of(name: str) -> Sequence[str]:
        return found.job.step_jobs if (found := lookup(name)) else ()

    reached = [job_id, *paths_from(job_id, steps_of)]
    if trusted:
        untrusted = [name for name in reached if (found := lookup(name)) and not found.trusted]
        reached = [inner for name in untrusted for inner in paths_from(name, steps_of)]
    if protected := next((name for name in reached if protection.why(name, None)), ""):
        english = (
            "onEach: the job {} is protected, so only an admin may choose its machines. "
            "An admin must store this workflow as a job, and each job between the two"
        )
        return phrase("nested.protected-machines", english, repr(protected))
    return ""
