"""A repair runs open work once, in order, whatever else happens meanwhile."""

from typing import Any

import pytest

from common.domain.attempt import Attempt
from common.domain.errors import InvalidJob
from common.domain.result import Reason, failure
from common.domain.status import Answer
from common.store.base import Limits
from common.store.tasks import TaskStore
from stage5_ops.agents.http.program.messages import MAY_GO_ON
from stage5_ops.automation.repairs.operations import StoreRepairs
from stage5_ops.automation.repairs.services import Repairer
from stage5_ops.automation.repairs.starting import start_item
from stage5_ops.automation.repairs.store import RepairStore
from tests.stage5.access.trust.office import KEY, MENDED, PLAIN, SHIP
from tests.stage5.automation.repairs.morning import DATED, Morning
from tests.stage5.automation.repairs.morning import morning as morning  # noqa: PLC0414
from tests.stage5.console.conftest import BOOT
from tests.stage5.projects import add_projects, member

pytestmark = pytest.mark.long


def test_days_run_in_order_and_together_only_if_the_schedule_allows_it(morning: Morning) -> None:
    morning.daily("sync", "allow")
    morning.bad_nights(2)
    repair = morning.repair()

    assert list(map(sorted, morning.rounds())) == [["pay 2", "sync 2", "sync 3"], ["pay 3"]]
    assert morning.states(repair) == ["succeeded"] * 4
    assert morning.get("repairs")["repairs"][0]["state"] == "ended"
    assert morning.plan() == {"runs": [], "leftOut": [], "notDone": [], "more": 0}


def test_one_at_a_time_includes_followers(morning: Morning) -> None:
    morning.daily("sync", "allow")
    morning.follower("book", "pay")
    morning.follower("mail", "book")
    morning.bad_nights(2)

    assert morning.plan()["runs"][0]["followers"] == ["book", "mail"]
    morning.repair(oneAtATime=True)
    assert morning.rounds() == [[f"{job} {day}"] for day in (2, 3) for job in ("pay", "book", "mail", "sync")]


def test_two_people_repeat_nothing_even_if_it_fails_again(morning: Morning) -> None:
    morning.bad_nights(3)
    shown = morning.plan()["runs"]
    repair = morning.repair(shown)
    assert morning.repair(shown, "bob") == repair
    other = morning.repair(shown[:2], "bob")
    assert morning.left_out() == ["in-repair"] * 3

    assert [morning.work(), morning.work(ok=False), morning.work()] == [["pay 2"], ["pay 3"], []]
    assert morning.states(repair) == ["succeeded", "failed", "earlier-failed"]
    assert morning.states(other) == ["settled", "failed-again"]
    assert morning.states(morning.repair(shown)) == ["settled", "failed-again", "earlier-failed"]


@pytest.mark.parametrize("task", [PLAIN, {"content": "./mended"}], ids=["retry", "new run"])
@pytest.mark.parametrize("event", ["other manager", "running", "done", "stopped"])
def test_a_manager_that_stalls_after_its_check_starts_nothing(morning: Morning, event: str, task: Any) -> None:
    morning.bad_nights(1)
    morning.daily("pay", task=task)
    repair = RepairStore(morning.store).get(morning.repair())
    assert repair
    if event == "other manager":
        morning.work(ok=False)
    elif event == "stopped":
        morning.do("bob", "POST", f"repairs/{repair.repair_id}/stop")
    else:
        by_hand = morning.start("pay", day="2027-03-02")
        if event == "done":
            morning.given(by_hand)

    assert start_item(morning.store, repair.item(0), repair.ticket(0), "ann") is Answer.FENCED


@pytest.mark.parametrize("overlap", ["skip", "queue", "replace"])
def test_a_repair_and_the_runs_of_its_schedule_wait_for_each_other(morning: Morning, overlap: str) -> None:
    morning.daily("pay", overlap)
    morning.bad_nights(1)
    morning.scan()
    repair = morning.repair()
    assert morning.states(repair) == ["busy"]
    assert morning.work() == ["pay 3"]
    assert morning.states(repair) == ["running"]

    morning.scan()
    assert morning.work() == ["pay 2"]
    morning.scan(5)
    assert morning.rounds() == [["pay 4"]]


