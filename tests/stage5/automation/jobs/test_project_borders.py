"""Work gets its project at the admission, and neither its ids nor its references cross the project's border."""

import json
import uuid
from typing import Any

import pytest
from redis import Redis

from common.clock import SystemClock
from common.domain.errors import (
    InvalidJob,
    InvalidSchedule,
    InvalidTask,
    InvalidWorkflow,
    NeedsAdmin,
    NeedsProject,
    Rejected,
)
from common.domain.ids import IdGenerator
from common.domain.status import Answer
from common.domain.task import Submission
from common.features.basic_store import BasicStore
from common.features.schedules.schedule import Schedule
from common.features.workflows.workflow import Workflow
from common.queues.redis.list import RedisListQueue
from common.store.tasks import TaskStore
from common.text.timestamps import from_seconds
from dts_client.status import Submitted
from stage1_mvp.agent.intake import Intake, decode, encode
from stage5_ops.automation.jobs.flows.followers import Followers
from stage5_ops.automation.jobs.flows.operations import LeftOutMachines
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.jobs.references.checks import problems_after
from stage5_ops.automation.jobs.references.listing import references_of
from tests.stage5.automation.jobs.flows.stepped import ANN, Flows, workflow
from tests.stage5.console.conftest import BOOT
from tests.stage5.projects import add_projects, member

TASK: dict[str, Any] = {"task": {"content": "true"}}
FLOW: dict[str, Any] = {"workflow": workflow({"a": {}})}
YEARLY = {"cron": "0 0 1 1 *"}
KINDS = pytest.mark.parametrize("kind", [TASK, FLOW], ids=["task", "workflow"])


class Teams(Flows):
    """The projects billing and shop. The agent belongs to billing."""

    def __init__(self, redis: Redis) -> None:
        super().__init__(redis)
        add_projects(self.store, "billing", "shop")
        redis.hset(self.keys.agent_projects, "agent-1", '{"owner": "billing"}')
        redis.hset(self.keys.agent("agent-1"), "joined", "1")
        self.billing, self.shop = self.admin_of("billing"), self.admin_of("shop")

    def admin_of(self, project: str) -> Any:
        return member(self.service, **{project: "admin"})

    def all_ids(self) -> list[str]:
        return [str(task_id) for task_id in self.redis.zrange(self.keys.all_tasks, 0, -1)]

    def projects(self) -> set[str]:
        """Return the projects of all tasks and workflows."""
        workflows = filter(None, self.store.workflows(self.store.workflow_ids(100)))
        return {self.task(task_id).project for task_id in self.all_ids()} | {run.project for run in workflows}

    def add_again(self, project: str) -> None:
        add_projects(self.store, project, since=from_seconds(self.store.now() + 0.001))


@pytest.fixture
def teams(redis: Redis) -> Teams:
    return Teams(redis)


def submit(service: Any, **fields: Any) -> Submitted:
    return list[Submitted](service.submit_all([Submission.of(content="true", **fields)], ANN))[0]


def submit_flow(service: Any, workflow_id: str, step: Any = None, **fields: Any) -> Answer:
    written = Workflow.of(workflow({"a": step or {}}) | fields)
    return Answer(service.submit_workflow(workflow_id, written, ANN).answer)


def test_a_task_gets_the_project_that_it_names_or_that_of_its_caller(teams: Teams) -> None:
    made = [submit(teams.service), submit(teams.billing), submit(teams.service, project="shop")]
    assert [teams.task(task.task_id).project for task in made] == ["default", "billing", "shop"]
    assert submit(teams.service, task_id=made[0].task_id, project="default").answer is Answer.SAME
    with pytest.raises(InvalidTask, match="there is no project biling"):
        submit(teams.service, project="biling")
    with pytest.raises(NeedsProject, match="a batch belongs to one project"):
        teams.service.submit_all([Submission(content="a"), Submission(content="a", project="shop")], ANN)


def test_steps_items_child_runs_and_followers_stay_in_the_project(teams: Teams) -> None:
    teams.put_job({"jobId": "billing-task", **TASK})
    teams.put_job({"jobId": "billing-child", **FLOW})
    teams.put_flow(
        "billing-all", {"a": {"job": "billing-task"}, "b": {"job": "billing-child"}, "c": {"forEach": [1, 2]}}
    )
    teams.put_job({"jobId": "billing-next", "after": {"job": "billing-all"}, **TASK})
    run = teams.run("billing-all")
    teams.finish_all()
    Followers(teams.store, "manager-1").step()
    assert teams.count() == 7
    assert teams.billing.workflow(teams.billing.repeat_workflow(run, ANN))["project"] == "billing"
    assert teams.projects() == {"billing"}


