"""Which agents without a lease still belong to a rollout."""

from redis import Redis

from common.features.workflows.left_out import returning_agents
from tests.stage5.agents.gateway.scheduling.scheduling import LEASE, JoinedLeader


def test_an_agent_has_one_lease_to_return_after_an_outage(redis: Redis) -> None:
    leader, names = JoinedLeader(redis), ["healthy", "stopped", "drained"]
    for name in names:
        leader.join(name)
    leader.leave("stopped")
    redis.sadd(leader.keys.drained, "drained")
    leader.after(600, reachable=False)
    assert list(returning_agents(redis, leader.keys, names)) == ["healthy"]
    leader.presence.reachable()
    assert list(returning_agents(redis, leader.keys, names)) == ["healthy"]
    leader.after(LEASE + 1)
    assert not returning_agents(redis, leader.keys, names)
