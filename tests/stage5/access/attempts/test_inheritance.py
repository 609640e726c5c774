"""Descendants get what their first ancestor has, and no more. The rules of its job hold for them."""

import json
import os
import uuid
from typing import Any

import pytest

from common.clock import SystemClock
from common.domain.ids import IdGenerator
from common.domain.result import exit_result
from dts_tools.doctor.history.secret_uses import check_secret_uses
from stage5_ops.automation.jobs.flows.resolver import StepResolver
from stage5_ops.automation.jobs.flows.services import create_kinds
from stage5_ops.automation.notifications.delivery.lines import message_lines
from stage5_ops.automation.notifications.planner import NotificationPlanner
from tests.stage5.access.attempts.conftest import SUBMITS, running, started
from tests.stage5.access.trust.office import KEY, MENDED, PLAIN, SHIP, Office
from tests.stage5.automation.approvals.conftest import steps
from tests.stage5.automation.notifications.receiver import WebhookReceiver

OWN: dict[str, Any] = {"user": "app", "sandbox": True, "labels": {"a": "1", "b": "2"}}
MORE: dict[str, Any] = {
    "user": "root",
    "labels": {"a": "2"},
    "secrets": {"KEY": "key"},
    "secretFiles": {"KEY": "key"},
    "files": "sha256:" + "a" * 64,
    "notify": "https://example.org/other",
    "priority": 5,
    "type": "SQL",
    "tags": {"schedule": "night"},
}


def resolve_steps(office: Office) -> None:
    """Create the items and child runs that are due."""
    resolver = StepResolver(office.store, "m1", create_kinds(office.store, "m1"))
    for _ in range(3):
        office.backend.ready()
        resolver.step()


def shipping(office: Office) -> str:
    office.put("root", "jobs/ship", task=SHIP | SUBMITS)
    return started(office, office.start("ship"))


@pytest.mark.parametrize("who", ["ann", "root"])
def test_tasks_and_steps_inherit_at_every_depth(office: Office, who: str) -> None:
    parent = running(office, who, **OWN, notify="https://example.org/private")
    step = started(office, office.post(parent, "workflows", **steps(a=SUBMITS)) + ".a")
    last = office.post(step, "tasks", **PLAIN, labels={"a": "1"}, sandbox=False)

    for task_id in (step, last):
        assert office.get(f"tasks/{task_id}").items() >= (OWN | {"trusted": who == "root"}).items()
    assert "private" in office.get(f"tasks/{last}")["notify"]["url"]
    assert "private" not in str(office.do(parent, "GET", f"tasks/{last}"))


def test_a_child_gets_no_warning_about_the_files_that_it_may_inherit(office: Office) -> None:
    parent = running(office)
    task: dict[str, Any] = {"content": "ls $TASK_FILES"}
    for route, body in (("tasks", task), ("tasks:batch", {"tasks": [task]}), ("workflows", steps(a=task))):
        assert "is set only" in str(office.call("root", "POST", route, body))
        assert "is set only" not in str(office.do(parent, "POST", route, **body))


def test_asking_for_more_is_refused_by_name_and_stores_nothing(office: Office) -> None:
    parent = running(office, "root", **OWN)
    for name, value in (MORE | {"project": "other", "taskId": "night.20270101T000000Z"}).items():
        task = PLAIN | {name: value}
        assert office.refused(parent, "POST", "tasks", **task).startswith(f"403 {name}:")
        assert office.refused(parent, "POST", "tasks:batch", tasks=[PLAIN, task]).startswith(f"403 {name}:")
    inline = {"type": "PYTHON", "dependencies": "inline", "content": "# /// script\n# ///"}
    of_steps = {name: PLAIN | {name: value} for name, value in (MORE | {"onEach": True}).items()}
    for name, step in (of_steps | {"job": {"job": "ship"}, "dependencies": inline}).items():
        assert office.refused(parent, "POST", "workflows", tasks={"a": step}).startswith(f"403 a.{name}:")
    for name, value in {"files": MORE["files"], "notify": MORE["notify"], "project": "x1", "workflowId": "w"}.items():
        assert office.refused(parent, "POST", "workflows", **steps(a={}), **{name: value}).startswith(f"403 {name}:")
    assert office.refused(parent, "POST", "tasks?project=other", **PLAIN).startswith("403")
    assert len(office.get("tasks")["tasks"]) == 1


