"""Only a `default` replaces a missing value. Without one, whatever uses the value of a skipped step is skipped."""

from dataclasses import replace
from types import SimpleNamespace
from typing import Any, cast

import pytest

from common.clock import Clock
from common.domain.errors import Rejected
from common.domain.result import success
from common.domain.status import Status
from common.text.syntax.yaml_reader import parse_yaml
from stage5_ops.automation.jobs.model import Job
from stage5_ops.history.artifacts.services import LostUploadScan
from tests.stage5.automation.jobs.flows.nesting import RETURNS, TAG
from tests.stage5.automation.jobs.flows.stepped import ANN, Flows
from tests.support.mistakes import by_older_release

pytestmark = pytest.mark.long

NEVER = RETURNS | {"onlyIf": False}


def takes(task: str, **more: Any) -> dict[str, Any]:
    return {"params": {"tag": {"task": task, **more}}, "when": "always"}


def given(flows: Flows) -> dict[str, str | None]:
    return {task_id[2:]: flows.task(task_id).spec.env.get("PARAM_TAG") for task_id in flows.ready()}


def warnings(flows: Flows) -> list[str]:
    (run,) = filter(None, flows.store.workflows(["w"]))
    return [warning.message for warning in run.warnings(flows.store.members(run))]


def test_a_default_replaces_each_kind_of_missing_value(flows: Flows) -> None:
    flows.put_job({"jobId": "ship", "params": TAG, "task": {"content": "./ship"}})
    users = {
        "a": takes("skipped", at="/x", default="a"),
        "b": takes("failed", default=0),
        "c": takes("cancelled", default=None),
        "d": takes("good", at="/typo", default="d"),
        "e": takes("good", at="/null", default="unused"),
        "f": takes("skipped", default={"task": "failed", "default": {"task": "good", "at": "/x"}}),
        "g": {"onlyIf": {"task": "skipped", "equals": "v1", "default": {"task": "good", "at": "/x"}}},
        "h": {
            "forEach": {"task": "skipped", "default": [{"x": 1}, {}]},
            "params": {"tag": {"from": "item", "at": "/x", "default": 2}},
        },
        "i": takes("skipped", default="i") | {"job": "ship"},
        "both-skipped": takes("skipped", default={"task": "skipped"}),
        "typo": takes("good", at="/typo", default={"task": "skipped"}),
    }
    flows.submit({"skipped": NEVER, "failed": RETURNS, "cancelled": RETURNS, "good": RETURNS, **users})
    flows.store.cancel(["w.cancelled"], ANN)
    flows.finish("w.failed", ok=False)
    flows.finish("w.good", {"x": "v1", "null": None})
    expected = {"a": "a", "b": "0", "c": "", "d": "d", "e": "", "f": "v1", "g": None, "h.0": "1", "h.1": "2", "i": "i"}
    assert given(flows) == expected
    assert [flows.task(f"w.{name}").status for name in ("both-skipped", "typo")] == [Status.CANCELLED, Status.FAILED]
    flows.finish_all()
    assert flows.violations() == []
    flows.redis.hset(flows.keys.task("w.a"), "env", '{"PARAM_TAG":"other"}')
    assert flows.violations() == ["I34 its parameter tag is not what skipped has returned"]


@pytest.mark.parametrize("group", [{"shards": 3}, {"forEach": [1, 2, 3]}])
def test_a_step_sums_up_the_tasks_that_succeeded(flows: Flows, group: dict[str, Any]) -> None:
    flows.submit({"part": RETURNS | group | {"atOnce": 1, "stopAfter": 1}, "sum": takes("part", default=0)})
    flows.finish("w.part.0", 5)
    flows.finish("w.part.1", ok=False)
    assert given(flows) == {"sum": "[5,0,0]"}
    flows.finish("w.sum")
    assert flows.violations() == []
    flows.store.retry(["w.part.1"], ANN)
    flows.finish("w.part.1", 6)
    flows.finish("w.part.2", 7)
    assert given(flows) == {"sum": "[5,6,7]"}


def test_a_skipped_clean_up_is_a_warning_until_a_retry_runs_it(flows: Flows) -> None:
    steps = {"delete": takes("create") | {"shards": 2}, "unwanted": takes("create") | {"onlyIf": False}}
    flows.submit({"first": {}, "create": RETURNS | {"needs": ["first"]}, **steps})
    flows.finish("w.first", ok=False)
    (warning,) = warnings(flows)
    assert warning.startswith("delete has `when: always`, but did not run")
    flows.store.retry(["w.first"], ANN)
    flows.finish_all("vm-1")
    assert (flows.task("w.delete.0").status, warnings(flows)) == (Status.SUCCESS, [])


