"""A function gets the parameters `all.0`, `all.1` and so on as one list."""

import json
from typing import Any

import pytest

from common.domain.errors import InvalidWorkflow
from common.domain.status import Status
from tests.stage5.automation.jobs.flows.stepped import SECRET, Flows

pytestmark = pytest.mark.long

CALL = {"type": "CALL", "content": "shop:work"}


def takes(*elements: Any) -> dict[str, Any]:
    return CALL | {"params": {f"all.{at}": element for at, element in reversed(list(enumerate(elements)))}}


@pytest.mark.parametrize("count", [12, pytest.param(300, marks=pytest.mark.long)])
def test_the_values_arrive_in_order(flows: Flows, count: int) -> None:
    steps = {f"s{number}": CALL for number in range(count)}
    flows.submit(steps | {"sum": takes(*({"task": name} for name in steps))})
    for name in steps:
        flows.finish(f"w.{name}", name)
    assert flows.task("w.sum").spec.kwargs == {"all": list(steps)}
    flows.finish_all()
    assert flows.violations() == []
    flows.redis.hset(flows.keys.task("w.sum"), "kwargs", json.dumps({"all": ["other", *list(steps)[1:]]}))
    assert flows.violations() == ["I34 its parameter all.0 is not what s0 has returned"]


def test_a_list_in_a_job_has_constants_and_parameters(flows: Flows) -> None:
    mixed = takes({"from": "n"}, {"task": "a"}, 3)
    steps = {"a": CALL, "b": mixed, "c": takes({"from": "n"}, 3), "d": mixed | {"forEach": [0]}}
    flows.put_flow("job", steps, n={"type": "integer"})
    run = flows.run("job", n=1)
    flows.finish(f"{run}.a", 2)
    given = [flows.task(task_id).spec.kwargs for task_id in flows.ready()]
    assert given == [{"all": [1, 2, 3]}, {"all": [1, 3]}, {"all": [1, 2, 3], "item": 0}]
    flows.finish_all()
    assert flows.violations() == []


def test_a_large_list_is_shared_only_as_a_whole(flows: Flows) -> None:
    large = "x" * 600_000
    flows.submit({"a": CALL, "b": takes({"task": "a"}, 1) | {"shards": 2}, "c": takes({"task": "a"}, 2)})
    flows.finish("w.a", large)
    given = [flows.task(task_id).spec.kwargs["all"] for task_id in flows.ready()]
    assert given == [[large, 1], [large, 1], [large, 2]]
    assert flows.redis.hget(flows.keys.task("w.b.1"), "kwargs") == '{"all":"..."}'
    flows.finish_all()
    assert flows.violations() == []


def test_no_list_has_a_masked_or_skipped_value(flows: Flows) -> None:
    flows.submit({"a": CALL, "b": CALL | {"onlyIf": False}, "c": takes(1, {"task": "a"}), "d": takes(1, {"task": "b"})})
    flows.finish("w.a", SECRET)
    assert "had a secret" in flows.error("w.c")
    assert flows.task("w.d").status is Status.CANCELLED


@pytest.mark.parametrize(
    ("step", "message"),
    [
        (CALL | {"params": {"all.1": 1}}, "from all.0 on"),
        (CALL | {"params": {"all.0": 1, "all": 1}}, "no other parameter"),
        (takes({"from": "item"}) | {"forEach": [1]}, "the item of forEach"),
        (takes(1) | {"kwargs": {"all": 1}}, "is also set"),
        ({"params": {"all.0": 1}}, "can't be the name of a parameter"),
    ],
)
def test_an_unclear_list_is_refused(flows: Flows, step: dict[str, Any], message: str) -> None:
    with pytest.raises(InvalidWorkflow, match=message):
        flows.submit({"a": step})