@pytest.mark.parametrize("request_id", ["invoice-1", "x" * 200])
def test_each_parent_has_its_own_request_ids(office: Office, request_id: str) -> None:
    first, second = running(office), running(office)
    ids = [office.post(who, "tasks", **PLAIN, requestId=request_id) for who in (first, first, second, "ann")]
    assert (ids[0] == ids[1], len(set(ids))) == (True, 3)


def test_descendants_get_the_secrets_of_the_job_while_it_may_use_them(office: Office) -> None:
    child = running(office, shipping(office))
    flow = office.post(child, "workflows", **steps(a={}, b={}))
    assert office.given(f"{flow}.a").secrets == KEY
    assert list(check_secret_uses(office.store.redis, office.store.keys)) == []
    assert "set twice" in office.refused(child, "POST", "tasks", **PLAIN, env={"KEY": "mine"})
    assert "dts run ship" in office.refused("ann", "POST", f"workflows/{flow}/retry", all=True)

    office.put("root", "secrets/key", jobs=["release"])
    assert not office.runs(f"{flow}.b")
    assert "may not use the secret" in office.refused(child, "POST", "tasks", **PLAIN)


def test_after_a_change_of_the_job_only_an_admin_retries_them_with_secrets(office: Office) -> None:
    child = office.post(shipping(office), "tasks", **PLAIN)
    office.given(child, fails=True)
    office.post("ann", f"tasks/{child}/retry")
    assert office.given(child, fails=True).secrets == KEY
    office.put("root", "jobs/ship", task=MENDED)

    assert f"dts retry {child}" in office.refused("ann", "POST", f"tasks/{child}/retry")
    office.do("ann", "POST", "tasks:retry", taskIds=[child, "another"])
    assert not office.runs(child)
    office.post("root", f"tasks/{child}/retry")
    assert office.given(child).secrets == KEY


def test_their_failures_reach_a_secret_receiver_of_the_job_around(office: Office, hook: WebhookReceiver) -> None:
    office.put("root", "jobs/push", task=SUBMITS)
    office.put("root", "jobs/release", workflow=steps(push={"job": "push"}) | {"notify": "secret:url"})
    child = running(office, started(office, f"{office.start('release')}.push"))
    office.given(office.post(child, "tasks", **PLAIN), fails=True)
    office.given(office.post(child, "workflows", **steps(a={})) + ".a", fails=True)

    assert (sorted(office.notifies()), len(hook.got)) == (["task.failed sent", "workflow.failed sent"], 2)


def test_submits_under_an_approval_is_refused_early(office: Office) -> None:
    jobs: list[dict[str, Any]] = [
        {"task": SUBMITS, "approval": True},
        {"workflow": steps(a=SUBMITS), "approval": True},
        {"workflow": steps(a=SUBMITS | {"approval": True})},
    ]
    for job in jobs:
        assert "Remove `submits`" in office.refused("root", "PUT", "jobs/push", **job)
    office.put("root", "jobs/push", task=SUBMITS)
    office.put("root", "jobs/release", workflow=steps(push={"job": "push"}), approval=True)
    assert "Remove `submits`" in office.refused("ann", "POST", "jobs/release/runs", params={})
    office.put("root", "jobs/middle", workflow=steps(push={"job": "push"}))
    office.put("root", "jobs/release", workflow=steps(first={}, middle={"job": "middle"}), approval=True)
    assert "Remove `submits`" in office.refused("ann", "POST", "jobs/release/runs", params={})


@pytest.mark.parametrize("changed", ["push", "release"])
def test_a_later_approval_stops_the_tokens_and_the_waiting_descendants(office: Office, changed: str) -> None:
    office.put("root", "jobs/push", task=SUBMITS)
    office.put("root", "jobs/release", workflow=steps(push={"job": "push"}))
    parent = started(office, f"{office.start('release')}.push")
    child = running(office, parent)
    waiting = office.post(child, "tasks", **PLAIN)

    office.put("root", f"jobs/{changed}", task=PLAIN, approval=True)

    for who in (parent, child):
        assert f"403 the job {changed} needs an approval" in office.refused(who, "POST", "tasks", **PLAIN)
    assert not office.runs(waiting)
    assert "needs an approval" in office.error(waiting)
    office.backend.ends(office.backend.task(parent), exit_result(1))
    for failed in (waiting, parent):
        assert "start a new run" in office.refused("root", "POST", f"tasks/{failed}/retry")


