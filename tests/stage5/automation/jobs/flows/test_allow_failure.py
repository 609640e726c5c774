"""Steps that may fail, and conditions with notEquals."""

import json
from typing import Any

import pytest

from common.domain.errors import InvalidWorkflow
from common.domain.status import Status
from common.features.upgrades.versions import STEPS, features_used
from common.features.workflows.operations import retry_failed, workflow_document
from common.features.workflows.steps import failed_steps, first_failure, steps_of
from common.features.workflows.workflow import Workflow
from stage5_ops.history.runs.recent import recent_tasks
from tests.stage5.automation.jobs.flows.nesting import Nesting, office
from tests.stage5.automation.jobs.flows.stepped import ANN, Flows, workflow
from tests.stage5.automation.notifications.test_causes import OPS, messages

__all__ = ["office"]
MAY: dict[str, Any] = {"allowFailure": True}
LINT = {**MAY, "returns": "json"}


def document(flows: Flows, run: str = "w") -> Any:
    (stored,) = flows.store.workflows([run])
    assert stored
    return workflow_document(stored, flows.store.members(stored), whole=True)


def outcome(flows: Flows, run: str = "w") -> list[str]:
    """Return the status of a run, and the steps that its warnings name."""
    assert not flows.violations()
    found = document(flows, run)
    return [found["status"], *(warning["message"].partition(" failed")[0] for warning in found["warnings"])]


@pytest.mark.long
def test_the_run_succeeds_with_a_warning_until_the_step_is_retried(flows: Flows) -> None:
    later = {"next": {"needs": ["lint"]}, "alarm": {"needs": ["lint"], "when": "failure"}}
    flows.submit({"lint": {**MAY, "retries": 1, "retryDelay": 0}, **later})
    flows.finish("w.lint", ok=False)
    assert (flows.ready(), outcome(flows)) == (["w.lint"], ["RUNNING"])
    flows.finish("w.lint", ok=False)
    flows.finish("w.next")
    assert outcome(flows) == ["SUCCESS", "lint"]
    assert [task["skipped"] for task in document(flows)["tasks"]] == [False, False, True]
    assert not recent_tasks(flows.store, Status.FAILED, 0, None)
    flows.store.retry(["w.lint"], ANN)
    flows.finish("w.lint")
    assert outcome(flows) == ["SUCCESS"]


@pytest.mark.long
def test_a_real_failure_is_the_one_that_is_named_and_retried(flows: Flows) -> None:
    flows.submit({"lint": {**MAY, "onEach": True}, "next": {"needs": ["lint"]}})
    flows.finish("w.lint.0", ok=False)
    flows.finish("w.next", ok=False)
    tasks = document(flows)["tasks"]
    assert outcome(flows) == ["FAILED", f"lint ({tasks[0]['title']})"]
    assert (failed_steps(tasks), first_failure(steps_of(tasks))) == (["next"], tasks[1] | {"needs": ["lint"]})
    (stored,) = flows.store.workflows(["w"])
    assert stored
    retry_failed(flows.store, stored, ANN)
    assert flows.ready() == ["w.next"]


@pytest.mark.long
@pytest.mark.parametrize(("group", "named"), [({"shards": 2}, "lint.0"), ({"forEach": [1, 2]}, "lint")])
def test_a_default_replaces_each_failed_task_of_a_group(flows: Flows, group: dict[str, Any], named: str) -> None:
    flows.submit({"lint": {**LINT, **group, "atOnce": 1}, "sum": {"params": {"all": {"task": "lint", "default": 0}}}})
    flows.finish("w.lint.0", ok=False)
    flows.finish_all(7)
    assert flows.task("w.sum").spec.env["PARAM_ALL"] == "[0,7]"
    assert outcome(flows) == ["SUCCESS", named]


