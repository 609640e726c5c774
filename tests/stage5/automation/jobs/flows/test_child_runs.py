"""Steps that name a job with a workflow."""

from dataclasses import replace
from typing import Any

import pytest

from common.clock import SystemClock
from common.domain.status import Answer
from common.domain.term import Term
from stage2_zk.scheduler.scans.schedules import ScheduleScan
from stage5_ops.automation.jobs.starting import JobStarter
from tests.stage5.access.trust.office import HOURLY, PLAIN, SHIP
from tests.stage5.automation.jobs.flows import nesting
from tests.stage5.automation.jobs.flows.nesting import RETURNS, TAG, Nesting
from tests.stage5.console.conftest import BOOT
from tests.support.mistakes import by_older_release

office = nesting.office
LATE = {"build": RETURNS, "go": {"job": "inner", "params": {"tag": {"task": "build"}}}}


def submit(office: Nesting, who: str = "root", **tasks: Any) -> None:
    office.post(who, "workflows", workflowId="w", tasks=tasks or {"go": {"job": "inner"}})


@pytest.mark.long
def test_values_pass_into_a_child_run_and_out_of_it(office: Nesting) -> None:
    office.flow("inner", {"a": RETURNS, "b": {}}, params=TAG)
    submit(office, **LATE, last=PLAIN | {"params": {"n": {"task": "go", "at": "/a/n"}}})
    assert not office.runs_of("inner")
    office.finish("w.build", "v1")

    (child,) = office.runs_of("inner")
    assert (office.now(f"{child}.a")["env"], office.trusted(f"{child}.a")) == ({"PARAM_TAG": "v1"}, True)
    office.finish(f"{child}.a", {"n": 3})
    assert office.now("w.go")["status"] == "PENDING"
    office.finish(f"{child}.b")

    assert office.now("w.go")["returned"] == {"a": {"n": 3}}
    assert office.now("w.last")["env"] == {"PARAM_N": "3"}


@pytest.mark.long
def test_a_retry_goes_on_in_the_same_child_runs(office: Nesting) -> None:
    office.flow("deep", {"a": {}, "b": {}})
    office.flow("inner", {"go": {"job": "deep"}})
    submit(office)
    (child,) = office.runs_of("deep")
    office.finish(f"{child}.a")
    for _ in range(2):
        office.finish(f"{child}.b", ok=False)
        assert f"dts get {office.runs_of('inner')[0]}" in office.now("w.go")["error"]
        for path in (f"workflows/{child}/retry", f"tasks/{child}.b/retry"):
            assert "`dts retry w`" in office.refused("ann", "POST", path)
        assert office.store.retry([f"{child}.b"], "ann") == [Answer.STALE_STATE]
        office.post("ann", "workflows/w/retry")
    office.finish(f"{child}.b")

    assert office.now("w.go")["status"] == "SUCCESS"
    assert (office.runs_of("deep"), office.now(f"{child}.a")["attempt"]) == ([child], 1)


@pytest.mark.parametrize(("ok", "tag"), [(True, "v1"), (False, "v2")])
@pytest.mark.long
def test_a_step_gets_a_new_child_run_after_a_success_or_for_new_values(office: Nesting, ok: bool, tag: str) -> None:
    office.flow("inner", {"a": {}}, params=TAG)
    always = {"needs": ["first"], "when": "always"}
    submit(office, first=PLAIN, build=RETURNS | always, go=LATE["go"] | always)
    office.finish("w.first", ok=False)
    office.finish("w.build", "v1")
    office.finish(f"{office.runs_of('inner')[0]}.a", ok=ok)
    office.settle()

    office.post("ann", "workflows/w/retry")
    office.finish("w.first")
    office.finish("w.build", tag)

    assert [office.now(f"{run}.a")["env"]["PARAM_TAG"] for run in office.runs_of("inner")] == [tag, "v1"]
    if not ok:
        assert "no longer uses" in office.refused("ann", "POST", f"workflows/{office.runs_of('inner')[1]}/retry")


@pytest.mark.long
def test_a_task_of_a_child_run_can_be_retried_while_the_step_waits(office: Nesting) -> None:
    office.flow("inner", {"a": {}, "b": {}})
    submit(office)
    (child,) = office.runs_of("inner")
    office.finish(f"{child}.a", ok=False)

    office.post("ann", f"tasks/{child}.a/retry")
    office.finish(f"{child}.a")
    office.finish(f"{child}.b")

    assert office.now("w.go")["status"] == "SUCCESS"


@pytest.mark.long
@pytest.mark.parametrize(("meanwhile", "status", "attempt"), [("retry", "FAILED", 2), ("cancel", "CANCELLED", 1)])
def test_a_slow_manager_retries_no_child_run(
    office: Nesting, monkeypatch: Any, meanwhile: str, status: str, attempt: int
) -> None:
    office.flow("inner", {"a": {}})
    submit(office)
    task_id, retry = f"{office.runs_of('inner')[0]}.a", office.store.retry_together
    office.finish(task_id, ok=False)
    office.settle()
    office.post("ann", "workflows/w/retry")

    def overtaken(*arguments: Any, **options: Any) -> Any:
        if meanwhile == "retry":
            retry(*arguments, **options)
            office.finish(task_id, ok=False)
        else:
            office.do("ann", "DELETE", "workflows/w")
        return retry(*arguments, **options)

    monkeypatch.setattr(office.store, "retry_together", overtaken)
    assert office.now("w.go")["status"] == status
    assert (office.now(task_id)["status"], office.now(task_id)["attempt"]) == ("FAILED", attempt)