def test_a_step_that_was_skipped_in_a_child_run_counts_as_in_one_workflow(flows: Flows) -> None:
    flows.put_flow("inner", {"build": NEVER, "part": NEVER | {"shards": 2}})
    flows.put_flow("middle", {"inner": {"job": "inner"}})
    users = {name: takes("child", at=f"/inner/{name}/0") for name in ("build", "part", "typo")}
    flows.submit({"child": {"job": "middle"}, "other": takes("child", at="/inner/part", default="x"), **users})
    assert given(flows) == {"other": "x"}
    assert [flows.task(f"w.{name}").status for name in users] == [Status.CANCELLED, Status.CANCELLED, Status.FAILED]
    assert flows.error("w.build").startswith("skipped: {task: child, at: /inner/build/0} has no value")
    flows.finish_all()
    assert flows.violations() == []


def test_the_outer_run_has_the_warnings_of_all_tasks_of_its_child_runs(flows: Flows) -> None:
    with by_older_release():
        flows.put_flow("inner", {"a": {}, "b": {}, "create": NEVER, "delete": takes("create")})
    flows.put_flow("middle", {"inner": {"job": "inner"}})
    flows.submit({"child": {"job": "middle"}})
    for task_id in flows.ready():
        flows.backend.ends(flows.backend.run(task_id), success().warn("files-delayed", "late"))
    flows.settle()
    first, *others = warnings(flows)
    assert first.startswith("child: inner: delete has `when: always`")
    assert others == ["child: inner: a: late", "child: inner: b: late"]


def test_a_warning_after_the_end_of_a_child_run_reaches_the_outer_run(flows: Flows) -> None:
    flows.put_flow("inner", {"a": {}})
    flows.put_flow("middle", {"inner": {"job": "inner"}})
    flows.submit({"child": {"job": "middle"}})
    (task_id,) = flows.ready()
    flows.backend.ends(flows.backend.run(task_id), replace(success(), has_artifacts=True))
    flows.settle()
    flows.redis.zadd("archive:uploads", {task_id: 0})
    flows.redis.hset(flows.keys.task(task_id), mapping={"artifactsAt": 1, "artifacts:1": '{"at":1}'})
    clock = SimpleNamespace(monotonic=lambda: 0)
    scan = LostUploadScan(flows.store, 240, cast(Clock, clock))
    scan.step()
    clock.monotonic = lambda: 241
    scan.step()
    (warning,) = warnings(flows)
    assert warning.startswith("child: inner: a: agent agent-1 stopped sending")


def test_a_default_that_can_never_fit_is_refused(flows: Flows) -> None:
    flows.put_job({"jobId": "count", "params": {"tag": {"type": "integer"}}, "task": RETURNS})
    wrong: dict[str, dict[str, Any]] = {
        "default: .* not a boolean": {"onlyIf": {"task": "a", "default": "no"}},
        "default: .* same type": {"onlyIf": {"task": "a", "equals": 1, "default": "1"}},
        "default: must be a list": {"forEach": {"task": "a", "default": None}},
        "give the parameter itself": {"params": {"x": {"from": "tag", "default": 1}}},
        "must be a constant": takes("a", default={"from": "tag"}),
        "default.att": takes("a", default={"task": "a", "att": "/x"}),
        "nobody": takes("a", default={"task": "nobody"}),
        "default: ": takes("a", default="many") | {"job": "count"},
    }
    for error, step in wrong.items():
        with pytest.raises(Rejected, match=error):
            flows.put_flow("wrong", {"a": RETURNS, "b": step}, **TAG)
    for default, error in (("many", "default: "), ({"task": "nobody"}, "has no task 'nobody'")):
        after = {"job": "count", "params": {"n": {"task": "count", "default": default}}}
        with pytest.raises(Rejected, match=error):
            flows.put_job({"jobId": "next", "params": {"n": {"type": "integer"}}, "task": RETURNS, "after": after})


