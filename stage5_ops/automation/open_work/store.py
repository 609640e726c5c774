"""Reads and closes open work.

The scripts that end runs write the records (scripts/open_work.lua). A script that must know
whether work is still owed calls `OpenWork.state(job, work_id)`, and checks `.open` and `.running`.
"""

import json
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from common.domain.status import Answer
from common.domain.task import Task
from common.features.stage5.teams.names import Names
from common.features.workflows.store import StoredWorkflow
from common.store.reasons import decode_refusal
from common.store.scripts import Scripts
from common.store.tasks import TaskStore
from common.text.name_patterns import matches
from common.text.timestamps import from_seconds
from common.transports.redis.client import redis_errors
from stage5_ops.automation.open_work.keys import SCHEDULES
from stage5_ops.automation.open_work.model import (
    MOST_OPEN,
    Closing,
    JobWork,
    OpenWork,
    OwnerKind,
    Reason,
    RepairRule,
    WorkCause,
    WorkRun,
    WorkState,
    dates_in,
    may_be_done,
    reason_of,
)
from stage5_ops.base.job_keys import JobKeys
from stage5_ops.base.runs import RunRef
from stage5_ops.base.scheduled_ids import SCHEDULED_ID
from stage5_ops.base.store.tasks import StoredTask

BATCH = 200
"""About how many records one script reads."""
AGAIN_WITHIN = 300
"""For how many seconds a person may use the permission to repeat work."""

_Json = dict[str, Any]


class PlannedRun(NamedTuple):
    """What identifies the work of a run that need not exist."""

    params: Mapping[str, object]
    """All its values, with defaults and real dates."""
    time: float = 0
    """Its scheduled time, in seconds since 1970."""
    day: str = ""
    """The day that its steps work on (jobs/step_days.py)."""


