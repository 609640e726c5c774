"""Steps get the values of other steps, and are skipped by their conditions."""

from typing import Any

import pytest
from redis import Redis

from common.domain.status import Answer, Status
from common.store.assign import Assignment
from common.store.keys import Keys
from common.store.wakeup import WakeupSignal
from stage5_ops.automation.jobs.flows.keys import WAKEUP
from stage5_ops.automation.jobs.flows.resolver import StepResolver
from stage5_ops.automation.jobs.flows.store import StepStore
from stage5_ops.automation.jobs.flows.values import Values
from stage5_ops.history.archive.opening import Archive
from stage5_ops.history.archive.reading.needs import NeedsRestorer
from tests.stage5.automation.jobs.flows.stepped import ANN, Flows, workflow
from tests.stage5.console.conftest import BOOT
from tests.stage5.history.archive.moving.world import STUB_LEAVES, World
from tests.stage5.system.problems.finding.conftest import Watched

pytestmark = pytest.mark.long

BUILD: dict[str, Any] = {"type": "CALL", "content": "shop:build"}
TAG, CHANGED = {"task": "build", "at": "/tag"}, {"task": "build", "at": "/changed"}


def test_a_value_arrives_as_a_variable_or_an_argument_and_stays_text(flows: Flows) -> None:
    flows.submit(
        {"build": BUILD, "install": {"params": {"tag": TAG}}, "call": BUILD | {"params": {"all": {"task": "build"}}}}
    )
    flows.finish("w.build", {"tag": "$(id)", "task": "build"})
    assert flows.ready() == ["w.call", "w.install"]
    install = flows.task("w.install").spec
    assert (install.content, install.env) == ("./install", {"PARAM_TAG": "$(id)"})
    assert flows.task("w.call").spec.kwargs == {"all": {"tag": "$(id)", "task": "build"}}


def test_a_false_condition_skips_the_step_and_those_that_refer_to_it(flows: Flows) -> None:
    user = {"params": {"done": {"task": "install"}}}
    flows.submit({"build": BUILD, "install": BUILD | {"onlyIf": CHANGED}, "user": user, "next": {"needs": ["install"]}})
    flows.finish("w.build", {"changed": False})
    assert flows.ready() == ["w.next"]
    why = "skipped: the onlyIf of w.install does not hold, because the value is false"
    assert flows.error("w.install") == flows.error("w.user") == why
    flows.finish("w.next")
    assert flows.store.workflow_status("w") is Status.SUCCESS


def test_a_condition_compares_with_equals_and_can_be_a_parameter_of_the_job(flows: Flows) -> None:
    tasks = {"build": BUILD, "same": {"onlyIf": TAG | {"equals": "v1"}}, "other": {"onlyIf": TAG | {"equals": "v2"}}}
    tasks |= {"asked": {"onlyIf": {"from": "all"}}}
    flows.put_job({"jobId": "release", "params": {"all": {"type": "boolean"}}, "workflow": workflow(tasks)})
    run = flows.run("release", all=False)
    flows.finish(f"{run}.build", {"tag": "v1"})
    assert flows.ready() == [f"{run}.same"]


def test_a_value_that_does_not_fit_fails_the_step(flows: Flows) -> None:
    flows.submit({"build": BUILD, "a": {"params": {"x": CHANGED}}, "b": {"onlyIf": TAG}, "c": {"needs": ["a"]}})
    flows.finish("w.build", {"tag": "v1"})
    assert flows.error("w.a") == "the value of 'build' has nothing at /changed"
    assert "is not a boolean" in flows.error("w.b")
    assert (flows.error("w.c"), flows.store.workflow_status("w")) == ("skipped: w.a failed", Status.FAILED)


def test_the_value_of_shards_is_a_list_in_their_order(flows: Flows) -> None:
    flows.submit({"part": BUILD | {"shards": 3}, "sum": {"params": {"parts": {"task": "part"}}}})
    for number, value in ((2, "c"), (0, "a"), (1, None)):
        flows.finish(f"w.part.{number}", value)
    spec = flows.task("w.sum").spec
    assert (spec.env, spec.kwargs) == ({"PARAM_PARTS": '["a",null,"c"]'}, {"parts": ["a", None, "c"]})


def test_a_retry_resolves_again(flows: Flows) -> None:
    flows.submit({"build": BUILD, "report": {"params": {"tag": TAG}, "when": "always"}})
    flows.finish("w.build", ok=False)
    assert flows.error("w.report") == "'build' has no value, because it failed"
    assert flows.store.retry(["w.build"], ANN) == [Answer.OK]
    flows.finish("w.build", {"tag": "v2"})
    assert (flows.ready(), flows.task("w.report").spec.env) == (["w.report"], {"PARAM_TAG": "v2"})


