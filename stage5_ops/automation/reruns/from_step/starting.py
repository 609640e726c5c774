"""Creates the new run of a rerun, through the ordinary start of a job."""

from dataclasses import replace
from functools import partial

from common.domain.errors import InvalidWorkflow, QueueFull
from common.domain.status import Answer
from common.domain.task_limits import CALL
from common.features.stage5.jobs.answers import RerunOf
from common.features.stage5.jobs.job_run import JobRun
from common.features.stage5.run_warnings import WAIVED, encode_warnings
from common.features.stage5.teams.stored_run import StoredRun
from common.features.stage5.trust import Trust
from common.features.workflows.step_spec import WorkflowTaskSpec
from common.features.workflows.workflow import Workflow
from common.store.tasks import TaskStore
from common.text.phrases import phrase
from stage5_ops.automation.jobs.references.runs import ResolvedWorkflow
from stage5_ops.automation.jobs.starting import INVALID, Cause, JobStarter
from stage5_ops.automation.jobs.values import message_of
from stage5_ops.automation.reruns.from_step.plan import Rerun


def start_rerun(store: TaskStore, rerun: Rerun, run_id: str, by: str, digest: str, *, repair: str = "") -> Answer:
    """Store the new run: OK, CONFLICT if its id is taken, or STALE_STATE. Raises like any start.

    `repair` is the ticket of the item of a repair that starts it.
    """
    old = rerun.old
    fields = [StoredRun.first_created_at.name, old.first_created_at]
    if repair:
        fields += ["repair", repair]
    if old.stored.planned_at:
        fields += [StoredRun.planned_at.name, old.stored.planned_at]
    if follows := old.stored.due_start or old.stored.first_due_start:
        fields += [StoredRun.first_due_start.name, follows, StoredRun.followed_name.name, old.stored.followed_name]
    if rerun.waived:
        waiver = {"kind": WAIVED, "run": old.name, "by": by, "message": f"{by} has waived a step"}
        fields += [StoredRun.warnings_json.name, encode_warnings(waiver | {"step": name} for name in rerun.waived)]
    cause = Cause(
        tuple(fields),
        jobs=(),
        time=rerun.request.time,
        scheduled=(old.scheduled.schedule_id, old.scheduled.turn) if old.scheduled else None,
        untrusted=old.stored.untrusted_params.split(),
        project=old.stored.project,
        reuse=partial(_with_reused_steps, rerun),
    )
    request = replace(rerun.request, run_id=run_id, started_by=by, digest=digest)
    started = JobStarter(store).start_again(rerun.guarded_revision, request, cause)
    if started["answer"] == INVALID:
        raise InvalidWorkflow(message_of(started["problems"]))
    if started["answer"] == Answer.FULL:
        raise QueueFull(started.get("quota") or phrase("flow.full", "too many tasks wait"))
    return Answer(started["answer"])


def _with_reused_steps(rerun: Rerun, run: Workflow) -> Workflow:
    """The run keeps its written definition, so that it can be compared and repeated like any other."""
    job = run.job_run
    assert job  # noqa: S101 - it was built from a job
    old = rerun.old
    tasks = run.tasks | {name: _reused_step(rerun, name, job) for name in rerun.kept}
    origin = RerunOf(
        workflowId=old.stored.workflow_id, name=old.name, steps=rerun.steps, reused=rerun.reused, waived=rerun.waived
    )
    fields = {"written": run, **dict(run), "tasks": tasks}
    reusing = ResolvedWorkflow.model_construct(**fields).as_run(replace(job, rerun_of=origin)).with_trust(run.trust)
    for name, value in run.start_fields.items():
        reusing = reusing.with_start_field(name, value)
    return reusing


def _reused_step(rerun: Rerun, name: str, job: JobRun) -> WorkflowTaskSpec:
    """Return a step without a command, secrets or limits. Its content is only shown."""
    written = rerun.workflow.tasks[name]
    ended = rerun.kept[name]
    step = WorkflowTaskSpec.model_construct(
        content=f"# waived after {rerun.old.name}" if name in rerun.waived else f"# reused from {rerun.old.name}",
        # The type says how the value is encoded.
        type=CALL if ended.is_function else "SHELL",
        needs=written.needs,
        shards=written.shards,
        allow_failure=ended.failure_allowed,
    )
    # A result stays valid whatever the new decision is. But a waiver is a part of that decision.
    approval = rerun.revision.job.approval if name in rerun.waived else None
    record = replace(job, cause=(), approval=approval.rule("workflow") if approval else None)
    trust = Trust(trusted=rerun.revision.trusted and not ended.untrusted)
    return step.as_run(record).with_trust(trust).with_reused_run(rerun.old.ref)