@pytest.mark.parametrize("kind", [TASK, FLOW, {"job": "billing-job"}])
def test_the_runs_of_a_schedule_belong_to_the_project_of_its_name(teams: Teams, kind: Any) -> None:
    teams.put_job({"jobId": "billing-job", **FLOW})
    teams.service.put_schedule("billing-nightly", Schedule.of(YEARLY | kind), ANN)
    teams.service.run_schedule("billing-nightly", ANN)
    assert teams.projects() == {"billing"}


def test_a_workflow_of_an_admin_of_the_server_gets_the_project_of_its_jobs(teams: Teams) -> None:
    teams.put_job({"jobId": "billing-job", **TASK})
    answers = [submit_flow(teams.service, "billing-w", {"job": "billing-job"}) for _ in range(2)]
    assert (answers, teams.projects()) == ([Answer.OK, Answer.SAME], {"billing"})
    with pytest.raises(InvalidWorkflow, match="no job 'billing-job' in the project default"):
        submit_flow(teams.service, "w", {"job": "billing-job"}, project="default")


@pytest.mark.parametrize("store_class", [BasicStore, TaskStore])
def test_a_pushed_message_can_name_its_project(teams: Teams, store_class: type[BasicStore]) -> None:
    redis, keys, ids = teams.redis, teams.keys, IdGenerator(SystemClock())
    queue = RedisListQueue(redis, keys, keys.tasks_queue, "leader", ids=ids, encode=encode, decode=decode)
    for fields in ({"project": "nobody"}, {"taskId": "shop-x"}, {"project": "billing"}):
        redis.lpush(keys.tasks_queue, json.dumps({"content": "true", **fields}))
    Intake(queue, store_class(redis, keys), "s1", ids).step()
    assert teams.projects() == {"billing"}
    dead = str(redis.lrange(keys.dead_letters(keys.tasks_queue), 0, -1))
    assert "there is no project nobody" in dead
    assert "prefix of another project" in dead


def test_a_replayed_message_keeps_its_project(teams: Teams) -> None:
    redis, keys, ids = teams.redis, teams.keys, IdGenerator(SystemClock())
    queue = RedisListQueue(redis, keys, keys.tasks_queue, "leader", ids=ids, encode=encode, decode=decode)
    intake = Intake(queue, teams.store, "s1", ids)
    redis.lpush(keys.tasks_queue, json.dumps({"content": "true", "project": "ops"}))
    intake.step()
    add_projects(teams.store, "ops")
    with pytest.raises(NeedsAdmin, match="whole server"):
        teams.admin_of("ops").replay_letters(None, ANN)
    assert teams.service.replay_letters(None, ANN)["done"] == 1
    intake.step()
    assert teams.projects() == {"ops"}


@KINDS
def test_a_backfill_runs_in_the_project_of_its_schedule(teams: Teams, kind: Any) -> None:
    teams.billing.put_schedule("billing-close", Schedule.of(YEARLY | kind), ANN)
    request = ("billing-close", "2020-01-01T00:00:00Z", "2021-01-01T00:00:00Z", ANN)
    assert teams.shop.backfill_schedule(*request).answer is Answer.NOT_FOUND
    assert teams.service.backfill_schedule(*request).answer is Answer.OK
    assert teams.projects() == {"billing"}


def test_a_late_machine_must_serve_the_project_of_the_run(teams: Teams) -> None:
    teams.put_flow("billing-release", {"install": {"onEach": True}})
    for name in ("billing1", "shop1"):
        teams.backend.agent(name)
        teams.redis.hset(teams.keys.agent_projects, name, '{"owner": "billing"}')
        teams.redis.hset(teams.keys.agent(name), "joined", "1")
        teams.backend.leases.release(name, BOOT)
    run = teams.run("billing-release")
    teams.finish_all()
    for name in ("billing1", "shop1"):
        teams.backend.agent(name)
        teams.redis.hset(teams.keys.agent(name), "joined", "1")
    teams.redis.hset(teams.keys.agent_projects, "shop1", '{"owner": "shop"}')
    with pytest.raises(InvalidWorkflow, match="shop1"):
        LeftOutMachines.on(teams.service).retry_on_machine(run, "shop1", ANN)
    assert teams.shop.retry_on_machine(run, "shop1", ANN) is None
    teams.billing.retry_on_machine(run, "billing1", ANN)
    assert (teams.ready(), teams.projects()) == ([f"{run}.install.1"], {"billing"})


