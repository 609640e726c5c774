"""The ways in. Each prepares what it needs, like a schedule or a failed run, and returns its last step."""

import json
from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import Any

from common.domain.result import success
from common.domain.task import Submission
from common.features.schedules.timing import format_time
from common.text.timestamps import to_seconds
from dts_client.status import Submitted
from stage5_ops.automation.jobs.flows.resolver import StepResolver
from stage5_ops.automation.jobs.flows.services import create_kinds
from stage5_ops.automation.jobs.flows.store import StepStore
from stage5_ops.automation.open_work.keys import work_key
from stage5_ops.automation.open_work.rules.pieces import scheduled_piece
from stage5_ops.automation.open_work.updates import Updates
from stage5_ops.automation.repairs.services import Repairer
from stage5_ops.system.submissions.operations import Sender
from tests.stage5.access.trust.ways_site import ADMIN, STRANGER, Refused, Site
from tests.stage5.automation.jobs.random_runs.clock import DAY
from tests.stage5.automation.webhooks.conftest import SECRET, github

Enter = Callable[[str], object]
"""Lets somebody start the work. Raises Refused."""


@dataclass
class Work:
    """One task, alone or in a job. `name` is the id of its job, schedule or workflow."""

    site: Site
    name: str
    task: dict[str, Any]
    author: str
    in_job: bool
    job: dict[str, Any] | None = None
    outer: dict[str, Any] | None = None
    """The job whose run causes this work, as a child run or as a follower."""

    def store_outer(self, **fields: Any) -> str:
        self.outer = fields
        self.site.do(ADMIN, "PUT", f"jobs/outer-{self.name}", **fields)
        return f"outer-{self.name}"

    def store_job(self, **fields: Any) -> None:
        self.job = fields
        self.site.do(self.author, "PUT", f"jobs/{self.name}", **fields)

    def post(self, path: str, **body: Any) -> Enter:
        return lambda who: self.site.do(who, "POST", path, **body)


def submit(work: Work) -> Enter:
    return work.post("tasks", **work.task)


def group(work: Work) -> Enter:
    service = work.site.api.app.context.service

    def as_group(tasks: list[Submission], by: str) -> list[Submitted]:
        senders = [Sender.current(wants_document=False)] * len(tasks)
        return [outcome.submitted for outcome in service.submit_group(tasks, senders, by)]

    service.submit_all = as_group
    return submit(work)


def batch(work: Work) -> Enter:
    return work.post("tasks:batch", tasks=[work.task])


def workflow(work: Work) -> Enter:
    if work.in_job:
        work.store_job(task=work.task)
    return work.post("workflows", tasks={"step": {"job": work.name} if work.in_job else work.task})


def run(work: Work) -> Enter:
    work.store_job(task=work.task)
    return work.post(f"jobs/{work.name}/runs", params={})


def run_steps(work: Work) -> Enter:
    work.store_job(workflow={"tasks": {"step": work.task}})
    return work.post(f"jobs/{work.name}/runs", params={})


def hook(work: Work) -> Enter:
    work.site.do(ADMIN, "PUT", "secrets/hook", value=SECRET, jobs=[work.name])
    work.store_job(task=work.task, hook={"secret": "hook"})

    def deliver(who: str) -> None:
        headers = github(b"{}", secret="guessed" if who == STRANGER else SECRET)
        answer = work.site.api.app.test_client().post(f"/api/v1/hooks/{work.name}", data=b"{}", headers=headers)
        if answer.status_code >= 400:
            raise Refused(f"{answer.status_code} {answer.text}")

    return deliver


def after(work: Work) -> Enter:
    """The first run has gone to the archive before a task-manager sees its end."""
    site, first = work.site, work.store_outer(task={"content": "./first", "returns": "json"})
    work.store_job(task=work.task, params={"tag": {}}, after={"job": first, "params": {"tag": {"task": first}}})
    task_id = site.do(work.author, "POST", f"jobs/{first}/runs", params={})["taskId"]
    site.backend.ends(site.backend.run(task_id), replace(success(), returned_json='"v1"'))
    site.mover.settle()
    assert not site.redis.hexists(site.keys.task(task_id), "returned")
    return lambda _who: site.lead()


def child(work: Work) -> Enter:
    work.store_job(workflow={"tasks": {"step": work.task}})
    work.post("workflows", workflowId=work.name, tasks={"outer": {"job": work.name}})(work.author)
    return lambda _who: _open_steps(work)


