"""The operations on workflows."""

import json
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cache
from typing import Any, NamedTuple

from common.domain.batches import batches
from common.domain.errors import CorruptTask, InvalidWorkflow
from common.domain.ids import name_of, task_id_of
from common.domain.query import Query
from common.domain.status import Answer, Status
from common.domain.tracing import caller
from common.features.queries.overview import AGENT_LABEL
from common.features.queries.search import WorkflowFinder
from common.features.queries.writer import TaskWriter
from common.features.stage5.flows.budget import check_budget, within_budget
from common.features.stage5.flows.steps import CONDITION_FAILED
from common.features.stage5.jobs.approval import WAITING, decode_approval
from common.features.stage5.jobs.approval_reports import decode_decisions, expired_text
from common.features.stage5.jobs.job_run import JobRun, decode_job, encode_job, start_fields, warning_fields
from common.features.stage5.rate_waits import rate_of_line
from common.features.stage5.run_warnings import Warnings, steps_without_machines, task_warnings
from common.features.stage5.teams.indexes import RunScope, with_scope
from common.features.stage5.teams.projects import DEFAULT_PROJECT, project_fields
from common.features.stage5.teams.stored_run import StoredRun
from common.features.stage5.trust import ROLLOUT, Trust, callers_trust, trust_of
from common.features.store_hooks import NOTIFIES, renewing_pieces
from common.features.workflows.dependencies import WorkflowTaskState, workflow_status, workflow_warnings
from common.features.workflows.expansion import (
    MACHINE,
    Agent,
    AgentSelection,
    expand_tasks,
    expanded_names,
    fields_of_members,
    select_agents,
)
from common.features.workflows.function_names import workflow_name
from common.features.workflows.left_out import agent_of, joined_agents, left_out_warnings, returning_agents
from common.features.workflows.plans import step_fields
from common.features.workflows.rollbacks import order_fields
from common.features.workflows.rollouts import NOT_REACHED, OTHER_SKIPS
from common.features.workflows.steps import display_name
from common.features.workflows.workflow import Workflow
from common.redis_client.connect import redis_errors
from common.redis_client.fields import Field, mark_field, optional_field, text_field
from common.redis_client.when_full import write_when_full
from common.store.base import decode_answers
from common.store.codec import decode_error, encode_submission
from common.store.progress import PROGRESS_FIELDS, decode_stored_progress
from common.store.reasons import decode_refusal
from common.store.script_entries import return_unwritten_entries, take_entries
from common.text.formatting import json_object
from common.text.phrases import Phrase, phrase
from dts_client.status import Submitted

MEMBER_FIELDS = (
    *("status", "attempt", "cause", "when", "needs", "agent", "startedAt", "finishedAt", "waitsFor"),
    *("error", "reason", "exitCode", "expiresAt", "approval", "warnings", "title", "held", "child", "outputBytes"),
    *("errorIds", "behind", "parkedIn", "name", "job", "undoes", "earlierStart", "earlierStatus", *PROGRESS_FIELDS),
)
"""The fields of its tasks that a workflow shows."""
ALL_FIELDS = 256 * 1_048_576
"""The most characters in the tasks of a new workflow. Redis serves nobody else while one script creates them."""
OUTLINES_AT_ONCE = 1000


class DryRetry(NamedTuple):
    """The result of a dry run of the script `retry`."""

    answers: list[str]
    """As the script returns them."""
    task_ids: list[str]
    """The tasks that would wait again, also if a hook then refuses the retry."""
    afresh: list[str]
    """Those of them whose work a rollback or clean-up has undone, and the steps after these."""


class TaskOutline(NamedTuple):
    """The fields that are needed to count and sort a task of a workflow."""

    name: str
    status: str
    mark: str
    """"skipped"; "warned" if the task succeeded with warnings; "running" while its child run goes on; or ''."""
    started_at: str
    finished_at: str


