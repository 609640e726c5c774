"""`undoes` is enough: a failed run undoes what has begun, after the work has ended, and in reverse order."""

import time
from typing import Any

import pytest

from common.domain.errors import InvalidTask, InvalidWorkflow
from common.domain.result import Reason, Result, failure
from common.domain.status import Answer, Status
from common.features.workflows.rollbacks import order_fields
from common.features.workflows.workflow import Workflow
from stage5_ops.automation.reruns.from_step.operations import Reruns
from tests.stage5.automation.jobs.flows.ledger import EACH, Ledger, Steps, clean_up, rollback
from tests.stage5.automation.jobs.flows.stepped import ANN, BOB, Flows, workflow
from tests.support.store_clock import next_millisecond

TRIP: Steps = {"hotel": {}, "flight": {}, "cancel-hotel": rollback("hotel"), "cancel-flight": rollback("flight")}
RELEASE: Steps = {
    "migrate": {},
    "deploy": {"needs": "migrate"},
    "unmigrate": rollback("migrate"),
    "undeploy": rollback("deploy"),
}
LOCKED: Steps = {
    "build": {},
    "lock": {"needs": "build"},
    "deploy": {"needs": "lock"},
    "check": {"needs": "deploy"},
    "back": rollback("deploy"),
    "unlock": clean_up("lock"),
}
ANNOUNCE: Steps = {"announce": {"needs": "deploy"}}
REGIONS: Steps = {
    "eu": {},
    "us": {},
    "check-eu": {"needs": "eu"},
    "check-us": {"needs": "us"},
    "back-eu": rollback("eu", needs=["eu", "check-eu"]),
    "back-us": rollback("us", needs=["us", "check-us"]),
}
FALLBACK: Steps = {"restore": {"when": "failure", "needs": "back"}}
CASES = {
    "the flight fails": (TRIP, "flight", "hotel flight cancel-hotel cancel-flight"),
    "the hotel fails first": (TRIP, "hotel", "hotel flight cancel-hotel cancel-flight"),
    "the payment fails": (
        TRIP | {"pay": {"needs": ["hotel", "flight"]}},
        "pay",
        "hotel flight pay cancel-hotel cancel-flight",
    ),
    "a rollback beside another fails": (TRIP, "flight cancel-hotel", "hotel flight cancel-hotel cancel-flight"),
    "nothing fails": (RELEASE, "", "migrate deploy"),
    "the migration fails": (RELEASE, "migrate", "migrate unmigrate"),
    "the first rollback fails": (RELEASE, "deploy undeploy", "migrate deploy undeploy"),
    "that is allowed": (
        RELEASE | {"undeploy": rollback("deploy", allowFailure=True)},
        "deploy undeploy",
        "migrate deploy undeploy unmigrate",
    ),
    "the order is written out, and a rollback fails": (
        RELEASE | {"unmigrate": rollback("migrate", needs=["deploy", "undeploy"])},
        "deploy undeploy",
        "migrate deploy undeploy",
    ),
    "another order is written": (
        RELEASE | {"undeploy": rollback("deploy", needs="unmigrate")},
        "deploy",
        "migrate deploy unmigrate undeploy",
    ),
    "the announcement fails": (RELEASE | ANNOUNCE, "announce", "migrate deploy announce undeploy unmigrate"),
    "the announcement may fail": (
        RELEASE | {"announce": {"needs": "deploy", "allowFailure": True}},
        "announce",
        "migrate deploy announce",
    ),
    "logs are collected in between": (
        RELEASE | {"logs": {"needs": "deploy", "when": "always"}, "undeploy": rollback("deploy", needs="logs")},
        "deploy",
        "migrate deploy logs undeploy unmigrate",
    ),
    "an alarm is in between": (
        RELEASE
        | ANNOUNCE
        | {"alarm": {"needs": "announce", "when": "failure"}, "undeploy": rollback("deploy", needs="alarm")},
        "announce",
        "migrate deploy announce alarm undeploy unmigrate",
    ),
    "a step in the middle is skipped": (
        RELEASE
        | {"deploy": {"needs": "migrate", "onlyIf": False}, "warm": {"needs": "deploy"}, "cool": rollback("warm")},
        "warm",
        "migrate warm cool unmigrate",
    ),
    "one rollback undoes steps around another": (
        RELEASE | {"rest": {"needs": "deploy"}, "unmigrate": rollback("migrate", "rest")},
        "rest",
        "migrate deploy rest undeploy unmigrate",
    ),
    "two rollbacks undo the same steps": (
        RELEASE | {"unmigrate": rollback("migrate", "deploy"), "undeploy": rollback("migrate", "deploy")},
        "deploy unmigrate undeploy",
        "migrate deploy unmigrate undeploy",
    ),
    "one region fails": (REGIONS, "check-eu", "us eu check-us check-eu back-eu"),
    "the lock is held to the end": (LOCKED, "", "build lock deploy check unlock"),
    "the lock is held for the rollback": (LOCKED, "check", "build lock deploy check back unlock"),
    "the lock is never taken": (LOCKED, "build", "build"),
    "the lock is not wanted": (
        LOCKED | {"lock": {"needs": "build", "onlyIf": False}},
        "",
        "build deploy check",
    ),
    "the lock is released after a fallback": (
        LOCKED | FALLBACK,
        "check back",
        "build lock deploy check back restore unlock",
    ),
    "the fallback is not needed": (LOCKED | FALLBACK, "check", "build lock deploy check back unlock"),
    "the lock is released early on purpose": (
        LOCKED | {"unlock": clean_up("lock", needs=["lock", "deploy"])},
        "",
        "build lock deploy unlock check",
    ),
    "work after the clean-up fails": (
        LOCKED | {"publish": {"needs": ["check", "unlock"]}},
        "publish",
        "build lock deploy check unlock publish back",
    ),
    "the last clean-up fails": (LOCKED | {"unbuild": rollback("build")}, "unlock", "build lock deploy check unlock"),
}


