"""Large values and long lists don't make single requests large."""

import pytest

from common.domain.attempt import Attempt
from common.domain.status import Answer, Status
from common.store.assign import Assignment
from tests.stage5.agents.joined.in_process import AGENT, BOOT, INFO, Joined
from tests.stage5.automation.jobs.flows.stepped import Flows

pytestmark = pytest.mark.long


def assigned_shards(flows: Flows, value: str) -> tuple[Joined, list[Attempt]]:
    """Assign three tasks that get this value to a joined agent."""
    use = {"type": "CALL", "content": "app:use", "shards": 3, "params": {"data": {"task": "make"}}}
    flows.submit({"make": {"returns": "json"}, "use": use})
    flows.finish("w.make", value)
    joined, ready = Joined(flows.redis), flows.ready()
    joined.leases.take(AGENT, BOOT, 3600, INFO)
    flows.store.assign([Assignment(task_id, AGENT, BOOT) for task_id in ready], "leader", 1)
    joined.assigned.add((task_id, 1) for task_id in ready)
    return joined, [Attempt(task_id, 1, AGENT, BOOT) for task_id in ready]


def test_tasks_with_large_values_start_a_few_at_a_time(flows: Flows) -> None:
    value = "x" * 1_100_000
    joined, shards = assigned_shards(flows, value)
    # The first answer is lost.
    assert [answer for answer, _ in joined.backend.start(shards, AGENT, BOOT)] == [Answer.OK, Answer.OK, Answer.FULL]
    assert [task.task_id for task in joined.inbox.take(3, 0)] == ["w.use.0", "w.use.1"]
    assert flows.task("w.use.2").status is Status.SCHEDULED
    (last,) = joined.inbox.take(3, 0)
    assert last.spec.kwargs == {"data": value}
    assert joined.backend.confirm(shards, AGENT, BOOT) == [Answer.SAME] * 3


def test_an_agent_does_not_ask_for_the_empty_output_of_a_listing(flows: Flows) -> None:
    joined, _ = assigned_shards(flows, "small")
    first, _, _ = joined.inbox.take(3, 0)
    (needed,) = joined.backend.needed_results(first)
    assert (needed.returned_json, needed.read) == ('"small"', None)
