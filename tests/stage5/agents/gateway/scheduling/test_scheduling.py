"""How the leader treats joined agents, whose only sign of life is the renewal of their lease."""

import pytest
from redis import Redis

from common.domain.messages import Cancel
from common.features.queries.documents import agent_documents
from common.features.stage5.trust import KINDS
from stage2_zk.scheduler.scans.crash_loops import CRASH_LOOP_RESTARTS
from stage5_ops.agents.gateway.scheduling import inventory
from stage5_ops.agents.presence.store import SILENT, STALLED
from stage5_ops.base.store.leases import StoredLease
from tests.stage2.conftest import record_calls
from tests.stage5.agents.gateway.scheduling.scheduling import LEASE, JoinedLeader

# Its scripts read the real clock of Redis, and a gap of 2.5 s counts as an outage.
pytestmark = pytest.mark.timed


@pytest.fixture
def leader(redis: Redis) -> JoinedLeader:
    leader = JoinedLeader(redis)
    leader.join("db1")
    return leader


def states(leader: JoinedLeader) -> dict[str, tuple[str, str | None]]:
    return {one["agent"]: (one["state"], one["unready"]) for one in agent_documents(leader.store)}


def test_a_joined_agent_is_woken_and_a_direct_one_gets_a_message(leader: JoinedLeader) -> None:
    assert leader.leases.take("direct", "d", 60, {"slots": 4})
    leader.direct.put("direct", {"boot": "d", "slots": 4})
    tasks = leader.submit(), leader.submit()
    leader.step()
    leader.orders.warm(["db1", "direct"])
    assert sorted(map(leader.place, tasks)) == ["DISPATCHED db1", "DISPATCHED direct"]
    assert (leader.rung(), [one.agent for one in leader.bus.sent], leader.bus.warmed) == (
        ["db1"],
        ["direct"],
        ["direct"],
    )


def test_no_message_for_a_joined_agent_goes_over_the_bus_even_if_the_leader_has_not_seen_it(
    leader: JoinedLeader,
) -> None:
    leader.orders.publish([Cancel("db1", "b"), Cancel("long-gone", "b")])
    assert (leader.rung(), leader.bus.sent) == (["db1"], [])


def test_cancel_drain_and_resume_wake_the_agent(leader: JoinedLeader) -> None:
    task = leader.running_on("db1")
    for change in (leader.store.drain, leader.store.resume, lambda _, by: leader.store.cancel([task], by)):
        leader.rung()
        leader.step()
        assert leader.rung() == []
        change("db1", "admin")
        leader.step()
        assert leader.rung() == ["db1"]


def test_strategies_get_the_load_of_the_last_renewal_unless_it_is_no_number(leader: JoinedLeader) -> None:
    leader.join("broken")
    leader.renew("db1", cpu=1.0)
    leader.renew("broken", cpu=float("nan"))
    leader.after(9)
    leader.step()
    assert {one.agent: leader.heartbeats.machine_load(one) for one in leader.live.agents()} == {
        "db1": 0.5,
        "broken": 0.0,
    }
    assert leader.heartbeats.age("db1", "b") == 0, "so it is not evicted"


def test_a_silent_agent_gets_no_tasks_long_before_its_lease_ends_and_keeps_only_running_ones(
    leader: JoinedLeader,
) -> None:
    running, waiting = leader.running_on("db1"), leader.submit()
    leader.step()
    leader.after(LEASE / 2)
    new = leader.submit(priority=1)
    leader.step()
    assert list(map(leader.place, (running, waiting, new))) == ["RUNNING db1", "PENDING", "PENDING"]
    assert states(leader) == {"db1": ("unready", SILENT)}
    assert leader.store.cordoned_agents() == {}, "it is not in quarantine"

    leader.renew("db1", held=[(running, 1)])
    later = leader.submit()
    leader.step()
    assert (leader.place(later), states(leader)) == ("DISPATCHED db1", {"db1": ("live", None)})