@pytest.mark.long
@pytest.mark.parametrize(
    ("at", "filled"), [("", {"lint": 0, "many": [0, 7]}), ("/lint", 0), ("/many", [0, 7]), ("/many/0", 0)]
)
def test_a_child_run_passes_on_its_warning_and_no_wrong_value(flows: Flows, at: str, filled: object) -> None:
    flows.put_flow("inner", {"lint": LINT, "many": {**LINT, "shards": 2}})
    bare = {"task": "child", "at": at}
    flows.submit(
        {"child": {"job": "inner"}, "a": {"params": {"x": bare}}, "b": {"params": {"x": {**bare, "default": 0}}}}
    )
    for task_id in flows.ready()[:2]:
        flows.finish(task_id, ok=False)
    flows.finish_all(7)
    assert "failed" in flows.error("w.a")
    assert json.loads(flows.task("w.b").spec.env["PARAM_X"]) == filled
    assert outcome(flows) == ["FAILED", "child: lint", "child: many.0"]


@pytest.mark.long
@pytest.mark.parametrize("step", [{"job": "inner"}, {"forEach": [1, 2]}, {"job": "inner", "forEach": [1]}])
@pytest.mark.parametrize("cancel", [False, True])
def test_a_cancel_inside_the_step_is_not_allowed(flows: Flows, step: dict[str, Any], cancel: bool) -> None:
    flows.put_flow("inner", {"a": {}, "b": {}}, item={"type": "integer", "default": 1})
    flows.submit({"lint": {**MAY, **step}, "next": {"needs": ["lint"]}})
    first, second = flows.ready()
    flows.finish(first, ok=False)
    if cancel:
        flows.store.cancel([second], ANN)
    flows.finish_all()
    assert outcome(flows) == (["FAILED"] if cancel else ["SUCCESS", "lint"])
    assert flows.task("w.next").status == ("CANCELLED" if cancel else "SUCCESS")


@pytest.mark.long
def test_a_machine_with_a_child_run_may_fail(flows: Flows) -> None:
    flows.put_flow("inner", {"a": {}})
    flows.submit({"lint": {**MAY, "job": "inner", "onEach": True}})
    flows.finish(flows.ready()[0], ok=False)
    assert outcome(flows) == ["SUCCESS", f"lint ({flows.store.agents()[0]})"]


@pytest.mark.long
def test_lists_and_followers_see_a_success_but_the_named_job_has_failed(office: Nesting) -> None:
    office.put("root", "jobs/lint", task={"content": "./lint"})
    office.put("root", "jobs/outer", workflow={"tasks": {"lint": {**MAY, "job": "lint"}}, "notify": OPS})
    office.put("root", "jobs/next", task={"content": "./next"}, after={"job": "outer"})
    office.finish(f"{office.start('outer')}.lint", ok=False)
    (outer,), (inner,) = (office.get(f"jobs/{job}/runs")["runs"] for job in ("outer", "lint"))
    assert (outer["status"], outer["warnings"][0]["kind"], inner["status"]) == ("SUCCESS", "allowed-failure", "FAILED")
    assert len(office.runs_of("next")) == 1
    ((_, body),) = messages(office)
    assert body["type"] == "workflow.warning"
    assert "lint failed" in str(body)


@pytest.mark.parametrize("nested", [False, True])
@pytest.mark.parametrize(("decision", "status"), [("approve", "SUCCESS"), ("reject", "CANCELLED"), ("", "FAILED")])
def test_only_an_approved_step_may_fail(office: Nesting, decision: str, status: str, nested: bool) -> None:
    office.flow("inner", {"lint": {"approval": {}}})
    office.flow("outer", {"lint": MAY | ({"job": "inner"} if nested else {"approval": {}})})
    run, redis = office.start("outer"), office.store.redis
    task_id = f"{(office.runs_of('inner') or [run])[0]}.lint"
    if decision:
        office.post("bob", f"tasks/{task_id}/{decision}")
    else:
        request = json.loads(str(redis.hget(f"task:{task_id}", "approval")))
        redis.hset(f"task:{task_id}", "approval", json.dumps(request | {"until": request["askedAt"]}))
        redis.zadd(office.store.keys.delayed, {task_id: 0})
    if decision == "approve":
        office.finish(task_id, ok=False)
    office.settle()
    assert office.get(f"workflows/{run}")["status"] == status