def grandchild(work: Work) -> Enter:
    work.store_job(workflow={"tasks": {"step": work.task}})
    work.site.do(ADMIN, "PUT", f"jobs/middle-{work.name}", workflow={"tasks": {"outer": {"job": work.name}}})
    return _start_outer(work, job=f"middle-{work.name}")


def item_child(work: Work) -> Enter:
    work.store_job(workflow={"tasks": {"step": work.task}}, params={"item": {}})
    return _start_outer(work, job=work.name, forEach=["only"])


def after_child(work: Work) -> Enter:
    """The child run of a follower."""
    site, first = work.site, f"before-{work.name}"
    site.do(ADMIN, "PUT", f"jobs/{first}", task={"content": "./first"})
    work.store_job(workflow={"tasks": {"step": work.task}})
    work.store_outer(workflow={"tasks": {"outer": {"job": work.name}}}, after={"job": first})
    assert site.run(site.do(work.author, "POST", f"jobs/{first}/runs", params={})["taskId"])
    site.lead()
    return lambda _who: _open_steps(work)


def _start_outer(work: Work, **step: Any) -> Enter:
    work.post(f"jobs/{work.store_outer(workflow={'tasks': {'outer': step}})}/runs", params={})(work.author)
    return lambda _who: _open_steps(work)


def _open_steps(work: Work) -> None:
    """Raises Refused if a step fails now, at any depth."""
    site, since = work.site, work.site.store.now()
    site.lead()
    failed = site.do(ADMIN, "GET", "tasks?status=FAILED")["tasks"]
    if errors := [task["error"] for task in failed if to_seconds(task["finishedAt"]) > since]:
        raise Refused("; ".join(errors))


def retry_in_child(work: Work) -> Enter:
    """Another task of the child run still runs."""
    work.store_job(workflow={"tasks": {"step": work.task, "other": {"content": "./other"}}})
    _start_outer(work, job=work.name)(work.author)
    other, task_id = sorted(work.site.pending())
    work.site.backend.run(other)
    assert work.site.run(task_id, fails=True)
    return work.post(f"tasks/{task_id}/retry")


def retry_follower(work: Work) -> Enter:
    return work.post(f"tasks/{_failed(work, after)}/retry")


def item(work: Work) -> Enter:
    """The step is open, and its task-manager has died before it created the item."""
    site, tasks = work.site, {"step": {**work.task, "forEach": ["only"]}}
    if work.in_job:
        work.store_job(workflow={"tasks": tasks})
    (work.post(f"jobs/{work.name}/runs", params={}) if work.in_job else work.post("workflows", tasks=tasks))(
        work.author
    )
    StepResolver(site.store, "m1", create_kinds(site.store, "m1")).resolve_due()
    assert StepStore(site.store).take(10)[0]
    return lambda _who: site.lead()


def retry_item(work: Work) -> Enter:
    """The run is in the archive."""
    run_id = _failed(work, item)
    work.site.notify()
    work.site.mover.settle()

    def retry_step(who: str) -> None:
        work.post(f"tasks/{run_id}.step/retry")(who)
        work.site.lead()

    return retry_step


def retry_nested(work: Work) -> Enter:
    return retry_child(work, grandchild)


def retry_child(work: Work, way: Callable[[Work], Enter] = child) -> Enter:
    """All runs are in the archive."""
    run_id, outer = _failed(work, way), work.name
    if work.outer:
        outer = work.site.do(ADMIN, "GET", f"jobs/outer-{work.name}/runs")["runs"][0]["workflowId"]
    work.site.lead()
    work.site.notify()
    work.site.mover.settle()
    assert not work.site.redis.hexists(work.site.keys.task(f"{run_id}.step"), "content")

    def retry_outer(who: str) -> None:
        work.post(f"workflows/{outer}/retry")(who)
        _open_steps(work)

    return retry_outer


def _schedule(work: Work) -> int:
    """Store a daily schedule, and return its last time. The next one is hours away."""
    time = int(work.site.store.now()) // 60 * 60 - 60
    if work.in_job:
        work.store_job(task=work.task)
    runs = {"job": work.name} if work.in_job else {"task": work.task}
    cron = f"{time // 60 % 60} {time // 3600 % 24} * * *"
    work.site.do(work.author, "PUT", f"schedules/{work.name}", cron=cron, **runs)
    return time


def schedule_time(work: Work) -> Enter:
    site, time = work.site, _schedule(work)

    def make_due(_who: str) -> None:
        times = {"since": format_time(time - 1), "last": format_time(time - 1), "next": format_time(time)}
        site.redis.hset(site.keys.schedule(work.name), mapping=times)
        site.lead()

    return make_due


