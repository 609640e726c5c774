"""A joined agent's lease, and its desired state."""

import json
from typing import Any

import pytest

from common.domain.errors import Unavailable
from common.features.stage5.trust import NOT_TRUSTED, kinds_refused, untrusted_policy
from common.store.leases import Leases
from stage5_ops.agents.gateway.endpoints import Endpoints
from stage5_ops.agents.presence.store import Presence
from stage5_ops.base.agent_api.calls import CALLS
from stage5_ops.system.problems.servers_store import ExpectedServer, ExpectedServers
from tests.stage5.agents.gateway.rig import INFO, Agent, Rig
from tests.stage5.agents.unreachable.waiting import PAST


def test_name_and_labels_come_from_the_credential_not_from_the_request(rig: Rig) -> None:
    agent, claims = rig.agent("db1", leased=False), {"agent": "web1", "labels": {"role": "admin"}, "joined": "0"}
    answer = agent.ask("lease", info=INFO | claims, **claims)
    lease: Any = rig.redis.hgetall("agent:db1")
    assert answer == {
        "agent": "db1",
        "labels": {"role": "db"},
        "seconds": 30,
        "renewEvery": 10,
        "outputEvery": 0,
        "servers": [],
    }
    assert json.loads(lease["labels"]) == json.loads(lease["info"])["labels"] == {"role": "db"}
    assert (lease["joined"], rig.redis.exists("agent:web1")) == ("1", 0)


@pytest.mark.parametrize(
    ("info", "policy"),
    [
        ({"version": "0.25.0", "untrusted": "run"}, "refuse"),
        ({"version": "0.25.0", "untrusted": "sandbox"}, "sandbox"),
        ({"version": "0.26.0", "untrusted": "run"}, "run"),
        ({}, "refuse"),
    ],
)
def test_only_a_chosen_value_lets_untrusted_tasks_in(rig: Rig, info: dict[str, str], policy: str) -> None:
    rig.agent("db1", leased=False).ask("lease", info={"slots": 1, "types": ["SHELL"], **info})
    assert untrusted_policy(rig.store.leases(["db1"])["db1"]) == policy


def test_a_lease_that_a_server_of_0_25_gave_gets_no_untrusted_tasks(rig: Rig) -> None:
    rig.agent("db1")
    rig.redis.hdel("agent:db1", "untrusted")
    assert NOT_TRUSTED in kinds_refused(rig.store.leases(["db1"])["db1"])


def test_renewals_name_the_servers_and_are_more_frequent_if_there_are_several(rig: Rig) -> None:
    agent, servers = rig.agent("db1"), ExpectedServers(rig.store)
    for name, url in {"one": "https://a", "two": "https://b", "old": ""}.items():
        servers.add(name, ExpectedServer(name, "", url))
    assert agent.ask("renew") == {
        "seconds": 30,
        "renewEvery": 5,
        "outputEvery": 0,
        "servers": ["https://a", "https://b"],
    }
    servers.forget("one")
    assert agent.ask("renew") == {"seconds": 30, "renewEvery": 10, "outputEvery": 0, "servers": ["https://b"]}


def test_a_new_boot_waits_for_the_lease_unless_it_proves_the_end_of_the_old_one(rig: Rig) -> None:
    agent = rig.agent("db1")
    old, agent.boot = agent.boot, "second-boot"
    doubtful = {"boot": old, "proof": {"by": "group and mark", "certain": False}}
    for ended in ([], [doubtful], [{"boot": "some-other-boot"}]):
        assert agent.refused("lease", info=INFO, ended=ended).startswith("LEASE_HELD")
    agent.ask("lease", info=INFO, ended=[{"boot": old, "proof": {"by": "cgroup"}}], spooled=["a"])
    found = rig.redis.hmget("agent:db1", ["boot", "before", "proof", "ended", "spooled"])
    assert found == ["second-boot", old, '{"by": "cgroup"}', json.dumps({old: "fence"}), '["a"]']
    assert agent.refused("renew", boot=old).startswith("LEASE_LOST")
    agent.ask("release", boot=old)
    assert rig.redis.hget("agent:db1", "boot") == "second-boot"


def test_a_proof_never_ends_the_lease_of_another_agent_or_of_a_direct_one(rig: Rig) -> None:
    other, agent = rig.agent("web1"), rig.agent("db1", leased=False)
    rig.redis.hset("agent:db1", "boot", "direct-boot")
    assert agent.refused("lease", info=INFO, ended=[{"boot": "direct-boot"}]).startswith("LEASE_HELD")
    assert agent.refused("renew", boot="direct-boot").startswith("LEASE_LOST")
    agent.ask("release", boot="direct-boot")
    assert rig.redis.delete("agent:db1") == 1
    agent.ask("lease", info=INFO, ended=[{"boot": other.boot}])
    agent.ask("release", boot=other.boot)
    assert Leases(rig.redis, rig.store.keys).renew("web1", other.boot, 30)