@pytest.mark.parametrize(("chosen", "advice"), [("default", "x"), ("shop", "shop-x")])
def test_a_name_outside_of_the_chosen_project_gets_advice_that_works(teams: Teams, chosen: str, advice: str) -> None:
    person: Any = member(teams.service, chosen, default="operator", billing="operator", shop="operator")
    with pytest.raises(NeedsProject, match=f"use '{advice}', or choose billing"):
        person.put_job("billing-x", Job.of(TASK), ANN)
    assert person.put_job(advice, Job.of(TASK), ANN).answer is Answer.OK


def test_request_ids_count_within_a_project(teams: Teams) -> None:
    first = [submit(caller, request_id="a=b") for caller in (teams.service, teams.billing, teams.shop)]
    assert [(task.answer, teams.task(task.task_id).request_id) for task in first] == [(Answer.OK, "a=b")] * 3
    assert submit(teams.billing, request_id="a=b") == Submitted(first[1].task_id, Answer.SAME)
    for stored in ("billing=a=b", "billing=tomorrow"):
        assert submit(teams.service, task_id="t", request_id=stored) == Submitted("t", Answer.CONFLICT)


def test_steps_items_and_scheduled_runs_share_the_rates_of_their_project(teams: Teams) -> None:
    task: dict[str, Any] = {"content": "true", "rates": {"bank": "1/h"}}
    teams.put_job({"jobId": "billing-pay", "task": task})
    teams.put_flow("billing-all", {"a": {"job": "billing-pay"}, "b": task | {"forEach": [1, 2]}})
    teams.service.put_schedule("billing-nightly", Schedule.of(YEARLY | {"task": task}), ANN)
    teams.service.run_schedule("billing-nightly", ANN)
    teams.run("billing-all")
    teams.settle()
    stored = [teams.redis.hget(teams.keys.task(task_id), "rates") for task_id in teams.all_ids()]
    assert stored == ['{"billing=bank":"1/h"}'] * 5


def test_limits_count_within_a_project(teams: Teams) -> None:
    teams.backend.agent("agent-2")
    ids = [submit(caller, limits={"db": 1}).task_id for caller in (teams.service, teams.billing, teams.billing)]
    teams.backend.run(ids[0], "agent-2")
    teams.backend.run(ids[1], "agent-1")
    teams.backend.run(ids[2], "agent-1")
    waiting = teams.task(ids[2])
    assert (waiting.spec.limits, waiting.waiting) == ({"db": 1}, "waits for the limit db")
    assert teams.billing.explain(ids[2])["heldBy"] == ids[1]


def test_the_same_request_in_another_project_is_a_conflict(teams: Teams) -> None:
    task_id, workflow_id = uuid.uuid4().hex, str(uuid.uuid4())
    assert submit(teams.billing, task_id=task_id).answer is submit_flow(teams.billing, workflow_id) is Answer.OK
    for caller in (teams.shop, teams.service):
        for taken in (task_id, workflow_id):
            assert submit(caller, task_id=taken).answer is submit_flow(caller, taken) is Answer.CONFLICT
    assert submit(teams.service, task_id=f"{workflow_id}.a.0").answer is Answer.CONFLICT
    assert submit_flow(teams.service, f"{workflow_id}.a") is Answer.CONFLICT


@pytest.mark.parametrize("chosen", ["nightly.20270101T000000Z", "shop-x", f"{'a' * 32}.step.0", "billing"])
def test_a_project_chooses_only_ids_with_its_prefix_or_random_ones(teams: Teams, chosen: str) -> None:
    with pytest.raises(InvalidTask, match=f"use 'billing-{chosen}'"):
        submit(teams.billing, task_id=chosen)
    with pytest.raises(InvalidWorkflow, match=f"use 'billing-{chosen}'"):
        submit_flow(teams.service, chosen, project="billing")
    assert submit(teams.billing, task_id=f"billing-{chosen}").answer is Answer.OK


