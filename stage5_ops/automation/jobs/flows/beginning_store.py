"""Fits the tasks of a run that has waited in line to the machines and revisions of its turn."""

import json
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import NamedTuple

from common.domain.errors import InvalidWorkflow
from common.domain.ids import name_of, task_id_of
from common.domain.status import Status
from common.domain.task import Task
from common.features.queries.overview import AGENT_LABEL
from common.features.stage5.flows.budget import check_budget, within_budget
from common.features.stage5.flows.steps import StepPlan
from common.features.stage5.run_warnings import OLDER_REVISION, encode_warnings
from common.features.stage5.trust import UNTRUSTED, UNTRUSTED_INPUT, WITHHELD
from common.features.workflows.expansion import MACHINE, Agent, AgentSelection, expanded_names
from common.features.workflows.left_out import left_out_warnings
from common.features.workflows.rollouts import turn_fields
from common.features.workflows.step_spec import WorkflowTaskSpec
from common.features.workflows.store import StoredWorkflow, check_size, encode_each
from common.features.workflows.workflow import Workflow
from common.redis_client.hashes import read_hashes
from common.store.codec import decode_task
from common.store.scripts import Scripts
from common.store.tasks import TaskStore
from common.text.formatting import compact_json
from common.text.phrases import encode_phrases, phrase
from stage5_ops.base.store.tasks import StoredTask, read_tasks


class Revisions(NamedTuple):
    """A resolved run, and the names of its steps whose jobs have changed while it waited."""

    workflow: Workflow
    changed: Sequence[str] = ()
    """The steps that get new tasks."""
    outdated: Sequence[str] = ()
    """The steps that have to keep their older revisions."""