def test_a_fixed_command_runs_in_its_newest_revision_with_its_secrets(morning: Morning) -> None:
    morning.daily("ship", task=SHIP)
    morning.follower("book", "ship")
    morning.follower("tidy", "ship", "always")
    morning.bad_nights(1)
    assert morning.rounds() == [["tidy 2"]]
    morning.daily("ship", task=MENDED)
    shown = morning.plan(jobs=["ship"])["runs"]
    assert shown[0]["notes"] == ["It starts as a new run of the newest revision, 3."]
    morning.states(morning.repair(shown))

    new = morning.backend.task(morning.runs_of("ship")[0])
    assert (new.spec.content, new.spec.env["TASK_SCHEDULED_AT"]) == ("./mended", "2027-03-02T00:00:00Z")
    assert morning.given(new.task_id).secrets == KEY
    assert morning.work(ok=False) == ["book 2"]
    assert [work["jobId"] for work in morning.plan()["runs"]] == ["pay", "book"]


def test_a_changed_workflow_with_secrets_goes_on_from_its_failed_step_as_advised(morning: Morning) -> None:
    morning.daily("ship", workflow={"tasks": {"a": PLAIN, "b": SHIP | {"needs": ["a"]}}})
    morning.scan()
    morning.work()
    morning.work(ok=False)
    shown = morning.plan()["runs"]
    morning.daily("ship", workflow={"tasks": {"a": PLAIN, "b": MENDED | {"needs": ["a"]}}})

    assert morning.states(morning.repair(shown)) == ["changed"]
    assert "does not get the secret" in morning.plan()["leftOut"][0]["reason"]["text"]
    assert "`dts retry ship.20270302T000000Z --from b`" in morning.plan()["leftOut"][0]["reason"]["text"]
    run = morning.post("ann", "workflows/ship.20270302T000000Z/reruns", steps=["b"])
    morning.settle()
    assert morning.given(f"{run}.b").secrets == KEY
    assert morning.left_out() == []


def test_a_changed_workflow_without_secrets_is_retried_in_its_revision(morning: Morning) -> None:
    morning.daily("pay", workflow={"tasks": {"a": PLAIN, "b": PLAIN | {"needs": ["a"]}}})
    morning.scan()
    morning.work()
    morning.work(ok=False)
    morning.daily("pay", workflow={"tasks": {"a": PLAIN, "b": {"content": "./mended", "needs": ["a"]}}})

    assert "runs revision 2; the newest is 3" in morning.plan()["runs"][0]["notes"][0]
    repair = morning.repair()
    assert morning.rounds() == [["pay 2"]]
    assert morning.states(repair) == ["succeeded"]


def test_the_plan_leaves_out_work_in_progress_but_not_the_leader_of_a_done_follower(morning: Morning) -> None:
    morning.follower("book", "pay")
    morning.start("book", day="2027-03-02")
    morning.rounds()
    morning.bad_nights(2)
    failed = [{"taskId": run} for run in morning.runs_of("pay")]
    shown = morning.plan()["runs"]
    morning.start("pay", day="2027-03-03")
    assert morning.left_out() == ["running"]
    morning.rounds()

    repair = morning.repair(shown)
    assert morning.rounds() == [["pay 2"], ["book 2"]]
    assert morning.states(repair) == ["settled", "succeeded"]
    assert morning.left_out(runs=[failed[0], {"taskId": "unknown"}]) == ["done", "not-open"]
    assert morning.refused("ann", "POST", "repairs", work=["pay"]).endswith("show the plan again")
    assert morning.refused("ann", "POST", "repairs/plan", job="pay")


@pytest.mark.parametrize("content", ["./plain", "./mended"])
def test_whoever_repairs_a_run_cannot_approve_it(morning: Morning, content: str) -> None:
    morning.daily("pay", task=PLAIN, approval={"within": "4h"})
    morning.scan()
    morning.backend.approve(morning.runs_of("pay")[0])
    morning.work(ok=False)
    morning.daily("pay", task={"content": content}, approval={"within": "4h"})
    morning.repair()

    assert morning.work() == []
    run = morning.runs_of("pay")[0]
    assert morning.refused("ann", "POST", f"tasks/{run}/approve").startswith("403")
    assert morning.backend.approve(run) == "OK"
    assert morning.work() == ["pay 2"]