def test_a_default_in_yaml_keeps_its_type_when_it_is_stored() -> None:
    text = """
workflow:
  tasks:
    a: {content: ./a, returns: json}
    b: {content: ./b, onlyIf: {task: a, equals: 200, default: 0}, params: {v: {task: a, default: 1.10}}}
    c: {content: ./c, onlyIf: {task: a, equals: yes, default: null}, forEach: {task: a, default: [1, x]}}
"""
    stored = Job.of(Job.of(*parse_yaml(text)).document())
    assert stored.workflow
    defaults = [to.default for step in stored.workflow.tasks.values() for to in step.references.values()]
    assert defaults == ["1.10", 0, None, [1, "x"]]


def test_a_retry_warns_of_the_steps_that_keep_an_earlier_value(flows: Flows) -> None:
    total = {"task": "sum"}
    users: dict[str, dict[str, Any]] = {
        "publish": {"params": {"x": {"task": "never", "default": total}}},
        "if-low": {"onlyIf": total | {"equals": 0}},
        "if-high": {"onlyIf": total | {"equals": 5}},
        "only-needs": {"needs": ["sum"], "params": {"x": {"task": "never", "default": [total]}, "task": "sum"}},
    }
    flows.submit({"a": RETURNS, "never": NEVER, "sum": RETURNS | takes("a", default=0), **users})
    for _ in range(2):
        flows.finish("w.a", ok=False)
        flows.finish_all(0)
        flows.store.retry(["w.a"], ANN)
    flows.finish_all(5)
    assert flows.task("w.if-high").status is Status.SUCCESS
    assert sorted(warning.partition(" before")[0] for warning in warnings(flows)) == [
        "if-low: it used the value that sum had",
        "publish: it used the value that sum had",
    ]
    assert flows.violations() == []


@pytest.mark.parametrize("fails", [True, False])
def test_an_alarm_that_lacks_a_value_is_a_warning_only_after_a_failure(flows: Flows, fails: bool) -> None:
    alarm = takes("a") | {"when": "failure", "needs": ["first"]}
    flows.submit({"first": {}, "a": NEVER | {"needs": ["first"]}, "alarm": alarm})
    flows.finish("w.first", ok=not fails)
    assert [text.partition(",")[0] for text in warnings(flows)] == (["alarm has `when: failure`"] if fails else [])


def test_no_default_hides_a_pointer_that_does_not_fit_the_value(flows: Flows) -> None:
    pointers = {"star": "/l/*/n", "last": "/l/-1/n", "number": "/l/0/n/x", "beyond": "/l/1/n", "null": "/null/x"}
    flows.submit({"a": RETURNS, **{name: takes("a", at=at, default="d") for name, at in pointers.items()}})
    flows.finish("w.a", {"l": [{"n": 1}], "null": None})
    assert given(flows) == {"beyond": "d", "null": "d"}
    assert "a value of the type list can't have the part '*'" in flows.error("w.star")


def test_no_default_hides_a_step_that_the_child_job_lacks(flows: Flows) -> None:
    flows.put_flow("inner", {"x": RETURNS})
    flows.put_flow("middle", {"c": {"job": "inner"}})
    error = "the job 'inner' has no task 'xx'; it has x"
    for step in (takes("m", at="/c/xx"), takes("m", at="/c/xx", default="d")):
        with pytest.raises(Rejected, match=error):
            flows.put_flow("outer", {"m": {"job": "middle"}, "b": step})
    with pytest.raises(Rejected, match=error):
        flows.submit({"c": {"job": "inner"}, "b": takes("c", at="/xx", default="d")})
    after = {"job": "middle", **takes("c", at="/xx", default="d")}
    with pytest.raises(Rejected, match=error):
        flows.put_job({"jobId": "next", "params": TAG, "task": RETURNS, "after": after})
    flows.submit({"c": {"job": "inner"}, "b": takes("c", at="/x", default="d")})
    flows.put_flow("inner", {"renamed": RETURNS})
    flows.finish(flows.ready()[0], "of x")
    assert given(flows) == {"b": "of x"}


def test_an_item_without_the_value_of_a_skipped_step_asks_for_a_default(flows: Flows) -> None:
    flows.put_flow("inner", {"x": NEVER}, item={"type": "integer"})
    each = {"forEach": {"task": "c"}, "params": {"x": {"from": "item", "at": "/x"}}}
    flows.submit({"c": {"job": "inner", "forEach": [1]}, "each": each})
    flows.settle()
    assert flows.error("w.each").endswith("was skipped; give the reference a `default`")
