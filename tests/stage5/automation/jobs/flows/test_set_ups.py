"""A clean-up names its set-up in `undoes`, so that a retry has what its work needs."""

from typing import Any

import pytest

from common.domain.status import Answer
from stage5_ops.automation.jobs.console.rollbacks import StoreRollbacks
from tests.stage5.automation.jobs.flows.ledger import clean_up
from tests.stage5.automation.jobs.flows.stepped import ANN, Flows
from tests.support.store_clock import next_millisecond

pytestmark = pytest.mark.long

Steps = dict[str, dict[str, Any]]
EACH = {"onEach": ["web1", "web2"]}
DOWN = {"when": "always", "undoes": "up", "needs": "work"}
CLUSTER: Steps = {"build": {}, "up": {"needs": "build"}, "work": {"needs": "up"}, "down": DOWN}


@pytest.fixture(autouse=True)
def _machines(flows: Flows) -> None:
    for name in EACH["onEach"]:
        flows.backend.agent(name)
    flows.put_job({"jobId": "single", "task": {"content": "./single"}})
    flows.put_flow("nested", {"inner": {}})


def play(flows: Flows, *failing: str) -> str:
    """Run all tasks, and return their names in order. A task of a child run has only its own name."""
    names = []
    while ready := flows.ready():
        names.append(ready[0].removeprefix(f"{flows.task(ready[0]).workflow}."))
        next_millisecond(flows.redis)
        flows.finish(ready[0], ok=names[-1] not in failing)
    assert flows.violations() == []
    return " ".join(names)


def retry(flows: Flows, *failing: str) -> str:
    assert flows.service.retry_workflow("w", ANN) is Answer.OK
    return play(flows, *failing)


def retry_step(flows: Flows, step: str, *failing: str) -> str:
    assert flows.service.retry([f"w.{step}"], ANN) == [Answer.OK]
    return play(flows, *failing)


def outcome(flows: Flows) -> tuple[str, list[str]]:
    run = flows.service.workflow("w")
    assert run
    return run["status"], [warning["message"] for warning in run["warnings"]]


def test_each_retry_repeats_the_set_up(flows: Flows) -> None:
    flows.submit(CLUSTER)
    assert play(flows, "work") == "build up work down"
    assert outcome(flows) == ("FAILED", [])
    assert not StoreRollbacks.on(flows.service).is_rolled_back("w")
    assert retry(flows, "work") == "up work down"
    assert retry_step(flows, "work", "up") == "up down"
    assert retry(flows) == "up work down"
    assert outcome(flows) == ("SUCCESS", [])


@pytest.mark.parametrize("place", [{}, {"onEach": {"reached": "up"}}])
def test_nothing_changes_without_the_field(flows: Flows, place: dict[str, Any]) -> None:
    flows.submit(CLUSTER | {"up": EACH, "down": place | {"when": "always", "needs": "work"}})
    play(flows, "work")
    assert retry(flows).startswith("work down")


@pytest.mark.parametrize("step", ["up", "down"])
@pytest.mark.parametrize("form", [EACH, {"forEach": [1, 2]}, {"shards": 2}, {"job": "single"}, {"job": "nested"}])
def test_that_holds_for_every_form_of_step(flows: Flows, step: str, form: dict[str, Any]) -> None:
    flows.submit(CLUSTER | {step: CLUSTER[step] | form})
    first = play(flows, "work").removeprefix("build ")
    assert retry(flows, "work") == first
    assert retry(flows) == first
    assert outcome(flows) == ("SUCCESS", [])


@pytest.mark.parametrize("form", [{}, {"onEach": ["web1"]}])
def test_a_child_run_repeats_its_own_set_up(flows: Flows, form: dict[str, Any]) -> None:
    flows.put_flow("cluster", CLUSTER)
    flows.submit({"outer": form | {"job": "cluster"}})
    play(flows, "work")
    assert retry(flows) == "up work down"


def test_a_clean_up_on_the_reached_machines_repeats_their_set_up(flows: Flows) -> None:
    up = EACH | {"atOnce": 1, "stopAfter": 1}
    flows.submit({"up": up, "work": {"needs": "up"}, "down": DOWN | {"onEach": {"reached": "up"}}})
    assert play(flows, "work") == "up.0 up.1 work down.0 down.1"
    assert retry(flows, "up.0") == "up.0 down.0"
    assert retry(flows) == "up.0 up.1 work down.0 down.1"


def test_a_failed_clean_up_is_retried_alone(flows: Flows) -> None:
    flows.submit(CLUSTER)
    play(flows, "down")
    assert retry(flows, "down") == "down"
    assert retry_step(flows, "down") == "down"


