"""A large run slows only itself, and its cancel comes first."""

from collections import Counter
from typing import Any

import pytest

from common.domain.status import Answer, Status
from common.domain.task import Submission
from common.store.assign import Assignment
from dts_tools.lab.until import until
from stage5_ops.automation.jobs.flows import item_list
from stage5_ops.automation.jobs.flows.keys import DUE
from stage5_ops.automation.jobs.flows.store import StepStore
from stage5_ops.automation.jobs.flows.values import Values
from stage5_ops.history.archive.moving.archiver import POLL_INTERVAL, Archiver
from stage5_ops.history.archive.moving.mover import Mover
from stage5_ops.history.archive.opening import Archive
from tests.stage2.conftest import StoppedClock
from tests.stage5.automation.jobs.flows.stepped import ANN, BOB, Flows, set_limits
from tests.stage5.automation.jobs.flows.test_history_check import violations
from tests.stage5.console.conftest import BOOT
from tests.stage5.system.problems.finding.conftest import Watched
from tests.stage5.system.problems.finding.test_stalls import later

pytestmark = pytest.mark.long

SMALL = {"a": {"params": {"sizes": [1]}}}
"""A workflow whose step needs one turn of a task-manager."""


def items(count: int, **fields: Any) -> dict[str, Any]:
    passed = {"params": {"part": {"from": "item"}}} if "job" in fields else {}
    return {"forEach": [str(number) for number in range(count)], **passed, **fields}


def test_items_are_ready_in_the_order_of_their_numbers(flows: Flows) -> None:
    flows.submit({"a": items(250)})
    flows.settle()
    assert [task.task_id for task in flows.store.ready_tasks(250)] == [f"w.a.{number}" for number in range(250)]


def test_a_due_step_waits_for_one_turn_of_a_run_with_many(flows: Flows) -> None:
    flows.put_flow("inner", {f"s{number}": items(1) for number in range(30)})
    flows.submit({name: {"job": "inner"} for name in "abcd"})
    while flows.count() < 124:
        flows.turns(1)
    flows.submit(SMALL, "small")
    flows.turns(2)
    assert flows.redis.zscore(flows.keys.pending, "small.a")