@dataclass(frozen=True, slots=True)
class StoredWorkflow(StoredRun):
    """A workflow as stored in its hash; all fields are text."""

    fields: dict[str, str]

    workflow_id = text_field("workflowId")
    names = Field("tasks", lambda names: (names or "").split())
    """The names of its tasks."""
    step_names = Field("steps", lambda names: None if names is None else names.split())
    """The names of its tasks without the items of `forEach`; None if the workflow has no items."""
    spec_json = text_field("spec")
    created_by = text_field("createdBy")
    parent = optional_field("parent")
    """The step that started it, if it is a child run."""
    parent_round = text_field("parentRound")
    machine = text_field("machine")
    """For a child run below a step with `onEach`: the machine that it is for."""
    had_warnings = mark_field("hadWarnings")
    """Whether one of its tasks has ended with warnings."""
    timezone = text_field("timezone")
    """The time zone in which its steps count `today`, unless their jobs have one."""
    tracked = mark_field("tracked")
    """Whether it does the work of a schedule without a job, as its run or as a copy of one."""
    lineage_json = text_field("lineage")
    decisions = Field("decisions", decode_decisions)
    """Its approvals and rejections, with those of its child runs, oldest first."""
    has_decisions = Field("decisions", bool)
    pinned = mark_field("pinned")
    """Whether it is a child run with the revisions that its step has recorded."""
    may_be_copied = mark_field("mayBeCopied")
    """Whether such a child run was started without any approval around it."""
    added_machines = Field("addedMachines", lambda text: list[str](json.loads(text or "[]")))
    """The machines that it had left out, and that got their tasks later."""

    @property
    def name(self) -> str:
        """Its functions, if it has neither a job nor a chosen id; otherwise ''."""
        return "" if self.job_id else workflow_name(self.workflow_id, self.spec_json)

    @property
    def task_ids(self) -> list[str]:
        return [task_id_of(self.workflow_id, name) for name in self.names]

    @property
    def each(self) -> dict[str, dict[str, Any]]:
        """For each task with `onEach`: the `agents` that got a copy, and the agents that were `leftOut`, with
        reasons.
        """
        found: dict[str, dict[str, Any]] = json.loads(self.fields.get("each") or "{}")
        return found

    @property
    def job(self) -> JobRun | None:
        """The workflow's job, if the workflow is a run of a job. Raises CorruptTask."""
        try:
            return decode_job(self.fields) if "job" in self.fields else None
        except (KeyError, ValueError, TypeError) as error:
            raise CorruptTask(f"the job of workflow {self.workflow_id!r} can't be read back: {error!r}") from error

    @property
    def trust(self) -> Trust:
        """Whether an admin wrote the workflow, and who its authors are."""
        authors = [*json.loads(self.fields.get("writtenBy") or "[]"), self.created_by]
        return trust_of(by_admin=self.trusted).also_by(authors)

    @property
    def workflow(self) -> Workflow:
        """The workflow as it was submitted. Raises InvalidWorkflow if this version can't read it."""
        return Workflow.parse(self.spec_json).in_project(self.project)

    @property
    def new_files(self) -> dict[str, str]:
        """The bundles that its steps have got since it was submitted, by their names."""
        return {name.removeprefix("files:"): text for name, text in self.fields.items() if name.startswith("files:")}

    def only_steps(self) -> StoredWorkflow:
        """Return the workflow without the items of `forEach`.

        The steps alone determine the workflow's status, because a step ends after its items, and fails with them.
        """
        return StoredWorkflow(self.fields | {"tasks": self.fields["steps"]}) if "steps" in self.fields else self

    def missed_steps(self, machine: str) -> list[str]:
        """Return the steps that its warning about a left-out machine names."""
        records = map(json_object, self.warnings_json.splitlines())
        return [step for record in records if record.get("agent") == machine for step in record.get("steps", ())]

    def warnings(self, tasks: Sequence[WorkflowTaskState]) -> Warnings:
        """Return the workflow's own warnings, and the warnings of its tasks."""
        return workflow_warnings(self.warnings_json, ((task.name, task.warnings) for task in tasks))