def test_a_boot_takes_its_expired_lease_again_unless_it_was_evicted(rig: Rig) -> None:
    agent = rig.agent("db1")
    rig.redis.delete("agent:db1")
    assert [agent.refused(name)[:10] for name in ("renew", "poll")] == ["LEASE_LOST"] * 2
    agent.ask("lease", info=INFO)
    agent.ask("renew")
    rig.store.evict("db1", agent.boot, "test", 1)
    assert agent.refused("lease", info=INFO).startswith("BOOT_ENDED")


def test_the_boot_id_of_another_agent_is_refused_because_evicting_it_would_end_both(rig: Rig) -> None:
    other, agent = rig.agent("web1"), rig.agent("db1", leased=False)
    assert agent.refused("lease", info=INFO, boot=other.boot).startswith("BOOT_ENDED")


def test_the_boot_id_of_a_direct_agent_is_refused(rig: Rig) -> None:
    rig.agent("web1")
    assert Leases(rig.redis, rig.store.keys).take("direct", "direct-boot", 600, {"slots": 1})
    assert rig.agent("db1", leased=False).refused("lease", info=INFO, boot="direct-boot").startswith("BOOT_ENDED")


def test_a_boot_id_is_refused_whose_lease_is_not_in_the_index(rig: Rig) -> None:
    other = rig.agent("web1")
    agent = rig.agent("db1", leased=False)
    assert rig.redis.delete("agents:by-boot")
    assert agent.refused("lease", info=INFO, boot=other.boot).startswith("BOOT_ENDED")


def test_a_server_with_a_shorter_setting_does_not_shorten_a_lease(rig: Rig) -> None:
    agent = rig.agent("db1")
    rig.endpoints = Endpoints(rig.service, 1)
    assert agent.ask("renew")["seconds"] == agent.ask("lease", info=INFO)["seconds"] == 30
    assert rig.redis.pttl("agent:db1") > 1000


def test_no_lease_is_given_while_a_scheduler_of_an_older_version_runs(rig: Rig) -> None:
    agent = rig.agent("db1", leased=False)
    rig.redis.delete(rig.store.keys.used_features)
    rig.store.announce("scheduler old", [], 60)
    with pytest.raises(Unavailable, match="scheduler old"):
        agent.ask("lease", info=INFO)


@pytest.mark.parametrize("name", [call.name for call in CALLS.values()])
def test_unknown_and_revoked_credentials_are_refused_at_once(rig: Rig, name: str) -> None:
    agent = rig.agent("db1")
    rig.identities.revoke("db1", "admin")
    assert agent.refused(name).startswith("REVOKED")
    assert Agent(rig, "db1").refused(name).startswith("UNAUTHENTICATED")


def test_a_revoked_agent_releases_only_the_tasks_of_boots_that_have_certainly_ended(rig: Rig) -> None:
    agent = rig.agent("db1")
    agent.running("backup", on_agent_lost="wait")
    rig.identities.revoke("db1", "admin")

    def taken_back() -> bool:
        ((answer, _),) = rig.store.requeue(rig.store.in_flight_tasks("db1"), "AGENT_LOST", "leader")
        return answer.done

    assert agent.refused("release").startswith("REVOKED")
    agent.ask("release", ended=[{"boot": "0123456789abcdef0123"}])
    assert (rig.redis.exists("agent:db1"), taken_back()) == (1, False)
    agent.ask("release", ended=[{"boot": agent.boot, "how": "agent"}])
    assert (rig.redis.exists("agent:db1"), taken_back()) == (0, True)


def test_a_replaced_credential_releases_no_task_of_its_successor(rig: Rig) -> None:
    agent = rig.agent("db1")
    agent.running("backup", on_agent_lost="wait")
    rig.identities.enroll_local("db1", {}, "f" * 64)
    assert agent.refused("release", ended=[{"boot": agent.boot}]).startswith("REVOKED")


def test_a_poll_has_the_whole_desired_state_of_its_own_boot(rig: Rig) -> None:
    agent, other = rig.agent("db1"), rig.agent("web1")
    empty = agent.ask("poll")
    waiting = agent.assigned("waiting")
    for one, task_id in ((agent, "running"), (agent, "cancelled"), (other, "foreign")):
        one.running(task_id)
    rig.store.cancel(["cancelled", "foreign"], "test")
    Presence(rig.redis, rig.store.keys).strays("db1", agent.boot, [("stray", 2)])
    rig.store.drain("db1", "test")
    state = agent.ask("poll")
    cancel = [{"taskId": "cancelled", "attempt": 1}, {"taskId": "stray", "attempt": 2}]
    assert state == {
        "version": state["version"],
        "assigned": [waiting],
        "cancel": cancel,
        "drain": True,
        "watched": False,
    }
    assert agent.ask("poll")["version"] == state["version"] != empty["version"]
    assert other.refused("poll", boot=agent.boot).startswith("LEASE_LOST")


