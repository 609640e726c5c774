"""Problems of agents, and of the runs and schedules that wait for them."""

import json
from dataclasses import replace

import pytest

from common.domain.messages import CANT_SEND
from common.domain.result import Result
from common.domain.status import Status
from common.features.queries.overview import Member
from common.features.schedules.decision import Decision
from common.features.schedules.schedule import Schedule
from common.queues.kafka.replicas import Replicas
from common.store.assign import Deferral
from common.store.base import Limits
from common.store.tasks import TaskStore
from stage5_ops.agents.enrollment.identity_store import Identities
from stage5_ops.agents.presence.store import Presence
from stage5_ops.automation.late_runs.model import LateRun
from stage5_ops.automation.pause_records.store import PauseStore
from stage5_ops.base.agent_api.protocol import STOPPING
from stage5_ops.system.problems.finding.survey import DAY
from stage5_ops.system.problems.store import silencing_ids
from tests.stage5.agents.unreachable.waiting import PAST
from tests.stage5.system.problems.finding.conftest import Watched

pytestmark = pytest.mark.long

TAPE = {"content": "true", "labels": {"has": "tape"}}


def mark_late(system: Watched, task_id: str) -> None:
    run = LateRun(kind="task", id=task_id, job=None, due_at=PAST, late_at=PAST, noticed_at=PAST, open=True)
    system.redis.hset("late:runs", f"task:{task_id}", json.dumps(run.document()))
    system.redis.zadd("late:open", {f"task:{task_id}": 1})


def test_tasks_that_wait_for_a_slot_are_no_problem(system: Watched) -> None:
    system.submit(20)
    assert system.problems() == []


@pytest.mark.parametrize("fault", ["lost", "unready"])
def test_a_machine_that_holds_up_thirty_schedules_is_one_problem(system: Watched, fault: str) -> None:
    system.machine("nas", has="tape")
    if fault == "lost":
        system.cut_off("nas")
    else:
        system.leases.set_unready("nas", "b", "the disk is full")
    names = [f"dump{number:02}" for number in range(30)]
    for number, name in enumerate(names):
        system.add_schedule(name, **({"task": TAPE} if number % 2 else {"workflow": {"tasks": {"a": TAPE, "b": TAPE}}}))
        system.fire(name)
        system.fire(name)
    problem = system.only(f"agent-{fault}:nas")
    assert (len(problem.runs), list(problem.schedules)) == (30, names)
    assert problem.summary.endswith("30 runs are waiting: dump00, dump01, dump02 and 27 more.")
    assert "nas.lan" in problem.advice
    mark_late(system, problem.runs[1].id)
    system.restart()
    assert system.finder.find() == [problem]
    system.store.park(
        [Deferral(task.task_id, "{}", requirements_digest="tape") for task in system.store.ready_tasks()], "leader", 1
    )
    assert system.store.ready_tasks() == []
    assert system.finder.find() == [problem], "also while their tasks are parked"


@pytest.mark.parametrize("how", ["stopped", "stopping", "drained"])
def test_an_agent_that_left_on_purpose_is_a_problem_only_when_runs_need_it(system: Watched, how: str) -> None:
    system.machine("nas", has="tape")
    if how == "stopped":
        system.leases.release("nas", "b")
    elif how == "stopping":
        system.leases.set_unready("nas", "b", STOPPING)
    else:
        system.store.drain("nas", "test")
    assert system.problems() == []
    system.submit(2, labels={"has": "tape"})
    advice = {"drained": "dts agent resume nas", "stopping": "dts list --agent nas", "stopped": "nas.lan"}
    assert advice[how] in system.only("no-agent-fits:nas").advice
    system.machine("other", has="tape")
    assert system.problems() == []


def test_a_lost_agent_is_not_blamed_for_runs_that_it_could_not_take(system: Watched) -> None:
    system.cut_off()
    system.submit(1, labels={"has": "gpu"})
    lost, unfit = system.finder.find()
    assert (lost.id, lost.runs, unfit.id) == ("agent-lost:db1", (), "no-agent-fits:has=gpu")
    assert "`dts agent token --label has=gpu`" in unfit.advice
    assert "If the label is mistyped" in unfit.advice
    assert "gone for good, run `dts agent drain db1`" in lost.advice
    system.service.drain("db1", "test")
    system.only(unfit.id)


