"""Stores the tasks for a machine that a run has left out. Each is a copy of the first task of its step."""

import json
from collections.abc import Sequence
from dataclasses import replace
from graphlib import TopologicalSorter
from itertools import chain

from common.domain.ids import task_id_of
from common.domain.status import Answer
from common.domain.task import Submission, Task
from common.domain.tracing import caller
from common.features.queries.overview import AGENT_LABEL
from common.features.stage5.flows.steps import StepPlan
from common.features.stage5.trust import FROM_TRUSTED
from common.features.workflows.expansion import MACHINE, Agent
from common.features.workflows.rollbacks import graph_of, with_earlier
from common.features.workflows.store import StoredWorkflow
from common.redis_client.hashes import read_hashes
from common.store.codec import encode_submission
from common.store.reasons import raise_if_refused
from common.store.scripts import Scripts
from common.store.tasks import TaskStore
from stage5_ops.automation.jobs.machines import Pins
from stage5_ops.automation.jobs.references.runs import find

_COPIED = (
    *("workflow", "notifies", "notifiesSuccess", "scheduledBy", "stage5", "allowFailure", "builtAt"),
    "undoes",
)
"""The fields that a copy gets beside those of its request. Without `group`, it takes no turns."""


class MachineTasks:
    """The new tasks of one machine. Raises Unavailable."""

    def __init__(self, store: TaskStore, run: StoredWorkflow, agent: Agent, originals: dict[str, Task]) -> None:
        """`originals` has the first task of each step that the machine gets."""
        machine, self._labels = agent.agent_id, agent.labels
        self._store, self._run, self._machine, self._originals = store, run, machine, originals
        self._each, workflow = run.each, run.workflow
        self._names = {step: f"{step}.{len(self._each[step]['agents'])}" for step in originals}
        for step in originals:
            self._each[step]["agents"].append(machine)
            self._each[step]["leftOut"].pop(machine, None)
        graph = graph_of(workflow.tasks)
        steps = [step for step in TopologicalSorter(graph).static_order() if step in originals]
        self._originals = {step: originals[step] for step in steps}
        self.tasks = [self._copy(step, workflow.tasks[step].needs, with_earlier(graph, graph[step])) for step in steps]

    def create(self, by: str) -> Answer:
        """Store all of them or none; see scripts/add_machine.lua. Raises InvalidWorkflow."""
        run, keys = self._run, self._store.keys
        changes: dict[str, str] = {
            name: self._with_new(run.fields[name]) for name in ("tasks", "steps") if name in run.fields
        }
        changes |= {"each": json.dumps(self._each), "addedMachines": json.dumps([*run.added_machines, self._machine])}
        args = [
            run.workflow_id,
            run.created_at,
            run.fields["tasks"],
            str(int(caller.get().trusted)),
            json.dumps(changes),
        ]
        hashes = read_hashes(self._store.redis, [keys.task(task.task_id) for task in self._originals.values()])
        for task, original in zip(self.tasks, hashes, strict=True):
            if "content" not in original:
                return Answer.STALE_STATE
            fields = [*encode_submission(task), "title", self._machine]
            fields += chain.from_iterable((name, original[name]) for name in _COPIED if name in original)
            if "machineLabels" in original:
                fields += ["machineLabels", json.dumps({**self._labels, **task.labels})]
            if "reached" in original:
                fields += ["reached", task_id_of(run.workflow_id, self._names[original["reached"].split(".")[-2]])]
            if "step" in original:
                plan = StepPlan.parse(original["step"])
                self._check_revisions(plan)
                sizes = {step: len(self._each[step]["agents"]) for step in plan.groups if step in self._each}
                fields += replace(plan, groups={**plan.groups, **sizes}).fields()
            args += [task.task_id or "", original["taskId"], str(len(fields)), *fields]
        shared = [
            keys.all_tasks,
            keys.pending,
            keys.pending_wakeup,
            keys.delayed,
            keys.expiring,
            keys.workflow(run.workflow_id),
        ]
        answer = Scripts(self._store.redis, keys, f"{__package__}.scripts").call("add_machine", by, shared, args)
        return Answer(raise_if_refused(answer))

    def _check_revisions(self, plan: StepPlan) -> None:
        """Refuse a child run that could not start. It would fail the run, and no retry could repair that."""
        lookup = Pins(plan.revisions, guards_secrets=True).jobs(self._store)
        for job_id in plan.revisions:
            find(lookup, job_id)

    def _copy(self, step: str, needed: Sequence[str], earlier: set[str]) -> Submission:
        original, run_id = self._originals[step], self._run.workflow_id
        # The steps in between are not repeated, so the copy itself has to wait for the machine's earlier tasks.
        indirect = [name for name in self._names if name in earlier and name not in needed]
        members = [
            f"{name}.{at}" for name in needed if name in self._each for at in range(len(self._each[name]["agents"]))
        ]
        added = [task_id_of(run_id, name) for name in (*members, *(self._names[name] for name in indirect))]
        own = {
            "task_id": task_id_of(run_id, self._names[step]),
            "request_id": None,
            "project": original.project,
            "files": self._run.new_files.get(step, original.spec.files),
            "needs": list(dict.fromkeys([*original.spec.needs, *added])),
            "labels": {**original.spec.labels, AGENT_LABEL: self._machine},
            **{name: Submission.model_fields[name].default for name in ("delay", "start_at", "start_by")},
        }
        if original.spec.env.get(MACHINE) == self._each[step]["agents"][0]:
            own["env"] = original.spec.env | {MACHINE: self._machine}
        trust = original.trust
        if trust.trusted and not trust.input and not all(self._originals[name].trust.trusted for name in indirect):
            trust = replace(trust, input=FROM_TRUSTED)
        # The script decides on its approval.
        job = replace(original.job, approval=None) if original.job else None
        return Submission.trusted(vars(original.spec) | own).as_run(job).with_trust(trust)

    def _with_new(self, listed: str) -> str:
        """Return a list of names with each new task behind the others of its step."""
        names = listed.split()
        for step, name in self._names.items():
            names.insert(names.index(f"{step}.0") + len(self._each[step]["agents"]) - 1, name)
        return " ".join(names)