def unresolved(flows: Flows) -> None:
    """Leave w.install waiting for the resolver."""
    flows.submit(
        {"first": {}, "build": BUILD | {"needs": ["first"], "when": "always"}, "install": {"params": {"tag": TAG}}}
    )
    flows.finish("w.first", ok=False)
    flows.finish("w.build", {"tag": "v1"}, settle=False)
    flows.store.promote("leader")


def test_no_agent_gets_a_step_without_its_values(flows: Flows) -> None:
    unresolved(flows)
    flows.redis.zadd(flows.keys.pending, {"w.install": 0})
    assert flows.store.assign([Assignment("w.install", "agent-1", BOOT)], "leader", 1)[0][0] is Answer.STALE_STATE
    assert "waits for a task-manager" in flows.store.waiting("w.install")


def test_another_manager_takes_over_from_one_that_stalls(flows: Flows) -> None:
    unresolved(flows)
    stalled = StepStore(flows.store, "manager-2")
    (step,) = stalled.take(5).steps
    outcome = flows.resolver.decide(step, Values(flows.store))
    flows.let_time_pass()
    assert flows.ready() == ["w.install"]
    assert stalled.commit(step, outcome) is Answer.STALE_STATE


def test_a_manager_that_stalls_over_a_retry_stores_no_old_value(flows: Flows) -> None:
    unresolved(flows)
    stalled = StepStore(flows.store, "manager-2")
    (step,) = stalled.take(5).steps
    outcome = flows.resolver.decide(step, Values(flows.store))
    assert flows.store.retry(["w.first"], ANN) == [Answer.STALE_STATE]
    flows.store.cancel(["w.install"], ANN)
    assert flows.store.retry(["w.first", "w.install"], ANN) == [Answer.OK] * 2
    flows.finish("w.first")
    flows.finish("w.build", {"tag": "v2"}, settle=False)
    flows.store.promote("leader")
    assert stalled.commit(step, outcome) is Answer.STALE_STATE
    assert (flows.ready(), flows.task("w.install").spec.env) == (["w.install"], {"PARAM_TAG": "v2"})


def test_a_damaged_step_fails_alone(flows: Flows) -> None:
    flows.submit({"build": BUILD, "a": {"params": {"tag": TAG}}, "b": {"params": {"tag": TAG}}})
    flows.redis.hset(flows.keys.task("w.a"), "step", "{")
    flows.finish("w.build", {"tag": "v1"})
    assert (flows.task("w.a").status, flows.ready()) == (Status.FAILED, ["w.b"])


def test_the_resolver_reads_the_store_only_when_it_is_woken(flows: Flows, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("stage5_ops.automation.jobs.flows.resolver.INTERRUPTIBLE_WAIT", 0.01)
    resolver = StepResolver(flows.store, "manager-2", {}, WakeupSignal(flows.redis, flows.keys, WAKEUP))
    resolver.step()
    unresolved(flows)
    flows.redis.delete(WAKEUP)
    resolver.step()
    assert flows.task("w.install").spec.env == {}
    flows.let_time_pass()
    flows.store.promote("leader")
    resolver.step()
    assert flows.task("w.install").spec.env == {"PARAM_TAG": "v1"}


def test_a_step_that_no_manager_takes_is_a_problem(flows: Flows) -> None:
    unresolved(flows)
    system = Watched(flows.redis)
    system.ahead = 90
    assert "w.install" in system.only("steps-stuck").summary
    flows.settle()
    assert "steps-stuck" not in system.problems()


def test_an_archived_run_is_resolved_again(redis: Redis, local_archive: Archive) -> None:
    world = World(redis, Keys(), local_archive)
    world.settle()
    redis.delete(Keys().agent("agent-1"))
    flows = Flows(redis)
    flows.submit({"build": BUILD, "gate": {}, "install": {"params": {"tag": TAG}, "needs": ["gate"]}})
    flows.finish("w.build", {"tag": "v1"})
    flows.finish("w.gate", ok=False)
    world.settle(STUB_LEAVES)
    assert world.hash("w.build") == {}
    assert world.store.retry(["w.gate"], ANN) == [Answer.OK]
    flows.finish("w.gate")
    world.settle()
    NeedsRestorer(world.store, world.store.archive).step()
    flows.let_time_pass()
    assert (flows.ready(), flows.task("w.install").spec.env) == (["w.install"], {"PARAM_TAG": "v1"})


def test_a_step_waits_with_the_reason_while_it_cannot_be_resolved(flows: Flows) -> None:
    unresolved(flows)
    flows.redis.hset(flows.keys.task("w.build"), "status", "PENDING")
    flows.settle()
    assert "has not ended yet" in flows.store.waiting("w.install")
    flows.redis.hset(flows.keys.task("w.build"), "status", "SUCCESS")
    flows.let_time_pass()
    assert (flows.ready(), flows.store.waiting("w.install")) == (["w.install"], "")
