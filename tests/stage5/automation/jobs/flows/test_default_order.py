"""Rollouts, and the steps that name a scheduled job, take turns by default."""

from typing import Any

import pytest

from tests.stage5.automation.jobs.flows.stepped import Flows, workflow
from tests.support.migrations import migrate
from tests.support.store_clock import next_millisecond

pytestmark = pytest.mark.long

DEPLOY: dict[str, Any] = {"onEach": ["web1", "web2"]}
YEARLY = {"cron": "0 0 1 1 *"}
both_kinds = pytest.mark.parametrize("kind", ["task", "workflow"])


@pytest.fixture(autouse=True)
def _machines(flows: Flows) -> None:
    for name in DEPLOY["onEach"]:
        flows.backend.agent(name)


def put_scheduled(flows: Flows, kind: str, **fields: Any) -> None:
    work = {"content": "./sync"} if kind == "task" else workflow({"a": {}})
    flows.put_job({"jobId": "sync", kind: work, "schedule": YEARLY, "params": {"shop": {"default": "eu"}}, **fields})


def ready(flows: Flows) -> int:
    flows.settle()
    flows.let_time_pass()
    return len(flows.ready())


def assert_all_end(flows: Flows) -> None:
    while ready(flows):
        flows.finish_all()
    assert (flows.redis.zcard(flows.keys.delayed), flows.redis.keys("*:line*"), flows.violations()) == (0, [], [])


@pytest.mark.parametrize("deploy", [DEPLOY, DEPLOY | {"job": "machine"}, {"job": "rollout"}, {"job": "outer"}])
def test_a_release_waits_for_the_one_before_it(flows: Flows, deploy: dict[str, Any]) -> None:
    flows.put_flow("machine", {"a": {}})
    flows.put_flow("rollout", {"a": DEPLOY})
    flows.put_flow("outer", {"a": {"job": "rollout"}})
    flows.put_flow("release", {"build": {}, "deploy": deploy | {"needs": "build"}})
    first, _ = flows.run("release"), flows.run("release")
    assert flows.ready() == [f"{first}.build"]
    assert_all_end(flows)


@pytest.mark.parametrize("fields", [{"oneAtATime": False}, {"schedule": YEARLY | {"overlap": "allow"}}])
def test_rollouts_overlap_if_their_job_says_so(flows: Flows, fields: dict[str, Any]) -> None:
    flows.put_job({"jobId": "inspect", "workflow": workflow({"a": DEPLOY}), **fields})
    flows.put_flow("outer", {"a": {"job": "inspect"}})
    flows.run("outer")
    flows.run("outer")
    assert ready(flows) == 4


@both_kinds
def test_steps_wait_only_for_a_run_with_their_parameters(flows: Flows, kind: str) -> None:
    put_scheduled(flows, kind)
    flows.run("sync")
    flows.submit({"a": {"job": "sync"}, "b": {"job": "sync"}, "us": {"job": "sync", "params": {"shop": "us"}}})
    assert ready(flows) == 2
    assert_all_end(flows)


@both_kinds
@pytest.mark.parametrize(("shop", "at_once"), [("eu", 1), ("us", 2)])
def test_a_parameter_from_another_step_counts_too(flows: Flows, kind: str, shop: str, at_once: int) -> None:
    put_scheduled(flows, kind)
    flows.run("sync")
    flows.submit({"pick": {"returns": "json"}, "a": {"job": "sync", "params": {"shop": {"task": "pick"}}}})
    flows.finish("w.pick", shop)
    assert ready(flows) == at_once
    assert_all_end(flows)


@both_kinds
def test_the_machines_of_one_step_wait_for_another_run_but_not_for_each_other(flows: Flows, kind: str) -> None:
    put_scheduled(flows, kind)
    flows.run("sync")
    flows.submit({"a": {"job": "sync", **DEPLOY}})
    (other,) = flows.ready()
    flows.finish(other)
    assert ready(flows) == 2
    assert_all_end(flows)


@both_kinds
def test_items_wait_only_for_the_run_of_their_own_shop(flows: Flows, kind: str) -> None:
    put_scheduled(flows, kind)
    flows.run("sync")
    flows.submit({"a": {"job": "sync", "forEach": ["eu", "us", "uk"], "params": {"shop": {"from": "item"}}}})
    assert ready(flows) == 3
    assert_all_end(flows)


@both_kinds
def test_a_run_asks_for_its_approval_when_the_one_before_it_was_cancelled(flows: Flows, kind: str) -> None:
    put_scheduled(flows, kind, approval=True)
    first, second = (flows.run("sync") + ("" if kind == "task" else ".a") for _ in range(2))
    flows.settle()
    assert flows.redis.zrange("approvals:waiting", 0, -1) == [first]
    flows.service.cancel([first], "ann")
    flows.settle()
    assert flows.redis.zrange("approvals:waiting", 0, -1) == [second]


def test_the_checker_finds_two_runs_with_the_same_parameters_at_once(flows: Flows) -> None:
    put_scheduled(flows, "task")
    runs = [flows.run("sync", shop=shop) for shop in ("eu", "us")]
    attempts = [flows.backend.run(run) for run in runs]
    next_millisecond(flows.redis)
    for attempt in attempts:
        flows.backend.ends(attempt)
    next_millisecond(flows.redis)
    assert flows.violations() == []
    flows.redis.hset(flows.keys.task(runs[1]), "jobParams", '{"shop":"eu"}')
    assert "I45" in {violation[:3] for violation in flows.violations()}


def test_stored_jobs_get_the_defaults_also_for_their_unfinished_runs(flows: Flows) -> None:
    release = {"jobId": "release", "workflow": workflow({"a": DEPLOY})}
    flows.put_job(release)
    put_scheduled(flows, "task")
    flows.redis.hset("job:release", "summary", '{"kind":"workflow"}')
    for job in ("release", "sync"):
        flows.redis.hdel(f"job:{job}", "oneAtATime", "sameParams")
        flows.run(job)
    flows.redis.delete("store:format")
    migrate(flows.store)
    flows.put_job(release)
    for job in ("release", "sync"):
        flows.run(job)
    assert (ready(flows), flows.redis.hget("job:release", "revision")) == (3, "1")
    assert_all_end(flows)