def test_texts_of_an_agent_lose_their_control_characters(rig: Rig) -> None:
    agent, text = rig.agent("db1", leased=False), "a\x1b[2J\nb\u202e"
    agent.ask("lease", info=INFO | {"host": text, "version": text})
    agent.ask("renew", unready=text)
    assert rig.redis.hmget("agent:db1", ["host", "version", "unready"]) == ["a [2J b "] * 3


@pytest.mark.parametrize(
    "info",
    [
        *({"slots": slots} for slots in (0, -1, 10**9, 1.5, "2", True)),
        *({"weight": weight} for weight in (0, 1e300, float("nan"))),
        {"types": []},
        {"types": ["SHELL,PYTHON"]},
        {"fields": ["cwd\n"]},
        {"users": ["a,root"]},
        {"grace": -1},
        {"host": "h" * 1000},
    ],
    ids=lambda info: str(info)[:30],
)
def test_absurd_properties_are_refused_by_name(rig: Rig, info: dict[str, Any]) -> None:
    refusal = rig.agent("db1", leased=False).refused("lease", info=INFO | info)
    assert refusal.startswith(f"INVALID_BODY: info.{next(iter(info))}")
    assert not rig.redis.exists("agent:db1")


def test_a_heartbeat_is_stored_under_the_agent_that_sent_it(rig: Rig) -> None:
    agent, other = rig.agent("db1"), rig.agent("web1")
    beat = {"number": 1, "running": 0, "free": 2, "waiting": [], "held": []}
    agent.ask("renew", heartbeat=beat | {"agent": "web1", "boot": other.boot})
    stored: Any = rig.redis.hgetall("joined:heartbeats")
    assert {name: json.loads(one)["agent"] for name, one in stored.items()} == {"db1": "db1"}
    assert agent.refused("renew", heartbeat=beat | {"cpu": float("inf")}).startswith("INVALID_BODY: heartbeat.cpu")


@pytest.mark.parametrize(("seen", "lapsed"), [({}, False), ({"at": PAST}, True), ({"at": PAST, "stopped": 1}, False)])
def test_a_lease_tells_missing_renewals_from_a_crash_and_a_stop(rig: Rig, seen: dict[str, Any], lapsed: bool) -> None:
    agent = rig.agent("db1")
    rig.redis.hset("agents:seen", "db1", json.dumps(json.loads(str(rig.redis.hget("agents:seen", "db1"))) | seen))
    old, agent.boot = agent.boot, "second-boot"
    agent.ask("lease", info=INFO, ended=[{"boot": old}])
    assert rig.redis.hexists("agent:db1", "lapsedAt") == lapsed


def test_an_agent_whose_renewals_were_answered_too_late_has_not_crashed(rig: Rig) -> None:
    agent = rig.agent("db1")
    old, agent.boot = agent.boot, "second-boot"
    agent.ask("lease", info=INFO, ended=[{"boot": old, "how": "agent"}], lapsed=True)
    assert rig.redis.hexists("agent:db1", "lapsedAt")


def test_an_evicted_boot_cannot_renew_a_lease_that_still_exists(rig: Rig) -> None:
    agent = rig.agent("db1")
    # `evict` would also delete the lease, which alone refuses the renewal.
    rig.redis.zadd(rig.store.keys.evicted, {agent.boot: 2**50})
    assert agent.refused("renew").startswith("LEASE_LOST")


def test_an_overloaded_server_gives_a_large_fleet_longer_leases(rig: Rig) -> None:
    agent = rig.agent("db1")
    rig.service.report_overload()
    assert agent.ask("renew")["seconds"] == 30
    rig.redis.zadd(rig.store.keys.joined("leases"), {f"other-{number}": 1 for number in range(100)})
    rig.service.report_overload()
    assert [agent.ask("renew")["seconds"] for _ in range(2)] == [90, 90]
    rig.redis.hdel(rig.store.keys.joined("gateway"), "stretched")
    assert agent.ask("renew")["seconds"] > 60, "a lease never ends earlier than the agent was told"
    rig.redis.pexpire(rig.store.keys.agent("db1"), 20_000)
    assert agent.ask("renew")["seconds"] == 30
