"""Describes the tasks that a request for approval covers, also those in the child runs of its steps."""

from collections.abc import Iterable, Iterator, Sequence
from typing import Any, cast

from pydantic.alias_generators import to_camel

from common.domain.errors import Rejected
from common.domain.ids import name_of
from common.domain.status import Status
from common.domain.task import Task, TaskSpec
from common.features.operations.declarations import Document
from common.features.queries.overview import AGENT_LABEL
from common.features.stage5.files import nearest_files
from common.features.stage5.http_call import call_text
from common.features.stage5.jobs.job_run import JobRun
from common.features.workflows.expansion import MACHINE, SHARD, SHARDS
from common.features.workflows.step_spec import WorkflowTaskSpec
from common.features.workflows.store import StoredWorkflow
from common.store.tasks import TaskStore
from common.text.formatting import json_object
from stage5_ops.automation.approvals.answers import CoveredTask
from stage5_ops.automation.jobs.flows.review import review_step
from stage5_ops.automation.jobs.machines import jobs_of_step
from stage5_ops.automation.jobs.references.runs import CHILD_STEP, Lookup
from stage5_ops.automation.jobs.runs import Revision
from stage5_ops.automation.jobs.values import variable_of
from stage5_ops.base.store.tasks import StoredTask, read_tasks

MOST_CHILD_RUNS = 100
"""How many of the child runs that one step continues are read. Most of them have the same commands."""
_SHOWN = (
    *("type", "content", "files", "dependencies", "args", "kwargs", "env", "cwd", "user", "labels"),
    *("secrets", "secret_files", "needs", "when", "on_agent_lost", "max_lost"),
)
"""The fields that say what a task does, and where."""
_OF_STEP = {"job", "params", "only_if", "for_each", "on_each"}


class CoveredTasks:
    """Lists the commands of each job only once, so use it for one request. Raises Unavailable and CorruptTask.

    A task of a child run has a name like `deploy/install`. Until it exists, it has the `taskId` of the step around it.
    """

    def __init__(self, store: TaskStore, *, with_child_runs: bool) -> None:
        self._store, self._with_child_runs = store, with_child_runs
        self._listed_jobs: set[tuple[str, int]] = set()

    def of(self, tasks: Iterable[Task], prefix: str = "") -> Iterator[CoveredTask]:
        """Yield one entry for each step that these tasks belong to, followed by the entries for its child runs."""
        steps: dict[tuple[str, str, int], list[Task]] = {}
        for task in tasks:
            steps.setdefault((step_name(task), run_of(task).job_id, run_of(task).revision), []).append(task)
        for (name, _, _), alike in steps.items():
            if alike[0].truncated:
                # Only a task that is read alone is sure to have its shared values.
                alike[0] = self._store.get(alike[0].task_id) or alike[0]
            entry = _stored(alike) | {"name": prefix + name, "step": review_step(self._store, alike[0].task_id)}
            if self._with_child_runs and alike[0].workflow and str(entry["content"]).startswith(CHILD_STEP):
                yield from self._with_children(entry, alike)
            else:
                yield entry

    def _with_children(self, entry: CoveredTask, alike: Sequence[Task]) -> Iterator[CoveredTask]:
        """After a retry, a step continues its child run with the old commands, unless its values have changed."""
        runs = [run for run in self._store.workflows(list(dict.fromkeys(task.workflow for task in alike))) if run]
        written = json_object(runs[0].spec_json).get("tasks", {}).get(step_name(alike[0]), {}) if runs else {}
        if "job" not in written:
            yield entry
            return
        step = WorkflowTaskSpec.model_validate(written)
        entry["step"] = entry["step"] or _plan(step)
        child_ids = self._child_ids(runs, alike, is_group=step.is_group)
        existing = list(filter(None, child_ids))
        if existing[MOST_CHILD_RUNS:]:
            entry["step"] |= {"childRunsNotShown": len(existing) - MOST_CHILD_RUNS}
        left = [self._left_to_run(child) for child in self._store.workflows(existing[:MOST_CHILD_RUNS])]
        may_change = step.for_each is None and step.late_names
        continues = child_ids and all(child_ids) and all(left) and not may_change
        lookup = jobs_of_step(self._store, alike[0].task_id)
        if not continues and (revision := _revision(lookup, written["job"])):
            yield from self._new_child_run(entry, step, revision, lookup)
            if step.on_each:
                # The machines that continue have these commands, too.
                return
        else:
            yield entry
        yield from self.of((task for tasks in left for task in tasks), f"{entry['name']}/")

    def _child_ids(self, runs: Sequence[StoredWorkflow], alike: Sequence[Task], *, is_group: bool) -> list[str]:
        """Return the child run of each of these steps, or of each item that will run; '' where there is none yet."""
        ids = {task.task_id for task in alike}
        steps = read_tasks(self._store, sorted(ids), StoredTask.items_made, StoredTask.item_count, strict=False)
        found = ["" for step in steps if 0 < step.items_made < step.item_count]
        for run in runs:
            for member in self._store.members(run):
                name, is_item, _ = member.name.partition(".")
                covered = {f"{run.workflow_id}.{name}", f"{run.workflow_id}.{member.name}"} & ids
                if covered and bool(is_item) == is_group and _runs_again(member.status, member.when):
                    found.append(member.child)
        return found

    def _left_to_run(self, child: StoredWorkflow | None) -> list[Task]:
        if child is None or self._store.workflow_status(child.workflow_id) is Status.SUCCESS:
            return []
        tasks = self._store.get_many(child.only_steps().task_ids)
        return [task for task in tasks if task and _runs_again(task.status, task.spec.when)]

    def _new_child_run(
        self, outer: CoveredTask, step: WorkflowTaskSpec, revision: Revision, lookup: Lookup
    ) -> Iterator[CoveredTask]:
        """Yield the entry of a step, and the tasks of its job as they are written."""
        yield _with_defaults(outer, step, revision)
        if (revision.job_id, revision.number) in self._listed_jobs or not revision.job.workflow:
            return
        self._listed_jobs.add((revision.job_id, revision.number))
        for name, task in revision.job.workflow.tasks.items():
            place: CoveredTask = {"name": f"{outer['name']}/{name}", "taskId": outer["taskId"], "step": _plan(task)}
            place |= {"needs": task.needs, "when": task.when, "count": task.shards or 1}
            named = _revision(lookup, task.job) if task.job else None
            if named and named.job.task:
                yield _with_defaults(_written(named.job.task, named) | place, task, named)
                continue
            entry = _written(task, revision) | place | ({"content": CHILD_STEP + task.job} if task.job else {})
            yield from self._new_child_run(entry, task, named, lookup) if named else [entry]