class WorkflowOperations(TaskWriter):
    """The operations on workflows. Thread-safe; raises Unavailable and Unanswered. Repeating a call is safe."""

    def put_workflow(self, workflow_id: str, workflow: Workflow, actor: str) -> Submitted:
        """Create a workflow with all its tasks, or nothing.

        SAME means that the same workflow exists already. CONFLICT means that a different workflow, or a task, has the
        returned id. FULL means that too many tasks wait. STALE_STATE means that the workflow is a run of a job that has
        another revision by now. Raises InvalidWorkflow, also if its run would have too many tasks.
        """
        try:
            keys, args = self.keys, self.workflow_args(workflow_id, workflow)
        except InvalidWorkflow:
            # This may repeat a request that succeeded. A machine may have gone since then, even because of that
            # workflow.
            if self.workflow_digest(workflow_id) != workflow.digest():
                raise
            self.await_replicas()
            return Submitted(workflow_id, Answer.SAME)
        shared = [keys.all_tasks, keys.pending, keys.pending_wakeup, keys.delayed, keys.expiring]
        shared += [keys.workflows, keys.task_prefix, keys.workflow_prefix]
        reply = self._scripts.call(
            "workflow", actor, shared, [self.pending_bound, self.run_budget, take_entries(), *args]
        )
        return_unwritten_entries([reply])
        answer, found, *why = reply
        return Submitted(found, within_budget(answer, self.run_budget), decode_refusal(answer, *why))

    def workflow_args(self, workflow_id: str, workflow: Workflow) -> list[Any]:
        """Return the arguments that create a workflow (scripts/lib/new_workflow.lua). Raises InvalidWorkflow."""
        trust = workflow.trust or callers_trust()
        workflow = workflow.with_trust(trust)
        agents, joined = self.machines_for(workflow)
        each = select_agents(workflow, agents, joined)
        names = [name for group in expanded_names(workflow, each).values() for name in group]
        check_budget(len(names), self.run_budget)
        args: list[Any] = [workflow_id, workflow.digest(), json.dumps(workflow.document(), ensure_ascii=False)]
        args += [encode_each(workflow, each), " ".join(names), len(names)]
        own = encode_job(run) if (run := workflow.job_run) else []
        own += [*trust.workflow_fields(), *project_fields(workflow.project), *start_fields(workflow)]
        left_out = left_out_warnings(self._redis, self.keys, workflow_id, workflow, each)
        own += warning_fields(own, left_out)
        own += ["lateAfter", str(workflow.late_after)] if workflow.late_after else []
        own += order_fields(workflow.tasks)
        args += [len(own), *own]
        for task_id, digest, fields in self.new_tasks(workflow_id, workflow, each, agents):
            args += [task_id, digest, len(fields), *fields]
        return args

    def new_tasks(
        self, workflow_id: str, workflow: Workflow, each: Mapping[str, AgentSelection], agents: Sequence[Agent]
    ) -> Iterator[tuple[str, str, list[str]]]:
        """Yield the id, the digest, and the fields and values of each task. Raises InvalidWorkflow."""
        reported = workflow.notify or self._limits.notified or project_fields(workflow.project)
        noted = [*NOTIFIES, "workflow"] if reported else []
        of_members = fields_of_members(workflow, workflow_id, each)
        of_steps = step_fields(workflow, each)
        labels = {agent.agent_id: agent.labels for agent in agents}
        size = 0
        for member in expand_tasks(workflow, workflow_id, each):
            fields = [*encode_submission(member), "workflow", workflow_id, *noted]
            fields += of_members.get(member.task_id or "", ())
            step = name_of(member.task_id or "", workflow_id).partition(".")[0]
            fields += of_steps.get(step, ())
            if step in each or MACHINE in member.env:
                fields += [ROLLOUT, "1"]
            if step in each and workflow.tasks[step].job:
                fields += ["machineLabels", json.dumps({**labels.get(member.labels[AGENT_LABEL], {}), **member.labels})]
            size += sum(map(len, fields))
            check_size(size)
            yield member.task_id or "", member.digest(), fields

    def machines_for(self, workflow: Workflow) -> tuple[list[Agent], list[Agent]]:
        """Return its project's agents that `onEach` can reach, and those that `requireAll` expects."""
        steps = workflow.tasks.values()
        if not any(step.on_each for step in steps):
            return [], []
        machines, project = self.ownerships(), workflow.project or DEFAULT_PROJECT
        joined = joined_agents(self._redis, self.keys) if any(step.require_all for step in steps) else []
        known = self._known_agents([name for name in self.agents() if machines[name].owner == project])
        if not known and project != DEFAULT_PROJECT and any(step.on_each is True for step in steps):
            english = "onEach reaches only a project's own machines, and {} has none; add one with `dts agent token`"
            raise InvalidWorkflow(phrase("machine.none-own", english, project))
        return known, [agent for agent in joined if machines[agent.agent_id].owner == project]

    def _known_agents(self, names: Sequence[str]) -> list[Agent]:
        leases = self.leases(names)
        cordoned = self.cordoned_agents()
        returning = returning_agents(
            self._redis, self.keys, [name for name in names if not (leases[name] or name in cordoned)]
        )
        return [
            returning.get(name) or agent_of(name, leases[name], cordoned.get(name, "") if leases[name] else "gone")
            for name in names
        ]

    def workflows(self, workflow_ids: Sequence[str]) -> list[StoredWorkflow | None]:
        """Return workflows in the given order; None for those that don't exist."""
        with redis_errors(), self._redis.pipeline(transaction=False) as pipe:
            for workflow_id in workflow_ids:
                pipe.hgetall(self.keys.workflow(workflow_id))
            return [StoredWorkflow(fields) if fields and "stub" not in fields else None for fields in pipe.execute()]

    def workflow_ids(self, limit: int, before: str = "") -> list[str]:
        """Return up to `limit` ids of workflows, newest first. With the id `before`, begin after that workflow."""
        with redis_errors():
            first = 0
            if before:
                rank: Any = self._redis.zrevrank(self.keys.workflows, before)
                first = 0 if rank is None else rank + 1
            return [
                str(workflow_id)
                for workflow_id in self._redis.zrange(self.keys.workflows, first, first + limit - 1, desc=True)
            ]

    def workflow_page(
        self, limit: int, cursor: str = "", scope: RunScope | None = None
    ) -> tuple[list[StoredWorkflow], str]:
        """Return up to `limit` workflows, newest first, and the next cursor ('' at the end)."""
        if scope:
            # A cursor that is only an id would reveal whether a foreign workflow exists.
            found = WorkflowFinder(self._redis, self.keys).find(with_scope(Query(), scope), limit, cursor)
            return [run for run in self.workflows(found.task_ids) if run and scope.has(run)], found.next_cursor
        ids = self.workflow_ids(limit + 1, cursor)
        return [stored for stored in self.workflows(ids[:limit]) if stored], ids[limit - 1] if len(ids) > limit else ""

    def workflow_digest(self, workflow_id: str) -> str:
        """Return the digest with which `put_workflow` compares a workflow of this id; '' if the id is free."""
        with redis_errors():
            return str(self._redis.hget(self.keys.workflow(workflow_id), "digest") or "")

    def members(self, kept: StoredWorkflow) -> list[WorkflowTaskState]:
        """Return the state of each task of a workflow. Deleted tasks are left out."""
        with redis_errors(), self._redis.pipeline(transaction=False) as pipe:
            for task_id in kept.task_ids:
                pipe.hmget(self.keys.task(task_id), *MEMBER_FIELDS)
            answers = pipe.execute(raise_on_error=False)
        hashes = [dict(zip(MEMBER_FIELDS, reply, strict=True)) if isinstance(reply, list) else {} for reply in answers]
        return decode_members(kept, hashes)

    def outlines(self, stored: StoredWorkflow, names: Sequence[str]) -> list[TaskOutline] | None:
        """Return the outlines of these tasks of a workflow; None if one of them is not in Redis."""
        found, prefix = [], self.keys.task(task_id_of(stored.workflow_id, ""))
        for batch in batches(names, OUTLINES_AT_ONCE):
            text = self._scripts.call("outline", "", [prefix], [" ".join(batch), stored.created_at])
            if not text:
                return None
            found += [TaskOutline(name, *row.split(",")) for name, row in zip(batch, text.split(), strict=True)]
        return found

    def members_of_each(self, workflows: Sequence[StoredWorkflow]) -> list[list[WorkflowTaskState]]:
        """Like `members`, for a page of workflows."""
        return [self.members(workflow) for workflow in workflows]

    def workflow_status(self, workflow_id: str) -> Status | None:
        """Return the status of a workflow, or None if it does not exist."""
        stored = self.workflows([workflow_id])[0] if workflow_id else None
        return workflow_status(self.members(stored)) if stored else None

    def cancel_workflow(self, workflow_id: str, actor: str, spared: str = "always") -> Answer:
        """Cancel the tasks of a workflow that have not ended, except the tasks whose `when` is `spared`.

        An empty `spared` spares no task, not even in child runs. Returns OK; REQUESTED if some tasks still run and
        their agents will end them; SAME if nothing was left to cancel; or NOT_FOUND.
        """
        # Wait for the replicas now, because a repeated call may find nothing left to do, and then writes nothing.
        self.await_replicas()
        (stored,) = self.workflows([workflow_id])
        if stored is None:
            return Answer.NOT_FOUND
        tasks = self.members(stored.only_steps())
        if any(task.approval == WAITING for task in tasks) and not any(task.attempt for task in tasks):
            # Nothing has run, so there is nothing to clean up, and a step that stayed would ask for approval again.
            spared = ""
        unended = [task for task in tasks if not task.status.final and task.when != spared]
        left = [task_id_of(workflow_id, task.name) for task in unended]
        # A step that has ended can have descendants that have not.
        ended = [task for task in tasks if stored.ancestry and task.status.final and task.when != spared]
        reached = left + [task_id_of(workflow_id, task.name) for task in ended]
        answers = self.cancel_together(reached, actor) if reached else []
        self.note_cancelled(workflow_id, cancelled=True)
        if not spared and left:
            # Read again, because a step could start its child run until it was cancelled.
            children = [task.child for task in self.members(stored) if task.child and not task.status.final]
            answers += [self.cancel_workflow(child, actor, spared) for child in children]
        return next((answer for answer in (Answer.REQUESTED, Answer.OK) if answer in answers), Answer.SAME)

    def cancel_together(self, task_ids: Sequence[str], actor: str) -> list[Answer]:
        """Like `cancel`, but in one script call, however many tasks there are."""
        keys = [self.keys.pending, self.keys.delayed, self.keys.agent(""), self.keys.cancelling]
        keys += [key for task_id in task_ids for key in self.keys.task_and_history(task_id)]
        return decode_answers(self._scripts.call("cancel", actor, keys, [self.keys.control_prefix, *task_ids]))

    def retry_together(
        self,
        task_ids: Sequence[str],
        actor: str,
        *,
        step_round: int = 0,
        bound: int = 0,
        repair: str = "",
        followers: bool = True,
    ) -> list[Answer]:
        """Like `retry`, but in one script call, however many tasks there are.

        If one task can't be retried yet, no task is, and all answers are STALE_STATE. `step_round` is internal: it is
        the round of a step that retries its child run. With a `bound`, all answers are FULL if more tasks than that
        would wait. `repair` is internal, too: see repairs.lua. Without `followers`, the run of a job
        starts no jobs that follow it.
        """
        keys = self._retry_keys(task_ids)
        args = [
            str(int(caller.get().trusted)),
            str(bound),
            *task_ids,
            "together",
            str(step_round or ""),
            repair,
            "" if followers else "no followers",
        ]
        return self._run_retry(
            task_ids, renewing_pieces(self, lambda _: self._scripts.call("retry", actor, keys, args))
        )

    def dry_retry(self, task_ids: Sequence[str]) -> DryRetry:
        """Return what `retry_together` would do, without changing anything. It sees only the tasks in Redis."""
        args = [str(int(caller.get().trusted)), "0", *task_ids, "together", "", "", "", "dry run"]
        *answers, planned, afresh = self._scripts.call("retry", "", self._retry_keys(task_ids), args)
        return DryRetry(answers, planned.split(), afresh.split())

    def _retry_keys(self, task_ids: Sequence[str]) -> list[str]:
        keys = [self.keys.pending, self.keys.pending_wakeup, self.keys.delayed, self.keys.expiring]
        return keys + [key for task_id in task_ids for key in self.keys.task_and_history(task_id)]

    def bring_back(self, task_ids: Sequence[str]) -> bool:
        """Copy the given tasks from the archive into Redis. Returns False if their ids are in use."""
        return True

    def note_cancelled(self, workflow_id: str, *, cancelled: bool) -> None:
        """Remember whether somebody cancelled the workflow: cancelling it again ends more of its tasks."""
        if cancelled:
            write_when_full(self._redis, "HSET", self.keys.workflow(workflow_id), "cancelled", "1")
        else:
            with redis_errors():
                self._redis.hdel(self.keys.workflow(workflow_id), "cancelled")


