"""Rerun: decides which steps run again and which are reused or waived, or refuses. It writes nothing."""

from collections.abc import Collection, Sequence
from dataclasses import replace

from common.domain.errors import InvalidWorkflow, NeedsAdmin
from common.domain.status import Status
from common.domain.tracing import caller
from common.features.schedules.runs import SCHEDULED_AT
from common.features.stage5.teams.names import Names
from common.features.workflows.dependencies import WorkflowTaskState
from common.features.workflows.operations import tasks_to_retry
from common.features.workflows.rollbacks import graph_of, with_earlier, with_later
from common.features.workflows.step_spec import WorkflowTaskSpec
from common.features.workflows.steps import step_name
from common.features.workflows.store import StoredWorkflow
from common.features.workflows.workflow import Workflow
from common.store.tasks import TaskStore
from common.text.phrases import phrase
from common.text.timestamps import to_seconds
from stage5_ops.automation.jobs.approval import Approval, strictest
from stage5_ops.automation.jobs.errors import InvalidParams
from stage5_ops.automation.jobs.formerly import heir_of
from stage5_ops.automation.jobs.graph import paths_from
from stage5_ops.automation.jobs.inputs import listed
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.jobs.protection import Protection
from stage5_ops.automation.jobs.references.checks import stored_jobs
from stage5_ops.automation.jobs.references.runs import filled_in, find
from stage5_ops.automation.jobs.runs import Revision, RunRequest, build_run
from stage5_ops.automation.jobs.store import JobStore
from stage5_ops.automation.reruns.from_step.old_run import OldRun, OldStep, name_of_run


class StepMustRun(InvalidWorkflow):
    """A rerun is refused unless it also starts from this step."""

    def __init__(self, message: str, step: str = "") -> None:
        super().__init__(message)
        self.step = step