def test_a_clean_up_that_failed_may_have_removed_a_part(flows: Flows) -> None:
    flows.submit(CLUSTER)
    play(flows, "work", "down")
    assert retry_step(flows, "down", "down") == "down"
    assert retry(flows) == "up work down"


def test_a_failed_clean_up_before_another_repeats_neither_that_nor_the_work(flows: Flows) -> None:
    flows.submit(CLUSTER | {"wipe": {"when": "always", "undoes": "build", "needs": "down"}})
    play(flows, "down")
    assert retry(flows) == "down"


def test_nested_set_ups_are_all_repeated(flows: Flows) -> None:
    flows.submit(CLUSTER | {"wipe": {"when": "always", "undoes": "build", "needs": "down"}})
    play(flows, "work")
    assert retry_step(flows, "work") == "build up work down wipe"


def test_a_step_after_the_clean_up_is_retried_alone(flows: Flows) -> None:
    flows.submit(CLUSTER | {"report": {"needs": ["work", "down"]}})
    play(flows, "report")
    assert retry(flows) == "report"


def test_a_step_that_does_not_need_the_set_up_does_not_repeat_it(flows: Flows) -> None:
    flows.submit(CLUSTER | {"other": {}, "down": DOWN | {"needs": ["work", "other"]}})
    play(flows, "other")
    assert retry(flows) == "other"


def test_work_that_was_skipped_gets_its_set_up_too(flows: Flows) -> None:
    flows.submit(CLUSTER | {"up": {}, "work": {"needs": ["build", "up"]}, "down": DOWN | {"needs": ["build", "work"]}})
    assert play(flows, "build") == "build up down"
    assert retry_step(flows, "build") == "build up work down"


def test_a_set_up_that_is_still_in_place_is_kept(flows: Flows) -> None:
    flows.submit(CLUSTER | {"slow": {"needs": "up"}, "down": DOWN | {"needs": ["work", "slow"]}})
    flows.finish("w.build")
    flows.finish("w.up")
    flows.finish("w.work", ok=False)
    assert retry_step(flows, "work") == "slow work down"


def test_the_clean_up_is_skipped_if_the_set_up_never_began(flows: Flows) -> None:
    flows.submit(CLUSTER)
    assert (play(flows, "build"), outcome(flows)) == ("build", ("FAILED", []))
    assert retry(flows) == "build up work down"


def test_it_runs_after_a_cancel(flows: Flows) -> None:
    flows.submit(CLUSTER)
    flows.finish("w.build")
    flows.finish("w.up")
    flows.service.cancel_workflow("w", ANN)
    assert (play(flows), outcome(flows)) == ("down", ("CANCELLED", []))
    assert retry(flows) == "up work down"


def test_a_skipped_clean_up_has_undone_nothing(flows: Flows) -> None:
    flows.submit(CLUSTER | {"down": DOWN | {"onlyIf": False}})
    assert (play(flows, "work"), outcome(flows)) == ("build up work", ("FAILED", []))
    assert retry(flows) == "work"


def test_the_checker_finds_work_that_was_repeated_without_its_set_up(flows: Flows) -> None:
    flows.submit(CLUSTER)
    play(flows, "work")
    flows.redis.hdel(flows.keys.task("w.down"), "undoes")
    retry(flows)
    flows.redis.hset(flows.keys.task("w.down"), "undoes", "up")
    assert flows.violations() == ["I41 it has undone w.up, but the retry of w.work did not redo that task"]


def play_singly(flows: Flows, failing: str) -> str:
    """Run all tasks, and return their names in order. No two of them may be ready at the same time."""
    names = []
    while ready := flows.ready():
        (task,) = ready
        names.append(task.removeprefix("w."))
        flows.finish(task, ok=names[-1] != failing)
    assert flows.violations() == []
    return " ".join(names)


NESTED: Steps = {"net": {}, "vm": {"needs": "net"}, "work": {"needs": "vm"}}
NESTED |= {"rmnet": clean_up("net"), "rmvm": clean_up("vm")}


@pytest.mark.parametrize(
    ("steps", "failing", "ran"),
    [
        (NESTED, "", "net vm work rmvm rmnet"),
        (NESTED, "vm", "net vm rmvm rmnet"),
        (NESTED, "net", "net rmnet"),
        (NESTED, "rmvm", "net vm work rmvm rmnet"),
        (NESTED | {"test": {"needs": "work"}, "wipe": clean_up("work")}, "test", "net vm work test wipe rmvm rmnet"),
        (NESTED | {"rmvm": clean_up("vm", needs="rmnet")}, "work", "net vm work rmnet rmvm"),
    ],
)
def test_the_outer_clean_up_comes_last_unless_needs_say_otherwise(
    flows: Flows, steps: Steps, failing: str, ran: str
) -> None:
    flows.submit(steps)
    assert play_singly(flows, failing) == ran
