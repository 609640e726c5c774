"""A run that has waited for its turn (`oneAtATime`) takes its machines and revisions when it begins."""

import logging
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import replace

from common.domain.errors import InvalidWorkflow, Rejected, Unavailable
from common.domain.status import Status
from common.features.queries.overview import AGENT_LABEL
from common.features.stage5.flows.steps import JobOnEach, StepPlan
from common.features.stage5.jobs.periods import type_of_label
from common.features.stage5.teams.stored_run import StoredRun
from common.features.workflows.expansion import Agent, AgentSelection, check_task_count, select_agents
from common.features.workflows.step_spec import WorkflowTaskSpec
from common.features.workflows.store import StoredWorkflow
from common.features.workflows.workflow import Workflow
from common.store.tasks import TaskStore
from common.text.formatting import json_object
from common.text.phrases import phrase
from stage5_ops.automation.jobs.flows.beginning_store import Revisions, WaitingRun
from stage5_ops.automation.jobs.flows.newest_revisions import changed_steps, with_newest_revisions
from stage5_ops.automation.jobs.inputs import listed
from stage5_ops.automation.jobs.machines import Pins
from stage5_ops.automation.jobs.references.checks import stored_jobs
from stage5_ops.automation.jobs.references.runs import types_on_machine

log = logging.getLogger("dts.steps")


def begin_run(store: TaskStore, run_id: str, by: str) -> None:
    """Give a run its machines, revisions and turn, or fail it. Repeating the call is safe. Raises Unavailable."""
    (run,) = store.workflows([run_id])
    if run is None:
        return
    waiting, step = WaitingRun(store, run, by), ""
    try:
        revisions = _choose_revisions(store, waiting)
        workflow = revisions.workflow
        agents, joined = store.machines_for(workflow)
        each = {name: AgentSelection(old["agents"], old["leftOut"]) for name, old in run.each.items()}
        for step in [name for name in each if not workflow.tasks[name].reached]:
            each |= _choose(waiting, workflow, step, agents, joined)
        check_task_count(workflow, each)
        waiting.begin(revisions, each, agents)
    except Unavailable:
        raise
    except Rejected as error:
        waiting.refuse(step, str(error))
    except Exception:
        # Otherwise it would hold up its line for ever.
        log.exception("the run %s can't begin", run_id)
        english = "the task-manager could not resolve this step; its log has the error"
        waiting.refuse(step, phrase("flow.unresolved", english))


def _choose_revisions(store: TaskStore, waiting: WaitingRun) -> Revisions:
    run = waiting.run
    lookup = stored_jobs(store)
    # A child run has the revisions of its outermost run.
    changed = [] if run.parent else changed_steps(lookup, run, waiting.samples)
    # An ended task can't be built again, so its retry would bring a second revision into the run.
    newest = with_newest_revisions(store, lookup, run) if changed and not waiting.has_ended_tasks else None
    if newest and not _moves_to_other_day(waiting, newest):
        return Revisions(newest, changed)
    return Revisions(_as_resolved(store, waiting), outdated=changed)


def _moves_to_other_day(waiting: WaitingRun, newest: Workflow) -> bool:
    """Return whether a run that stands for a day would work on another one, as after a step's job has got `today`."""
    if not json_object(waiting.run.fields.get(StoredRun.piece_json.name, "")).get("period"):
        return False
    for name, step in newest.tasks.items():
        old = waiting.sample_task(name).job if step.job_run else None
        if old and step.job_run and _dates_in(old.params) != _dates_in(step.job_run.params):
            return True
    return False


def _dates_in(params: Mapping[str, object]) -> set[str]:
    return {value for value in params.values() if isinstance(value, str) and type_of_label(value)}


def _as_resolved(store: TaskStore, waiting: WaitingRun) -> Workflow:
    """Return the run's workflow. It is stored as it was written, so its tasks supply what named jobs have added."""
    run = waiting.run
    workflow, job = run.workflow, run.job
    steps = dict(workflow.tasks)
    for name, old in run.each.items():
        step, task = steps[name], waiting.sample_task(name)
        labels = {label: value for label, value in task.spec.labels.items() if label != AGENT_LABEL}
        changes: dict[str, object] = {"labels": labels | step.labels, "type": task.spec.type}
        if not step.reached and (step.on_each is not True or old["agents"] == [run.machine]):
            changes["on_each"] = old["agents"]
        steps[name] = step.model_copy(update=changes).with_trust(task.trust)
        plan = StepPlan.parse(waiting.samples[name].plan_json or "{}")
        if plan.job:
            steps[name] = steps[name].with_job_on_each(JobOnEach(plan.job, _types(store, plan, step)))
    if job and run.parent:
        job = replace(job, cause=(StoredWorkflow.parent.name, run.parent))
    return workflow.model_copy(update={"tasks": steps}).as_run(job).with_trust(run.trust)


def _types(store: TaskStore, plan: StepPlan, step: WorkflowTaskSpec) -> list[str]:
    # If the job is gone, only its step fails, and that may never be needed.
    with suppress(Rejected):
        return types_on_machine(Pins(plan.revisions).jobs(store), plan.job, step)
    return []


def _choose(
    waiting: WaitingRun, workflow: Workflow, name: str, agents: Sequence[Agent], joined: Sequence[Agent]
) -> dict[str, AgentSelection]:
    """Return the machines of a step and of its rollbacks. Raises InvalidWorkflow.

    A machine keeps its number if one of its tasks has ended, for example because somebody has cancelled it.
    """
    steps = {other: step for other, step in workflow.tasks.items() if name in (other, step.reached)}
    if waiting.samples[name].status != Status.PENDING:
        return {}
    before = waiting.run.each[name]["agents"]
    tasks = [(number, waiting.states[f"{step}.{number}"]) for number in range(len(before)) for step in steps]
    ended = {before[number]: number for number, task in tasks if task.status != Status.PENDING}
    if isinstance(named := steps[name].on_each, list):
        wanted = [machine for machine in named if machine not in ended]
        steps[name] = steps[name].model_copy(update={"on_each": wanted or named})
    required = [agent for agent in joined if agent.agent_id not in ended]
    chosen = select_agents(workflow.model_copy(update={"tasks": steps}), agents, required)[name]
    machines = [machine for machine in chosen.agents if machine not in ended]
    for machine, number in ended.items():
        machines.insert(number, machine)
    # The numbers have no gaps, and only a task that has never ended can be removed.
    if any(number >= len(machines) and (task.is_in_archive or before[number] in ended) for number, task in tasks):
        english = "{}: {} can't run it any more; start a new run"
        lost = listed([machine for machine in before if machine not in machines])
        raise InvalidWorkflow(phrase("flow.machines-lost", english, name, lost))
    # A new machine gets copies of waiting tasks.
    if len(machines) > len(before) and any(waiting.samples[step].status != Status.PENDING for step in steps):
        english = "{}: its rollback has ended, so {} can't be added; start a new run"
        raise InvalidWorkflow(phrase("flow.no-rollback", english, name, listed(machines[len(before) :])))
    left_out = {machine: why for machine, why in chosen.left_out.items() if machine not in ended}
    return dict.fromkeys(steps, AgentSelection(machines, {})) | {name: AgentSelection(machines, left_out)}