def test_a_rollback_that_could_never_run_is_refused() -> None:
    tasks = {"go": {**MAY, "onEach": True}, "back": {"onEach": {"reached": "go"}, "when": "failure"}}
    with pytest.raises(InvalidWorkflow, match="would never run"):
        Workflow.of(workflow(tasks))


@pytest.mark.long
def test_the_console_shows_a_warning_and_no_failure(office: Nesting) -> None:
    office.flow("outer", {"lint": MAY})
    run, browser = office.start("outer"), office.browser("ann")
    office.finish(f"{run}.lint", ok=False)
    page = browser.get(f"/workflows/{run}").text
    assert ("lint failed, which" in page, 'id="failure"' in page) == (True, False)
    assert [run in browser.get(f"/runs?status={status}").text for status in ("SUCCESS", "FAILED")] == [True, False]


@pytest.mark.long
def test_the_checker_finds_a_failure_that_was_wrongly_allowed(flows: Flows) -> None:
    flows.submit({"lint": {}})
    flows.finish("w.lint", ok=False)
    flows.redis.hset(flows.keys.task("w.lint"), "cause", "ok")
    assert flows.violations() == ["I17 its failure was allowed without allowFailure, or after a cancel"]


@pytest.mark.parametrize(
    ("step", "message"),
    [
        ({"params": {"x": {"task": "lint"}}}, "give the reference a `default`"),
        ({"onlyIf": {"task": "text", "notEquals": "a", "default": {"task": "lint"}}}, "has allowFailure"),
        ({**MAY, "shards": 2, "stopAfter": 1}, "remove one of them"),
        ({**MAY, "shards": 2, "atOnce": [1, 2]}, "remove one of them"),
        *(
            ({word: True}, "allowFailure")
            for word in ("continueOn", "ignore_errors", "allow_failure", "continue-on-error")
        ),
        ({"onlyIf": {"task": "text", "notEquals": "a", "equals": "b"}}, "can't be combined with equals"),
        ({"onlyIf": {"task": "text", "notEquals": 1}}, 'like `notEquals: "yes"`'),
        ({"onlyIf": {"task": "text", "notEquals": None}}, "must be a text"),
    ],
)
def test_mistakes_are_refused(step: dict[str, Any], message: str) -> None:
    with pytest.raises(InvalidWorkflow, match=message):
        Workflow.of(workflow({"lint": LINT, "text": {"returns": "text"}, "step": step}))


@pytest.mark.long
@pytest.mark.parametrize("step", [MAY, {"onlyIf": {"task": "a", "notEquals": 0}}])
def test_earlier_stages_do_not_get_these_fields(step: dict[str, Any]) -> None:
    assert STEPS in features_used([], Workflow.of(workflow({"a": {"returns": "json"}, "b": step})).tasks.values())


@pytest.mark.long
@pytest.mark.parametrize(
    ("value", "other", "status"),
    [("b", "a", "SUCCESS"), (" a\n", "a", "CANCELLED"), (0, 0, "CANCELLED"), ("2", 2, "FAILED"), ([1], 2, "FAILED")],
)
def test_not_equals_is_as_careful_as_equals(flows: Flows, value: object, other: object, status: str) -> None:
    conditions = {f"if-{name}": {"onlyIf": {"task": name, "notEquals": other}} for name in ("a", "off")}
    flows.submit({"a": {"returns": "json"}, "off": {"returns": "json", "onlyIf": False}, **conditions})
    flows.finish_all(value)
    assert [flows.task(f"w.{name}").status for name in conditions] == [status, "CANCELLED"]
    assert ("`notEquals`" in flows.error("w.if-a")) == (status == "FAILED")
    assert not flows.violations()


@pytest.mark.long
@pytest.mark.parametrize(("given", "runs"), [({}, 1), ({"site": "test"}, 1), ({"site": "live"}, 0)])
def test_not_equals_compares_a_parameter(flows: Flows, given: dict[str, str], runs: int) -> None:
    flows.put_flow(
        "j", {"a": {"onlyIf": {"from": "site", "notEquals": "live"}}}, site={"type": "text", "optional": True}
    )
    flows.run("j", **given)
    assert len(flows.ready()) == runs
