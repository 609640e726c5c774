"""Reads how all runs have ended, and which times of schedules were missed.

It leaves out what people asked for: cancelled runs, skipped times, and work whose `notify` replaces DTS_NOTIFY_URL.
"""

import json
from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Any

from common.domain.result import CHARGED, Reason
from common.domain.status import Status
from common.domain.task import Task
from common.features.schedules.runs import TAG
from common.features.stage5.run_warnings import GUEST, SUBTASK_FAILED
from common.store.tasks import TaskStore
from common.text.timestamps import to_seconds_or_zero
from dts_tools.doctor.history.schedule_times import read_schedules
from tests.chaos.messages.rule import CLEAN, FAILED, MISSED, WARNING, Outcome
from tests.support.journal import Journal

AS_ASKED = (Reason.CANCELLED, Reason.SKIPPED)


def read_outcomes(store: TaskStore, journal: Journal) -> Iterator[Outcome]:
    """`store` also reads the archive."""
    repeated = set()
    for task_id, lines in journal.by_task().items():
        started = {line.attempt for line in lines if line.what == "start"}
        if len(started) > 1 and was_repeated(started, store.history(task_id)):
            repeated.add(task_id)
    for run_id, tasks in _runs(store).items():
        if event := _event(tasks, repeated):
            first = tasks[0]
            job = f"job {first.job.job_id}" if first.job and not first.workflow and event != FAILED else ""
            outer = _outer_run(store, first) if event == FAILED else ""
            line = first.result.output.strip().rpartition("\n")[2] if outer and first.result else ""
            series = first.spec.tags.get(TAG, job)
            ends = [stored_end(store, task) if series else to_seconds_or_zero(task.finished_at) for task in tasks]
            created = to_seconds_or_zero(first.created_at)
            yield Outcome(event, run_id, max(ends), series, min(ends), outer, line, created)
    for plan in read_schedules(store.redis, store.keys):
        for entry in plan.history if not plan.kept.schedule.notify else ():
            if entry.get("outcome") == MISSED:
                yield Outcome(MISSED, plan.kept.fields["scheduleId"], to_seconds_or_zero(entry["at"]))


def stored_end(store: TaskStore, task: Task) -> float:
    """Return when the store learned of the end. After a late report, `finishedAt` is earlier than that."""
    times = [entry["at"] for entry in store.history(task.task_id) if entry.get("finishedAt") == task.finished_at]
    return to_seconds_or_zero(max(times, default=task.finished_at))


def was_repeated(started: Collection[int], history: Sequence[Mapping[str, Any]]) -> bool:
    """Return whether a command started again without a retry. `started` has the attempts in the task's own journal."""
    by_hand = max((entry["attempt"] for entry in history if entry["verb"] == "retry"), default=0)
    failed = {entry["attempt"] for entry in history if entry.get("reason") in CHARGED}
    return any(by_hand < attempt < max(started) and attempt not in failed for attempt in started)


def _event(tasks: Sequence[Task], repeated: Collection[str]) -> str:
    if others := [task for task in tasks if task.status is not Status.SUCCESS]:
        return "" if all(task.result and task.result.reason in AS_ASKED for task in others) else FAILED
    # A project has accepted its loans, and a failed subtask needs its own message.
    kinds = {warning.kind for task in tasks for warning in task.warnings} - {GUEST, SUBTASK_FAILED}
    return WARNING if kinds or any(task.task_id in repeated for task in tasks) else CLEAN


def _runs(store: TaskStore) -> dict[str, list[Task]]:
    runs, cursor = defaultdict(list), ""
    while True:
        page = store.page(limit=200, cursor=cursor)
        for task in filter(None, store.get_many([listed.task_id for listed in page.tasks])):
            runs[task.workflow or task.task_id].append(task)
        if not (cursor := page.next_cursor):
            return {run_id: tasks for run_id, tasks in runs.items() if not _has_receivers(store, tasks[0])}


def _outer_run(store: TaskStore, task: Task) -> str:
    workflow = store.workflows([task.workflow])[0] if task.workflow else None
    step = store.get(workflow.parent) if workflow and workflow.parent else None
    return (_outer_run(store, step) or step.workflow) if step else ""


def _has_receivers(store: TaskStore, task: Task) -> bool:
    workflow = store.workflows([task.workflow])[0] if task.workflow else None
    return bool(json.loads(workflow.fields["spec"]).get("notify") if workflow else task.spec.notify)
