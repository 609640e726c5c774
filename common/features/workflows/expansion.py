"""The tasks that a workflow creates, and what they are called."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cache
from typing import Any

from common.domain.errors import InvalidWorkflow
from common.domain.ids import task_id_of
from common.domain.task import Submission
from common.domain.task_limits import CALL
from common.features.queries.overview import AGENT_LABEL
from common.features.stage5.trust import NOT_TRUSTED, TRUSTED, Trust, callers_trust
from common.features.workflows.rollouts import turn_fields
from common.features.workflows.step_spec import STEP_FIELDS, WorkflowTaskSpec, fields_with
from common.features.workflows.workflow import Workflow, check_count
from common.text.phrases import phrase

TAG = "workflow"
"""The tag by which the tasks of a workflow are found."""
MOST_TAGS = 20
"""How many tags a task may have."""
SHARD, SHARDS = "TASK_SHARD", "TASK_SHARDS"
"""The variables in which a shard finds its number, and how many there are."""
MACHINE = "TASK_MACHINE"
"""The variable with the machine for which `onEach` has started a job."""


@dataclass(frozen=True, slots=True)
class Agent:
    """An agent, as far as it matters for `onEach`."""

    agent_id: str
    labels: Mapping[str, str] = field(default_factory=dict)
    types: Sequence[str] = ()
    """What it runs; empty if unknown."""
    shut: str = ""
    """Why it gets no tasks, like "gone" or "drained"."""
    refused: frozenset[str] = frozenset()
    """The kinds of tasks that it refuses (common.features.stage5.trust)."""

    def refuses(self, task: WorkflowTaskSpec, trust: Trust = TRUSTED) -> str:
        """Return why the task can't run here, or ''."""
        lacking = [f"{name}={value}" for name, value in task.labels.items() if self.labels.get(name) != value]
        # A drained agent with other labels has missed nothing.
        if self.shut and not (self.shut == "drained" and self.labels and lacking):
            return self.shut
        if NOT_TRUSTED in self.refused & trust.kinds:
            return "refuses untrusted tasks"
        for needed in task.job_on_each.types if task.job_on_each else [task.type]:
            if self.types and needed not in self.types:
                return f"runs no {needed}"
        return f"has no label {lacking[0]}" if lacking else ""


@dataclass(frozen=True, slots=True)
class AgentSelection:
    """The agents that got a task of their own, and those that were left out, with the reason."""

    agents: Sequence[str]
    left_out: Mapping[str, str]


def select_agents(
    workflow: Workflow, agents: Sequence[Agent], joined: Sequence[Agent] = ()
) -> dict[str, AgentSelection]:
    """Return who gets the tasks with `onEach`, by their names. `joined` are the agents that `requireAll` is about.

    Raises InvalidWorkflow if nobody does, or too many, or if an agent is missing that a task names or requires.
    """
    found: dict[str, AgentSelection] = {}
    for name, task in sorted(workflow.tasks.items(), key=lambda named: bool(named[1].reached)):
        if task.on_each:
            trust = task.trust or workflow.trust or callers_trust()
            refusals = {agent.agent_id: agent.refuses(task, trust) for agent in agents}
            if isinstance(task.on_each, list):
                found[name] = _named_agents(name, task.on_each, refusals)
            elif task.reached:
                found[name] = _named_agents(name, found[task.reached].agents, refusals)
            elif task.on_each is True:
                required = [agent.agent_id for agent in joined if task.require_all and not agent.refuses(task)]
                found[name] = _all_agents(name, required, refusals)
            else:
                raise InvalidWorkflow(f"{name}.onEach: only a job has parameters; give true or a list of agents")
    check_task_count(workflow, found)
    return found


def check_task_count(workflow: Workflow, each: Mapping[str, AgentSelection]) -> None:
    """Raise InvalidWorkflow if a workflow has too many tasks with these agents."""
    try:
        check_count(
            sum(len(each[name].agents) if name in each else task.shards or 1 for name, task in workflow.tasks.items())
        )
    except ValueError as error:
        raise InvalidWorkflow(str(error)) from None


def _named_agents(step: str, named: Sequence[str], refusals: Mapping[str, str]) -> AgentSelection:
    """`refusals` has for each known agent why it can't run the step, or ''."""
    if missing := _reasons(named, refusals):
        english = "{}: some of its agents can't run it now ({}). Bring them back, or leave them out"
        raise InvalidWorkflow(phrase("trouble.named-missing", english, step, missing))
    return AgentSelection(list(named), {})


def _all_agents(step: str, required: Sequence[str], refusals: Mapping[str, str]) -> AgentSelection:
    if missing := _reasons(required, refusals):
        english = (
            "{}: it has requireAll, and some agents can't run it now ({}). Bring them back, relabel or revoke them"
        )
        raise InvalidWorkflow(phrase("trouble.required-missing", english, step, missing))
    left_out = {agent: why for agent, why in refusals.items() if why}
    if len(left_out) == len(refusals):
        why = f" ({_reasons(left_out, refusals)})" if left_out else ""
        raise InvalidWorkflow(phrase("trouble.no-agent", "{}: no agent can run it now{}", step, why))
    return AgentSelection([agent for agent in refusals if agent not in left_out], left_out)


