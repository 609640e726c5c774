"""What never began is not undone."""

import json
from typing import Any

import pytest

from tests.stage5.automation.jobs.flows.stepped import ANN, BOB, Flows
from tests.stage5.automation.jobs.flows.test_retried_rollouts import warnings
from tests.stage5.automation.jobs.flows.test_rollbacks import play
from tests.stage5.automation.jobs.flows.test_run_order import put_ordered
from tests.support.store_clock import next_millisecond

pytestmark = pytest.mark.long

EACH: dict[str, Any] = {"onEach": ["web1", "web2"]}
ASKS, BACK = {"approval": True}, {"needs": "go", "when": "failure"}
UNDO = {"when": "failure", "undoes": "go"}
CANARY = {"labels": {"dts.agent": "web1"}}
LONG_AGO = "2000-01-01T00:00:00.000Z"


@pytest.fixture(autouse=True)
def _machines(flows: Flows) -> None:
    for name in EACH["onEach"]:
        flows.backend.agent(name)


def start(flows: Flows, steps: dict[str, Any]) -> str:
    flows.put_flow("release", steps)
    return flows.run("release")


def requests(flows: Flows) -> list[str]:
    flows.settle()
    return list(map(str, flows.redis.zrange(f"{flows.keys.namespace}approvals:waiting", 0, -1)))


def nobody_decides(flows: Flows) -> str:
    """Let the open requests expire, and return what runs then."""
    assert requests(flows)
    for key in map(flows.keys.task, requests(flows)):
        request = json.loads(str(flows.redis.hget(key, "approval")))
        flows.redis.hset(key, "approval", json.dumps(request | {"until": request["askedAt"]}))
    flows.let_time_pass()
    return " ".join(flows.task(task_id).spec.name for task_id in flows.ready())


def miss_deadline(flows: Flows, task_id: str) -> None:
    flows.redis.hset(flows.keys.task(task_id), "expiresAt", LONG_AGO)
    flows.redis.zadd(flows.keys.expiring, {task_id: 0})
    flows.store.expire("leader")


@pytest.mark.parametrize(
    ("build", "go", "back"),
    [
        ({}, EACH | ASKS, EACH),
        ({"returns": "json"}, EACH | ASKS, EACH | {"params": {"package": {"task": "build", "default": ""}}}),
        (EACH, EACH | ASKS | {"atOnce": 1, "stopAfter": 1}, EACH),
        ({}, ASKS, EACH),
        ({}, EACH | ASKS, {"job": "undo"}),
    ],
)
def test_no_machine_is_rolled_back_if_nobody_approves(flows: Flows, build: Any, go: Any, back: Any) -> None:
    flows.put_flow("undo", {"a": EACH})
    run = start(flows, {"build": build, "go": go | {"needs": "build"}, "back": UNDO | back})
    flows.finish_all()
    assert (nobody_decides(flows), flows.store.workflow_status(run)) == ("", "FAILED")


@pytest.mark.parametrize("go", [EACH, {"job": "rollout"}])
def test_a_failed_build_is_not_rolled_back_but_an_unconfirmed_release_is(flows: Flows, go: dict[str, Any]) -> None:
    flows.put_flow("rollout", {"a": EACH})
    back = EACH | UNDO
    run = start(flows, {"build": {}, "go": go | {"needs": "build"}, "confirm": ASKS | {"needs": "go"}, "back": back})
    assert play(flows, "build") == "build"
    assert flows.error(f"{run}.back.0") == "skipped: none of the work that it guards has begun"
    flows.service.retry_workflow(run, ANN)
    flows.finish_all()
    assert nobody_decides(flows) == "back back"


@pytest.mark.parametrize(("before", "tidied"), [({}, ""), ({"drain": EACH}, "tidy tidy")])
def test_machines_are_cleaned_up_if_any_earlier_step_has_begun(flows: Flows, before: Any, tidied: str) -> None:
    start(flows, before | {"go": EACH | ASKS | {"needs": [*before]}, "tidy": EACH | BACK | {"when": "always"}})
    flows.finish_all()
    assert nobody_decides(flows) == tidied


def test_an_alarm_runs_although_nothing_has_begun_but_not_after_an_idle_retry(flows: Flows) -> None:
    run = start(flows, {"go": ASKS, "back": BACK})
    assert nobody_decides(flows) == "back"
    flows.finish_all()
    flows.service.retry_workflow(run, ANN)
    assert nobody_decides(flows) == ""


@pytest.mark.parametrize(
    ("place", "failing", "ran"), [({}, "go", "go back"), (EACH, "go.0", "go.0 go.1 back.0 back.1")]
)
def test_a_rollback_runs_after_a_skipped_check(flows: Flows, place: Any, failing: str, ran: str) -> None:
    start(flows, {"go": place, "check": place | ASKS | {"needs": "go"}, "back": place | UNDO})
    assert play(flows, failing) == ran


@pytest.mark.parametrize("go", [{}, {"forEach": [1]}, {"job": "steps"}])
def test_an_alarm_follows_only_the_retries_that_began(flows: Flows, go: dict[str, Any]) -> None:
    flows.put_flow("steps", {"a": {}})
    tidy = BACK | {"when": "always"}
    run = start(flows, {"go": go | ASKS, "tidy": tidy, "back": BACK | {"needs": ["go", "tidy"]}})
    for _ in range(2):
        flows.approvals.approve_task(requests(flows)[0], BOB)
        flows.finish(flows.ready()[0], ok=False)
        assert (play(flows), warnings(flows, run)) == ("tidy back", [])
        flows.service.retry_workflow(run, ANN)
    assert nobody_decides(flows) == "tidy"
    flows.finish(f"{run}.tidy")
    assert flows.ready() == []


