"""A large value is stored once, and every task still gets it."""

from typing import Any
from unittest.mock import patch

import pytest

from common.domain.attempt import Attempt
from common.domain.errors import InvalidWorkflow
from common.domain.result import Reason, failure, success
from common.domain.status import Status
from common.domain.task import Task
from common.features.stage5.trust import SHARED, kinds_refused
from common.features.upgrades.versions import FIELDS
from common.store.assign import Assignment
from common.store.base import Limits
from common.store.codec import decode_task
from common.store.tasks import TaskStore
from common.strategies.pool import requirements_of
from dts_tools.doctor.history.checker import CheckSettings
from dts_tools.doctor.history.store_scan import RecordPaths, check_all_histories
from stage3_kafka.agent.store_check import StoreCheck
from stage5_ops.automation.approvals.requests import RequestReader
from stage5_ops.automation.approvals.terminal import print_request
from stage5_ops.automation.jobs.flows import sharing
from stage5_ops.automation.jobs.flows.sharing_store import put_shared
from tests.stage5.automation.jobs.flows.stepped import ANN, Flows, workflow
from tests.stage5.console.conftest import BOOT
from tests.support.store_invariants import snapshot

pytestmark = pytest.mark.long

LARGE = "needle é" + "x" * 600_000
MAKE = {"returns": "json"}
USE = {"params": {"data": {"task": "make"}, "small": 1}}
FUNCTION = {"type": "CALL", "content": "app:use"}


def assign(flows: Flows, task_id: str) -> Attempt:
    ((_, attempt),) = flows.store.assign([Assignment(task_id, "agent-1", BOOT)], "leader", 1)
    return Attempt(task_id, attempt, "agent-1", BOOT)


def run(flows: Flows, task_id: str, *, ok: bool = True) -> Task:
    """Run a task to its end, and return it as its agent got it."""
    flows.settle()
    attempt = assign(flows, task_id)
    ((_, task),) = flows.store.start([attempt], "agent-1", BOOT)
    flows.backend.ends(attempt, success() if ok else failure(Reason.EXIT_CODE, "failed", exit_code=1))
    flows.settle()
    assert task
    return task


def copies(flows: Flows) -> int:
    return str(snapshot(flows.redis)).count("needle")


def two_shards(flows: Flows) -> None:
    flows.submit({"make": MAKE, "use": USE | {"shards": 2}})
    flows.finish("w.make", LARGE)


@pytest.mark.parametrize("kind", [{}, FUNCTION], ids=["command", "function"])
@pytest.mark.parametrize("many", [{"shards": 4}, {"onEach": True}, {"forEach": [0, 1, 2, 3]}], ids=str)
def test_a_large_value_is_not_copied_to_each_task(flows: Flows, many: Any, kind: Any) -> None:
    for number in (2, 3, 4):
        flows.backend.agent(f"agent-{number}")
    flows.submit({"make": MAKE, "use": USE | many | kind})
    flows.finish("w.make", LARGE)
    # The step that returned it has it too, and so has a step with forEach.
    assert copies(flows) == 2 + ("forEach" in many)
    spec = run(flows, "w.use.3").spec
    small = {"small": 1} | ({"item": 3} if "forEach" in many else {})
    shard = {"TASK_SHARD": "3", "TASK_SHARDS": "4"} if "shards" in many else {}
    assert spec.kwargs == {"data": LARGE} | (small if kind else {})
    assert spec.env == shard | ({} if kind else {f"PARAM_{name.upper()}": str(value) for name, value in small.items()})
    assert (flows.task("w.use.3").spec, flows.task("w.use.3").truncated) == (spec, ())
    assert "kwargs" in flows.store.summaries(["w.use.3"])[0].truncated


def test_items_share_the_constants_of_their_step_and_the_history_check_accepts_that(flows: Flows) -> None:
    text = LARGE[:60_000]
    use = {"forEach": list(range(20)), "env": {"TEXT": text}, "params": {"constant": text}}
    flows.put_job({"jobId": "load", "workflow": workflow({"use": use})})
    run_id = flows.run("load")
    assert run(flows, f"{run_id}.use.7").spec.env == {"TEXT": text, "PARAM_CONSTANT": text, "PARAM_ITEM": "7"}
    assert "needle" not in str(flows.redis.hgetall(f"task:{run_id}.use.7"))
    assert violations(flows) == []


def violations(flows: Flows) -> list[str]:
    report = check_all_histories((flows.redis, flows.keys), CheckSettings(0), RecordPaths())
    return [found.invariant.name for outcome in report.outcomes for found in outcome.violations]


def test_the_history_check_compares_a_shared_value_while_it_is_stored(flows: Flows) -> None:
    two_shards(flows)
    run(flows, "w.use.0")
    assert violations(flows) == []
    flows.redis.hset("values:w", f"{flows.redis.hget('task:w.use.0', SHARED)!s}:kwargs", '{"data":"other"}')
    assert violations(flows) == ["I34"]
    flows.redis.delete("values:w")
    assert violations(flows) == []


def test_a_retried_shard_gets_the_new_value_of_a_step_that_ran_again(flows: Flows) -> None:
    flows.submit({"first": {}, "make": MAKE | {"needs": "first", "when": "always"}, "use": USE | {"shards": 2}})
    for value in (LARGE, "short", LARGE + "y", LARGE + "z"):
        flows.finish("w.first", ok=False)
        flows.finish("w.make", value)
        for number in (0, 1):
            spec = run(flows, f"w.use.{number}", ok=False).spec
            assert (spec.env.get("PARAM_DATA"), spec.kwargs) == (
                (value, {}) if value == "short" else (None, {"data": value})
            )
        assert flows.service.retry_workflow("w", ANN).done