def test_a_revoked_agent_loses_its_unstarted_tasks_at_once_and_running_ones_after_its_lease(
    leader: JoinedLeader,
) -> None:
    running, waiting = leader.running_on("db1"), leader.submit()
    leader.step()
    leader.presence.revoked("db1")
    leader.renew("db1", held=[(running, 1)])  # It was on its way.
    leader.step()
    assert (leader.place(running), leader.place(waiting)) == ("RUNNING db1", "PENDING")
    leader.after(LEASE + 1)
    leader.step()
    assert leader.place(running) == "PENDING"


def test_a_lone_dead_agent_is_found_after_its_lease_and_leaves_nothing_behind(leader: JoinedLeader) -> None:
    task = leader.running_on("db1")
    leader.renew("db1", held=[(task, 1)])
    leader.after(LEASE - 8)
    leader.step()
    assert leader.place(task) == "RUNNING db1"
    leader.after(9)
    leader.step()
    assert (leader.place(task), leader.task(task).lost, leader.live.agents()) == ("PENDING", 1, [])
    assert sorted(leader.redis.keys("joined:*")) == ["joined:gateway", "joined:wakeups"]


@pytest.mark.parametrize("away", ["only the API", "the scheduler too"])
def test_after_an_outage_of_ten_leases_agents_have_one_lease_to_come_back(leader: JoinedLeader, away: str) -> None:
    dead = leader.running_on("db1")
    leader.join("db2", labels={"role": "db"})
    alive = leader.running_on("db2")
    leader.after(10 * LEASE, reachable=False)
    if away == "the scheduler too":
        leader.restart()
    leader.step()
    leader.presence.reachable()
    leader.after(LEASE - 8)
    leader.step()
    assert (leader.place(dead), leader.place(alive)) == ("RUNNING db1", "RUNNING db2")
    assert [one.shut for one in leader.live.agents()] == ["unready"] * 2, "so tasks for them alone don't fail"

    leader.join("db2", labels={"role": "db"})
    labelled = leader.submit(labels={"role": "db"})
    leader.after(9)
    leader.step()
    assert (leader.place(alive), leader.place(labelled)) == ("RUNNING db2", "DISPATCHED db2")
    assert leader.task(dead).lost == 1


def test_the_tasks_of_an_earlier_boot_do_not_wait_for_the_grace_after_an_outage(leader: JoinedLeader) -> None:
    task = leader.running_on("db1")
    leader.after(10 * LEASE, reachable=False)
    leader.join("db1", "next")
    leader.step()
    assert (leader.task(task).boot, leader.task(task).attempt) == ("next", 2)


def test_an_agent_that_renews_but_starts_nothing_is_unready_for_a_while(leader: JoinedLeader) -> None:
    task = leader.submit()
    leader.step()
    leader.after(11.5)
    leader.renew("db1")
    # The API must be reachable later than the renewal, which the note of the stall moves by a millisecond.
    leader.after(0.1)
    leader.step()
    assert (leader.place(task), leader.store.cordoned_agents()) == ("PENDING", {})
    leader.renew("db1")
    leader.step()
    assert (leader.place(task), leader.store.leases(["db1"])["db1"]["unready"]) == ("PENDING", STALLED)
    leader.redis.hincrby("agent:db1", "stalledUntil", -16_000)
    leader.renew("db1")
    later = leader.submit()
    leader.step()
    assert leader.place(later) == "DISPATCHED db1"


def test_no_agent_goes_into_quarantine_because_the_api_was_away(leader: JoinedLeader) -> None:
    task = leader.submit()
    leader.step()
    leader.after(11.5, reachable=False)
    leader.renew("db1")
    leader.presence.reachable()
    leader.step()
    assert (leader.place(task), leader.store.cordoned_agents()) == ("DISPATCHED db1", {})


