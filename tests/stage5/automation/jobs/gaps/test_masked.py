"""No step gets a part of a value in which a secret was masked."""

from typing import Any

import pytest

from common.domain.status import Status
from stage5_ops.automation.jobs.flows.review import review_step
from tests.stage5.automation.jobs.flows.nesting import RETURNS
from tests.stage5.automation.jobs.flows.stepped import ANN, SECRET, Flows

pytestmark = pytest.mark.long

MASKED = "had a secret in it"


def uses(at: str, **more: Any) -> dict[str, Any]:
    return {"params": {"x": {"task": "a", "at": at, **more}}}


def test_other_parts_and_honest_asterisks_still_work(flows: Flows) -> None:
    hosts = {"forEach": {"task": "a", "at": "/hosts"}}
    good = {"stars": uses("/stars"), "names": hosts | {"params": {"x": {"from": "item", "at": "/name"}}}}
    bad = {"whole": uses(""), "image": uses("/a~1b", default="x"), "keys": uses("/keys"), "items": hosts}
    bad |= {"key": uses(f"/keys/{SECRET}", default=1), "if": {"onlyIf": {"task": "a", "at": "/a~1b", "equals": "x"}}}
    flows.submit({"a": RETURNS, **good, **bad})
    value = {"stars": "***", "a/b": f"{SECRET}/web", "keys": {SECRET: 1}, "hosts": [{"name": "db", "login": SECRET}]}
    flows.finish("w.a", value)
    assert [flows.task(task_id).spec.env["PARAM_X"] for task_id in flows.ready()] == ["db", "***"]
    assert [name for name in bad if MASKED not in flows.error(f"w.{name}")] == []
    assert SECRET not in str(flows.redis.hgetall(flows.keys.task("w.a")))
    flows.finish_all()
    assert flows.violations() == []
    flows.redis.hset(flows.keys.task("w.a"), "gaps", '"masked"')
    assert flows.violations() == ["I34 its parameter x has a masked secret"]


def test_a_mask_is_known_through_shards_child_runs_and_items(flows: Flows) -> None:
    flows.put_flow("inner", {"part": RETURNS | {"shards": 2}}, item={"type": "integer"})
    flows.submit({"a": {"job": "inner", "forEach": [1]}, "good": uses("/0/part/0"), "bad": uses("/0/part/1")})
    for task_id, value in zip(flows.ready(), ("***", SECRET), strict=True):
        flows.finish(task_id, value)
    assert (flows.ready(), MASKED in flows.error("w.bad")) == (["w.good"], True)


def test_a_retry_forgets_the_mask(flows: Flows) -> None:
    flows.submit(
        {"first": {}, "a": RETURNS | {"needs": ["first"], "when": "always"}, "b": uses("") | {"when": "always"}}
    )
    flows.finish("w.first", ok=False)
    flows.finish("w.a", SECRET)
    assert MASKED in flows.error("w.b")
    flows.store.retry(["w.first"], ANN)
    flows.finish_all("***")
    assert flows.store.workflow_status("w") is Status.SUCCESS


def test_an_approver_sees_items_with_a_masked_part_that_is_not_used(flows: Flows) -> None:
    each = {"forEach": {"task": "a"}, "params": {"x": {"from": "item", "at": "/0"}}, "approval": True}
    flows.put_flow("ship", {"a": RETURNS, "each": each})
    run = flows.run("ship")
    flows.finish(f"{run}.a", [["db", SECRET]])
    assert review_step(flows.store, f"{run}.each")["forEach"] == [["db", "***"]]


def test_the_error_names_the_default_that_is_masked(flows: Flows) -> None:
    flows.submit({"a": RETURNS | {"onlyIf": False}, "m": RETURNS, "b": uses("", default={"task": "m"})})
    flows.finish("w.m", SECRET)
    assert flows.error("w.b").startswith("the value of {task: m} had a secret")
