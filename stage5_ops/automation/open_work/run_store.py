"""Finds the piece of work of a stored run, also if its job has another rule by now, or the run is older than pieces."""

import json
from collections.abc import Callable, Mapping, Sequence
from functools import cache
from typing import NamedTuple

from common.domain.batches import batches
from common.features.basic_store import BasicStore
from common.features.schedules.runs import PendingRun
from common.features.stage5.teams.names import Names
from common.features.stage5.teams.stored_run import StoredRun
from common.features.workflows.store import StoredWorkflow
from common.store.scripts import Scripts
from common.store.tasks import TaskStore
from common.text.formatting import json_object
from common.text.timestamps import to_seconds
from stage5_ops.automation.open_work.keys import BATCH
from stage5_ops.automation.open_work.rules.pieces import Moment, Piece, make_piece, piece_of, under_rule
from stage5_ops.automation.open_work.rules.rule import Rule
from stage5_ops.automation.open_work.updates import Updates
from stage5_ops.base.runs import RunRef
from stage5_ops.base.scheduled_ids import SCHEDULED_ID
from stage5_ops.base.store.tasks import StoredTask
from stage5_ops.history.runs.reader import RunReader

_FIELDS = (
    *(StoredRun.piece_json, StoredRun.job_id, StoredRun.job_params_json, StoredRun.job_started_by),
    *(StoredRun.planned_at, StoredRun.first_created_at, StoredRun.machine, StoredWorkflow.parent),
    *(StoredTask.workflow_id, StoredTask.group, StoredTask.item_of),
)


class RunWork(NamedTuple):
    """A whole run with its work."""

    run: RunRef
    piece: Piece
    created_at: str


def pieces_of_runs(
    store: TaskStore, refs: Sequence[RunRef], names: Names, rules_of: Callable[[Sequence[str]], Mapping[str, Rule]]
) -> dict[RunRef, RunWork]:
    """Return the whole run and its work for each of these that the caller may see. A step stands for its workflow.

    `rules_of` returns the present rules of some jobs. Raises Unavailable.
    """
    runs = _with_workflows(store, refs)
    seen = []
    for ref in refs:
        whole = _workflow_of(ref, runs[ref]) or ref
        run = runs[whole]
        owner = _owner_of(whole, run)
        if owner and names.among([owner]) and names.saw(owner, run.created_at):
            seen.append((ref, whole, owner))
    rules = rules_of([owner for _, _, owner in seen])
    found = {}
    for ref, whole, owner in seen:
        if piece := piece_of_run(rules[owner], whole, runs[whole]):
            found[ref] = RunWork(whole, piece, runs[whole].created_at)
    return found


def renew_for_retry(base_store: BasicStore, task_ids: Sequence[str]) -> None:
    """Give the runs of these tasks and their steps the pieces with which they meet the gate. Raises Unavailable."""
    store = base_store.extended(TaskStore)
    rule_of = cache(Updates(store).rule)
    runs = _with_workflows(store, [RunRef("task", task_id) for task_id in task_ids])
    workflows = filter(None, store.workflows([ref.id for ref in runs if ref.kind == "workflow"]))
    runs |= _with_workflows(store, [RunRef("task", task_id) for each in workflows for task_id in each.task_ids])
    renewed = []
    for ref, run in runs.items():
        outer = _workflow_of(ref, run)
        is_own_step = outer and run.job_id in ("", runs[outer].job_id)
        if not is_own_step and (owner := run.job_id or _owner_of(ref, run)):
            rule = rule_of(owner)
            renewed.append([ref.member, renewed_piece_field(rule, ref, run), rule.keying])
    scripts = Scripts(store.redis, store.keys, f"{__package__}.scripts")
    for batch in batches(renewed, BATCH):
        scripts.call("renew_pieces", "", [], [part for parts in batch for part in parts])


def piece_of_run(rule: Rule, ref: RunRef, run: StoredRun) -> Piece | None:
    """Return the work of a run under the present rule of its job; None if it does none."""
    if run.piece_json:
        return under_rule(rule, Piece.parse(json.loads(run.piece_json)))
    task = StoredTask(run.fields)
    # The machines of a rollout, and the shards of a step, share the work of the run around them.
    if run.machine or (task.group and not task.item_of):
        return None
    piece = piece_of(rule, json_object(run.job_params_json), _moment_of(rule, ref, run))
    if not (piece and piece.schedule_id):
        return piece
    # Nobody has chosen the values of a scheduled run. They were the defaults of its time.
    chosen = [name for name in piece.chosen if name in rule.days]
    return make_piece(rule, piece.params, piece.period, chosen, piece.planned_at, piece.schedule_id)


def renewed_piece_field(rule: Rule, ref: RunRef, run: StoredRun) -> str:
    """Return the field `piece` that a run needs under this rule, or '' if it does no work of its job."""
    stored = json_object(run.piece_json)
    if stored and (stored["job"], stored.get("keying", "")) == (rule.job_id, rule.keying):
        return run.piece_json
    piece = piece_of_run(rule, ref, run)
    is_scheduled = run.job_started_by.startswith("schedule:") or not run.job_id
    is_inner = StoredTask(run.fields).workflow_id or run.fields.get(StoredWorkflow.parent.name)
    is_owed = stored.get("isOwed") if stored else is_scheduled and not is_inner
    if not piece:
        return ""
    flags = {"isOwed": True} if is_owed else {}
    return json.dumps(piece.document() | flags)


def _with_workflows(store: TaskStore, refs: Sequence[RunRef]) -> dict[RunRef, StoredRun]:
    """Return these runs, and the workflows of those that are steps."""
    reader = RunReader(store)
    runs = dict(zip(refs, reader.fields(refs, *_FIELDS), strict=True))
    outer = list({workflow for ref, run in runs.items() if (workflow := _workflow_of(ref, run))} - runs.keys())
    return runs | dict(zip(outer, reader.fields(outer, *_FIELDS), strict=True))


def _workflow_of(ref: RunRef, run: StoredRun) -> RunRef | None:
    workflow_id = StoredTask(run.fields).workflow_id if ref.kind == "task" else ""
    return RunRef("workflow", workflow_id) if workflow_id else None


def _owner_of(ref: RunRef, run: StoredRun) -> str:
    """Return the job of a run, or else its schedule. Returns '' for other runs."""
    scheduled = SCHEDULED_ID.fullmatch(ref.id)
    if not run.created_at:
        return ""
    return run.job_id or (scheduled["schedule"] if scheduled else "")


def _moment_of(rule: Rule, ref: RunRef, run: StoredRun) -> Moment:
    scheduled = SCHEDULED_ID.fullmatch(ref.id)
    if scheduled and not scheduled["step"]:
        schedule = rule.schedule(scheduled["schedule"])
        time: float = PendingRun.parse(scheduled["time"]).time
        return Moment(time, schedule.timetable.timezone if schedule else "", time, scheduled["schedule"])
    starter, _, name = run.job_started_by.partition(":")
    planned = to_seconds(run.planned_at) if run.planned_at else 0
    zone = rule.zone_for(json_object(run.job_params_json))
    time = to_seconds(run.first_created_at or run.created_at)
    return Moment(time, zone, planned, name if starter == "schedule" else "")
