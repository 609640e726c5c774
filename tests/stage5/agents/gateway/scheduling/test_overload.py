"""The leader hands out no more than can start soon, and blames no agent for a slow server."""

import pytest
from redis import Redis

from common.domain.attempt import Attempt
from common.domain.status import Status
from common.store.assign import Assignment
from stage5_ops.agents.gateway.scheduling import inventory, start_limit_store
from stage5_ops.agents.gateway.scheduling.roster_store import OVERLOAD_DELAY, RECOVERY
from stage5_ops.agents.presence.store import SILENT, STALLED
from tests.stage5.agents.gateway.scheduling.scheduling import LEASE, JoinedLeader

# Its scripts read the real clock of Redis, and a gap of 2.5 s counts as an outage.
pytestmark = pytest.mark.timed
MOST = 20


@pytest.fixture
def leader(redis: Redis, monkeypatch: pytest.MonkeyPatch) -> JoinedLeader:
    for name, value in {"MOST": MOST, "COUNTS_FOR": 6, "REQUEUE_AFTER": 60, "OVERLOAD_LASTS": 10}.items():
        monkeypatch.setattr(start_limit_store, name, value)
    leader = JoinedLeader(redis)
    leader.join("db1", slots=100)
    return leader


def backlog(leader: JoinedLeader) -> list[str]:
    tasks = [leader.submit() for _ in range(3 * MOST)]
    leader.step()
    return tasks


def handed_out(leader: JoinedLeader, tasks: list[str]) -> list[str]:
    return [task for task in tasks if leader.task(task).status is not Status.PENDING]


def unready(leader: JoinedLeader) -> str:
    return leader.store.leases(["db1"])["db1"].get("unready") or leader.live.agents()[0].unready


def test_further_tasks_are_assigned_when_the_first_have_started(leader: JoinedLeader) -> None:
    tasks = backlog(leader)
    leader.restart()
    leader.step()
    assert handed_out(leader, tasks) == tasks[:MOST]
    leader.store.start([Attempt(task, 1) for task in tasks[:MOST]], "db1", "b")
    leader.step()
    assert handed_out(leader, tasks) == tasks[: 2 * MOST]


def test_old_assignments_count_only_while_the_server_is_to_blame(leader: JoinedLeader) -> None:
    tasks = backlog(leader)
    leader.after(6.5)
    leader.overload()
    leader.step()
    assert len(handed_out(leader, tasks)) == MOST
    leader.overload(ago=RECOVERY)
    leader.step()
    assert len(handed_out(leader, tasks)) == 2 * MOST


@pytest.mark.parametrize("kind", ["full", "direct", "unready", "gone"])
def test_tasks_that_do_not_wait_for_the_server_leave_room_for_others(leader: JoinedLeader, kind: str) -> None:
    leader.step()
    if kind == "direct":
        leader.leases.take("other", "b", LEASE, {"slots": 100})
    else:
        leader.join("other", slots=1 if kind == "full" else 100)
    tasks = [leader.submit() for _ in range(5)]
    leader.store.assign([Assignment(task, "other", "b") for task in tasks], "scheduler-1", 1)
    leader.store.start([Attempt(tasks[0], 1)], "other", "b")
    if kind == "unready":
        leader.presence.renew("other", "b", LEASE, "its disk is full")
    if kind == "gone":
        leader.leave("other")
    assert start_limit_store.StartLimit(leader.store, leader.roster).free_capacity() == MOST


def renew_for(leader: JoinedLeader, seconds: float) -> None:
    for _ in range(6):
        leader.after(seconds / 6)
        leader.renew("db1")
    leader.after(0.1)


def test_an_agent_that_starts_nothing_is_paused_only_after_the_overload(leader: JoinedLeader) -> None:
    task = leader.submit()
    leader.step()
    renew_for(leader, 30)
    leader.overload()
    leader.step()
    assert (leader.place(task), leader.task(task).attempt, unready(leader)) == ("DISPATCHED db1", 1, "")
    leader.overload(ago=RECOVERY)
    leader.step()
    assert (leader.place(task), unready(leader)) == ("PENDING", STALLED)


def test_a_lasting_overload_does_not_leave_a_task_with_a_broken_agent(leader: JoinedLeader) -> None:
    task = leader.submit()
    leader.step()
    renew_for(leader, OVERLOAD_DELAY + 12)
    leader.overload()
    leader.step()
    assert (leader.task(task).attempt, unready(leader), leader.store.cordoned_agents()) == (2, "", {})


def test_an_overload_excuses_a_late_renewal_but_not_an_ended_lease(leader: JoinedLeader) -> None:
    running = leader.running_on("db1")
    waiting = leader.submit()
    leader.step()
    leader.after(LEASE / 2)
    leader.overload()
    leader.step()
    assert (leader.place(waiting), unready(leader)) == ("DISPATCHED db1", "")
    leader.after(LEASE / 2 + 1)
    leader.step()
    assert (leader.place(running), leader.place(waiting)) == ("PENDING", "PENDING")


def test_an_agent_that_was_silent_before_the_overload_stays_so(leader: JoinedLeader) -> None:
    leader.after(LEASE / 2)
    leader.step()
    leader.overload()
    task = leader.submit()
    leader.step()
    assert (leader.place(task), unready(leader)) == ("PENDING", SILENT)


def test_delayed_heartbeats_do_not_prove_that_a_task_is_missing(
    leader: JoinedLeader, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(inventory, "GRACE_PERIOD", 0)
    task = leader.running_on("db1")
    for _ in range(4):
        leader.overload()
        leader.renew("db1")
        leader.step()
    assert leader.place(task) == "RUNNING db1"