@pytest.mark.long
@pytest.mark.parametrize(("steps", "broken", "ran"), CASES.values(), ids=CASES)
def test_the_commands_that_run(ledger: Ledger, steps: Steps, broken: str, ran: str) -> None:
    ledger.start(steps)
    assert ledger.play(*broken.split()) == ran


def test_a_plain_workflow_is_undone_and_redone(ledger: Ledger) -> None:
    ledger.run = ledger.flows.submit(ledger.with_commands(RELEASE))
    assert ledger.play("deploy") == "migrate deploy undeploy unmigrate"
    ledger.retry()
    assert (ledger.play(), ledger.status) == ("migrate deploy", "SUCCESS")


@pytest.mark.long
@pytest.mark.parametrize("many", [EACH, {"shards": 2}, {"forEach": [1, 2]}, {"job": "two"}])
def test_all_tasks_of_a_rollback_end_before_the_next_one_begins(ledger: Ledger, many: dict[str, Any]) -> None:
    ledger.put_job("two", {"undeploy": {"shards": 2}})
    ledger.start(RELEASE | ANNOUNCE | {"deploy": EACH | {"needs": "migrate"}, "undeploy": rollback("deploy", **many)})
    assert ledger.play("announce") == "migrate deploy deploy announce undeploy undeploy unmigrate"
    ledger.retry()
    assert ledger.play() == "migrate deploy deploy announce"


@pytest.mark.long
def test_a_rollout_that_stops_is_undone_on_its_machines_and_then_the_migration(ledger: Ledger) -> None:
    deploy = EACH | {"needs": "migrate", "atOnce": 1, "stopAfter": 1}
    ledger.start(RELEASE | {"deploy": deploy, "undeploy": rollback("deploy", onEach={"reached": "deploy"})})
    assert ledger.play("deploy") == "migrate deploy undeploy unmigrate"


@pytest.mark.long
def test_a_step_that_times_out_is_undone(ledger: Ledger) -> None:
    ledger.start(TRIP)
    flight, _ = ledger.start_ready()
    ledger.end(flight, failure(Reason.TIMEOUT, "timed out"))
    assert ledger.play() == "hotel cancel-hotel cancel-flight"


@pytest.mark.long
def test_a_rollback_waits_for_automatic_retries(ledger: Ledger) -> None:
    ledger.start(TRIP | {"flight": {"retries": 1, "retryDelay": 0}})
    flight, _ = ledger.start_ready()
    ledger.end(flight, failure(Reason.EXIT_CODE, "exit code 1", exit_code=1))
    assert (ledger.play(), ledger.status) == ("hotel flight", "SUCCESS")