def test_a_task_whose_value_was_deleted_fails_and_a_retry_repairs_it(flows: Flows) -> None:
    two_shards(flows)
    flows.redis.delete("values:w")
    flows.backend.run("w.use.0")
    assert flows.task("w.use.0").status is Status.FAILED
    assert "retry the workflow" in flows.error("w.use.0")
    flows.service.retry_workflow("w", ANN)
    assert run(flows, "w.use.0").spec.kwargs == {"data": LARGE}


def test_the_value_is_deleted_with_its_workflow(flows: Flows) -> None:
    two_shards(flows)
    flows.service.cancel_workflow("w", ANN)
    flows.settle()
    assert TaskStore(flows.redis, limits=Limits(retention=-60)).purge("leader") == 3
    assert copies(flows) == 0


def test_an_agent_that_reads_redis_itself_gets_the_task_only_if_it_adds_the_value(flows: Flows) -> None:
    two_shards(flows)
    brief = flows.store.ready_tasks()
    assert all(
        {SHARED, "paramFiles"} <= requirements_of(task)[2] for task in (*brief, *flows.store.read_details(brief))
    )
    leases = {"fields": "withheld"}, {"fields": "withheld,secrets"}, {"joined": "1"}, {"fields": ",".join(FIELDS)}
    assert [SHARED in kinds_refused(lease) for lease in leases] == [True, False, False, False]
    ((_, fields),) = StoreCheck(flows.redis, flows.keys).start([assign(flows, "w.use.0")], "agent-1", BOOT)
    assert decode_task(fields).spec.kwargs == {"data": LARGE}


def test_an_approver_sees_the_value_also_after_many_other_tasks_with_it(flows: Flows) -> None:
    steps = {"make": MAKE, **{name: USE | {"shards": 16, "approval": {}} for name in "ab"}}
    flows.put_job({"jobId": "load", "workflow": workflow(steps)})
    run_id = flows.run("load")
    flows.finish(f"{run_id}.make", LARGE)
    (shown,) = RequestReader(flows.store).details(flows.task(f"{run_id}.b.0"))["tasks"]
    assert (shown["count"], shown["kwargs"]) == (16, {"data": LARGE})


def test_other_work_does_not_wait_for_all_tasks_with_a_large_value(flows: Flows) -> None:
    flows.submit({"make": MAKE, "use": USE | {"shards": 10}})
    flows.finish("w.make", LARGE)
    flows.backend.submit("x-later")
    assert "x-later" in [task.task_id for task in flows.store.ready_tasks(2)]


def test_a_large_script_for_many_shards_is_refused_before_it_reaches_redis(flows: Flows) -> None:
    with pytest.raises(InvalidWorkflow, match="more than 256 MiB"):
        flows.submit({"use": {"content": LARGE, "shards": 900}})
    assert copies(flows) == 0


@pytest.mark.parametrize("kind", [{}, FUNCTION], ids=["command", "function"])
def test_plain_steps_share_a_value_and_keep_their_own_parameters(flows: Flows, kind: Any) -> None:
    steps = {name: {"params": {"data": {"task": "make"}, "own": [name]}, **kind} for name in "abc"}
    flows.submit({"make": MAKE, **steps})
    flows.finish("w.make", LARGE)
    assert copies(flows) == 2
    for name in steps:
        assert run(flows, f"w.{name}").spec.kwargs == {"data": LARGE, "own": [name]}
    assert violations(flows) == []


@pytest.mark.parametrize("many", [{"shards": 70}, {"forEach": list(range(210))}], ids=["shards", "items"])
def test_a_value_is_not_sent_to_redis_again_in_each_turn(flows: Flows, many: Any) -> None:
    flows.submit({"make": MAKE, "use": USE | many})
    with patch.object(sharing, "put_shared", wraps=put_shared) as put:
        flows.finish("w.make", LARGE)
    # A list is first checked, and then its items are created.
    assert put.call_count == 1 + ("forEach" in many)


@pytest.mark.parametrize("used", [False, True])
@pytest.mark.parametrize(("steps", "items"), [("a", [1, 2]), ("ab", [1])])
def test_large_values_of_child_runs_fail_only_a_run_that_uses_them(
    flows: Flows, steps: str, items: Any, used: bool
) -> None:
    flows.put_flow("inner", dict.fromkeys(steps, MAKE), item={"type": "integer"})
    flows.put_flow("middle", {"each": {"job": "inner", "forEach": items}})
    flows.submit({"make": {"job": "middle"}, "use": USE if used else {"needs": "make"}})
    flows.finish_all("x" * 2_200_000)
    step = flows.task("w.make")
    assert step.result
    assert (step.status, step.result.returned_json) == (Status.FAILED if used else Status.SUCCESS, "")
    assert ("w.use uses its value" if used else "it has no value") in str(snapshot(flows.redis))


def test_the_command_shows_an_approver_the_start_and_size_of_a_large_value(flows: Flows, capsys: Any) -> None:
    flows.put_flow("load", {"make": MAKE, "use": USE | {"approval": {}, "env": {"OWN": "y" * 11_000}}})
    run_id = flows.run("load")
    flows.finish(f"{run_id}.make", LARGE)
    print_request(RequestReader(flows.store).details(flows.task(f"{run_id}.use")), 0)
    shown = capsys.readouterr().out
    assert len(shown) < 13_000
    assert all(text in shown for text in ("needle", "600,008 characters", "--json", "y" * 11_000))