def _revision(lookup: Lookup, job_id: str) -> Revision | None:
    """Return None for a job that is missing or damaged. Its step will fail, and say so."""
    try:
        return lookup(job_id)
    except Rejected:
        return None


def run_of(task: Task) -> JobRun:
    """Return the run of a job that a task belongs to, or an empty one."""
    return task.job or JobRun("", 0, {}, "")


def approval_of(task: Task) -> Any:
    """Return the approval of a task; it is empty if the task needs none."""
    return run_of(task).approval or {}


def step_name(task: Task) -> str:
    """Return the name of a task in its workflow. Shards and items have that of their step."""
    return name_of(task.task_id, task.workflow).partition(".")[0] if task.workflow else task.spec.name


def _runs_again(status: Status, when: str) -> bool:
    return status is not Status.SUCCESS or when in ("always", "failure")


def _plan(step: WorkflowTaskSpec) -> Document:
    return step.model_dump(mode="json", by_alias=True, include=_OF_STEP, exclude_defaults=True)


def _with_defaults(entry: CoveredTask, step: WorkflowTaskSpec, named: Revision) -> CoveredTask:
    """Return the entry of a step with the defaults of the parameters that it does not pass to its job."""
    left_out = {name: parameter for name, parameter in named.job.params.items() if name not in step.param_names}
    params = {name: parameter.default for name, parameter in left_out.items()} | entry["step"].get("params", {})
    return entry | {"step": entry["step"] | {"params": params}} if params else entry


def _settings(spec: TaskSpec) -> CoveredTask:
    # Not `model_dump`: it would turn {from: NAME} into an object, where clients expect text.
    settings = {to_camel(name): getattr(spec, name) for name in _SHOWN}
    # Only jobs have approvals, so this is the default.
    settings["maxLost"] = spec.max_lost or spec.retries + 1
    if spec.http:
        # A client may show only `content`, and nobody should approve a call unseen.
        settings |= {"http": spec.http, "content": call_text(spec.http)}
    return cast(CoveredTask, settings) | {"attempts": spec.retries + 1}


def _written(spec: TaskSpec, revision: Revision) -> CoveredTask:
    """Return what a task in the definition of a job would run."""
    files = nearest_files(spec, *filter(None, (revision.job.workflow, revision.job)))
    about: CoveredTask = {
        "jobId": revision.job_id,
        "revision": revision.number,
        "params": {},
        "agents": [],
        "files": files,
    }
    return _settings(spec) | about


def _stored(alike: Sequence[Task]) -> CoveredTask:
    """Return what the tasks of one step would run."""
    task, run, count = alike[0], run_of(alike[0]), len(alike)
    agents = list(
        dict.fromkeys(member.spec.labels[AGENT_LABEL] for member in alike if AGENT_LABEL in member.spec.labels)
    )
    hidden = {*map(variable_of, run.params), *((SHARD, SHARDS, MACHINE) if count > 1 else ())}
    return _settings(task.spec) | {
        "taskId": task.task_id,
        "jobId": run.job_id,
        "revision": run.revision,
        "params": dict(run.params),
        "count": count,
        "agents": agents,
        "labels": {name: value for name, value in task.spec.labels.items() if name != AGENT_LABEL or not agents[1:]},
        "env": {name: value for name, value in task.spec.env.items() if name not in hidden},
        "needs": list(dict.fromkeys(name_of(need, task.workflow).partition(".")[0] for need in task.spec.needs)),
    }
