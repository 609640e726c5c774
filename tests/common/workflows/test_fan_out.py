"""Tasks that stand for many: shards, and one for each agent."""

import pytest

from common.domain.errors import InvalidWorkflow
from common.features.queries.documents import placement_warning
from common.features.queries.overview import AGENT_LABEL
from common.features.workflows.workflow import Workflow
from tests.common.workflows.conftest import WorkflowHarness
from tests.support.task_driver import AGENT, EPOCH


def test_shards_know_their_number_and_what_follows_waits_for_all(flow: WorkflowHarness) -> None:
    flow.submit({"part": {"content": "x", "shards": 3}, "join": {"content": "x", "needs": ["part"]}})
    assert flow.takes() == ["part.0", "part.1", "part.2"]
    assert flow.life.task("nightly.part.1").spec.env == {"TASK_SHARD": "1", "TASK_SHARDS": "3"}
    for number in (2, 0, 1):
        assert flow.takes() == []
        flow.ends(f"part.{number}", output=f"{number}\n")
    flow.judges()
    (join,) = flow.store.claim(AGENT, "boot-1", 10) or ()
    assert [(one.name, one.output) for one in join.needed] == [(f"part.{n}", f"{n}\n".encode()) for n in range(3)]


@pytest.mark.parametrize("needs", [[], ["first"]])
def test_shards_are_ready_in_the_order_of_their_numbers(flow: WorkflowHarness, needs: list[str]) -> None:
    flow.submit({"first": {"content": "x"}, "part": {"content": "x", "shards": 12, "needs": needs}})
    flow.store.claim(AGENT, "boot-1", 1)
    flow.ends("first")
    flow.judges()
    assert [task.task_id for task in flow.store.ready_tasks()] == [f"nightly.part.{number}" for number in range(12)]


def test_each_live_agent_gets_a_task_and_the_others_are_named(flow: WorkflowHarness) -> None:
    flow.life.leases.take("agent-2", "b", 60, {"slots": 1, "labels": '{"zone": "a"}'})
    flow.life.leases.take("agent-3", "b", 60, {"slots": 1, "labels": '{"zone": "a"}'})
    flow.store.drain("agent-3", "tester")
    flow.submit({"deploy": {"content": "x", "onEach": True, "labels": {"zone": "a"}}})
    assert flow.shown()["each"] == {
        "deploy": {"agents": ["agent-2"], "leftOut": {"agent-1": "has no label zone=a", "agent-3": "drained"}}
    }
    task = flow.life.task("nightly.deploy.0")
    assert task.spec.labels == {AGENT_LABEL: "agent-2", "zone": "a"}
    assert task.spec.on_agent_lost == "fail"
    assert (
        placement_warning(
            task.spec, [{"agent": "agent-2", "state": "live", "types": ["SHELL"], "labels": {"zone": "a"}}]
        )
        == ""
    )


def test_a_task_of_a_lost_agent_fails_before_it_starts(flow: WorkflowHarness) -> None:
    flow.submit(
        {"deploy": {"content": "x", "onEach": True}, "alarm": {"content": "x", "needs": ["deploy"], "when": "failure"}}
    )
    assert flow.store.abandon([("nightly.deploy.0", AGENT)], "leader", EPOCH) == ["OK"]
    assert flow.store.abandon([("nightly.deploy.0", AGENT), ("none", AGENT)], "leader", EPOCH) == [
        "STALE_STATE",
        "NOT_FOUND",
    ]
    assert flow.store.abandon([("nightly.deploy.0", AGENT)], "ghost", EPOCH - 1) == ["FENCED"]
    assert flow.takes() == ["alarm"]


def test_too_many_tasks_or_no_agent_are_refused(flow: WorkflowHarness) -> None:
    with pytest.raises(InvalidWorkflow, match="there are 1,001"):
        Workflow.of({"tasks": {"a": {"content": "x", "shards": 1000}, "b": {"content": "x"}}})
    with pytest.raises(InvalidWorkflow, match="can't be combined"):
        Workflow.of({"tasks": {"a": {"content": "x", "shards": 2, "onEach": True}}})
    with pytest.raises(InvalidWorkflow, match="agent-1: has no label gpu=yes"):
        flow.submit({"a": {"content": "x", "onEach": True, "labels": {"gpu": "yes"}}})
    assert flow.service.workflow("nightly") is None


@pytest.mark.parametrize("step", [1, -1])
def test_a_join_follows_few_of_its_needs_in_whatever_order_they_end(flow: WorkflowHarness, step: int) -> None:
    flow.submit({"part": {"content": "x", "shards": 100}, "join": {"content": "x", "needs": ["part"]}})
    parts = [f"part.{number}" for number in range(100)]
    assert len(flow.takes()) == len(parts)
    for part in parts[::step]:
        assert flow.takes() == []
        flow.ends(part)
    assert flow.takes() == ["join"]
    followed = [part for part in parts if flow.redis.hexists(flow.keys.task(f"nightly.{part}"), "linked")]
    assert 1 <= len(followed) <= 40  # about five, if they end in reverse