def test_an_agent_that_restarts_again_and_again_goes_into_quarantine(leader: JoinedLeader) -> None:
    boot = "b"
    for number in range(CRASH_LOOP_RESTARTS):
        leader.after(0.1)
        leader.step()
        leader.leave("db1", boot)
        leader.join("db1", boot := f"b{number}")
    leader.step()
    assert leader.store.cordoned_agents() == {"db1": "quarantined"}


def test_an_agent_that_has_just_left_does_not_end_the_leaders_term(leader: JoinedLeader) -> None:
    leader.step()
    leader.leave("db1")
    task = leader.submit()
    leader.assigner.step()
    assert (leader.place(task), leader.term.lost.is_set()) == ("PENDING", False)


def test_a_running_task_is_taken_back_only_if_three_heartbeats_lack_it(
    leader: JoinedLeader, monkeypatch: pytest.MonkeyPatch
) -> None:
    held, missing = leader.running_on("db1"), leader.running_on("db1")
    monkeypatch.setattr(inventory, "GRACE_PERIOD", 0)
    for _ in range(3):
        leader.step()
        assert leader.task(missing).attempt == 1
        leader.renew("db1", held=[(held, 1)])
        leader.step()
    assert (leader.task(held).attempt, leader.task(missing).attempt) == (1, 2)


def test_quick_heartbeats_do_not_prove_that_a_task_is_missing(leader: JoinedLeader) -> None:
    task = leader.running_on("db1")
    for _ in range(3):
        leader.renew("db1")
        leader.step()
    assert leader.place(task) == "RUNNING db1"


def test_an_attempt_that_is_not_the_agents_own_is_stopped(leader: JoinedLeader) -> None:
    own = leader.running_on("db1")
    leader.rung()
    seen = []
    for held in ([("just-ended", 1), ("stray", 1)], [("stray", 1)], []):
        leader.renew("db1", held=[(own, 1), *held])
        leader.step()
        seen.append((StoredLease(leader.store.leases(["db1"])["db1"]).strays, leader.rung()))
    assert seen == [([], []), ([("stray", 1)], ["db1"]), ([], [])]


def test_a_new_agent_wakes_a_quiet_leader_and_a_renewal_does_not(leader: JoinedLeader, redis: Redis) -> None:
    wakeup_key = leader.store.keys.pending_wakeup
    assert redis.lpop(wakeup_key), "db1 has joined"
    leader.renew("db1")
    assert not redis.lpop(wakeup_key)
    assert leader.presence.renew("db1", "b", LEASE, "its disk is full")
    assert redis.lpop(wakeup_key)


def test_the_scheduler_knows_which_kinds_of_tasks_a_joined_agent_must_not_get(leader: JoinedLeader) -> None:
    # An agent of 0.5.0 does not list `withheld`, but the server withholds results for it.
    for agent, more in {"old": {"untrusted": "run"}, "refusing": {"untrusted": "refuse"}}.items():
        lease = {"joined": "1", "fields": "content", "info": '{"slots": 1, "types": ["SHELL"]}', **more}
        assert leader.leases.take(agent, "b", LEASE, lease)
        assert leader.presence.renew(agent, "b", LEASE)
    leader.step()
    refused = {agent.agent: agent.lacks & KINDS for agent in leader.live.agents()}
    assert refused == {"db1": set(), "old": {"progress"}, "refusing": {"untrusted", "progress"}}


def test_running_tasks_are_read_again_only_when_a_heartbeat_differs(
    leader: JoinedLeader, monkeypatch: pytest.MonkeyPatch
) -> None:
    task = leader.running_on("db1")
    leader.renew("db1", held=[(task, 1)])
    leader.step()
    agents = leader.live.agents()
    reads = record_calls(monkeypatch, leader.store, "in_flight_tasks")
    leader.renew("db1", held=[(task, 1)])
    leader.step()
    assert (reads, leader.live.agents() is agents) == ([], True)
    leader.renew("db1")
    leader.step()
    assert reads == ["db1"]