def test_a_turn_checks_or_creates_one_batch_of_items(flows: Flows, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(item_list, "BATCH", 2)
    flows.submit({"each": items(5)})
    made = []
    for _ in range(6):
        flows.turns(1)
        made.append(flows.count() - 1)
    assert made == [0, 0, 0, 2, 4, 5]


def test_a_large_run_pauses_while_other_work_is_active(flows: Flows) -> None:
    flows.resolver.clock = clock = StoppedClock()
    flows.submit({"each": items(1500, atOnce=1)})
    while flows.count() == 1:
        flows.turns(1)

    def has_paused() -> bool:
        flows.service.submit_all([Submission(content="true")], BOB)
        return flows.resolver.step() > 0

    until(has_paused)
    clock.ahead -= 1
    flows.submit(SMALL, "small")
    count = flows.count()
    flows.resolver.step()
    assert (bool(flows.redis.zscore(flows.keys.pending, "small.a")), flows.count()) == (True, count)
    clock.ahead += 2
    flows.resolver.step()
    assert flows.count() > count


def test_the_backlog_of_the_archive_waits_for_a_large_cancel(flows: Flows, local_archive: Archive) -> None:
    mover = Mover(flows.store, local_archive, "m1")
    mover.settle()
    archiver = Archiver(mover, StoppedClock())
    flows.submit({"each": items(1001)})
    flows.settle()
    flows.store.cancel_workflow("w", ANN)
    flows.turns(10)
    assert archiver.step() == POLL_INTERVAL
    flows.settle()
    assert archiver.step() == 0


def test_a_long_queue_of_steps_that_moves_is_no_problem(flows: Flows) -> None:
    flows.submit({f"s{number}": items(1) for number in range(30)})
    flows.redis.zadd(DUE, {f"w.s{number}": number for number in range(30)})
    system = Watched(flows.redis)
    flows.turns(1)
    assert "steps-stuck" not in system.problems()
    system.ahead = 90
    assert system.only("steps-stuck")


def test_large_runs_take_turns_with_other_tasks_for_slots(flows: Flows) -> None:
    for run in ("first", "second"):
        flows.submit({"each": items(1001, atOnce=20)}, run)
        flows.settle()
    flows.service.submit_all([Submission(task_id=f"plain.{number}", content="true") for number in range(5)], BOB)
    runs = [task.task_id.partition(".")[0] for task in flows.store.ready_tasks(100)]
    assert (sorted(runs[:3]), runs[:15], len(runs)) == (["first", "plain", "second"], runs[:3] * 5, 45)
    assert {flows.store.ready_tasks(1)[0].task_id.partition(".")[0] for _ in range(100)} == set(runs)

    flows.store.cancel([f"plain.{number}" for number in range(5)], BOB)
    assert flows.store.next_waits() > 0
    flows.service.submit_all([Submission(task_id=name, content="true", priority=9) for name in "ab"], BOB)
    assert [task.task_id for task in flows.store.ready_tasks(2)] == ["a", "b"]


def test_the_waiting_tasks_of_a_large_run_are_checked_less_often(flows: Flows) -> None:
    steps: Any = {"a": {}, "b": {"needs": ["a"], "shards": 900}}
    flows.put_flow("inner", steps)
    flows.submit({name: {"job": "inner"} for name in "abcdefgh"})
    flows.submit(steps, "small")
    flows.settle()
    before = flows.store.now() * 1000
    flows.redis.zadd(flows.keys.delayed, dict.fromkeys(map(str, flows.redis.zrange(flows.keys.delayed, 0, -1)), 0))
    flows.settle()
    soon = flows.redis.zrangebyscore(flows.keys.delayed, 0, before + 16_000)
    assert {str(task_id).partition(".")[0] for task_id in soon} == {"small"}


@pytest.mark.parametrize(
    "shape",
    [
        "items",
        "shards in items",
        "items in items",
        "doubling",
    ],
)
def test_a_run_leaves_room_in_the_queue_and_still_ends(flows: Flows, shape: str) -> None:
    flows.put_flow("inner", {"a": items(5) if shape == "items in items" else {"shards": 5}}, part={})
    steps = {"items": items(150), "doubling": {"job": flows.put_doubling_jobs(7)}}
    set_limits(flows.store, pending=100)
    flows.submit({"go": steps.get(shape, items(60, job="inner"))})
    while ready := flows.ready():
        assert flows.redis.zcard(flows.keys.index(Status.PENDING)) < 100
        flows.finish(ready[0])
    assert flows.store.workflow_status("w") is Status.SUCCESS


@pytest.mark.parametrize("shape", ["doubling", "items in items"])
def test_a_cancelled_run_does_not_grow_and_a_retry_completes_it(flows: Flows, shape: str) -> None:
    flows.put_flow("inner", {"each": items(3)}, part={})
    flows.submit({"go": {"job": flows.put_doubling_jobs(5)} if shape == "doubling" else items(8, job="inner")})
    while (count := flows.count()) < 15:
        flows.turns(1)
    flows.store.cancel_workflow("w", ANN)
    assert (flows.ready(), flows.count(), flows.store.workflow_status("w")) == ([], count, Status.CANCELLED)

    assert flows.service.retry_workflow("w", ANN) is Answer.OK
    flows.finish_all()
    assert (flows.store.workflow_status("w"), violations(flows)) == (Status.SUCCESS, [])


@pytest.mark.parametrize("step", [items(3), {"job": "deep"}], ids=["items", "child"])
def test_a_manager_that_took_a_step_before_the_cancel_creates_nothing(flows: Flows, step: Any) -> None:
    flows.put_flow("deep", {"a": {}})
    flows.put_flow("inner", {"last": step})
    flows.submit({"go": {"job": "inner"}})
    steps = StepStore(flows.store, "manager-2")
    while True:
        (taken,) = steps.take(1).steps
        if taken.task_id.endswith(".last") and taken.stored.phase == "open":
            break
        steps.commit(taken, flows.resolver.decide(taken, Values(flows.store)))
    flows.store.cancel_workflow("w", ANN)
    steps.commit(taken, flows.resolver.decide(taken, Values(flows.store)))
    assert (flows.ready(), flows.count(), flows.store.workflow_status("w")) == ([], 2, Status.CANCELLED)


def test_a_clean_up_inside_a_cancelled_run_creates_its_items_and_child_runs(flows: Flows) -> None:
    flows.put_flow("tidy", {"each": items(2)}, part={})
    flows.put_flow("inner", {"a": {}, "clean": items(2, job="tidy", needs=["a"], when="always")})
    flows.submit({"go": {"job": "inner"}})
    (work,) = flows.ready()
    flows.store.cancel_workflow("w", ANN)
    assert flows.store.assign([Assignment(work, "agent-1", BOOT)], "leader", 1)[0][0] is Answer.STALE_STATE
    assert len(flows.ready()) == 4
    flows.finish_all()
    assert (flows.store.workflow_status("w"), violations(flows)) == (Status.CANCELLED, [])


def test_many_items_are_cancelled_in_batches_and_none_starts_meanwhile(flows: Flows) -> None:
    flows.submit({"each": items(350, atOnce=250)})
    running = [flows.backend.run(task_id) for task_id in flows.ready()[::80]]
    flows.store.cancel_workflow("w", ANN)
    assert all(flows.task(attempt.task_id).cancel_requested for attempt in running)
    left = [Assignment(task.task_id, "agent-1", BOOT) for task in flows.store.ready_tasks(10)]
    assert [answer for answer, _ in flows.store.assign(left, "leader", 1)] == [Answer.STALE_STATE] * 10
    assert violations(flows) == []
    for attempt in running:
        flows.backend.ends(attempt)
    assert (flows.ready(), flows.store.workflow_status("w"), violations(flows)) == ([], Status.CANCELLED, [])
    flows.service.retry_workflow("w", ANN)
    assert len(flows.ready()) == 250


def commands_of_promotes(flows: Flows) -> list[int]:
    """Call `promote` until nothing is left, and return how many commands each call ran in the test's database."""
    database, counts = flows.redis.get_connection_kwargs()["db"], Counter[int]()
    with flows.redis.monitor() as monitor:
        while flows.store.promote("leader"):
            pass
        flows.redis.echo("done")
        call = 0
        for seen in monitor.listen():
            if seen["db"] == database:
                if seen["command"] == "ECHO done":
                    break
                call += seen["client_type"] != "lua"
                counts[call] += 1
    return list(counts.values())


@pytest.mark.parametrize("same_needs", [True, False])
def test_no_script_is_long_when_many_tasks_need_many(flows: Flows, same_needs: bool) -> None:
    steps: Any = {"a": {"shards": 150}}
    for number in range(150):
        own = f"own{0 if same_needs else number}"
        steps |= {own: {}, f"b{number}": {"needs": [own, "a"], "when": "always"}}
    flows.submit(steps)
    flows.store.cancel_workflow("w", ANN)
    counts = commands_of_promotes(flows)
    assert (sum(counts) if same_needs else max(counts)) < 20_000
    assert flows.redis.zcard(flows.keys.pending) == 150
    assert flows.redis.keys("*:needed") == []


def test_one_turn_cancels_many_small_child_runs(flows: Flows) -> None:
    flows.submit({"go": {"job": flows.put_doubling_jobs(5)}})
    innermost, *_ = flows.ready()
    flows.store.cancel_workflow("w", BOB)
    flows.turns(5)
    assert (flows.store.workflow_status("w"), violations(flows)) == (Status.CANCELLED, [])
    assert flows.store.history(innermost)[-1]["by"] == BOB


def test_a_large_child_run_is_cancelled_in_batches_and_its_running_tasks_first(flows: Flows) -> None:
    flows.put_flow("inner", {"a": {"shards": 150}, "b": {"needs": ["a"]}, "z": {}})
    flows.submit({"go": {"job": "inner"}})
    running = flows.backend.run(flows.ready()[-1])
    flows.store.cancel_workflow("w", ANN)
    flows.turns(1)
    assert (flows.task(running.task_id).cancel_requested, flows.redis.zcard(flows.keys.pending)) == (True, 50)
    assert (flows.ready(), flows.store.workflow_status("w")) == ([], Status.RUNNING)
    flows.backend.ends(running)
    assert (flows.ready(), flows.store.workflow_status("w"), violations(flows)) == ([], Status.CANCELLED, [])
    flows.service.retry_workflow("w", ANN)
    assert len(flows.ready()) == 150


def test_tasks_that_wait_for_their_cancel_are_no_stalled_queue(flows: Flows) -> None:
    flows.put_flow("inner", {"a": {}})
    flows.submit({"go": {"job": "inner"}})
    flows.settle()
    system = Watched(flows.redis)
    system.machine("web1")
    assert "queue-stalled" in later(system, 400)
    flows.store.cancel_workflow("w", ANN)
    assert "queue-stalled" not in later(system, 400)


@pytest.mark.parametrize("shape", ["items", "shards of a job", "shards"])
def test_a_run_of_over_a_hundred_tasks_has_a_lane(flows: Flows, shape: str, local_archive: Archive) -> None:
    if shape == "shards":
        Mover(flows.store, local_archive, "m1").settle()
    if shape == "shards of a job":
        flows.put_flow("many", {"a": {"shards": 101}})
        flows.run("many")
    else:
        flows.submit({"a": items(100) if shape == "items" else {"shards": 101}})
    flows.settle()
    flows.service.submit_all([Submission(task_id="z", content="true")], BOB)
    assert "z" in [task.task_id for task in flows.store.ready_tasks(2)]
