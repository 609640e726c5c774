"""A running attempt with `onAgentLost: wait` is released only when it has certainly ended."""

import json

import pytest

from common.domain.attempt import Attempt
from common.domain.result import Reason, failure, success
from common.domain.status import Answer
from common.features.queries.documents import latest_decision, task_document
from common.store import SCRIPT_BATCH_SIZE
from common.store.assign import Assignment
from dts_tools.doctor.task_data import TaskInspector
from stage2_zk.scheduler.scans.overdue import OverdueTaskScan
from stage5_ops.agents.unreachable.agent.outage import run_limit
from stage5_ops.agents.unreachable.services import UnreachableScan
from stage5_ops.agents.unreachable.store import unreachable_agents
from tests.stage2.conftest import EPOCH
from tests.stage5.agents.unreachable.waiting import PAST, Outage, seconds


def test_it_waits_while_other_tasks_are_taken_back_and_its_result_counts_later(outage: Outage) -> None:
    (waits,), (other,) = outage.run(), outage.run(on_agent_lost="requeue")
    outage.cut_off()
    outage.scan()
    assert (outage.status(waits), outage.status(other)) == ("RUNNING", "PENDING")
    outage.end(waits, success())
    ended = outage.task(waits.task_id)
    assert (ended.status, ended.attempt, ended.lost) == ("SUCCESS", 1, 0)
    assert (ended.wait_until, ended.unreachable_since) == ("", "")


@pytest.mark.parametrize("reason", ["AGENT_LOST", "STUCK", "MOVED", "HANDED_BACK"])
def test_no_reason_takes_it_back_not_even_after_an_eviction(outage: Outage, reason: str) -> None:
    (task,) = outage.run()
    outage.store.evict("db1", "b", "leader", EPOCH)
    assert outage.store.requeue([task], reason, "leader", EPOCH) == [(Answer.STALE_STATE, "RUNNING")]


def test_the_doctor_puts_it_back_on_its_agents_list_and_not_into_the_queue(outage: Outage) -> None:
    (task,) = outage.run()
    outage.cut_off()
    outage.redis.delete(outage.keys.in_flight_tasks("db1"))
    inspector = TaskInspector(outage.redis, outage.keys)
    assert inspector.mend(inspector.look([task.task_id])) == ["put into agent:db1:tasks"]
    outage.scan()
    assert outage.status(task) == "RUNNING"


def test_an_attempt_that_has_not_started_is_taken_back(outage: Outage) -> None:
    (task_id,) = outage.submit(on_agent_lost="wait")
    outage.store.assign([Assignment(task_id, "db1", "b", 4)], "leader", EPOCH)
    outage.cut_off()
    outage.scan()
    assert outage.task(task_id).status == "PENDING"


def test_a_cancelled_one_keeps_its_place_under_a_limit_until_its_bound(outage: Outage) -> None:
    (task,) = outage.run(limits={"db": 1})
    outage.cut_off()
    outage.boot("b", "db2")
    assert outage.store.cancel([task.task_id], "ann") == [Answer.REQUESTED]
    outage.scan()
    (second,) = outage.submit(limits={"db": 1})
    assert outage.store.assign([Assignment(second, "db2", "b", 4)], "leader", EPOCH)[0][0] is Answer.STALE_STATE
    outage.redis.hset(outage.keys.task(task.task_id), "waitUntil", PAST)
    outage.scan()
    assert (outage.status(task), outage.last_entry(task)["released"]) == ("CANCELLED", "timeout")
    assert outage.store.assign([Assignment(second, "db2", "b", 4)], "leader", EPOCH)[0][0] is Answer.OK


@pytest.mark.parametrize(("grace", "counted"), [("5", 5), ("0.5", 0.5), ("", 300), ("nan", 300), ("-9", 300)])
@pytest.mark.parametrize("needs", [False, True])
def test_the_bound_is_the_agents_run_limit_and_a_margin(
    outage: Outage, grace: str, counted: float, needs: bool
) -> None:
    outage.redis.hset(outage.keys.agent("db1"), "grace", grace)
    (first,) = outage.run()
    outage.end(first, success())
    (task,) = outage.run(timeout=1000, needs=[first.task_id] if needs else [])
    bound = seconds(task.wait_until) - seconds(task.started_at)
    assert bound == pytest.approx(run_limit(task.spec, counted) * 1.001 + 15, abs=0.01)


def test_a_repeated_grant_counts_anew(outage: Outage) -> None:
    (task,) = outage.run()
    outage.redis.hset(outage.keys.task(task.task_id), "waitUntil", PAST)
    ((answer, again),) = outage.store.start([Attempt.of(task)], "db1", "b")
    assert answer is Answer.SAME
    assert again
    assert again.wait_until >= task.wait_until