@pytest.mark.long
def test_a_cancel_runs_no_rollback_and_the_clean_up_waits_for_the_running_step(ledger: Ledger) -> None:
    ledger.start(LOCKED)
    check = f"{ledger.run}.check"
    assert ledger.play(until=lambda: check in ledger.start_ready()) == "build lock deploy"
    ledger.flows.service.cancel_workflow(ledger.run, ANN)
    assert ledger.start_ready() == [check]
    ledger.end(check, Result(Status.CANCELLED, Reason.CANCELLED))
    assert (ledger.play(), ledger.status) == ("unlock", "CANCELLED")


@pytest.mark.long
def test_a_run_that_is_cancelled_before_it_has_the_lock_does_not_unlock(ledger: Ledger) -> None:
    ledger.start(LOCKED)
    ledger.start_ready()
    ledger.flows.service.cancel_workflow(ledger.run, ANN)
    assert ledger.play() == "build"


@pytest.mark.long
def test_a_failure_beside_a_rejected_step_is_rolled_back(ledger: Ledger) -> None:
    ledger.start(TRIP | {"pay": {"needs": "hotel", "approval": True}})
    assert ledger.play("flight") == "hotel flight"
    ledger.flows.approvals.reject_task(f"{ledger.run}.pay", BOB)
    assert ledger.play() == "cancel-hotel cancel-flight"


@pytest.mark.long
def test_after_a_cancel_the_rollbacks_can_be_started_by_hand(ledger: Ledger) -> None:
    ledger.start(RELEASE | {"docs": {"approval": True}})
    assert ledger.play("deploy") == "migrate deploy"
    ledger.flows.service.cancel_workflow(ledger.run, ANN)
    assert ledger.play() == ""
    ledger.flows.service.retry([f"{ledger.run}.undeploy"], ANN)
    assert ledger.play() == "undeploy unmigrate"


@pytest.mark.long
def test_a_cancelled_rollback_stops_those_behind_it(ledger: Ledger) -> None:
    ledger.start(RELEASE)
    ledger.flows.service.cancel([f"{ledger.run}.undeploy"], ANN)
    assert ledger.play("deploy") == "migrate deploy"


@pytest.mark.long
def test_retrying_a_failed_rollback_goes_on_with_those_behind_it(ledger: Ledger) -> None:
    ledger.start(LOCKED | {"unbuild": rollback("build")})
    assert ledger.play("check", "back") == "build lock deploy check back unlock"
    assert ledger.flows.error(f"{ledger.run}.unbuild") == f"skipped: {ledger.run}.back failed"
    ledger.flows.service.retry([f"{ledger.run}.back"], ANN)
    # The lock may belong to another run by now.
    assert ledger.play() == "back unbuild"


@pytest.mark.long
def test_retrying_only_the_failed_step_repeats_what_was_undone_beside_it(ledger: Ledger) -> None:
    ledger.start(TRIP)
    ledger.play("flight")
    ledger.flows.service.retry([f"{ledger.run}.flight"], ANN)
    assert (ledger.play(), ledger.status) == ("hotel flight", "SUCCESS")


@pytest.mark.long
def test_no_step_is_retried_while_a_rollback_runs_that_has_waited_for_it(ledger: Ledger) -> None:
    ledger.start({name: TRIP[name] for name in ("hotel", "flight", "cancel-hotel")})
    ledger.play("flight", until=lambda: f"{ledger.run}.cancel-hotel" in ledger.start_ready())
    assert ledger.flows.store.retry([f"{ledger.run}.flight"], ANN) == [Answer.STALE_STATE]


@pytest.mark.long
def test_a_retry_takes_the_lock_again(ledger: Ledger) -> None:
    ledger.start({name: step for name, step in LOCKED.items() if name != "back"})
    ledger.play("check")
    ledger.retry()
    assert ledger.play() == "lock deploy check unlock"


@pytest.mark.long
def test_a_rollback_gets_no_results_of_the_steps_that_it_only_waits_for(ledger: Ledger) -> None:
    ledger.start(TRIP)
    assert ledger.flows.task(f"{ledger.run}.cancel-hotel").spec.needs == [f"{ledger.run}.hotel"]


def _from_step(ledger: Ledger, step: str) -> None:
    started = Reruns.on(ledger.flows.service).rerun(ledger.run, [step], ANN)
    assert started
    ledger.run = started["workflowId"]


@pytest.mark.long
def test_a_run_from_a_step_undoes_the_reused_work_too_and_is_not_retried_without_it(ledger: Ledger) -> None:
    ledger.start(TRIP)
    ledger.play()
    _from_step(ledger, "flight")
    assert ledger.play("flight") == "flight cancel-hotel cancel-flight"
    with pytest.raises(InvalidTask, match="hotel was undone, and a retry can't repeat it"):
        ledger.retry()
    with pytest.raises(InvalidWorkflow, match="cancel-hotel has undone hotel"):
        _from_step(ledger, "flight")