def test_a_repair_waits_for_room_but_not_for_a_paused_schedule(morning: Morning) -> None:
    morning.bad_nights(1)
    morning.do("ann", "POST", "schedules/pay/pause")
    assert morning.plan()["runs"][0]["notes"] == ["It runs although the schedule pay is paused."]
    repair = morning.repair()
    morning.start("ship")
    Repairer(TaskStore(morning.store.redis, morning.store.keys, Limits(pending=1))).step()

    assert morning.get(f"repairs/{repair}")["items"][0]["reason"]["code"] == "full"
    assert morning.states(repair) == ["running"]


def test_a_team_repairs_and_sees_only_its_own_work(morning: Morning) -> None:
    add_projects(morning.store, "shop")
    morning.bad_nights(1)
    repair = morning.repair(shown := morning.plan()["runs"])
    shop = StoreRepairs.on(member(morning.backend.service, shop="operator"))

    assert (shop.repairs(), shop.repair(repair), shop.stop_repair(repair, "cat")) == ([], None, None)
    assert shop.plan_repair() == {"runs": [], "leftOut": [], "notDone": [], "more": 0}
    assert shop.plan_repair([], [shown[0]["run"]])["leftOut"][0]["params"] == {}
    with pytest.raises(InvalidJob):
        shop.start_repair([shown[0]["key"]], False, "cat")
    assert morning.work() == ["pay 2"]


def test_steps_that_a_failed_run_by_hand_has_done_are_not_repeated(morning: Morning) -> None:
    morning.daily("pay", workflow={"tasks": {"pay": PLAIN, "mail": PLAIN | {"needs": ["pay"]}}})
    morning.bad_nights(1)
    repair = morning.repair()
    by_hand = morning.start("pay", day="2027-03-02")
    morning.work()
    morning.work(ok=False)

    assert morning.states(repair) == ["failed-again"]
    assert morning.plan()["runs"][0]["run"] == {"workflowId": by_hand}
    morning.repair()
    assert (morning.rounds(), morning.left_out()) == ([["pay 2"]], [])


@pytest.mark.parametrize("kind", [{"task": PLAIN}, {"workflow": {"tasks": {"a": PLAIN}}}], ids=["step", "child"])
def test_a_step_whose_job_has_run_alone_is_not_repeated(morning: Morning, kind: dict[str, Any]) -> None:
    morning.put("root", "jobs/pay", params=DATED, **kind)
    morning.daily("close", workflow={"tasks": {"pay": {"job": "pay", "params": {"day": {"from": "day"}}}}})
    morning.bad_nights(1)
    morning.step()
    (shown,) = morning.plan(jobs=["close"])["runs"]
    morning.do("ann", "POST", "jobs/pay/runs", params=shown["params"])
    morning.work()

    repair = morning.repair()
    assert morning.rounds() == []
    assert morning.states(repair) == ["succeeded"]


def test_a_new_run_warns_of_the_steps_that_it_repeats(morning: Morning) -> None:
    morning.put(
        "root", "jobs/pay", params=DATED, workflow={"tasks": {"pay": PLAIN, "mail": PLAIN | {"needs": ["pay"]}}}
    )
    morning.daily("close", workflow={"tasks": {"all": {"job": "pay", "params": {"day": {"from": "day"}}}}})
    morning.scan()
    morning.work()
    morning.work(ok=False)
    morning.step()
    (work,) = morning.plan()["runs"]

    plan = morning.do("ann", "POST", f"workflows/{work['run']['workflowId']}/reruns/plan", steps=["all"])
    assert any(warning.startswith("parts of all have succeeded") for warning in plan["warnings"])


def test_a_day_that_was_done_with_other_values_runs_only_if_it_is_chosen(morning: Morning) -> None:
    morning.put(
        "root", "jobs/pay", task=PLAIN, params=DATED | {"note": {"optional": True}}, schedule={"cron": "@daily"}
    )
    morning.bad_nights(1)
    shown = morning.plan()["runs"]
    morning.given(morning.start("pay", day="2027-03-02", note="by hand"))

    assert morning.states(morning.repair(shown)) == ["refused"]
    plan = morning.plan()
    assert plan["runs"] == []
    assert plan["notDone"][0]["reason"]["text"].startswith("pay#2 has done this day with other values")
    morning.repair(morning.plan(choose=["unknown"])["runs"])
    assert morning.rounds() == [["pay 2"]]