def test_default_cannot_take_the_id_of_a_scheduled_run(teams: Teams) -> None:
    with pytest.raises(InvalidTask, match="prefix of another project"):
        submit(teams.service, task_id="billing-nightly.20270101T000000Z")
    with pytest.raises(InvalidWorkflow, match="prefix of another project"):
        submit_flow(teams.service, "billing-nightly.20270101T000000Z")
    assert submit(teams.service, task_id="billings-1").answer is Answer.OK


def test_new_ids_in_default_avoid_the_prefix_of_a_project(teams: Teams) -> None:
    teams.put_job({"jobId": "ops", **TASK})
    before = teams.jobs.run_job("ops", {}, ANN, "first")["taskId"]
    submit_flow(teams.service, "ops-w")
    add_projects(teams.store, "ops")
    assert teams.jobs.run_job("ops", {}, ANN, "first")["taskId"] == before
    assert teams.jobs.run_job("ops", {}, ANN, "second")["taskId"].startswith("ops_")
    assert teams.service.repeat_workflow("ops-w", ANN) == "copy_ops-w-2"
    assert teams.projects() == {"default"}


def test_a_foreign_need_is_missing(teams: Teams) -> None:
    need = submit(teams.billing).task_id
    for caller in (teams.shop, teams.service):
        assert submit(caller, needs=[need]) == Submitted(need, Answer.NOT_FOUND)
    assert submit(teams.billing, needs=[need]).answer is Answer.OK


@pytest.mark.parametrize("foreign", ["shop-export", "export"])
def test_no_refusal_shows_whether_a_foreign_job_exists(teams: Teams, foreign: str) -> None:
    step = {"job": foreign, "onEach": True}
    jobs = [Job.of({"workflow": workflow({"a": step})}), Job.of({"after": {"job": foreign}, **TASK})]
    calls: list[Any] = [
        lambda: submit_flow(member(teams.service, billing="operator"), "billing-w", step),
        lambda: teams.service.put_schedule("billing-s", Schedule.of(YEARLY | {"job": foreign}), ANN),
        *(lambda job=job: teams.jobs.put_job("billing-j", job, ANN, admin=True) for job in jobs),
    ]

    def refusals() -> list[str]:
        found = [problem.message for job in jobs for problem in problems_after(teams.store, {"billing-j": job}, {})]
        for call in calls:
            with pytest.raises(Rejected) as refusal:
                call()
            found.append(str(refusal.value))
        return found

    missing = refusals()
    teams.put_job({"jobId": foreign, "params": {"day": {"type": "date"}}, "approval": {"role": "admin"}, **TASK})
    assert refusals() == missing
    assert [f"no job '{foreign}' in the project billing" in text for text in missing] == [True] * 6


def test_a_definition_uses_neither_a_foreign_calendar_nor_another_project(teams: Teams) -> None:
    timetable = YEARLY | {"calendar": "shop-days"}
    with pytest.raises(InvalidSchedule, match="no calendar 'shop-days' in the project default"):
        teams.service.put_schedule("nightly", Schedule.of(timetable | TASK), ANN)
    with pytest.raises(InvalidJob, match="no calendar 'shop-days' in the project billing"):
        teams.put_job({"jobId": "billing-j", "schedule": timetable, **TASK})
    with pytest.raises(InvalidJob, match="leave this field out"):
        teams.put_job({"jobId": "billing-j", "workflow": FLOW["workflow"] | {"project": "shop"}})


def test_a_foreign_job_protects_nothing(teams: Teams) -> None:
    teams.put_job({"jobId": "ops-step", **TASK})
    teams.put_job({"jobId": "release", "approval": {"role": "admin"}, "workflow": workflow({"a": {"job": "ops-step"}})})
    add_projects(teams.store, "ops")
    teams.put_job({"jobId": "ops-step", "task": {"content": "new"}}, admin=False)
    with pytest.raises(InvalidWorkflow, match="no job 'ops-step' in the project default"):
        teams.run("release")


def test_an_earlier_run_of_an_adopted_job_is_not_repeated(teams: Teams) -> None:
    teams.put_job({"jobId": "ops-job", **FLOW})
    run, other = teams.jobs.run_job("ops-job", {}, ANN, "r")["workflowId"], submit(teams.service).task_id
    teams.service.cancel(teams.all_ids(), ANN)
    add_projects(teams.store, "ops")
    for again in (teams.service.retry_workflow, teams.service.repeat_workflow):
        with pytest.raises(Rejected, match=r"has moved to another project.*`dts run ops-job`"):
            again(run, ANN)
    assert teams.service.retry([f"{run}.a", other], ANN) == [Answer.STALE_STATE, Answer.OK]
    assert teams.admin_of("ops").run_job("ops-job", {}, ANN, "r") == {"answer": Answer.CONFLICT}
    assert teams.jobs.run_job("ops-job", {}, ANN, "r")["answer"] is Answer.SAME