class WaitingRun:
    """A run as it was read. If it has changed since, nothing is stored, and it is due again. Raises Unavailable."""

    def __init__(self, store: TaskStore, run: StoredWorkflow, by: str) -> None:
        self._store, self._by = store, by
        self.run = run
        states = read_tasks(store, run.task_ids, StoredTask.status, StoredTask.is_in_archive)
        self.states = dict(zip(run.names, states, strict=True))
        self._waiting = [name for name, task in self.states.items() if task.status == Status.PENDING]
        self.has_ended_tasks = len(self._waiting) < len(states)
        # The first task of each step, but a waiting one if there is any.
        self._samples = {_step_of(name): name for name in reversed([*self._waiting, *run.names])}
        hashes = read_hashes(store.redis, [store.keys.task(self._id(name)) for name in self._samples.values()])
        self.samples = dict(zip(self._samples, map(StoredTask, hashes), strict=True))
        """One task of each step. New machines get copies of it."""

    def sample_task(self, step: str) -> Task:
        """Return the sample of a step with its request. Raises CorruptTask."""
        return decode_task(dict(self.samples[step].fields))

    def refuse(self, step: str, why: str) -> None:
        """Fail a waiting task of this step, or else of any step. All others are then skipped."""
        if names := [name for name in self._waiting if _step_of(name) == step] or self._waiting:
            fields = {StoredTask.error.name: why, StoredTask.error_ids.name: encode_phrases([why])}
            self._commit({"failed": names[0], "why": fields})

    def begin(self, revisions: Revisions, each: Mapping[str, AgentSelection], agents: Sequence[Agent]) -> None:
        """Give the run its turn with these revisions and machines. Raises InvalidWorkflow."""
        workflow, changed, outdated = revisions
        members = expanded_names(workflow, each)
        names = [name for step in members for name in members[step]]
        copies = {name: self._samples[_step_of(name)] for name in names if name not in self.states}
        if copies:
            self._check_growth(members, list(copies))
        sizes = {step: len(each[step].agents) for step in each}
        resized = {step: sizes[step] for step, before in self.run.each.items() if len(before["agents"]) != sizes[step]}
        labels = {agent.agent_id: agent.labels for agent in agents}
        of_tasks: dict[str, dict[str, str]] = {}
        for step, chosen in each.items():
            of_tasks |= self._machine_fields(step, workflow.tasks[step].reached, chosen.agents, labels)
        of_steps = {step: self._step_fields(workflow, step, members, resized) for step in members}
        # A changed job can also change which results the steps after it may trust.
        for step in members if changed else ():
            of_steps[step] |= _trust_fields(workflow.tasks[step])
        run_id = self.run.workflow_id
        warnings = left_out_warnings(self._store.redis, self._store.keys, run_id, workflow, each)
        if outdated:
            record = {"kind": OLDER_REVISION, "steps": outdated, "message": "a step has an older revision of its job"}
            warnings += encode_warnings([record])
        plan = {
            "names": names,
            "copies": copies,
            "removed": sorted(self.states.keys() - set(names)),
            "steps": of_steps,
            "tasks": of_tasks,
            "each": encode_each(workflow, each),
            "authors": (workflow.trust or UNTRUSTED).written_by if changed else [],
            "warnings": warnings,
        }
        rebuilt = []
        for task_id, digest, fields in self._store.new_tasks(run_id, workflow, each, agents) if changed else ():
            name = name_of(task_id, run_id)
            if _step_of(name) in changed:
                rebuilt += [name, digest, str(len(fields)), *fields]
        self._commit(plan, rebuilt)

    def _check_growth(self, members: Mapping[str, Sequence[str]], new: Sequence[str]) -> None:
        check_budget(sum(map(len, members.values())), self._store.run_budget)
        check_size(sum(len(members[step]) * sum(map(len, task.fields.values())) for step, task in self.samples.items()))
        for other in read_tasks(self._store, map(self._id, new), StoredTask.task_id):
            if other.task_id:
                english = "a new machine needs the id {}, which another task has; start a new run"
                raise InvalidWorkflow(phrase("flow.id-taken", english, other.task_id))

    def _step_fields(
        self, workflow: Workflow, name: str, members: Mapping[str, Sequence[str]], resized: Mapping[str, int]
    ) -> dict[str, str]:
        """Return those fields of a step's tasks that depend on a number of machines that has changed."""
        step = workflow.tasks[name]
        fields = turn_fields(step.at_once, resized[name]) if name in resized else {}
        if resized.keys().isdisjoint(step.needs):
            return fields
        needs = [self._id(member) for need in step.needs for member in members[need]]
        fields[StoredTask.needs_json.name] = compact_json(needs)
        if text := self.samples[name].plan_json:
            plan = StepPlan.parse(text)
            groups = {source: resized.get(source, size) for source, size in plan.groups.items()}
            fields[StoredTask.plan_json.name] = replace(plan, groups=groups).text()
        return fields

    def _machine_fields(
        self, step: str, reached: str, machines: Sequence[str], labels: Mapping[str, Mapping[str, str]]
    ) -> dict[str, dict[str, str]]:
        """Return the fields in which the tasks of a step differ from each other, by their names."""
        sample, spec = self.samples[step], self.sample_task(step).spec
        found = {}
        for number, machine in enumerate(machines):
            name = f"{step}.{number}"
            if name in self.states and self.states[name].status != Status.PENDING:
                continue
            pinned = {**spec.labels, AGENT_LABEL: machine}
            fields = found[name] = {StoredTask.title.name: machine, "labels": compact_json(pinned)}
            if MACHINE in spec.env and spec.env[MACHINE] == sample.title:
                fields["env"] = compact_json(spec.env | {MACHINE: machine})
            if sample.machine_labels_json:
                fields[StoredTask.machine_labels_json.name] = json.dumps({**labels.get(machine, {}), **pinned})
            if reached:
                fields[StoredTask.reached.name] = self._id(f"{reached}.{number}")
        return found

    def _commit(self, plan: Mapping[str, object], rebuilt: Sequence[str] = ()) -> None:
        run, keys, budget = self.run, self._store.keys, self._store.run_budget
        shared = [
            keys.all_tasks,
            keys.pending,
            keys.pending_wakeup,
            keys.delayed,
            keys.expiring,
            keys.workflow(run.workflow_id),
        ]
        args = [run.workflow_id, run.created_at, " ".join(self._waiting), str(budget), compact_json(plan), *rebuilt]
        scripts = Scripts(self._store.redis, keys, f"{__package__}.scripts")
        within_budget(scripts.call("begin_run", self._by, shared, args), budget)

    def _id(self, name: str) -> str:
        return task_id_of(self.run.workflow_id, name)


def _trust_fields(step: WorkflowTaskSpec) -> dict[str, str]:
    flat = (step.trust or UNTRUSTED).task_fields(needs=bool(step.needs))
    unset = dict.fromkeys((StoredTask.trusted.name, StoredTask.input.name, WITHHELD, UNTRUSTED_INPUT), "")
    return unset | dict(zip(flat[::2], flat[1::2], strict=True))


def _step_of(name: str) -> str:
    return name.partition(".")[0]