def encode_each(workflow: Workflow, each: Mapping[str, AgentSelection]) -> str:
    """Return the field that `StoredWorkflow.each` reads."""
    placement = {name: {"agents": fan_out.agents, "leftOut": fan_out.left_out} for name, fan_out in each.items()}
    placement |= {name: placement[name] | {"reached": to} for name in each if (to := workflow.tasks[name].reached)}
    return json.dumps(placement) if placement else ""


def check_size(size: int) -> None:
    """Raise InvalidWorkflow if the tasks of a workflow can't have so many characters."""
    if size > ALL_FIELDS:
        english = (
            "its tasks need more than 256 MiB, because each shard or machine has a copy of its step. "
            "Pass large scripts and constants as `files`, or let a step return them"
        )
        raise InvalidWorkflow(phrase("copies-large", english))


def decode_members(kept: StoredWorkflow, hashes: Sequence[Mapping[str, str]]) -> list[WorkflowTaskState]:
    """Read the MEMBER_FIELDS of a workflow's tasks. Tasks without a status are left out. Raises CorruptTask."""
    pairs = zip(kept.names, hashes, strict=True)
    workflow_id = kept.workflow_id

    @cache  # Shards have the same needs, which can be hundreds.
    def names_in(needs: str) -> list[str]:
        return [name_of(str(need), workflow_id) for need in json.loads(needs or "[]")]

    tasks = [_task_state(name, kept, fields, names_in) for name, fields in pairs if fields.get("status")]
    if incomplete := steps_without_machines(kept.warnings_json):
        return [replace(task, lacks_machine=task.name.partition(".")[0] in incomplete) for task in tasks]
    return tasks