@pytest.mark.long
def test_a_second_cancel_ends_the_clean_up_of_child_runs_at_any_depth(office: Nesting) -> None:
    office.flow("deep", {"a": {}, "clean": {"needs": ["a"], "when": "always"}}, params={"item": {}})
    office.flow("inner", {"go": {"job": "deep", "forEach": ["x"]}})
    submit(office)
    (child,) = office.runs_of("deep")

    for status in ("PENDING", "CANCELLED"):
        office.browser("ann").post("/workflows/w/cancel")
        assert [office.now(task)["status"] for task in (f"{child}.clean", "w.go")] == [status, status]


@pytest.mark.long
def test_the_console_translates_the_errors_of_steps(office: Nesting) -> None:
    office.flow("inner", {"a": RETURNS})
    last = PLAIN | {"when": "always", "needs": ["go"], "params": {"n": {"task": "go"}}}
    with by_older_release():
        submit(office, go={"job": "inner"}, last=last)
    office.finish(f"{office.runs_of('inner')[0]}.a", ok=False)
    office.settle()

    browser = office.browser("ann")
    for step, error in (("go", "子运行中的步骤失败"), ("last", "已失败，没有返回值")):
        for path in ("/workflows/w", f"/tasks/w.{step}"):
            assert error in browser.get(path, **{"Accept-Language": "zh"}).text, path


@pytest.mark.long
def test_steps_that_fill_the_queue_leave_room_for_their_child_runs(office: Nesting) -> None:
    office.flow("deep", {"a": {}})
    office.flow("inner", {"go": {"job": "deep"}})
    office.store._limits = replace(office.store._limits, pending=1)
    submit(office)
    office.finish(f"{office.runs_of('deep')[0]}.a")

    assert office.now("w.go")["status"] == "SUCCESS"


@pytest.mark.long
def test_a_cancelled_step_ends_after_the_clean_up_of_its_child_run(office: Nesting) -> None:
    office.flow("inner", {"a": {}, "clean": {"needs": ["a"], "when": "always"}})
    submit(office)
    (child,) = office.runs_of("inner")

    office.do("ann", "DELETE", "workflows/w")

    assert [office.now(task)["status"] for task in (f"{child}.a", "w.go")] == ["CANCELLED", "PENDING"]
    office.finish(f"{child}.clean")
    assert office.now("w.go")["status"] == "CANCELLED"


@pytest.mark.long
@pytest.mark.parametrize(("meanwhile", "runs"), [("start", 1), ("cancel", 0)])
def test_a_slow_manager_starts_no_child_run(office: Nesting, monkeypatch: Any, meanwhile: str, runs: int) -> None:
    office.flow("inner", {"a": {}})
    submit(office)
    start = JobStarter.start_caused

    def overtaken(*arguments: Any) -> Any:
        if meanwhile == "start":
            start(*arguments)
        else:
            office.do("ann", "DELETE", "workflows/w")
        return start(*arguments)

    monkeypatch.setattr(JobStarter, "start_caused", overtaken)
    assert len(office.runs_of("inner")) == runs


def test_a_child_run_waits_for_the_approval_of_its_step(office: Nesting) -> None:
    office.flow("inner", {"a": {}}, "bob")
    office.flow("outer", {"go": {"job": "inner", "approval": {}}})
    run = office.start("outer")

    assert not office.runs_of("inner")
    assert "you have written" in office.refused("bob", "POST", f"tasks/{run}/approve")
    office.post("boss", f"tasks/{run}/approve")
    assert office.runs_of("inner")


@pytest.mark.long
@pytest.mark.usefixtures("midday")
def test_a_child_run_has_the_time_and_the_people_of_a_backfill(office: Nesting) -> None:
    office.flow("inner", {"a": {}}, params={"day": {"type": "date", "default": "today"}}, approval={})
    office.put("root", "schedules/night", workflow={"tasks": {"go": {"job": "inner"}}}, timezone="Asia/Tokyo", **HOURLY)
    office.do(
        "ann", "POST", "schedules/night/backfill", **{"from": "2020-03-01T19:59:00Z", "until": "2020-03-01T20:01:00Z"}
    )
    ScheduleScan(office.store, Term("leader", 1), SystemClock()).step()

    (child,) = office.runs_of("inner")
    job = office.now(f"{child}.a")["job"]
    assert (job["params"], job["startedBy"]) == ({"day": "2020-03-02"}, "schedule:night")
    assert "another person" in office.refused("ann", "POST", f"tasks/{child}/approve")
    office.post("bob", f"tasks/{child}/reject")
    office.settle()
    office.post("bob", "workflows/night.20200301T200000Z/retry")
    office.settle()
    assert "another person" in office.refused("bob", "POST", f"tasks/{child}/approve")