@pytest.mark.long
def test_a_run_from_a_step_needs_the_lock_that_was_released(ledger: Ledger) -> None:
    ledger.start(LOCKED | {"docs": {}})
    ledger.play()
    with pytest.raises(InvalidWorkflow, match="unlock has undone lock"):
        _from_step(ledger, "check")
    _from_step(ledger, "docs")
    assert ledger.play() == "docs"


@pytest.mark.long
@pytest.mark.parametrize(
    ("order", "seen"), [("\n#work hotel flight\nlate #work", "it was skipped"), ("\nhotel flight", "it began")]
)
def test_the_checker_finds_a_run_that_has_ignored_its_order(ledger: Ledger, order: str, seen: str) -> None:
    flows = ledger.flows
    ledger.start({"hotel": {}, "flight": {"needs": "hotel"}, "late": rollback("hotel", needs="hotel")})
    ledger.play("flight")
    flows.redis.hset(flows.keys.workflow(ledger.run), "undoOrder", order)
    next_millisecond(flows.redis)
    (violation,) = flows.violations()
    assert violation.startswith(f"I50 {seen}")


def _large(shape: str, count: int) -> Steps:
    """Return about twice as many steps."""
    half = count // 2
    needs = {
        "chain": lambda number: [f"s{number - 1}"] if number else [],
        "side by side": lambda _: [],
        "through one step": lambda number: (
            [f"s{half}"] if number > half else [f"s{n}" for n in range(99)] * (number == half)
        ),
    }[shape]
    steps: Steps = {f"s{number}": {"needs": needs(number)} if needs(number) else {} for number in range(count)}
    return steps | {f"undo{number}": (rollback if number % 5 else clean_up)(f"s{number}") for number in range(count)}


def _with_written_order(count: int) -> Steps:
    """Return nested clean-ups that need each other, as authors had to write them, and a step after the last one."""
    steps = {name: step for name, step in _large("chain", count).items() if "undoes" not in step}
    for number in range(count):
        inner = f"undo{number + 1}" if number < count - 1 else f"s{number}"
        steps[f"undo{number}"] = clean_up(f"s{number}", needs=list({inner, f"s{count - 1}"}))
    return steps | {"report": {"when": "always", "needs": "undo0"}}


@pytest.mark.long
@pytest.mark.parametrize("shape", ["chain", "side by side", "through one step", "written", "all for the same steps"])
def test_the_order_of_1000_steps_grows_like_their_needs(shape: str) -> None:
    if shape == "written":
        written = _with_written_order(499)
    elif shape == "all for the same steps":
        written = _large("chain", 500) | {f"undo{number}": rollback("s0", "s499") for number in range(500)}
    else:
        written = _large(shape, 500)
    steps = Workflow.of(workflow(written)).tasks
    started = time.process_time()
    _, order = order_fields(steps)
    assert time.process_time() - started < 1
    assert len(order.split()) < 10 * len(steps)


def _commands_to_fail(flows: Flows, shape: str, count: int) -> int:
    """Return how many Redis commands the judging of a run takes whose last step fails."""
    run = flows.submit(_large(shape, count), f"w{count}")
    before = flows.redis.info("stats")["total_commands_processed"]
    while ready := flows.ready():
        for task_id in ready:
            result = failure(Reason.EXIT_CODE, "exit code 1") if task_id == f"{run}.s{count - 1}" else None
            flows.backend.ends(flows.backend.run(task_id, "agent-1"), result)
            flows.store.promote("leader")
    assert flows.task(f"{run}.undo1").status == "SUCCESS"
    assert flows.service.retry_workflow(run, ANN) is Answer.OK
    return int(flows.redis.info("stats")["total_commands_processed"] - before)


@pytest.mark.long
@pytest.mark.parametrize("shape", ["chain", "side by side"])
def test_five_times_the_steps_take_about_five_times_the_commands(flows: Flows, shape: str) -> None:
    # A waiting rollback watches a random step, so the number of its wake-ups varies, and grows with the logarithm.
    small = max(_commands_to_fail(flows, shape, count) for count in (19, 20))
    large = min(_commands_to_fail(flows, shape, count) for count in (99, 100))
    assert large < 12 * small
