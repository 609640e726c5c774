"""Decides how a plan runs its work: as a retry or as a new run."""

from collections.abc import Hashable, Mapping, Sequence
from typing import Any, NamedTuple

from common.domain.errors import CorruptTask, Rejected
from common.domain.task import Task
from common.domain.tracing import acting_as
from common.features.admission.admit import admit_retry
from common.features.admission.work import Way
from common.features.queries.documents import task_document
from common.features.stage5.jobs.job_run import JobRun
from common.features.stage5.jobs.revisions import older_revision_notes, retried_runs
from common.features.workflows.admission import admit_run
from common.features.workflows.operations import StoreWorkflows
from common.store.tasks import TaskStore
from common.text.phrases import find_phrase, phrase
from stage5_ops.automation.jobs.chains import Chains
from stage5_ops.automation.open_work.model import WorkCause
from stage5_ops.automation.open_work.records import Record
from stage5_ops.automation.open_work.rules.rule import Rule
from stage5_ops.automation.repairs.changed_steps import from_failed_steps
from stage5_ops.automation.repairs.documents import RepairReason
from stage5_ops.automation.repairs.first_runs import prepare_first_run
from stage5_ops.automation.repairs.reasons import reason
from stage5_ops.automation.repairs.starting import INTERRUPTED, must_keep_id, new_run, retried_ids
from stage5_ops.automation.repairs.store import Item
from stage5_ops.base.runs import RunRef
from stage5_ops.base.work import Work

MOST_EXAMINED = 100
"""After so many kinds of work, a plan no longer tries out first runs. That would take most of its time."""


class Method(NamedTuple):
    """How work runs and what the person should know first, or why it can't run."""

    as_new_run: bool = False
    notes: Sequence[str] = ()
    refusal: RepairReason | None = None