def test_a_task_that_waits_for_an_unreachable_agent_is_a_problem_even_after_a_drain(system: Watched) -> None:
    (task,) = system.run()
    system.store.drain("db1", "test")
    system.cut_off()
    system.scan()
    problem = system.only("agent-lost:db1")
    assert [run.id for run in problem.runs] == [task.task_id]
    assert "`dts agent lost db1`" in problem.advice


@pytest.mark.parametrize(("boot", "problems"), [("b", []), ("new", ["agent-lost:db1"])])
def test_an_agent_that_is_back_is_a_problem_while_tasks_wait_for_another_boot(
    system: Watched, boot: str, problems: list[str]
) -> None:
    system.run()
    system.cut_off()
    system.scan()
    system.boot(boot)
    assert [problem.id for problem in system.finder.find()] == problems


def test_a_joined_agent_gets_a_minute_to_return_after_an_outage(system: Watched) -> None:
    system.boot("b", "far", joined="1")
    Presence(system.redis, system.keys).renew("far", "b", 60)
    system.cut_off("far")
    assert system.problems() == []
    system.ahead = 61
    known = system.reported()
    assert "`dts agent revoke far`" in known[0].advice
    system.restart()
    assert system.finder.find(known) == known


def test_joined_agents_are_not_lost_while_no_api_serves_them(system: Watched) -> None:
    presence = Presence(system.redis, system.keys)
    system.boot("b", "far", joined="1", labels='{"has": "tape"}')
    presence.renew("far", "b", 60)
    presence.reachable()
    system.cut_off("far")
    (waiting,) = system.submit(labels={"has": "tape"})
    system.submit()
    assert system.problems() == []
    system.ahead = 100
    assert [run.id for run in system.only("server-down:API").runs] == [waiting]
    system.redis.hincrby("joined:gateway", "until", 200_000)
    assert system.problems() == []
    system.ahead = 200
    system.only("agent-lost:far")


def test_a_server_that_is_away_is_named_instead_of_its_own_agent(system: Watched) -> None:
    Identities(system.redis, system.keys).enroll_local("two", {}, "0" * 64)
    system.boot("b", "two", joined="1", host="two.lan")
    system.cut_off("two")
    first, second = (Member(name=name, boot="b", host=f"{name}.lan", pid=1, url=None) for name in ("one", "two"))
    system.cluster["managers"] = [first]
    problem = system.only("agent-lost:two")
    assert problem.summary.startswith("The server on the machine two.lan is unreachable")
    assert "start `dts server`" in problem.advice
    system.cluster["managers"] = [first, second]
    assert "start its agent" in system.only("agent-lost:two").advice


def test_only_a_series_of_lost_leases_is_a_problem_and_it_ends_when_a_lease_lasts(system: Watched) -> None:
    for ahead in (0, 200, 225, 250):
        assert system.problems() == []
        system.ahead = ahead
        system.redis.hset("agent:db1", mapping={"leaseMs": 30_000, "lapsedAt": int(1000 * system.store.now())})
    assert "keeps losing its lease" in system.only("agent-unready:db1").summary
    known = system.finder.find()
    system.restart()
    assert system.finder.find(known) == known
    system.ahead += 121
    assert system.problems() == []


def test_a_pause_in_a_series_of_stalls_is_no_repair(system: Watched) -> None:
    for stalls in (1, 2, 3):
        assert system.problems() == []
        system.redis.hset("agent:db1", mapping={"stalls": stalls, "stalledUntil": int(1000 * system.store.now())})
    assert "does not fetch its tasks" in system.only("agent-unready:db1").summary
    system.ahead = 121
    assert system.problems() == []


def test_a_pause_between_two_quarantines_is_no_repair(system: Watched) -> None:
    system.store.quarantine("db1", 60, "leader")
    system.only("agent-unready:db1")
    system.ahead = 70
    system.only("agent-unready:db1")
    system.service.resume("db1", "test")
    assert system.problems() == []