@pytest.mark.long
def test_an_operators_value_does_not_enter_a_protected_child_run(office: Nesting) -> None:
    office.flow("inner", {"a": {"job": "ship"}}, params=TAG)
    submit(office, "ann", **LATE)
    office.finish("w.build", "v1")

    assert "the job 'ship' is protected" in office.now("w.go")["error"]
    assert not office.runs_of("inner")


@pytest.mark.long
def test_an_operator_who_changes_a_job_meanwhile_cannot_set_the_value_of_its_child_run(office: Nesting) -> None:
    office.flow("inner", {"a": RETURNS})
    office.put("root", "jobs/ship", task=SHIP, params=TAG)
    submit(office, go={"job": "inner"}, ship={"job": "ship", "params": {"tag": {"task": "go", "at": "/a"}}})
    office.flow("inner", {"a": RETURNS | {"content": "./other"}}, "ann")
    task_id = f"{office.runs_of('inner')[0]}.a"
    office.finish(task_id, "v1")

    assert office.now(task_id)["content"] != "./other"
    assert office.trusted(task_id)
    assert office.now("w.ship")["env"]["PARAM_TAG"] == "v1"


@pytest.mark.long
def test_a_runner_sees_nothing_of_a_child_run_of_another_job(office: Nesting) -> None:
    office.flow("hidden", {"a": {}})
    office.flow("outer", {"go": {"job": "hidden"}})
    office.secrets["sam"] = office.do("root", "POST", "tokens", name="sam", role="runner", jobs=["outer"])["token"]
    run = office.start("outer", "sam")
    (child,) = office.runs_of("hidden")
    paths = (f"workflows/{run}", f"workflows/{run}/steps", f"tasks/{run}.go", f"tasks/{run}.go/history")
    seen = [office.do("sam", "GET", path) for path in paths]
    office.finish(f"{child}.a", ok=False)
    office.settle()

    assert "hidden" not in str([seen, *(office.do("sam", "GET", path) for path in paths)])
    assert office.refused("sam", "GET", f"workflows/{child}").startswith("404")


@pytest.mark.long
def test_each_item_gets_a_child_run_and_a_retry_goes_on_where_they_stopped(office: Nesting) -> None:
    office.flow("inner", {"a": RETURNS}, params={"item": {}})
    each = {"job": "inner", "forEach": {"task": "list"}, "atOnce": 1, "stopAfter": 1}
    office.flow("outer", {"list": RETURNS, "go": each})
    after = {"job": "outer", "params": {"tag": {"task": "go", "at": "/1/a"}}}
    office.put("root", "jobs/report", task=PLAIN, params=TAG, after=after)
    run = office.start("outer")
    office.finish(f"{run}.list", ["x", "y"])
    (first,) = office.runs_of("inner")
    office.finish(f"{first}.a", ok=False)
    assert (office.now(f"{run}.go")["status"], office.runs_of("inner")) == ("FAILED", [first])

    office.post("ann", f"workflows/{run}/retry")
    office.finish(f"{first}.a", "X")
    (second,) = set(office.runs_of("inner")) - {first}
    assert office.now(f"{second}.a")["env"] == {"PARAM_ITEM": "y"}
    office.finish(f"{second}.a", "Y")

    assert office.now(*office.runs_of("report"))["env"] == {"PARAM_TAG": "Y"}


@pytest.mark.long
def test_an_operator_who_changes_a_job_meanwhile_cannot_set_the_values_of_its_items(office: Nesting) -> None:
    office.flow("inner", {"a": RETURNS}, params={"item": {}})
    office.put("root", "jobs/ship", task=SHIP, params=TAG)
    ship = {"job": "ship", "params": {"tag": {"task": "go", "at": "/0/a"}}}
    submit(office, go={"job": "inner", "forEach": ["x"]}, ship=ship)
    office.flow("inner", {"a": RETURNS | {"content": "./other"}}, "ann", params={"item": {}})
    task_id = f"{office.runs_of('inner')[0]}.a"
    office.finish(task_id, "v1")

    assert office.now(task_id)["content"] != "./other"
    assert office.trusted(task_id)
    assert office.now("w.ship")["env"]["PARAM_TAG"] == "v1"


@pytest.mark.long
def test_the_outer_run_has_the_warnings_of_its_child_run(office: Nesting) -> None:
    office.flow("inner", {"a": {"onAgentLost": "requeue", "retries": 1}})
    submit(office)
    task_id = f"{office.runs_of('inner')[0]}.a"
    office.backend.run(task_id)
    office.backend.leases.release("agent-1", BOOT)
    office.store.requeue([office.backend.task(task_id)], "AGENT_LOST", "leader", 1)
    office.backend.agent()
    office.finish(task_id)
    office.settle()

    assert [warning["kind"] for warning in office.get("workflows/w")["warnings"]] == ["restarted"]