def test_a_run_that_expires_in_line_runs_nothing(flows: Flows) -> None:
    steps = {"go": {"startWithin": 600}, "back": BACK, "undo": EACH | UNDO, "tidy": BACK | {"when": "always"}}
    put_ordered(flows, steps)
    _, run = (flows.run("release") for _ in range(2))
    miss_deadline(flows, f"{run}.go")
    flows.settle()
    assert flows.store.workflow_status(run) == "FAILED"
    assert flows.error(f"{run}.back") == "skipped: its run never got its turn"
    assert play(flows) == "go tidy"
    flows.service.retry_workflow(run, ANN)
    assert play(flows, "go") == "go back tidy undo.0 undo.1"


def test_a_run_with_other_work_stays_in_line(flows: Flows) -> None:
    put_ordered(flows, {"go": {"startWithin": 600}, "other": {}})
    _, run = (flows.run("release") for _ in range(2))
    miss_deadline(flows, f"{run}.go")
    assert play(flows) == "go other other"


@pytest.mark.parametrize("turn_comes_first", [False, True])
def test_a_run_that_is_cancelled_in_line_asks_for_nothing(flows: Flows, turn_comes_first: bool) -> None:
    put_ordered(flows, {"go": {}, "tidy": BACK | {"when": "always"}}, approval=True)
    first, second, third = (flows.run("release") for _ in range(3))
    for run in (first, second) if turn_comes_first else (second, first):
        flows.service.cancel_workflow(run, ANN)
    assert (requests(flows), flows.store.workflow_status(second)) == ([f"{third}.go"], "CANCELLED")


def test_a_rollback_that_is_retried_alone_waits_for_its_turn(flows: Flows) -> None:
    put_ordered(flows, {"go": EACH, "back": EACH | UNDO})
    run = flows.run("release")
    play(flows, "go.0", "back.1")
    flows.run("release")
    flows.service.retry([f"{run}.back.1"], ANN)
    assert play(flows) == "go.0 go.1 back.1"


@pytest.mark.parametrize("field", [("undoes", "go"), ("undoesSince", LONG_AGO)])
def test_the_checker_finds_a_rollback_of_nothing(flows: Flows, field: tuple[str, str]) -> None:
    run = start(flows, {"go": {}, "back": BACK})
    miss_deadline(flows, f"{run}.go")
    assert play(flows) == "back"
    flows.redis.hset(flows.keys.task(f"{run}.back"), *field)
    next_millisecond(flows.redis)
    assert {violation[:3] for violation in flows.violations()} == {"I50"}


@pytest.mark.parametrize(("failing", "ran"), [("build", "build"), ("go.0", "build go.0 back.0")])
def test_reached_tells_a_build_from_a_deploy_to_one_machine(flows: Flows, failing: str, ran: str) -> None:
    back = UNDO | {"onEach": {"reached": "go"}}
    start(flows, {"build": {}, "go": {"onEach": ["web1"], "needs": "build"}, "back": back})
    assert play(flows, failing) == ran


def start_with_canary(flows: Flows, canary: dict[str, Any]) -> str:
    steps = {"canary": canary, "smoke": {"needs": "canary"}, "go": EACH | ASKS | {"needs": "smoke"}}
    return start(flows, steps | {"back": EACH | UNDO | {"undoes": ["canary", "go"]}})


@pytest.mark.parametrize("canary", [CANARY, {"forEach": [1]}, {"job": "steps"}])
def test_a_failed_canary_is_rolled_back_each_time(flows: Flows, canary: dict[str, Any]) -> None:
    flows.put_flow("steps", {"a": CANARY})
    run = start_with_canary(flows, canary)
    for _ in range(2):
        flows.finish(flows.ready()[0], ok=False)
        assert play(flows) == "back.0 back.1"
        flows.service.retry_workflow(run, ANN)


def test_a_canary_is_rolled_back_if_nobody_approves_the_rest(flows: Flows) -> None:
    start_with_canary(flows, CANARY)
    flows.finish_all()
    assert nobody_decides(flows) == "back back"


def test_a_failed_build_before_a_canary_is_not_rolled_back(flows: Flows) -> None:
    steps = {"build": {}, "canary": CANARY | {"needs": "build"}, "go": EACH | {"needs": "canary"}}
    start(flows, steps | {"back": EACH | UNDO | {"undoes": ["canary", "go"]}})
    assert play(flows, "build") == "build"


@pytest.mark.parametrize("is_rejected", [True, False])
def test_a_run_that_somebody_stops_after_its_canary_is_not_rolled_back(flows: Flows, is_rejected: bool) -> None:
    run = start_with_canary(flows, CANARY)
    flows.finish_all()
    if is_rejected:
        flows.approvals.reject_task(requests(flows)[0], BOB)
    else:
        flows.service.cancel_workflow(run, ANN)
    assert (flows.ready(), flows.store.workflow_status(run)) == ([], "CANCELLED")


def test_a_canary_that_never_began_needs_no_rollback(flows: Flows) -> None:
    run = start_with_canary(flows, CANARY | ASKS)
    assert (nobody_decides(flows), warnings(flows, run)) == ("", [])