def _reasons(agents: Iterable[str], refusals: Mapping[str, str]) -> str:
    return "; ".join(f"{agent}: {why}" for agent in agents if (why := refusals.get(agent, "has never connected")))[:300]


def expanded_names(workflow: Workflow, each: Mapping[str, AgentSelection]) -> dict[str, list[str]]:
    """Return the names of the tasks into which each step of the workflow expands, like load, or load.0 and load.1."""
    return {name: list(_names(name, task, each.get(name))) for name, task in workflow.tasks.items()}


def expand_tasks(
    workflow: Workflow, workflow_id: str, each: Mapping[str, AgentSelection] | None = None
) -> Iterator[Submission]:
    """Yield the tasks of a workflow, ready to be stored, each after those that it needs. Their needs are ids."""
    each = each or {}
    names, tasks = expanded_names(workflow, each), workflow.tasks_with_files()
    # Validated before: a need can expand to more tasks than a request may name. Copies, because constructing each task
    # takes three times as long as everything else.
    plain = _blank_submission().model_copy(update={"project": workflow.project})
    sources = {reference.task for task in tasks.values() for reference in task.references.values()}
    for name in workflow.in_order():
        task = tasks[name]
        if task.job and not (task.content or task.http):
            raise InvalidWorkflow(f"{name}: a task that names a job can only be submitted by the API or by `dts`")
        values = {field_name: getattr(task, field_name) for field_name in task.model_fields_set - STEP_FIELDS}
        values["needs"] = [task_id_of(workflow_id, needed_name) for need in task.needs for needed_name in names[need]]
        values.setdefault("name", name)
        if task.params and _has_own_params(task, workflow):
            values |= fields_with(task, task.constants)
        if name in sources and task.type == CALL and not task.is_group:
            # That allows a large value, like a list for `forEach`.
            values["returns"] = "json"
        if len(task.tags) < MOST_TAGS:
            values["tags"] = {TAG: workflow_id, **task.tags}
        template = plain.as_run(task.job_run).with_trust(task.trust or workflow.trust)
        for number, member in enumerate(names[name]):
            own = _own(task, number, each.get(name))
            yield template.model_copy(update={"task_id": task_id_of(workflow_id, member), **values, **own})


@cache
def _blank_submission() -> Submission:
    """Return a task with only defaults. pydantic needs milliseconds to construct it."""
    return Submission.model_construct(content="")


def fields_of_members(workflow: Workflow, workflow_id: str, each: Mapping[str, AgentSelection]) -> dict[str, list[str]]:
    """Return the `member_fields` of the shards and of the tasks of agents, by their ids."""
    return {
        task_id_of(workflow_id, f"{name}.{number}"): member_fields(workflow_id, name, step, titles, number)
        for name, step in workflow.tasks.items()
        if (titles := each[name].agents if name in each else [""] * (step.shards or 0))
        for number in range(len(titles))
    }


def member_fields(workflow_id: str, name: str, step: WorkflowTaskSpec, titles: Sequence[str], number: int) -> list[str]:
    """Return the fields and values that make a task one of the many of a step (groups.lua)."""
    own = {"title": titles[number], **turn_fields(step.at_once, len(titles)), "stopAfter": step.stop_after}
    if step.reached:
        own["reached"] = task_id_of(workflow_id, f"{step.reached}.{number}")
    if step.at_once or step.stop_after:
        own |= {"group": task_id_of(workflow_id, name), "linked": 1, "stage5": 1}
    return [text for key, value in own.items() if value for text in (key, str(value))]


def pinned_to(agent_id: str, task: WorkflowTaskSpec) -> dict[str, Any]:
    """Return the fields with which a task runs only on this agent."""
    on_lost = "wait" if task.on_agent_lost == "wait" else "fail"
    return {"labels": {AGENT_LABEL: agent_id, **task.labels}, "on_agent_lost": on_lost}


def _has_own_params(task: WorkflowTaskSpec, workflow: Workflow) -> bool:
    """Return False for the run of a named job, which has its values already."""
    return not task.job and (task.job_run and task.job_run.job_id) == (workflow.job_run and workflow.job_run.job_id)


def _names(name: str, task: WorkflowTaskSpec, each: AgentSelection | None) -> Iterator[str]:
    if each is None and task.shards is None:
        yield name
        return
    for number in range(len(each.agents) if each else task.shards or 0):
        yield f"{name}.{number}"


def _own(task: WorkflowTaskSpec, number: int, each: AgentSelection | None) -> dict[str, Any]:
    """Return the fields in which a shard, or the task of an agent, differs from the others."""
    if each:
        env = {"env": task.env | {MACHINE: each.agents[number]}} if task.job_on_each and not task.job else {}
        return pinned_to(each.agents[number], task) | env
    if task.shards:
        return {"env": {**task.env, SHARD: str(number), SHARDS: str(task.shards)}}
    return {}