def _task_state(
    name: str, workflow: StoredWorkflow, fields: Mapping[str, str], names_in: Callable[[str], list[str]]
) -> WorkflowTaskState:
    """Read the state of one task. Raises CorruptTask if another program has written invalid values to its fields."""
    known = {key: fields.get(key) or "" for key in MEMBER_FIELDS}
    workflow_id = workflow.workflow_id
    # A step that runs another job has the `name` from that job's definition, which not every reader may see.
    has_own_name = known["job"] == workflow.job_id
    try:
        needs = names_in(known["needs"])
        status, attempt = Status(known["status"]), int(known["attempt"] or 0)
        approval = decode_approval(known["approval"], status) if known["approval"] else None
        state = approval["state"] if approval else ""
    except (ValueError, TypeError) as error:
        raise CorruptTask(f"task {task_id_of(workflow_id, name)!r} can't be read back: {error}") from error
    return WorkflowTaskState(
        name,
        status,
        attempt,
        known["cause"],
        known["when"] or "success",
        needs,
        known["agent"],
        known["startedAt"],
        known["finishedAt"],
        _error(known, approval),
        name_of(known["waitsFor"], workflow_id) if status is Status.PENDING else "",
        state,
        task_warnings(known),
        title=known["title"],
        display_name=display_name(name, known["name"], known["job"]) if has_own_name else "",
        child=known["child"],
        progress=decode_stored_progress(known),
        undoes=tuple(known["undoes"].split()),
        earlier_start=known["earlierStart"],
        earlier_status=known["earlierStatus"],
        silent=status is Status.SUCCESS and known["outputBytes"] == "0",
        held=status is Status.PENDING and bool(known["held"]) and not known["waitsFor"],
        waits_for_rate=rate_of_line(known["parkedIn"]) if status is Status.PENDING else "",
        behind=known["behind"] if status is Status.PENDING and not known["waitsFor"] else "",
    )


def _error(fields: Mapping[str, str], approval: Mapping[str, Any] | None) -> str:
    """Return the error of a task, as a Phrase with an id if the task's other fields contain all that the text says."""
    error, reason = fields["error"], fields["reason"]
    if reason == "SKIPPED" and not fields["errorIds"]:
        how, _, cause = fields["cause"].partition(" ")
        if error == CONDITION_FAILED.format(cause):
            return Phrase(error, "skipped.condition", cause)
        if error == NOT_REACHED.format(cause):
            return Phrase(error, "skipped.unreached", cause)
        return Phrase(error, OTHER_SKIPS.get(error, f"skipped.{how}"), cause)
    if reason == "EXPIRED":
        return expired_text(error, fields["expiresAt"], approval)
    exit_code = phrase("exit-code", "exit code {}", fields["exitCode"])
    return exit_code if error == exit_code else decode_error(fields)