def test_a_schedule_is_stuck_when_it_has_skipped_for_a_day(system: Watched) -> None:
    system.add_schedule("sync", task={"content": "true"})
    system.fire("sync")
    assert system.problems() == []
    system.fire("sync")
    (task,) = system.start([task.task_id for task in system.store.ready_tasks()], "db1", "b")
    system.redis.hset(system.keys.task(task.task_id), "createdAt", PAST)
    system.ahead = DAY - 600
    assert system.problems() == []
    system.ahead = DAY + 1
    assert f"`dts cancel {task.task_id}`" in system.only("schedule-stuck:sync").advice
    system.end(task, Result(Status.SUCCESS))
    assert system.problems() == []


def test_a_schedule_at_its_limit_skips_times_and_is_one_problem_while_its_runs_hang(system: Watched) -> None:
    system.add_schedule("sync", overlap="allow", task={"content": "sleep 3000", "limits": {"dts.schedule.sync": 2}})
    system.fire("sync")
    system.fire("sync")
    first, second = system.start([task.task_id for task in system.store.ready_tasks()], "db1", "b")
    assert system.problems() == []
    system.fire("sync")
    assert system.store.counts()[Status.PENDING] == 0
    problem = system.only("schedule-stuck:sync")
    assert f"`dts cancel {first.task_id}`" in problem.advice
    system.end(first, Result(Status.SUCCESS))
    system.fire("sync")
    (third,) = system.start([task.task_id for task in system.store.ready_tasks()], "db1", "b")
    assert system.problems() == []
    reported = [replace(problem, since=PAST)]
    assert [found.id for found in system.finder.find(reported)] == [problem.id]
    for task in (second, third):
        system.end(task, Result(Status.SUCCESS))
    assert not system.finder.find(reported)


def test_times_that_a_pause_leaves_out_make_no_schedule_stuck(system: Watched) -> None:
    system.add_schedule("sync", task={"content": "true"})
    system.fire("sync")
    system.start([task.task_id for task in system.store.ready_tasks()], "db1", "b")
    PauseStore(system.store).put(["sync"], "upgrade", "ops", None, None)
    system.fire("sync")
    system.ahead = DAY + 1
    assert system.problems() == []


def test_a_paused_schedule_is_not_stuck(system: Watched) -> None:
    system.add_schedule("sync", task={"content": "true"})
    system.fire("sync")
    system.fire("sync")
    system.add_schedule("sync", task={"content": "changed"})
    system.ahead = DAY + 1
    system.only("schedule-stuck:sync")
    system.add_schedule("sync", task={"content": "changed"}, paused=True)
    assert system.problems() == []


def test_a_schedule_for_each_machine_belongs_to_the_lost_one_or_is_broken(system: Watched) -> None:
    system.machine("nas", has="tape")
    system.cut_off("nas")
    system.add_schedule("all", workflow={"tasks": {"clean": {**TAPE, "onEach": True}}})
    system.fire("all")
    assert system.only("agent-lost:nas").schedules == ("all",)
    system.machine("nas", has="disk")
    assert "no agent can run it" in system.only("schedule-broken:all").summary


@pytest.mark.parametrize("drained", [False, True])
def test_the_silence_for_a_reboot_covers_a_schedule_for_each_machine(system: Watched, drained: bool) -> None:
    system.machine("nas", has="tape")
    if drained:
        system.store.drain("nas", "test")
    system.leases.release("nas", "b")
    system.add_schedule("all", workflow={"tasks": {"clean": {**TAPE, "onEach": True}}})
    system.fire("all")
    problem = system.only("no-agent-fits:nas")
    assert (problem.schedules, "agent-lost:nas" in silencing_ids(problem.id)) == (("all",), True)


def test_without_a_leader_the_waiting_runs_are_part_of_that_problem(system: Watched) -> None:
    system.add_schedule("sync", task={"content": "true"})
    system.fire("sync")
    system.fire("sync")
    system.cluster["leader"] = None
    assert system.only("no-leader").schedules == ("sync",)


