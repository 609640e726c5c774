"""Marks pass from function to function. Everything else gets plain JSON, and nothing else is decoded."""

import json
from datetime import date
from typing import Any

import pytest

from common.features.outputs.needed import NeededResults
from common.features.upgrades.agents import fields_used
from common.features.upgrades.versions import ENCODED
from dts_client.encoding import decode, encode
from stage5_ops.automation.jobs.flows.followers import Followers
from tests.stage5.automation.jobs.flows.nesting import RETURNS, TAG
from tests.stage5.automation.jobs.flows.stepped import ANN, SECRET, Flows

pytestmark = pytest.mark.long

CALL = {"type": "CALL", "content": "shop:work"}
DAY, TEXT = date(2030, 1, 2), "2030-01-02"
MARKED = encode(DAY)


def takes(task: str, **more: Any) -> dict[str, Any]:
    return {"params": {"tag": {"task": task, **more}}}


def arguments(flows: Flows, task_id: str) -> dict[str, Any]:
    spec = flows.task(task_id).spec
    return {name: decode(value) if name in spec.encoded else value for name, value in spec.kwargs.items()}


def test_only_a_function_gets_the_marks_of_a_whole_result(flows: Flows) -> None:
    flows.put_job({"jobId": "named", "params": TAG, "task": CALL})
    users = {
        "function": CALL | takes("day"),
        "part": CALL | takes("order", at="/day"),
        "job": {"job": "named"} | takes("day"),
        "command": takes("day"),
        "condition": CALL | {"onlyIf": {"task": "day", "equals": TEXT}},
    }
    flows.submit({"day": CALL, "order": CALL, **users})
    flows.finish("w.day", MARKED)
    flows.finish("w.order", {"$dts": "object", "value": {"day": MARKED}})
    assert len(flows.ready()) == len(users)
    assert [arguments(flows, f"w.{name}")["tag"] for name in ("function", "part", "job")] == [DAY, TEXT, TEXT]
    assert [name for name in users if ENCODED in fields_used(flows.task(f"w.{name}").spec)] == ["function"]
    assert (command := flows.task("w.command")).spec.env["PARAM_TAG"] == TEXT
    assert NeededResults(flows.redis, flows.keys).of(command)[0].returned_json == json.dumps(TEXT)
    flows.finish_all()
    assert flows.violations() == []
    flows.redis.hdel(flows.keys.task("w.function"), ENCODED)
    assert flows.violations() == ["I34 its parameter tag is not what day has returned"]


@pytest.mark.parametrize(("encoded", "constant"), [([], MARKED), (["all", "item"], DAY)])
def test_a_value_that_only_looks_like_a_mark_stays_as_it_is(flows: Flows, encoded: list[str], constant: Any) -> None:
    elements = [{"task": "a"}, {"task": "b"}, {"task": "b", "at": "/value"}, {"task": "c", "default": MARKED}, MARKED]
    params = {f"all.{at}": element for at, element in enumerate(elements)}
    user = CALL | {"params": params, "forEach": [MARKED], "encoded": encoded}
    flows.put_flow("job", {"a": CALL, "b": RETURNS, "c": CALL | {"onlyIf": False}, "user": user})
    run = flows.run("job")
    flows.finish_all(MARKED)
    assert arguments(flows, f"{run}.user.0") == {"all": [DAY, MARKED, TEXT, constant, constant], "item": constant}
    assert flows.violations() == []


def test_each_item_is_encoded_only_if_it_has_marks(flows: Flows) -> None:
    each = {"forEach": {"task": "list"}}
    flows.submit({"list": CALL, "call": CALL | each, "command": each, "sum": CALL | takes("call")})
    flows.finish("w.list", [MARKED, 1])
    assert [flows.task(f"w.call.{at}").spec.encoded for at in (0, 1)] == [["item"], []]
    assert flows.task("w.command.0").spec.env["PARAM_ITEM"] == TEXT
    assert flows.redis.hget(flows.keys.task("w.call.0"), "title") == TEXT
    flows.finish_all(MARKED)
    assert arguments(flows, "w.sum") == {"tag": [DAY, DAY]}
    assert flows.violations() == []


@pytest.mark.parametrize("group", [{"shards": 2}, {"forEach": [1, 2]}])
@pytest.mark.parametrize("own", [{}, {"own": DAY}])
def test_a_shared_value_is_decoded(flows: Flows, group: dict[str, Any], own: dict[str, date]) -> None:
    large = b"x" * 600_000
    flows.submit({"a": CALL, "b": CALL | takes("a") | group | {"kwargs": encode(own), "encoded": list(own)}})
    flows.finish("w.a", encode(large))
    assert flows.redis.hstrlen(flows.keys.task("w.b.1"), "kwargs") < 200
    assert arguments(flows, "w.b.1") | {"item": 2} == {"tag": large, "item": 2, **own}
    flows.finish_all()
    assert flows.violations() == []


def test_a_retry_forgets_the_marks_of_the_earlier_value(flows: Flows) -> None:
    flows.submit({"a": CALL, "b": CALL | takes("a", default=MARKED) | {"when": "always", "encoded": ["tag"]}})
    for works, expected in ((False, DAY), (False, DAY), (True, 1)):
        flows.finish("w.a", 1, ok=works)
        assert arguments(flows, "w.b") == {"tag": expected}
        flows.finish("w.b", ok=False)
        flows.service.retry_workflow("w", ANN)
    assert flows.task("w.b").spec.encoded == []


def test_values_leave_a_job_as_plain_json(flows: Flows) -> None:
    flows.put_flow("inner", {"day": CALL})
    flows.put_job({"jobId": "next", "params": TAG, "task": CALL, "after": {"job": "inner", **takes("day")}})
    flows.submit({"child": {"job": "inner"}, "user": CALL | takes("child")})
    flows.finish_all(MARKED)
    assert arguments(flows, "w.user") == {"tag": {"day": TEXT}}
    assert flows.violations() == []
    flows.run("inner")
    flows.finish_all(MARKED)
    Followers(flows.store, "manager-1").step()
    assert [arguments(flows, task_id) for task_id in flows.ready()] == [{"tag": TEXT}]


@pytest.mark.parametrize("user", [takes("a"), CALL | takes("a"), CALL | takes("a", at="/0/key")])
def test_a_masked_secret_inside_a_mark_is_not_passed_on(flows: Flows, user: dict[str, Any]) -> None:
    flows.submit({"a": CALL, "b": user})
    flows.finish("w.a", [{"$dts": "object", "value": {"key": SECRET, "stars": "***"}}])
    assert "had a secret" in flows.error("w.b")
