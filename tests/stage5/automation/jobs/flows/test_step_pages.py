"""A large fan-out is counted without reading all its items, with the same answers."""

from typing import Any

import pytest

from common.features.workflows import samples as workflow_samples
from common.store.tasks import TaskStore
from tests.stage5.automation.jobs.flows.stepped import Flows

pytestmark = pytest.mark.long


@pytest.mark.parametrize("in_redis", [True, False])
def test_a_sample_gives_the_answers_of_all_items(flows: Flows, monkeypatch: pytest.MonkeyPatch, in_redis: bool) -> None:
    monkeypatch.setattr("common.features.workflows.steps.PAGE", 2)
    if not in_redis:
        monkeypatch.setattr(TaskStore, "outlines", lambda *_: None)

    def answers(few: int) -> list[Any]:
        monkeypatch.setattr(workflow_samples, "FEW", few)
        pages = [flows.service.workflow_steps("w", "check", page) for page in (1, 2, 9)]
        pages.append(flows.service.workflow_steps("w", "check.5"))
        assert "'w.check.5'" in str(pages[-1])
        return [*pages, flows.service.workflow_steps("w", since="1970"), flows.service.workflows(5)]

    flows.submit({"check": {"forEach": list("abcdefg"), "atOnce": 1, "stopAfter": 1}})
    for number, ok in ((0, True), (1, True), (2, False), (2, True), (3, False)):
        flows.service.retry_workflow("w", "ann")
        flows.settle()
        flows.finish(f"w.check.{number}", ok=ok)
        flows.settle()
        assert answers(few=0) == answers(few=100)
    (step,) = answers(few=0)[2]["steps"]
    assert step["counts"] == {"failed": 1, "succeeded": 3, "skipped": 3}
    assert [task["error"] for task in step["tasks"]] == ["skipped: check (d) failed"]


def test_lists_read_ended_items_again_only_after_a_change(flows: Flows, monkeypatch: pytest.MonkeyPatch) -> None:
    def listed() -> Any:
        return flows.service.workflows(1)[0][0]

    monkeypatch.setattr(workflow_samples, "FEW", 0)
    flows.submit({"check": {"forEach": ["a"]}})
    flows.finish("w.check.0", ok=False)
    assert listed()["counts"] == {"FAILED": 2}
    with monkeypatch.context() as patch:
        patch.setattr(TaskStore, "outlines", lambda *_: pytest.fail("the items were read again"))
        assert listed()["counts"] == {"FAILED": 2}
    flows.service.retry_workflow("w", "ann")
    flows.settle()
    flows.finish("w.check.0")
    assert (listed()["counts"], listed()["warnings"]) == ({"SUCCESS": 2}, [])
    # This is what `add_warnings` writes, for example if a file is lost after the task's end.
    flows.redis.hset(flows.keys.task("w.check.0"), "warnings", '{"kind":"restarted","agent":"a"}\n')
    flows.redis.hset(flows.keys.workflow("w"), "hadWarnings", 1)
    assert [warning["kind"] for warning in listed()["warnings"]] == ["restarted"]