class Rerun:
    """`copies` are all runs that repeat the same first run, including that one.

    Raises InvalidWorkflow or NeedsAdmin with the reason for a refusal, and Unavailable.
    """

    def __init__(
        self,
        store: TaskStore,
        old: OldRun,
        steps: Sequence[str],
        copies: Sequence[StoredWorkflow],
        *,
        followers: bool = True,
    ) -> None:
        self._store = store
        self._lookup = stored_jobs(store)
        self.old = old
        self.steps = sorted(set(steps))
        job_id = heir_of(store, old.stored.job_id)
        stored = JobStore(store).get(job_id)
        if not (stored and stored.job.workflow) or Names(store).project(job_id) != old.stored.project:
            english = "the job {} was removed, has moved to another project, or has no steps any more"
            raise InvalidWorkflow(phrase("rerun.job-gone", english, job_id))
        self.revision = stored.current
        self._written = stored.job.workflow.tasks
        self.request = replace(_request(old), followers=followers)
        self.workflow = self._build()
        self._check_named_steps()
        self._graph = graph_of(self.workflow.tasks)
        self.runs = self._with_undoing_steps(self._with_later_steps(self.steps))
        self.kept = {name: self._keep(name) for name in self.workflow.in_order() if name not in self.runs}
        """The steps that don't run."""
        self.waived = [name for name, step in self.kept.items() if step.undone or step.waived]
        self.reused = [name for name in self.kept if name not in self.waived]
        needed = self.before(self.runs)
        self.approvals = {name: found for name in self.kept if name in needed and (found := self._approval_of(name))}
        """An approval also guards the later steps, so the new run asks for it again; see `guarded_revision`."""
        self.changed = list(filter(self._has_changed, self.reused))
        self._check_other_branches()
        self._check_values()
        self._check_protection(copies)
        self.loses_trust = bool(self.waived) and self.revision.trusted and not caller.get().trusted
        """Whether an operator's waiver makes the run untrusted, as their edit of the job would."""
        if self.loses_trust:
            self.revision = replace(self.revision, trusted=False)

    @property
    def guarded_revision(self) -> Revision:
        """The revision to start. It has the approvals of the reused steps as that of the whole job.

        So one decision covers all that runs, and without it not even a clean-up or an alarm starts.
        """
        job = self.revision.job
        if not self.approvals:
            return self.revision
        approval = strictest([*filter(None, [job.approval]), *self.approvals.values()])
        return replace(self.revision, job=job.model_copy(update={"approval": approval}))

    def before(self, steps: Collection[str]) -> set[str]:
        """Return the steps that these need, directly or through others."""
        found: set[str] = set()
        for name in reversed(self.workflow.in_order()):
            if name in steps or name in found:
                found.update(self.workflow.tasks[name].needs)
        return found

    def follows_clean_up(self, name: str) -> bool:
        """Return whether this is a clean-up with `undoes`, and the new run has only steps that come after it."""
        step = self._written.get(name)
        if not (step and step.when == "always" and step.undoes):
            return False
        return set(self.runs) <= set(self._with_later_steps([name]))

    def _build(self) -> Workflow:
        try:
            run = build_run(self.revision, self.request)
        except InvalidParams as error:
            english = "the parameters of {} no longer fit its job ({}); start a new run"
            raise InvalidWorkflow(phrase("rerun.params", english, self.old.name, str(error))) from None
        assert isinstance(run, Workflow)  # noqa: S101 - the job has a workflow
        return run

    def _check_named_steps(self) -> None:
        if not self.steps:
            raise InvalidWorkflow(phrase("rerun.choose", "choose the step to start from"))
        for name in self.steps:
            if name not in self._written:
                english = "the newest revision of the job has no step {}. Its steps are: {}"
                raise InvalidWorkflow(phrase("rerun.no-step", english, repr(name[:50]), ", ".join(self._written)))
        if all(self._written[name].when == "failure" for name in self.steps):
            english = "{} runs only after a failure, so a new run would skip it; start from another step"
            raise InvalidWorkflow(phrase("rerun.handler", english, self.steps[0]))

    def _with_later_steps(self, steps: Collection[str]) -> list[str]:
        runs: list[str] = []
        for name in self.workflow.in_order():
            if name in steps or any(need in runs for need in self.workflow.tasks[name].needs):
                runs.append(name)
        return runs

    def _with_undoing_steps(self, steps: Collection[str]) -> list[str]:
        """Add the rollbacks and clean-ups that wait for these steps, unless they have done their work already."""
        later = with_later(self._graph, steps)
        undoing = [name for name, step in self._written.items() if step.undoes and name in later]
        added = {*steps, *(name for name in undoing if not self.old.has_run(name))}
        # An alarm is only of use in the same run as its rollback.
        for name in self.workflow.in_order():
            step = self.workflow.tasks[name]
            if step.when == "failure" and not step.undoes and not added.isdisjoint(step.needs):
                added.add(name)
        return [name for name in self.workflow.in_order() if name in added]

    def _work_between(self, set_up: str, clean_up: str) -> set[str]:
        """Return the steps with `when: success` from a set-up to its clean-up, or to the end if that is gone."""
        found = with_later(self._graph, [set_up])
        if clean_up in self._graph:
            found &= with_earlier(self._graph, [clean_up])
        return {name for name, step in self.workflow.tasks.items() if name in found and step.when == "success"}

    def _keep(self, name: str) -> OldStep:
        step = self._written[name]
        earlier = self.old.steps.get(name)
        if earlier is None or _shape(earlier) != _shape(self.workflow.tasks[name]):
            english = "{0} is new since {1}, or has other needs, shards, forEach or job; start from {0} too"
            raise StepMustRun(phrase("rerun.misfit", english, name, self.old.name), name)
        jobs = self._jobs_inside(step)
        inner_steps = [inner for job in jobs if job.workflow for inner in job.workflow.tasks.values()]
        if any(part.on_each for part in (step, earlier, *inner_steps)):
            english = (
                "{0} is a rollout, whose machines may have changed since, so it can't be reused or waived; "
                "start from {0} too, or retry the run"
            )
            raise StepMustRun(phrase("rerun.rollout", english, name), name)
        ended = self.old.read_step(name, allows_failure=step.allow_failure)
        if ended.has_result and (rollback := self._undoing_step(name)):
            english = "{1} has undone {0} in {2}, so its result can't be reused; start from {0} too"
            raise StepMustRun(phrase("rerun.rolled-back", english, name, rollback, self.old.name), name)
        if ended.undone and self._approval_of(name):
            english = "{0} needs an approval, so it can't be waived; start from {0} too, or retry the run"
            raise StepMustRun(phrase("rerun.approval", english, name), name)
        return ended

    def _approval_of(self, name: str) -> Approval | None:
        """Return the strictest approval of a step and of the jobs that it runs."""
        step = self._written[name]
        inside = [approval for job in self._jobs_inside(step) for approval in job.approvals]
        found = [step.approval, *inside] if step.approval else inside
        return strictest(found) if found else None

    def _undoing_step(self, name: str) -> str:
        """Return a rollback of this step, or its clean-up if the new run has work that needs it; or ''."""
        # Its author may have added `undoes` only after the failure.
        undoing = [other for other, step in self._written.items() if name in (step.undoes or ())]
        clean_ups = [other for other in undoing if self._written[other].when == "always"]
        for other in (*self.old.undone_by(name), *filter(self.old.has_run, clean_ups)):
            is_clean_up = self.old.steps[other].when != "failure"
            if not is_clean_up or self._work_between(name, other).intersection(self.runs):
                return other
        return ""

    def _has_changed(self, name: str) -> bool:
        step = self.workflow.tasks[name]
        earlier = self.old.steps[name]
        if not step.job:
            return _definition(step) != _definition(earlier)
        # Such a step is stored with the values of its run.
        has_same_values = filled_in(step.params, self.old.params) == earlier.params
        return self.kept[name].names_changed_job or not has_same_values or step.only_if != earlier.only_if

    def _jobs_inside(self, step: WorkflowTaskSpec) -> list[Job]:
        if not step.job:
            return []
        deeper = paths_from(step.job, lambda job_id: find(self._lookup, job_id).job.step_jobs)
        return [find(self._lookup, job_id).job for job_id in (step.job, *deeper)]

    def _check_other_branches(self) -> None:
        """A person waives only what comes before the named steps, with the alarms and rollbacks of that."""
        passed = self.before(self.steps)
        undone = [name for name, step in self.kept.items() if step.undone and name not in passed]
        if left := [name for name in undone if self._written[name].when != "failure"]:
            english = (
                "{0} did not succeed in {1}, and is on another branch. "
                "Start from {0} too, or from a step after it to waive it"
            )
            raise StepMustRun(phrase("rerun.other-branch", english, left[0], self.old.name), left[0])

    def _check_values(self) -> None:
        for name in self.runs:
            for reference in self._written[name].references.values():
                source = self.kept.get(reference.task)
                if source is None or reference.has_default:
                    continue
                # A function that returns None stores no value.
                returned_nothing = source.has_result and not (source.has_value or source.is_function)
                if reference.task in self.waived or returned_nothing:
                    english = (
                        "{0} uses the value of {1}, which has none in {2}; "
                        "start from {1} too, or give that reference a `default`"
                    )
                    why = phrase("rerun.no-value", english, name, reference.task, self.old.name)
                    raise StepMustRun(why, reference.task)

    def _check_protection(self, copies: Sequence[StoredWorkflow]) -> None:
        if not self.kept:
            return
        protection = Protection(self._store)
        job_id = self.revision.job_id
        untrusted = [name for name, step in self.kept.items() if step.untrusted]
        if untrusted and self.revision.trusted and (guard := protection.guard_of(job_id)):
            english = "the job {0} is protected, and the result of {1} in {2} is not trusted; start from {1} too"
            raise StepMustRun(phrase("rerun.untrusted", english, guard, listed(untrusted), self.old.name), untrusted[0])
        if caller.get().trusted:
            return
        if protection.why(job_id, None) or (self.revision.trusted and protection.guard_of(job_id)):
            self._check_no_edit()
            self._check_only_continues(copies)

    def _check_no_edit(self) -> None:
        """Like an edit, these change what runs before the steps that get secrets or trusted results."""
        if self.waived or self.changed or self.workflow.files != self.old.stored.workflow.files:
            english = (
                "the job {} or one of its steps is protected: only an admin may waive a step, or reuse one "
                "whose definition or files have changed. Ask an admin, or start a new run"
            )
            raise NeedsAdmin(phrase("rerun.admin", english, self.revision.job_id))

    def _check_only_continues(self, copies: Sequence[StoredWorkflow]) -> None:
        """An old result allows the steps after it to succeed once, and not again on any later day."""
        self._check_not_repeated(self.old.name, self.old.tasks)
        for copy in copies:
            if copy.created_at > self.old.stored.created_at:
                self._check_not_repeated(name_of_run(copy), self._store.members(copy.only_steps()))
        # It may be a step that has succeeded under another name.
        if self.old.steps.keys().isdisjoint(self.runs):
            raise self._only_from_failure(phrase("rerun.new-step", "{} is new since {}", self.steps[0], self.old.name))

    def _check_not_repeated(self, run_name: str, tasks: Sequence[WorkflowTaskState]) -> None:
        failed = {step_name(task.name) for task in tasks_to_retry(tasks)}
        # A retry would run these too, like the clean-up after a failed step.
        after_failure = self._with_later_steps(failed.intersection(self.runs))
        succeeded = {step_name(task.name) for task in tasks}
        succeeded -= {step_name(task.name) for task in tasks if task.status is not Status.SUCCESS}
        for name in self.runs:
            if name in succeeded and name not in after_failure:
                raise self._only_from_failure(phrase("rerun.succeeded", "{} has succeeded in {}", name, run_name))

    def _only_from_failure(self, why: str) -> NeedsAdmin:
        # Unlike `dts run`, this keeps the parameters and the scheduled time.
        first_steps = " ".join(f"--from {name}" for name, step in self.workflow.tasks.items() if not step.needs)
        english = (
            "{1}. The job {0} or one of its steps is protected, so an operator may reuse results only to start from "
            "a step that did not succeed. To run all steps again: `dts retry {2} {3}`"
        )
        return NeedsAdmin(phrase("rerun.only-failed", english, self.revision.job_id, why, self.old.name, first_steps))


def _request(old: OldRun) -> RunRequest:
    """Return a request without an id, in which `today` is the day of the old run."""
    time = old.scheduled.turn.time if old.scheduled else to_seconds(old.first_created_at)
    zone = old.scheduled.timezone if old.scheduled else old.stored.timezone
    params = {name: value for name, value in old.params.items() if value is not None}
    return RunRequest("", "", time, params, zone, stored=params)


def _definition(step: WorkflowTaskSpec) -> object:
    """Leave out what a schedule adds."""
    return step.model_dump(mode="json", exclude={"env": {SCHEDULED_AT}, "tags": True})


def _shape(step: WorkflowTaskSpec) -> object:
    return set(step.needs), step.shards, step.for_each is None, step.job
