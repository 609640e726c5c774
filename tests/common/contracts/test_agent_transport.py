"""An agent's lease, inbox, start gate and report behave the same in Redis and through the gateway."""

from contextlib import suppress

import pytest
from redis import Redis

from common.domain.attempt import LogChunk
from common.domain.errors import Unavailable
from common.domain.output import TailPart, as_text
from common.domain.result import Reason, failure
from common.domain.status import Status
from common.store.leases import Leases
from stage1_mvp.agent.store_report import StoreReport
from stage2_zk.agent.inbox import AssignedInbox
from tests.stage5.agents.joined.in_process import AGENT, BOOT, INFO, Joined, Tasks, ended


class Direct(Tasks):
    def __init__(self, redis: Redis) -> None:
        super().__init__(redis)
        self.leases, self.report = Leases(redis, self.store.keys), StoreReport(self.store, AGENT)
        self.inbox = AssignedInbox(self.assigned, self.store.request_grants, self.report)


Agent = Direct | Joined


@pytest.fixture(params=[Direct, Joined])
def agent(request: pytest.FixtureRequest, redis: Redis) -> Agent:
    made: Agent = request.param(redis)
    assert made.leases.take(AGENT, BOOT, 60, INFO)
    return made


def test_only_the_holder_can_take_renew_and_release_a_lease(agent: Agent) -> None:
    leases = agent.leases
    assert not leases.take(AGENT, "other-boot", 60, INFO)
    assert not leases.renew(AGENT, "other-boot", 60)
    leases.release(AGENT, "other-boot")
    assert leases.take(AGENT, BOOT, 60, INFO)
    assert leases.renew(AGENT, BOOT, 60)
    leases.release(AGENT, BOOT)
    assert not leases.renew(AGENT, BOOT, 60)
    assert leases.take(AGENT, "other-boot", 60, INFO)


def test_the_lease_says_why_the_agent_is_not_ready(agent: Agent) -> None:
    redis, key = agent.store.redis, agent.store.keys.agent(AGENT)
    agent.leases.set_unready(AGENT, BOOT, "the disk is full")
    assert agent.leases.renew(AGENT, BOOT, 60)
    assert redis.hget(key, "unready") == "the disk is full"
    agent.leases.set_unready(AGENT, BOOT, "")
    assert not redis.hget(key, "unready")


def test_an_assigned_task_is_granted_once_with_what_it_should_run(agent: Agent) -> None:
    attempt = agent.assign("a", content="echo $X", env={"X": "ü"}, timeout=7)
    agent.assigned.add([attempt[:2]])
    (task,) = agent.inbox.take(5, 0)
    assert (task.spec.content, task.spec.env, task.spec.timeout) == ("echo $X", {"X": "ü"}, 7)
    assert (task.task_id, task.attempt, task.agent, task.boot) == attempt
    assert agent.task("a").status is Status.RUNNING
    agent.assigned.add([attempt[:2]])
    assert not agent.inbox.take(5, 0)


def test_a_grant_whose_answer_was_lost_is_given_again(agent: Agent) -> None:
    agent.running("a")
    agent.assigned.add([("a", 1)])
    assert [task.task_id for task in agent.inbox.take(5, 0)] == ["a"]


def test_unknown_and_late_attempts_start_nothing(agent: Agent) -> None:
    agent.assign("a")
    agent.assigned.add([("a", 2), ("unknown", 1)])
    assert not agent.inbox.take(5, 0)


def test_nothing_starts_without_the_lease(agent: Agent) -> None:
    agent.assigned.add([agent.assign("a")[:2]])
    agent.leases.release(AGENT, BOOT)
    with suppress(Unavailable):
        assert not agent.inbox.take(5, 0)
    assert agent.task("a").status is not Status.RUNNING


def test_more_attempts_than_fit_into_one_request_are_started_and_reported(agent: Agent) -> None:
    agent.assigned.add([agent.assign(f"t{number}")[:2] for number in range(201)])
    agent.report.finished([ended(task) for task in agent.inbox.take(500, 0)])
    assert agent.task("t0").status is agent.task("t200").status is Status.SUCCESS


def test_repeated_output_and_results_are_stored_once(agent: Agent) -> None:
    task, result = agent.running("a"), failure(Reason.EXIT_CODE, "it failed", exit_code=3)
    for _ in range(2):
        agent.report.logs([LogChunk(task, 0, "one "), LogChunk(task, 4, "two ")])
    assert agent.log("a") == b"one two "
    for _ in range(2):
        agent.report.finished([ended(task, "two three", 4, result)])
    stored = agent.task("a").result
    assert stored
    assert (stored.status, stored.exit_code, stored.error) == (Status.FAILED, 3, "it failed")
    assert agent.log("a") == b"one two three"


def test_a_long_live_tail_arrives_whole(agent: Agent) -> None:
    task = agent.running("a", output_limit=600_000)
    data = bytes(range(256)) * 1000 + b"end"
    tail = LogChunk(task, 300_000, "", tail=TailPart(300_000, as_text(data)))
    agent.report.logs([LogChunk(task, 0, "x" * 300_000), tail])
    assert agent.store.read_tail("a", 1, 300_000, 300_000).data == data


def test_long_binary_output_arrives_whole(agent: Agent) -> None:
    data = bytes(range(256)) * 5000
    agent.report.finished([ended(agent.running("a", output_limit=4_000_000), as_text(data))])
    assert (agent.task("a").status, agent.log("a")) == (Status.SUCCESS, data)


def test_a_late_result_changes_nothing_and_keeps_no_other_from_being_stored(agent: Agent) -> None:
    late, other = agent.running("late"), agent.running("other")
    agent.store.requeue([late], "STUCK", "test")
    agent.running("late")
    agent.report.finished([ended(late), ended(other)])
    assert (agent.task("late").status, agent.task("other").status) == (Status.RUNNING, Status.SUCCESS)


def test_only_attempts_that_have_not_started_can_be_returned(agent: Agent) -> None:
    agent.report.returned([agent.assign("waits"), agent.running("runs")])
    assert (agent.task("waits").status, agent.task("runs").status) == (Status.PENDING, Status.RUNNING)