def schedule_run(work: Work) -> Enter:
    _schedule(work)
    return work.post(f"schedules/{work.name}/run")


def backfill(work: Work) -> Enter:
    time = _schedule(work)
    return work.post(f"schedules/{work.name}/backfill", **{"from": format_time(time - 1), "until": format_time(time)})


def _failed(work: Work, way: Callable[[Work], Enter] | None = None) -> str:
    """Return the id of a task or workflow that came in this way, and has failed."""
    (way or (run if work.in_job else submit))(work)(work.author)
    (task_id,) = work.site.pending()
    task = work.site.run(task_id, fails=True)
    assert task
    return task.workflow or task_id


def retry(work: Work) -> Enter:
    return work.post(f"tasks/{_failed(work)}/retry")


def retry_ids(work: Work) -> Enter:
    return work.post("tasks:retry", taskIds=[_failed(work), "another"])


def retry_filter(work: Work) -> Enter:
    work.task["tags"] = {"case": work.name}
    _failed(work)
    return work.post("tasks:retry", filter={"tags": work.task["tags"]})


def retry_archived(work: Work) -> Enter:
    task_id = _failed(work)
    work.site.notify()
    work.site.mover.settle()
    assert not work.site.redis.hexists(work.site.keys.task(task_id), "content")
    return work.post(f"tasks/{task_id}/retry")


def retry_workflow(work: Work) -> Enter:
    return work.post(f"workflows/{_failed(work, workflow)}/retry")


def retry_steps(work: Work) -> Enter:
    return work.post(f"workflows/{_failed(work, run_steps)}/retry")


def copy_workflow(work: Work) -> Enter:
    return work.post(f"workflows/{_failed(work, workflow)}/retry", all=True)


def copy_steps(work: Work) -> Enter:
    return work.post(f"workflows/{_failed(work, run_steps)}/retry", all=True)


def from_step(work: Work) -> Enter:
    run = _failed(work, run_steps)
    (stored,) = work.site.store.workflows([run])
    assert stored
    return work.post(f"workflows/{run}/reruns", steps=stored.names)


def repair(work: Work) -> Enter:
    _failed(work, backfill)
    return _repair(work)


def left_out_time(work: Work) -> Enter:
    site, make_due = work.site, schedule_time(work)

    def owe(who: str) -> None:
        make_due(who)
        # That has turned the schedule back by a day, so its records must follow.
        rule = Updates(site.store).rule(work.name)
        (schedule,) = rule.schedules
        piece = scheduled_piece(rule, schedule, schedule.timetable.timing.next(int(site.store.now())) - DAY)
        site.redis.hset(work_key(site.keys, work.name), "marks", json.dumps({piece.series: piece.document()}))
        Updates(site.store).update(work.name)

    return _left_out(work, owe)


def left_out_after(work: Work) -> Enter:
    return _left_out(work, after(work))


def _left_out(work: Work, make_due: Enter) -> Enter:
    job = work.job or {}
    params = job.get("params", {}) | {"day": {"type": "date", "default": "today"}}
    work.store_job(**job | {"params": params})
    work.post("pauses", jobs=[work.name], reason="upgrade")(ADMIN)
    make_due(ADMIN)
    work.post("pauses/resume", jobs=[work.name])(ADMIN)
    return _repair(work)


def _repair(work: Work) -> Enter:
    def start(who: str) -> None:
        plan = work.site.do(who, "POST", "repairs/plan", jobs=[work.name], choose=["missed"])
        if plan["leftOut"]:
            raise Refused(plan["leftOut"][0]["reason"]["text"])
        work.post("repairs", work=[planned["key"] for planned in plan["runs"]])(who)
        Repairer(work.site.store).step()

    return start


def push(work: Work) -> Enter:
    def send(_who: str) -> None:
        work.site.redis.lpush(work.site.keys.tasks_queue, json.dumps(work.task))
        work.site.lead()

    return send


def replay(work: Work) -> Enter:
    site = work.site
    site.redis.lpush(site.keys.tasks_queue, json.dumps(work.task))
    (message,) = site.pushed.take(1, 60)
    site.pushed.reject(message, "refused earlier")
    site.pushed.ack()

    def press(who: str) -> None:
        browser = site.api.browser()
        browser.log_in(site.secrets[who])
        answer = browser.post("/dead-letters/replay", all="1")
        if not answer.headers.get("Location", "").startswith("/dead-letters"):
            raise Refused(str(answer.status))
        site.lead()

    return press