class Methods:
    """For one plan of the current caller. Raises Unavailable.

    Of failures that differ only in their dates, it examines the first, because hundreds would take too long for a
    request. Each one passes the admission at its turn.
    """

    def __init__(self, store: TaskStore, chains: Chains, items: Sequence[Item]) -> None:
        self._store = store
        self._chains = chains
        self._runs = read_job_runs(store, [RunRef.parse(item.run) for item in items if item.run])
        self._tasks = {
            task.task_id: task
            for task in store.get_many_or_errors([ref.id for ref in self._runs if ref.kind == "task"])
            if isinstance(task, Task)
        }
        self._known: dict[Hashable, Method] = {}

    def of(self, item: Item, rule: Rule, record: Record, cause: WorkCause | None) -> Method:
        ref = None if item.never_ran else RunRef.parse(item.run)
        if not ref or ref not in self._runs:
            return self._first_run(item, rule, record)
        run = self._runs.get(ref)
        step = cause["taskId"].removeprefix(ref.id) if cause else ""
        values = frozenset(Work.without_dates(item.params).digests.items())
        doubt = self._doubt(ref, cause)
        alike = (item.job_id, item.schedule, ref.kind, run and run.revision, step, values, doubt)
        if alike not in self._known:
            try:
                # As in `start_item`, the repair of an admin may do no more than that of an operator.
                with acting_as(admin=False):
                    method = self._examine(item, rule, ref)
                self._known[alike] = method._replace(notes=[doubt, *method.notes]) if doubt else method
            except (Rejected, CorruptTask) as error:
                self._known[alike] = Method(refusal=reason("refused", _refusal(str(error), ref, step)))
            return self._known[alike]
        method = self._known[alike]
        if method.refusal and method.refusal["code"] == "refused":
            # The text can name the other run in a command.
            return Method(refusal=reason("refused-alike"))
        return method

    def _first_run(self, item: Item, rule: Rule, record: Record) -> Method:
        if partial := record.run("partlyDoneBy"):
            english = (
                "{} has done some of its steps, which a new run would repeat. "
                "Retry that run, or do the other steps manually and close the work"
            )
            why = phrase("repairs.steps-done", english, partial["name"])
            return Method(refusal=reason("refused", why))
        alike = (item.job_id, item.schedule, frozenset(Work.without_dates(item.params).digests.items()))
        if alike not in self._known:
            if len(self._known) >= MOST_EXAMINED:
                return Method(as_new_run=True)
            try:
                prepare_first_run(self._store, rule, record, item.project)
                self._known[alike] = Method(as_new_run=True)
            except Rejected as error:
                self._known[alike] = Method(refusal=reason("refused", str(error)))
        return self._known[alike]

    def _doubt(self, ref: RunRef, cause: WorkCause | None) -> str:
        """Return a note if the failed run may have done its work, or ''."""
        task = self._tasks.get(ref.id)
        if task and must_keep_id(self._store, task):
            english = (
                "The application may have done the work, so the call is retried with the same Dts-Task-Id. "
                "A new run would get another one, so check the application before you start one."
            )
            return phrase("repairs.same-id", english)
        if cause and cause["reason"] in INTERRUPTED:
            return phrase("repairs.interrupted", "It timed out or lost its agent, so check whether its work is done.")
        return ""

    def _examine(self, item: Item, rule: Rule, ref: RunRef) -> Method:
        retried = self._retried_runs(ref)
        notes = older_revision_notes(retried, self._read_job)
        if notes and (run := new_run(self._store, rule, item)):
            admit_run(self._store, run, Way.RUN)
            note = phrase("repairs.new-run", "It starts as a new run of the newest revision, {}.", item.revision)
            return Method(as_new_run=True, notes=[note])
        changed = self._changed_step_jobs(item, retried)
        if changed and from_failed_steps(self._store, rule, item):
            english = "It goes on from its failed steps in a new run, with the newest revision of {}."
            return Method(as_new_run=True, notes=[phrase("repairs.new-steps", english, ", ".join(changed))])
        if task_ids := retried_ids(self._store, item):
            # The tasks of child runs would be refused only after the start of the retry.
            inner_ids = [run["taskId"] for run in retried if "taskId" in run] if changed else []
            admit_retry(self._store, list(dict.fromkeys([*task_ids, *inner_ids])))
            if notes and ref.kind == "workflow":
                english = "A new run repeats the steps that succeeded, unless you run again from the failed step."
                notes.append(phrase("repairs.from-step", english))
            return Method(notes=notes)
        return Method(refusal=reason("gone"))

    def _retried_runs(self, ref: RunRef) -> list[Mapping[str, Any]]:
        """Return a run, and the steps and child runs that its retry would run."""
        read_steps = StoreWorkflows(self._store).workflow_steps
        run = self._read_task(ref.id) if ref.kind == "task" else read_steps(ref.id)
        return list(retried_runs(run, self._read_task, read_steps)) if run else []

    def _changed_step_jobs(self, item: Item, retried: Sequence[Mapping[str, Any]]) -> list[str]:
        """Return the other jobs among these runs that have a newer revision."""
        changed = set()
        for ran in filter(None, (run.get("job") for run in retried[1:])):
            newest = self._chains.job(ran["jobId"])
            if ran["jobId"] != item.job_id and newest and newest.revision > ran["revision"]:
                changed.add(ran["jobId"])
        return sorted(changed)

    def _read_task(self, task_id: str) -> Mapping[str, Any] | None:
        task = self._store.get(task_id)
        return task_document(task) if task else None

    def _read_job(self, job_id: str) -> Mapping[str, Any] | None:
        job = self._chains.job(job_id)
        return {**job.summary, "revision": job.revision} if job else None


def _refusal(why: str, ref: RunRef, step: str) -> str:
    """Replace the advice to start a new run, which would repeat the steps that succeeded."""
    outdated = find_phrase(why, "secret.outdated")
    if not (outdated and step):
        return why
    job_id, _, secret, _ = outdated.values
    english = (
        "the job {0} was changed, so a repair does not get the secret {1}. "
        "Run the newest revision from the failed step: `dts retry {2} --from {3}`. "
        "To repeat several days in order, name all their runs in that command, and add --wait. "
        "Or an admin can retry this one run in its old revision: `dts retry {2}`"
    )
    return phrase("repairs.outdated", english, job_id, secret, ref.id, step.split(".")[1])


def read_job_runs(store: TaskStore, refs: Sequence[RunRef]) -> dict[RunRef, JobRun | None]:
    """Return the job of each of these runs that still exists; None for that of a schedule without a job."""
    tasks = store.get_many_or_errors([ref.id for ref in refs if ref.kind == "task"])
    workflows = store.workflows([ref.id for ref in refs if ref.kind == "workflow"])
    found = {RunRef("task", task.task_id): task.job for task in tasks if isinstance(task, Task)}
    return found | {RunRef("workflow", run.workflow_id): run.job for run in workflows if run}