def test_an_old_run_gets_no_token_by_being_approved(office: Office) -> None:
    office.put("root", "jobs/push", task=SUBMITS)
    run = office.start("push")
    office.put("root", "jobs/push", task=PLAIN, approval=True)
    assert office.asks(run)
    office.post("bob", f"tasks/{run}/approve")
    assert not office.runs(run)
    assert "Remove `submits`" in office.error(run)


def test_the_approval_of_another_step_does_not_matter(office: Office) -> None:
    office.put("root", "jobs/push", workflow=steps(a=SUBMITS))
    parent = started(office, f"{office.start('push')}.a")
    office.put("root", "jobs/push", workflow=steps(a=SUBMITS, b={"approval": True}))
    assert office.runs(office.post(parent, "tasks", **PLAIN))


@pytest.mark.parametrize("later", [False, True])
def test_the_approval_around_a_child_run_counts(office: Office, later: bool) -> None:
    office.put("root", "jobs/push", workflow=steps(a={}))
    office.put("root", "jobs/release", workflow=steps(push={"job": "push"}), approval=not later)
    run = office.start("release")
    office.put("root", "jobs/push", workflow=steps(a=SUBMITS))
    # Only a run of 0.15.0 gets the changed job, because it has recorded no revisions.
    office.store.redis.hset(office.store.keys.task(f"{run}.push"), "step", '{"kind":"job","job":"push"}')
    if not later:
        resolve_steps(office)
        office.post("bob", f"tasks/{run}/approve")
    resolve_steps(office)
    inner = office.get(f"workflows/{run}")["tasks"][0]["child"] + ".a"
    if later:
        child = running(office, started(office, inner))
        office.put("root", "jobs/release", workflow=steps(push={"job": "push"}), approval=True)
        assert "needs an approval" in office.refused(child, "POST", "tasks", **PLAIN)
    else:
        assert not office.runs(inner)
        assert "needs an approval" in office.error(inner)


def test_items_inherit_and_can_submit(office: Office) -> None:
    parent = shipping(office)
    flow = office.post(parent, "workflows", **steps(a=SUBMITS | {"forEach": [1, 2]}))
    resolve_steps(office)
    last = office.post(started(office, f"{flow}.a.1"), "tasks", **PLAIN)
    assert office.given(last).secrets == KEY
    assert [office.do(parent, "GET", f"tasks/{one}")["trusted"] for one in (f"{flow}.a.0", last)] == [True, True]


def test_they_stay_in_the_project_whose_audit_log_has_the_refusals(office: Office) -> None:
    office.do("root", "POST", "projects", projectId="shop")
    keys = office.store.keys
    office.store.redis.hset(f"{keys.namespace}agents:projects", "agent-1", '{"owner": "shop"}')
    office.store.redis.hset(keys.agent("agent-1"), "joined", "1")
    parent = running(office, "root", project="shop")
    for child in (office.post(parent, "tasks", **PLAIN), office.post(parent, "workflows", **steps(a={})) + ".a"):
        assert office.do(parent, "GET", f"tasks/{child}?project=shop")["project"] == "shop"
    assert office.refused(parent, "POST", "tasks", **PLAIN, project="default").startswith("403 project:")
    office.api.app.refusals.step()
    assert [one["project"] for one in office.get("audit?verb=refused")["entries"]] == ["shop"]


@pytest.mark.parametrize("kind", ["task", "workflow"])
def test_receivers_get_each_failure_of_a_descendant_and_no_success(office: Office, kind: str) -> None:
    notify = {"url": "https://example.com/hook", "on": ["failed", "succeeded"], "after": 2}
    office.put("root", "jobs/push", task=SUBMITS | {"notify": notify})
    first = started(office, office.start("push"))
    parent = running(office, first)
    for code in (0, 1):
        child = office.post(parent, f"{kind}s", **SUBMITS if kind == "task" else steps(a=SUBMITS))
        task_id = started(office, child if kind == "task" else f"{child}.a")
        office.backend.ends(office.backend.task(task_id), exit_result(code))

    NotificationPlanner(office.store, "m1", IdGenerator(SystemClock())).step()

    redis = office.store.redis
    (body,) = (json.loads(str(redis.hget(key, "body"))) for key in redis.keys("notification:*"))
    assert body["type"] == f"{kind}.failed"
    assert {"job: push", f"submitted by: {parent}", f"first ancestor: {first}"} <= set(message_lines(body))


