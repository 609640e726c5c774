"""While many direct agents print, they send output at once only if somebody reads it."""

import pytest
from redis import Redis

from common.domain.attempt import LogChunk
from common.features.stage5.output_pace import SMALL_FLEET
from common.service.store_service import StoreService
from common.store.keys import Keys
from stage5_ops.agents.output.poller import PacePoller
from stage5_ops.agents.output.store import PaceStore
from tests.stage3.conftest import BusLeaderHarness

pytestmark = pytest.mark.long


class Printing(BusLeaderHarness):
    """agent-1 runs a task, and as many other agents print as a small fleet has."""

    def __init__(self, redis: Redis, keys: Keys) -> None:
        super().__init__(redis, keys)
        [self.task_id] = self.given(running=True)
        self.output = [LogChunk(self.task(self.task_id), 0, "line\n")]
        store = PaceStore(redis, keys)
        self.poller = PacePoller(store, "agent-1", self.clock)
        for number in range(SMALL_FLEET):
            store.note_output(f"other-{number}")

    def sends_at_once(self) -> bool:
        self.poller.is_due(self.output)
        self.poller.step()
        assert self.poller.is_due(self.output) == self.poller.may_be_watched()
        return self.poller.is_due(self.output)


@pytest.fixture
def agent(redis: Redis, keys: Keys) -> Printing:
    return Printing(redis, keys)


def test_output_waits_for_a_while_unless_somebody_reads_it(agent: Printing) -> None:
    assert not agent.sends_at_once()
    StoreService(agent.store, agent.ids).read_log(agent.task_id, 1)
    assert agent.sends_at_once()
    agent.redis.zincrby(agent.keys.watched_agents, -60_000, "agent-1")
    assert not agent.sends_at_once()
    agent.clock.ahead += 1
    assert agent.poller.is_due(agent.output)


@pytest.mark.parametrize("shift_ms", [-60_000, 3_600_000])
def test_only_agents_that_have_printed_lately_count(agent: Printing, shift_ms: int) -> None:
    agent.redis.zincrby(agent.keys.printing_agents, shift_ms, "other-0")
    assert agent.sends_at_once()


def test_an_agent_without_output_does_not_ask_the_store(agent: Printing) -> None:
    agent.poller.step()
    assert agent.redis.zscore(agent.keys.printing_agents, "agent-1") is None
