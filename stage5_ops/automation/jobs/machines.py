"""`onEach` beside `job`: places the tasks of a machine's run, keeps their revisions, and checks rights. Internal."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cache

from common.domain.errors import InvalidWorkflow
from common.domain.phrases import phrase
from common.domain.stage5.steps import KeptRevision
from common.domain.workflows.expansion import AGENT_LABEL, MACHINE, pinned_to
from common.domain.workflows.workflow import Workflow, WorkflowTaskSpec
from common.store.tasks import TaskStore
from stage5_ops.automation.jobs.graph import paths_from
from stage5_ops.automation.jobs.protection import Protection
from stage5_ops.automation.jobs.references.checks import stored_jobs
from stage5_ops.automation.jobs.references.runs import Lookup, check_labels_known, find
from stage5_ops.automation.jobs.runs import Revision
from stage5_ops.automation.jobs.store import JobStore


@dataclass(frozen=True, slots=True)
class Machine:
    """The machine that a child run is for, at any depth."""

    agent_id: str
    labels: Mapping[str, str]
    """Its labels when it was chosen. With its present ones, removing a label would send its steps to other machines."""
    revisions: Mapping[str, KeptRevision]
    retried: bool
    """Whether somebody has retried a step around the child run."""

    def jobs(self, store: TaskStore) -> Lookup:
        """Return a lookup for the revisions of the rollout. It raises InvalidWorkflow if one can't run any more."""
        newest, jobs = stored_jobs(store), JobStore(store)

        @cache
        def lookup(job_id: str) -> Revision | None:
            present, kept = newest(job_id), self.revisions.get(job_id)
            if not (present and kept) or (present.number, present.job.digest()) == (kept["number"], kept["digest"]):
                return present
            earlier = jobs.earlier(stored, kept["number"]) if (stored := jobs.get(job_id)) else None
            if not earlier or earlier.job.digest() != kept["digest"]:
                english = "this rollout uses revision {} of the job {}, which is no longer stored; start a new run"
                raise InvalidWorkflow(phrase("nested.revision-gone", english, kept["number"], repr(job_id)))
            if self.retried and any(task.secret_names for task in earlier.job.tasks.values()):
                english = "the job {} has secrets, and was changed since this rollout began; start a new run"
                raise InvalidWorkflow(phrase("nested.revision-secrets", english, repr(job_id)))
            return replace(earlier.current, trusted=kept["trusted"])

        return lookup

    def place(self, run: Workflow, written: Workflow, lookup: Lookup) -> Workflow:
        """Return a resolved child run whose tasks stay on this machine, unless they choose others."""
        for step in written.tasks.values():
            if step.job:
                check_labels_known(find(lookup, step.job), step)
        return run.model_copy(update={"tasks": {name: self._placed(step) for name, step in run.tasks.items()}})

    def _placed(self, step: WorkflowTaskSpec) -> WorkflowTaskSpec:
        fits = step.labels.items() <= {**self.labels, AGENT_LABEL: self.agent_id}.items()
        # Deeper child runs are placed when they start.
        pin = pinned_to(self.agent_id, step) if fits and not (step.on_each or step.job) else {}
        return step.model_copy(update={"env": step.env | {MACHINE: self.agent_id}, **pin})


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