@pytest.mark.parametrize(
    ("lease", "ended_by"),
    [
        ({"before": "b", "proof": '{"by":"cgroup"}'}, "fence"),
        ({"ended": '{"a":"fence","b":"reboot"}'}, "reboot"),
        ({}, None),
        ({"before": "b", "proof": '{"by":"group and mark","certain":false}'}, None),
        ({"before": "a", "proof": '{"by":"cgroup"}', "ended": '{"a":"fence"}'}, None),
        ({"ended": "[", "spooled": "7"}, None),
    ],
)
def test_a_later_boot_releases_it_only_with_a_certain_proof(
    outage: Outage, lease: dict[str, str], ended_by: str | None
) -> None:
    (task,) = outage.run()
    outage.cut_off()
    outage.scan()
    outage.boot("c", **lease)
    outage.scan()
    assert outage.status(task) == ("PENDING" if ended_by else "RUNNING")
    assert outage.last_entry(task).get("endedBy") == ended_by


def test_a_result_on_the_agents_disk_is_awaited_despite_a_proof(outage: Outage) -> None:
    finished, killed = outage.run(2)
    outage.cut_off()
    outage.boot("c", ended='{"b":"fence"}', spooled=json.dumps([finished.task_id]))
    outage.scan()
    assert (outage.status(finished), outage.status(killed)) == ("RUNNING", "PENDING")


@pytest.mark.parametrize(("on_lost", "after"), [("requeue", "PENDING"), ("fail", "FAILED")])
def test_an_agent_that_outlives_its_lease_reports_other_tasks_as_lost(outage: Outage, on_lost: str, after: str) -> None:
    (task,) = outage.run(on_agent_lost=on_lost)
    outage.end(task, failure(Reason.AGENT_LOST, "its agent lost its lease"))
    stored = outage.task(task.task_id)
    assert (stored.status, stored.lost, stored.failures) == (after, 1, 0)
    assert (len(outage.store.ready_tasks()), outage.store.given_up()) == ((1, 0) if after == "PENDING" else (0, 1))


def test_many_waiting_attempts_starve_neither_other_tasks_nor_each_other(outage: Outage) -> None:
    *_, last = outage.run(SCRIPT_BATCH_SIZE + 10)
    outage.boot("b", "web1")
    (other,) = outage.run(agent="web1", on_agent_lost="requeue")
    outage.redis.hset(outage.keys.task(last.task_id), "waitUntil", PAST)
    outage.cut_off()
    outage.cut_off("web1")
    outage.scan()
    assert outage.status(other) == "PENDING"
    outage.scan()
    assert outage.status(last) == "PENDING"
    assert unreachable_agents(outage.redis, outage.keys)[0]["tasks"] == SCRIPT_BATCH_SIZE + 9


def test_it_says_since_when_its_agent_is_unreachable_until_that_is_back(outage: Outage) -> None:
    (task,) = outage.run()
    since = outage.store.seen_agents()["db1"]["at"]
    outage.cut_off()
    outage.scan()
    UnreachableScan(outage.store).step()
    waiting = outage.task(task.task_id)
    assert task_document(waiting)["unreachableSince"] == since
    decision = latest_decision(waiting, [], "")
    assert (decision["unreachableSince"], decision["until"]) == (since, task.wait_until)
    assert "dts agent lost db1" in decision["because"]
    listed = {"agent": "db1", "since": since, "until": task.wait_until, "tasks": 1}
    assert unreachable_agents(outage.redis, outage.keys) == [listed]

    outage.boot("b")
    outage.scan()
    UnreachableScan(outage.store).step()
    assert (outage.status(task), outage.task(task.task_id).unreachable_since) == ("RUNNING", "")
    assert not outage.redis.exists(outage.keys.unreachable)

    outage.cut_off()
    outage.scan()
    assert outage.task(task.task_id).unreachable_since


def test_a_short_task_that_looks_overdue_does_not_evict_a_boot_that_is_cut_off(outage: Outage) -> None:
    outage.run()
    (short,) = outage.run(on_agent_lost="requeue", timeout=1)
    outage.redis.hset(outage.keys.task(short.task_id), "startedAt", PAST)
    outage.redis.zincrby("tasks:RUNNING", -3_600_000, short.task_id)
    scan = OverdueTaskScan(outage.store, outage.term, grace=5)
    outage.cut_off()
    scan.step()
    outage.boot("b")
    scan.step()
    assert outage.leases.renew("db1", "b", 60)
    # It has had time to report.
    outage.redis.hset(outage.keys.agent("db1"), "startedAt", PAST)
    scan.step()
    assert not outage.leases.renew("db1", "b", 60)


@pytest.mark.parametrize("field", [{"on_agent_lost": "wait"}, {"user": "postgres"}])
def test_the_agent_of_stage_1_claims_no_task_of_stage_5(outage: Outage, field: dict[str, str]) -> None:
    (of_stage_5,), (plain,) = outage.submit(1, **field), outage.submit()
    assert [task.task_id for task in outage.store.claim("db1", "b", 4) or ()] == [plain]
    assert "stage 5" in outage.task(of_stage_5).waiting
