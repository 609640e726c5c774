"""The leases that a stopping server grants, so that tasks outlast its restart."""

from stage5_ops.agents.presence.store import Presence
from tests.stage5.agents.gateway.rig import INFO, Agent, Rig


def stopping(rig: Rig) -> int:
    return Presence(rig.redis, rig.store.keys).stopping(120, 70)


def after_restart(rig: Rig) -> Agent:
    agent = rig.agent("db1")
    agent.running("a")
    stopping(rig)
    agent.ask("renew")
    rig.redis.hincrby("joined:gateway", "stopping", -20_000)
    return agent


def test_a_stopping_server_awaits_only_the_agents_that_have_tasks_and_can_renew(rig: Rig) -> None:
    busy, idle, revoked = map(rig.agent, ("busy", "idle", "revoked"))
    revoked.running("a")
    Presence(rig.redis, rig.store.keys).revoked("revoked")
    assert stopping(rig) == 0
    assert idle.ask("renew")["seconds"] == 30

    busy.running("b")
    assert stopping(rig) == 1
    answer = busy.ask("renew")
    assert (answer["seconds"], answer["renewEvery"]) == (120, 10)
    assert stopping(rig) == 0


def test_no_request_ends_a_long_lease_earlier_than_the_agent_was_told(rig: Rig) -> None:
    agent = after_restart(rig)
    for name in ("renew", "lease", "renew"):
        answer = agent.ask(name, info=INFO)
        assert 90_000 < rig.redis.pttl("agent:db1") <= round(1000 * answer["seconds"])
        assert answer["renewEvery"] == 10
        assert rig.redis.hget("agent:db1", "leaseMs") == str(round(1000 * answer["seconds"]))


def test_a_long_lease_runs_down_to_its_usual_length(rig: Rig) -> None:
    agent = after_restart(rig)
    rig.redis.expire("agent:db1", 60)
    assert 30 < agent.ask("renew")["seconds"] <= 60
    rig.redis.expire("agent:db1", 25)
    assert agent.ask("renew")["seconds"] == 30
    assert rig.redis.hmget("agent:db1", ["leaseMs", "usualMs"]) == ["30000", None]


def test_a_new_boot_gets_the_usual_lease(rig: Rig) -> None:
    agent = after_restart(rig)
    assert agent.ask("lease", boot="second-boot", info=INFO, ended=[{"boot": agent.boot}])["seconds"] == 30