class OpenWorkStore:
    """Use it for one call. Its methods raise Unavailable."""

    def __init__(self, store: TaskStore, projects: frozenset[str] | None = None) -> None:
        self._store = store
        self._names = Names(store, projects)
        self._reads = Scripts(store.redis, store.keys, f"{__package__}.scripts", only_read=True)
        self._writes = Scripts(store.redis, store.keys, f"{__package__}.scripts")
        self._open_key = f"{store.keys.namespace}works:open"
        self._undone_key = f"{store.keys.namespace}works:undone"

    def rules(self, job_ids: Sequence[str]) -> list[RepairRule]:
        """Return the kind of each job, or schedule without a job. It does not check who may see them."""
        found = []
        for first in range(0, len(job_ids), BATCH):
            found += json.loads(self._reads.call("repair_rules", "", [], job_ids[first : first + BATCH]))
        return [
            RepairRule(
                repair=rule.get("repair", "last"), because=rule.get("because", "no-date"), days=sorted(rule["days"])
            )
            for rule in found
        ]

    def rule_of_draft(self, job_id: str, definition: Mapping[str, object]) -> RepairRule:
        """Return the kind that a job would have if this valid definition were saved."""
        rule = json.loads(self._reads.call("draft_rules", "", [], [job_id, json.dumps(definition)]))
        return RepairRule(repair=rule["repair"], because=rule["because"], days=sorted(rule["days"]))

    def job_ids(self, *, all_reasons: bool = False) -> list[str]:
        """Return the jobs that have open work, first the one that has had it longest."""
        keys = [self._open_key, self._undone_key] if all_reasons else [self._open_key]
        with redis_errors():
            listed = [str(job_id) for key in keys for job_id in self._store.redis.zrange(key, 0, -1)]
        return self._names.among(dict.fromkeys(listed))

    def jobs_matching(self, patterns: Sequence[str], names: Sequence[str]) -> list[str]:
        """Return those names that a runner with these patterns may see. That excludes schedules without a job."""
        names = [name for name in names if matches(patterns, name)]
        with redis_errors():
            are_jobs = self._store.redis.smismember(JobKeys(self._store.keys).all, names) if names else []
        return [name for name, is_job in zip(names, are_jobs, strict=True) if is_job]

    def followers(self, job_id: str) -> list[str]:
        """Return the jobs that name this one in `after`."""
        with redis_errors():
            return sorted(map(str, self._store.redis.smembers(JobKeys(self._store.keys).followers(job_id))))

    def of_jobs(self, job_ids: Sequence[str], per_job: int = MOST_OPEN, *, all_reasons: bool = False) -> list[JobWork]:
        """Return a row for each of these jobs that has open work."""
        rows: list[JobWork] = []
        job_ids = self._names.among(job_ids)
        size = max(1, BATCH // max(per_job, 10))
        for first in range(0, len(job_ids), size):
            batch = job_ids[first : first + size]
            found = json.loads(self._reads.call("list_work", "", [], [per_job, int(all_reasons), *batch]))
            for job_id, row in zip(batch, found, strict=True):
                states = _oldest(row["work"], per_job)
                if work := [self._decode_work(job_id, state | row) for state in states]:
                    count = int(row["count"])
                    dropped = int(row["dropped"])
                    rows.append(JobWork(jobId=job_id, kind=work[0]["kind"], count=count, dropped=dropped, work=work))
        return rows

    def schedule_ids(self, job_id: str) -> list[str]:
        """Return the separate schedules of a job, and its own if its days count."""
        with redis_errors():
            jobs = self._store.redis.hgetall(self._store.keys.namespace + SCHEDULES)
        return sorted(str(schedule_id) for schedule_id, job in jobs.items() if job == job_id)

    def done_params(self, job_id: str) -> list[_Json]:
        """Return the parameters of the newest work that a job has done."""
        key = f"{self._store.keys.namespace}work:{job_id}"
        with redis_errors():
            settled = map(str, self._store.redis.zrange(f"{key}:settled", -MOST_OPEN, -1))
            fields = [field for field in settled if field.startswith("done:")]
            records = [json.loads(text) for text in (self._store.redis.hmget(key, fields) if fields else ()) if text]
        return [json.loads(record["params"]) for record in records if record.get("params")]

    def open_counts(self, job_ids: Sequence[str]) -> list[int]:
        """Return for each job how much of its work has failed, or was left out by a pause."""
        with redis_errors(), self._store.redis.pipeline(transaction=False) as pipe:
            for job_id in job_ids:
                pipe.zcard(f"{self._store.keys.namespace}work:{job_id}:open")
            return list(map(int, pipe.execute()))

    def of_runs(self, refs: Sequence[RunRef]) -> dict[RunRef, WorkState]:
        """Return the state of the work of these runs, also of archived ones. A step stands for its workflow.

        Runs outside of jobs and schedules are left out. `doneBy` and `running` can be the run itself.
        """
        questions = self._questions(refs)
        return dict(zip(questions, self._states(list(questions.values())), strict=True))

    def left_by_cancel(self, refs: Sequence[RunRef]) -> list[OpenWork]:
        """Return the work that stays undone if these runs are cancelled, or has since they were."""
        asked = {question["run"]: question | {"ifCancelled": True} for question in self._questions(refs).values()}
        found = zip(asked.values(), self._ask(list(asked.values())), strict=True)
        return [self._decode_work(question["owner"]["id"], state) for question, state in found if "open" in state]

    def _questions(self, refs: Sequence[RunRef]) -> dict[RunRef, _Json]:
        task_refs = [ref for ref in refs if ref.kind == "task"]
        found = zip(task_refs, self._store.get_many_or_errors([ref.id for ref in task_refs]), strict=True)
        tasks = {ref: task for ref, task in found if isinstance(task, Task)}
        outer = {ref: ref.id for ref in refs if ref.kind == "workflow"}
        outer |= {ref: task.workflow for ref, task in tasks.items() if task.workflow}
        workflows = {run.workflow_id: run for run in self._store.workflows(list(set(outer.values()))) if run}
        questions = {}
        for ref in refs:
            run = workflows.get(outer[ref]) if ref in outer else tasks.get(ref)
            if run and (question := self._question_about(run)):
                questions[ref] = question
        return questions

    def of_planned(self, job_id: str, runs: Sequence[PlannedRun], kind: OwnerKind = "job") -> list[WorkState]:
        """Return the state of the work that these runs would do. Without a date, `doneBy` is just the last success."""
        owner = {"id": job_id, "kind": kind}
        return self._states(
            [
                {
                    "owner": owner,
                    "params": json.dumps(run.params),
                    "scheduledAt": from_seconds(run.time),
                    "day": run.day,
                }
                for run in runs
            ]
        )

    def without_step_day(self, job_id: str) -> list[OpenWork]:
        """Return the open work of a job whose record does not say which day its steps work on."""
        (row,) = json.loads(self._reads.call("list_work", "", [], [MOST_OPEN, 1, job_id]))
        return [self._decode_work(job_id, state | row) for state in row["work"] if "day" not in state["open"]]

    def close(self, job_id: str, work_ids: Sequence[str] | None, note: str, by: str) -> list[str]:
        """Close this work, or with None all of the job. Returns the ids that were open."""
        chosen = "" if work_ids is None else json.dumps(list(work_ids))
        return list(self._writes.call("close_work", by, [], [job_id, note, chosen]))

    def allow_again(self, job_id: str, work_id: str, by: str) -> Answer:
        """Let this caller start the work once more. Returns OK, or NOT_FOUND unless the job has `once`."""
        return Answer(self._writes.call("allow_again", by, [], [job_id, work_id, AGAIN_WITHIN]))

    def check_once(self, job_id: str, params: Mapping[str, object]) -> None:
        """Raise AlreadyDone if the job's `once` would refuse a run with these values."""
        decode_refusal(Answer.CONFLICT, self._reads.call("once_refusal", "", [], [job_id, json.dumps(params)]))

    def checks_once_at_start(self, step_id: str) -> bool:
        """Return whether a task-manager resolves this step, and so can skip it."""
        with redis_errors():
            return bool(self._store.redis.hexists(self._store.keys.task(step_id), StoredTask.plan_json.name))

    def clean_up(self, round_number: int) -> None:
        """Remove one batch of the records that are no longer needed (clean_up.lua)."""
        with redis_errors():
            has_any = self._store.redis.exists(
                self._open_key, self._undone_key, f"{self._store.keys.namespace}works:unfinished"
            )
        if has_any:
            self._writes.call("clean_up", "", [], [round_number])

    def _question_about(self, run: Task | StoredWorkflow) -> _Json | None:
        ref = RunRef("task", run.task_id) if isinstance(run, Task) else RunRef("workflow", run.workflow_id)
        if run.job:
            owner = {"id": run.job.job_id, "kind": "job"}
        elif scheduled := SCHEDULED_ID.fullmatch(ref.id):
            owner = {"id": scheduled["schedule"], "kind": "schedule"}
        else:
            return None
        if not (self._names.among([owner["id"]]) and self._names.saw(owner["id"], run.created_at)):
            return None
        return {
            "owner": owner,
            "params": json.dumps(run.job.params if run.job else {}),
            "run": ref.member,
            "createdAt": run.created_at,
            "number": run.job.number if run.job else 0,
            "day": "" if isinstance(run, Task) else run.step_day,
        }

    def _ask(self, questions: Sequence[_Json]) -> list[_Json]:
        found = []
        for first in range(0, len(questions), BATCH):
            found += json.loads(self._reads.call("work_states", "", [], [json.dumps(questions[first : first + BATCH])]))
        return found

    def _states(self, questions: Sequence[_Json]) -> list[WorkState]:
        return list(map(_decode_state, questions, self._ask(questions)))

    def _decode_work(self, job_id: str, state: _Json) -> OpenWork:
        record = state["open"]
        # A run from before the job's adoption belongs to the project `default`.
        details = record if self._names.saw(job_id, record["createdAt"]) else {}
        params = json.loads(details.get("params") or "{}")
        days = dates_in({name: value for name, value in params.items() if name in state["days"]})
        is_time_its_day = state["counts"] and state["id"].startswith("d") and not days
        newer = decode_run(job_id, state.get("superseded", {}))
        work = OpenWork(
            jobId=job_id,
            kind=record["kind"],
            workId=state["id"],
            project=self._names.project(job_id),
            params=params,
            dated=state["counts"],
            days=[record["plannedAt"]] if is_time_its_day else days,
            followers=list(state["followers"]),
            plannedAt=record["plannedAt"],
            schedule=record["schedule"],
            run=decode_run(job_id, details),
            reason=_reason(state),
            supersededBy=newer["name"] if newer else None,
            hasRun="run" in record,
            leftOutByPause=_reason(state) == "paused",
            pausedBy=details.get("pause", {}).get("by"),
            pauseReason=details.get("pause", {}).get("reason"),
            failures=int(record["failures"]),
            since=record["since"],
            failedAt=record["failedAt"],
            partlyDoneBy=details.get("partlyDoneBy"),
            cause=_decode_cause(details["cause"]) if "cause" in details else None,
            running=decode_run(job_id, state.get("running", {})),
        )
        if may_be_done(record):
            work["maybeDone"] = True
        return work


def _oldest(states: Sequence[_Json], count: int) -> list[_Json]:
    """Return so many in the order of their times. The days of a paused schedule must not hide a failure."""
    in_order = sorted(states, key=lambda state: state["open"]["plannedAt"])
    chosen = sorted(in_order, key=lambda state: _reason(state) == "schedule-paused")[:count]
    return sorted(chosen, key=lambda state: state["open"]["plannedAt"])


def _reason(state: _Json) -> Reason:
    return "superseded" if "superseded" in state else reason_of(state["open"])


def _decode_state(asked: _Json, state: _Json) -> WorkState:
    job_id = asked["owner"]["id"]
    record = state.get("open", {})
    return WorkState(
        jobId=job_id,
        workId=state["id"],
        dated=state["counts"],
        once=state["once"],
        open="open" in state and "done" not in state and "closed" not in state,
        doneBy=decode_run(job_id, state.get("done", {})),
        running=decode_run(job_id, state.get("running", {})),
        closed=decode_closing(state["closed"]) if "closed" in state else None,
        partlyDoneBy=record.get("partlyDoneBy", "") if record.get("run") == asked.get("run") else "",
        reason=_reason(state) if record else None,
        timesDone=state["done"].get("times", 1) if "done" in state else 0,
        leftOutByPause=bool(record) and _reason(state) == "paused",
        run=asked.get("run", ""),
        timesOfDay=state.get("done", {}).get("timesOfDay", ""),
    )


def decode_closing(record: Mapping[str, Any]) -> Closing:
    """Return who has closed work, given its record."""
    return Closing(by=record["by"], at=record["at"], note=record["note"])


def _decode_cause(cause: _Json) -> WorkCause:
    return WorkCause(taskId=cause["taskId"], reason=cause.get("reason"), exitCode=cause.get("exitCode"))


def decode_run(job_id: str, record: Mapping[str, Any]) -> WorkRun | None:
    """Return the run that a record names, if any."""
    if "run" not in record:
        return None
    ref = RunRef.parse(record["run"])
    number = int(record["number"])
    return {**ref.document(), "number": number or None, "name": f"{job_id}#{number}" if number else ref.id}