def test_a_run_is_left_out_if_an_earlier_one_has_done_some_steps(morning: Morning) -> None:
    morning.daily("close", workflow={"tasks": {"pay": PLAIN, "mail": PLAIN | {"needs": ["pay"]}}})
    morning.start("close", day="2027-03-02")
    morning.work()
    morning.work(ok=False)
    morning.bad_nights(1)

    (left,) = morning.plan(jobs=["close"])["leftOut"]
    assert left["reason"]["text"] == "close#1 has done some of its steps; retry close#1 instead"


def test_a_run_from_a_step_warns_of_the_items_that_it_repeats(morning: Morning) -> None:
    morning.daily("close", workflow={"tasks": {"pay": PLAIN | {"forEach": ["north", "south"], "atOnce": 1}}})
    morning.scan()
    morning.work()
    morning.work(ok=False)
    morning.step()
    (work,) = morning.plan()["runs"]
    plan = morning.do("ann", "POST", f"workflows/{work['run']['workflowId']}/reruns/plan", steps=["pay"])
    assert plan["warnings"][0].startswith("parts of pay have succeeded")


def test_the_plan_names_a_follower_that_takes_its_day_from_the_clock(morning: Morning) -> None:
    morning.put("root", "jobs/mail", task=PLAIN, params=DATED, after={"job": "pay"})
    morning.put("root", "jobs/tidy", task=PLAIN, params=DATED, after={"job": "mail", "when": "always"})
    morning.bad_nights(1)
    (note,) = morning.plan()["runs"][0]["notes"]
    assert note.startswith("Its follower tidy takes day from the clock")


def test_a_follower_gets_each_day_once_it_is_passed_on(morning: Morning) -> None:
    morning.put("root", "jobs/mail", task=PLAIN, params=DATED, after={"job": "pay"})
    morning.bad_nights(2)
    morning.follower("mail", "pay")
    morning.repair()
    assert morning.rounds() == [["pay 2"], ["mail 2"], ["pay 3"], ["mail 3"]]


@pytest.mark.parametrize("change", [DATED | {"batch": {"default": "50"}}, {"date": DATED["day"]}])
def test_a_day_that_succeeded_with_changed_parameters_is_left_out(morning: Morning, change: dict[str, Any]) -> None:
    region = {"region": {"default": "us"}}
    job = {"task": PLAIN, "schedule": {"cron": "0 0 * * *", "params": {"region": "eu"}}}
    morning.put("root", "jobs/pay", params=DATED | region | {"batch": {"default": "100"}}, **job)
    morning.bad_nights(2)
    morning.put("root", "jobs/pay", params=change | region, **job)
    day = {next(iter(change)): "2027-03-03"}
    morning.given(morning.start("pay", region="eu", **day))

    morning.repair()
    morning.step()
    (run,) = morning.backend.ready()
    assert "2027-03-02" in morning.get(f"tasks/{run}")["job"]["params"].values()
    morning.given(run)
    morning.step()
    assert morning.backend.ready() == []


def test_a_call_with_an_unknown_outcome_keeps_its_id(morning: Morning) -> None:
    call = {"http": {"url": "https://shop.example/pay"}}
    morning.daily("pay", task=call)
    morning.bad_nights(1)
    fail_a_night(morning, Reason.TIMEOUT, "timed out")
    retried = fail_a_night(morning, Reason.EXIT_CODE, f"HTTP 504. {MAY_GO_ON}")
    morning.do("ann", "POST", f"tasks/{retried}/retry")
    morning.work(ok=False)
    morning.daily("pay", task=call | {"timeout": 20})

    assert ["same Dts-Task-Id" in work["notes"][0] for work in morning.plan()["runs"]] == [False, True, True]
    morning.repair()
    assert morning.rounds() == [["pay 2"], ["pay 3"], ["pay 4"]]
    assert len(morning.runs_of("pay")) == 4


def test_the_plan_says_that_a_run_which_timed_out_may_be_done(morning: Morning) -> None:
    fail_a_night(morning, Reason.TIMEOUT, "timed out")
    assert "check whether its work is done" in morning.plan()["runs"][0]["notes"][0]


def fail_a_night(morning: Morning, why: Reason, error: str) -> str:
    morning.scan()
    (task_id,) = morning.backend.ready()
    morning.backend.assign(task_id)
    attempt = Attempt(task_id, 1, "agent-1", BOOT)
    morning.store.start([attempt], "agent-1", BOOT)
    morning.backend.ends(attempt, failure(why, error), "")
    return task_id