def test_a_step_does_not_start_a_job_that_was_adopted_meanwhile(teams: Teams) -> None:
    teams.put_job({"jobId": "ops-job", **FLOW})
    teams.submit({"a": {"job": "ops-job"}})
    add_projects(teams.store, "ops")
    teams.settle()
    assert "no job 'ops-job' in the project default" in teams.error("w.a")


def test_the_runs_of_a_removed_project_are_not_those_of_a_later_one(teams: Teams) -> None:
    teams.put_job({"jobId": "shop-job", **TASK})
    requests: list[Any] = [
        lambda: submit(teams.shop, request_id="r").answer,
        lambda: submit(teams.shop, task_id="shop-t").answer,
        lambda: submit_flow(teams.shop, "shop-w"),
        lambda: submit_flow(teams.shop, "shop-v", {"job": "shop-job"}),
        lambda: teams.shop.run_job("shop-job", {}, ANN, "r")["answer"],
    ]
    assert {request() for request in requests} == {Answer.OK}
    teams.service.cancel(teams.all_ids(), ANN)
    teams.redis.hdel(teams.keys.projects, "shop")
    for _ in ("removed", "added again"):
        for again in (teams.service.retry_workflow, teams.service.repeat_workflow):
            with pytest.raises(Rejected, match="its project shop was removed"):
                again("shop-w", ANN)
        assert set(teams.service.retry(teams.all_ids(), ANN)) == {Answer.STALE_STATE}
        teams.add_again("shop")
    # The request ids are free again, but the earlier runs keep their own ids.
    assert [request() for request in requests] == [Answer.OK, *[Answer.CONFLICT] * 3, Answer.OK]
    assert submit(teams.shop, needs=["shop-t"]).answer is Answer.NOT_FOUND


def just_before(patch: pytest.MonkeyPatch, teams: Teams, scripts: set[str], change: Any) -> None:
    """Make a change after the admission, and before one of these scripts stores the work."""
    call = teams.store._scripts.call

    def late(name: str, *given: Any, **named: Any) -> Any:
        if name in scripts:
            change()
        return call(name, *given, **named)

    patch.setattr(teams.store._scripts, "call", late)


@KINDS
def test_a_job_that_is_adopted_while_it_starts_runs_in_the_project(
    teams: Teams, kind: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    teams.put_job({"jobId": "ops-job", **kind})
    just_before(monkeypatch, teams, {"submit", "workflow"}, lambda: add_projects(teams.store, "ops"))
    teams.run("ops-job")
    assert teams.projects() == {"ops"}


@KINDS
def test_a_schedule_that_is_adopted_while_it_fires_keeps_its_time(
    teams: Teams, kind: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    teams.service.put_schedule("ops-nightly", Schedule.of(YEARLY | kind), ANN)
    just_before(monkeypatch, teams, {"fire"}, lambda: add_projects(teams.store, "ops"))
    teams.service.run_schedule("ops-nightly", ANN)
    (stored,) = teams.store.schedules(["ops-nightly"])
    assert stored
    assert (teams.count(), len(stored.due.state.waiting)) == (0, 1)


def test_nothing_is_stored_for_a_project_that_was_just_removed(teams: Teams, monkeypatch: pytest.MonkeyPatch) -> None:
    just_before(monkeypatch, teams, {"submit"}, lambda: teams.redis.hdel(teams.keys.projects, "shop"))
    assert (submit(teams.shop).answer, teams.count()) == (Answer.CONFLICT, 0)


def test_the_references_of_a_job_are_listed() -> None:
    steps: Any = {"a": {"job": "step"}, "b": {"needs": ["a"], "limits": {"db": 1}, "secrets": {"KEY": "key"}}}
    more = {"hook": {"secret": "hook"}, "schedule": YEARLY | {"calendar": "days", "notify": "secret:chat"}}
    job = Job.of({"workflow": workflow(steps), "after": {"job": "first"}, **more})
    assert [" ".join(reference) for reference in references_of("j", job)] == [
        *("calendar days", "job first", "job step", "limit db", "secret chat", "secret hook", "secret key")
    ]