def test_the_advice_on_ids_gives_each_parent_one_workflow(office: Office, monkeypatch: pytest.MonkeyPatch) -> None:
    for parent in (running(office), running(office)):
        monkeypatch.setenv("TASK_ID", parent)
        advice = office.refused(parent, "POST", "workflows", **steps(a={}), workflowId="k")
        own = eval(advice.partition(", or use ")[2], {"os": os, "uuid": uuid})
        assert [office.post(parent, "workflows", **steps(a={}), workflowId=own) for _ in range(2)] == [own, own]


@pytest.mark.parametrize(
    ("of_parent", "given", "expected"), [(9, None, 9), (1, None, 1), (9, 4, 4), (9, 0, 0), (0, None, 0)]
)
def test_the_priority_is_inherited_unless_given(
    office: Office, of_parent: int, given: int | None, expected: int
) -> None:
    parent = running(office, priority=of_parent)
    task: dict[str, Any] = PLAIN | ({} if given is None else {"priority": given})
    for child in (office.post(parent, "tasks", **task), office.post(parent, "workflows", **steps(a=task)) + ".a"):
        assert office.get(f"tasks/{child}")["priority"] == expected


def test_further_labels_only_narrow_the_machines(office: Office) -> None:
    parent = running(office, labels={"a": "1"})
    task: dict[str, Any] = PLAIN | {"labels": {"gpu": "yes"}}
    for child in (office.post(parent, "tasks", **task), office.post(parent, "workflows", **steps(a=task)) + ".a"):
        assert office.get(f"tasks/{child}")["labels"] == {"a": "1", "gpu": "yes"}
    assert "has a=1" in office.refused(parent, "POST", "tasks", **PLAIN, labels={"a": "2", "gpu": "yes"})


def test_a_parent_finds_the_children_from_before_they_inherited_its_priority(office: Office) -> None:
    parent, flow = running(office, priority=9), uuid.uuid4().hex

    def submit(**fields: Any) -> list[str]:
        workflow = office.post(parent, "workflows", **steps(a=fields, b={"priority": 9}), workflowId=flow)
        return [workflow, office.post(parent, "tasks", **PLAIN, **fields, requestId="mail")]

    assert submit(priority=4) == submit()
    assert office.refused(parent, "POST", "tasks", **PLAIN, priority=9, requestId="mail").startswith("409")


def test_descendants_get_the_env_but_no_parameters_tokens_or_values_of_secrets(office: Office) -> None:
    env = {"DRY_RUN": "1", "SHOP": "eu", "DTS_API_TOKEN_FILE": "/etc/token"}
    office.put("root", "jobs/ship", task=SHIP | SUBMITS | {"env": env}, params={"day": {"default": "monday"}})
    parent = started(office, office.start("ship"))
    step = started(office, office.post(parent, "workflows", **steps(a=SUBMITS | {"env": {"SHOP": "us"}})) + ".a")
    last = office.post(step, "tasks", **PLAIN)
    assert office.get(f"tasks/{last}")["env"] == {"DRY_RUN": "1", "SHOP": "us"}


def test_a_child_from_before_env_was_inherited_is_not_submitted_again(office: Office) -> None:
    parent, own = running(office, "root"), PLAIN | {"env": {"SHOP": "eu"}}
    requests = {"tasks": own | {"requestId": "one"}, "workflows": steps(a=own) | {"workflowId": uuid.uuid4().hex}}
    first = [office.post(parent, route, **body) for route, body in requests.items()]
    office.store.redis.hset(office.store.keys.task(parent), "env", '{"DRY_RUN":"1","SHOP":"eu"}')
    assert [office.post(parent, route, **body) for route, body in requests.items()] == first