def test_damaged_records_hide_nothing_and_are_no_repair(system: Watched) -> None:
    system.machine("nas")
    system.cut_off("nas")
    (unfit,) = system.submit(1, labels={"has": "gpu"})
    mark_late(system, "slow")
    before = system.problems()
    assert before == ["agent-lost:nas", "no-agent-fits:has=gpu", "run-late"]
    system.redis.hset("agents:seen", "nas", "{")
    system.redis.hset(f"task:{unfit}", "status", "?")
    system.redis.hset("late:runs", "task:slow", "[]")
    system.redis.set("schedule:odd", "text")
    system.redis.zadd("schedules:next", {"odd": 1})
    system.cut_off()
    assert system.problems() == ["agent-lost:db1", *before]


def test_schedules_that_find_the_queue_full_are_one_problem(system: Watched) -> None:
    system.submit(1)
    system.store = TaskStore(system.redis, limits=Limits(pending=1))
    for name in "ab":
        system.add_schedule(name, task={"content": "true"})
        system.fire(name)
        system.redis.hset(system.keys.schedule(name), "waitsSince", 1)
    assert system.only("schedule-broken").schedules == ("a", "b")


def test_a_schedule_that_the_leader_overlooks_is_a_problem(system: Watched) -> None:
    schedule = Schedule.parse('{"cron": "* * * * *", "task": {"content": "true"}}')
    system.store.put_schedule("sync", schedule, Decision(0, 60, 60), "test")
    system.only("schedule-broken")
    system.cluster["leader"] = None
    assert system.only("no-leader").schedules == ("sync",)


@pytest.mark.parametrize(("most", "text"), [(10, ". 8 runs are waiting"), (4, ". At least 5 runs are waiting")])
def test_a_long_line_beside_short_ones_is_counted(
    system: Watched, monkeypatch: pytest.MonkeyPatch, most: int, text: str
) -> None:
    monkeypatch.setattr("stage5_ops.system.problems.finding.waiting.MOST_TASKS", most)
    for label, count in (("tape", 8), ("gpu", 1), ("dvd", 1)):
        system.submit(count, labels={"has": label})
        system.store.park(
            [Deferral(task.task_id, "{}", requirements_digest=label) for task in system.store.ready_tasks()],
            "leader",
            1,
        )
    (summary,) = [problem.summary for problem in system.finder.find() if "has=tape" in problem.summary]
    assert text in summary


def test_an_agent_that_can_not_send_is_a_problem_unless_kafka_is_down(system: Watched) -> None:
    system.leases.set_unready("db1", "b", CANT_SEND)
    system.submit(1)
    system.kafka_reads(None)
    assert system.only("server-down:Kafka").runs

    system.kafka_reads(Replicas(3, [], [], [], takes_reports=True))
    assert system.problems() == [], "it has time to connect again"
    system.ahead = 20
    assert "DTS_KAFKA" in system.only("agent-unready:db1").summary


def test_the_loss_of_a_second_broker_does_not_end_the_problem_of_the_first(system: Watched) -> None:
    system.kafka_reads(Replicas(2, ["2"], [], [], takes_reports=True))
    assert system.problems() == ["redundancy-lost:Kafka"]
    system.kafka_reads(Replicas(1, ["2", "3"], [], [], takes_reports=False))
    assert sorted(system.problems()) == ["redundancy-lost:Kafka", "server-down:Kafka"]


@pytest.mark.parametrize("takes_reports", [True, False])
def test_the_overview_has_the_same_verdict_on_kafka_as_the_problems(system: Watched, takes_reports: bool) -> None:
    system.cluster["health"] = [{"name": "bus", "kind": "Kafka", "ok": not takes_reports, "why": "of the traffic"}]
    system.kafka_reads(Replicas(2, ["2"], [], [], takes_reports))
    [bus] = system.nodes.added_to(lambda: system.cluster)()["health"]
    assert bus["ok"] is takes_reports
    assert ("too few replicas" in bus["why"]) is not takes_reports
