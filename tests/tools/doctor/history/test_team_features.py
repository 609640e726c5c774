"""The rules for approvals, late runs, calendars and webhooks: I25 to I28."""

import json
from dataclasses import replace
from typing import Any

import pytest
from redis import Redis

from common.features.schedules.schedule import Schedule
from common.features.upgrades.versions import FEATURES, STAGE_5_FEATURES
from dts_tools.doctor.history.checker import CheckSettings
from dts_tools.doctor.history.fault_periods import FaultPeriods
from dts_tools.doctor.history.liveness import AvailableAgents
from dts_tools.doctor.history.records import LateMark, StoredApproval, TaskRecords
from dts_tools.doctor.history.store_scan import RecordPaths, check_all_histories
from stage5_ops.automation.calendars.operations import StoreCalendars
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.jobs.operations import StoreJobs
from tests.stage5.console.conftest import ConsoleBackend
from tests.tools.doctor.history.notation import (
    AGAIN,
    DAWN,
    DONE,
    DONE_AGAIN,
    FAILED,
    RUN,
    SUBMIT,
    stamp,
    task,
    violations_of,
)

ASK, BY_BOB = f"0 ask PENDING PENDING 0 until={stamp(60)}", "0.5 approve PENDING PENDING 0 by=api-1/bob"
RETRIED = ("5 report RUNNING FAILED 1", "6 retry FAILED PENDING 1 by=api-1/cat")
ASK_AGAIN = f"6 ask PENDING PENDING 1 until={stamp(66)}"
BY_OPERATOR, BOBS_RULE = f"{BY_BOB} byOperator=1", StoredApproval(60, written_by=("api-2/bob",))
TAKEN_BACK = ("0 assign PENDING SCHEDULED 1", "0 requeue SCHEDULED PENDING 1 reason=STUCK")
ADMIN_ASKED = (f"50 ask PENDING PENDING 0 role=admin until={stamp(110)}", "90 approve PENDING PENDING 0 by=api-1/root")
CANCELLED, LATER = "99 cancel PENDING CANCELLED 0", StoredApproval(60, after=1)
MONTH = 30 * 86_400


def gated(*steps: str, **stored: Any) -> TaskRecords:
    return task(SUBMIT, *steps, **{"approval": StoredApproval(60), "started_by": "api-2/ann", **stored})


def timed(*steps: str, marks: tuple[float, ...] = (), late_at: float = 3) -> TaskRecords:
    life = task(SUBMIT, *steps, late_after=late_at, late_at=DAWN + late_at)
    return replace(life, late_marks=[LateMark(DAWN + at, f"late at {at}") for at in marks])


def hooked(task_id: str, at: float = 0, digest: str = "d1", workflow: str = "") -> TaskRecords:
    steps = (f"{at} submit - PENDING 0", f"{at} cancel PENDING CANCELLED 0")
    return task(*steps, task_id=task_id, delivery=("build", digest), workflow=workflow)


GOOD = {
    "approved by another": [gated(ASK, BY_BOB, *RUN, DONE)],
    "tried again by itself": [gated(ASK, BY_BOB, *RUN, FAILED, *AGAIN, DONE_AGAIN, retries=1)],
    "retried and approved again": [
        gated(ASK, BY_BOB, *RUN, *RETRIED, ASK_AGAIN, "7 approve PENDING PENDING 1 by=api-1/bob", *AGAIN, DONE_AGAIN)
    ],
    "approved with its workflow": [gated(BY_BOB, "0.7 judge PENDING PENDING 0", *RUN, DONE, needs=("a",))],
    "approved by an admin who wrote it": [gated(ASK, BY_BOB, *RUN, DONE, approval=BOBS_RULE)],
    "approved by an operator who did not write it": [gated(ASK, BY_OPERATOR, *RUN, DONE)],
    "given an approval after an assignment": [
        gated(*TAKEN_BACK, "0 ask PENDING PENDING 1", "9 reject PENDING CANCELLED 1", approval=LATER)
    ],
    "asked again for a stricter approval": [gated(ASK, BY_OPERATOR, *ADMIN_ASKED, CANCELLED)],
    "asked for a stricter approval meanwhile": [gated(ASK, *ADMIN_ASKED, CANCELLED)],
    "given an approval with another step": [gated(BY_BOB, CANCELLED, workflow="w", approval=LATER)],
    "given a stricter approval with another step": [
        gated(f"{ASK} role=operator", ADMIN_ASKED[1], CANCELLED, workflow="w", approval=replace(LATER, role="admin"))
    ],
    "approved by who later wrote one of its child runs": [
        gated(ASK, BY_OPERATOR, *RUN, *RETRIED, "7 cancel PENDING CANCELLED 1", workflow="w", approval=BOBS_RULE)
    ],
    "rejected": [gated(ASK, "9 reject PENDING CANCELLED 0")],
    "waiting for an approval": [gated(f"0 ask PENDING PENDING 0 until={stamp(5000)}", approval=StoredApproval(5000))],
    "late while it ran": [timed(*RUN, DONE, marks=(3.5,))],
    "found late after its end": [timed(*RUN, DONE, marks=(9,))],
    "ended just in time": [timed(*RUN, DONE, late_at=5)],
    "ended in time, and retried afterwards": [timed(*RUN, *RETRIED, *AGAIN, DONE_AGAIN, late_at=5.5)],
    "only just late": [timed(*RUN, "995 report RUNNING SUCCESS 1", late_at=990)],
    "two deliveries": [hooked("a"), hooked("b", digest="d2")],
    "one workflow of a delivery": [hooked("w.a", workflow="w"), hooked("w.b", workflow="w")],
    "a delivery that was forgotten": [hooked("a", -MONTH - 1), hooked("b")],
}
BAD = {
    "I25 t: attempt 1 was assigned without an approval": [gated(ASK, *RUN, DONE)],
    "I25 t: attempt 2 was assigned without a new approval": [gated(ASK, BY_BOB, *RUN, *RETRIED, *AGAIN, DONE_AGAIN)],
    "I25 t: it was approved by api-1/bob, who started it": [gated(ASK, BY_BOB, *RUN, DONE, started_by="api-2/bob")],
    "I25 t: it was approved by api-1/ann~0f, who started it": [
        gated(ASK, BY_BOB.replace("bob", "ann~0f"), *RUN, DONE, started_by="api-1/renamed~0f")
    ],
    "I25 t: it was approved by api-1/bob, who scheduled it": [
        gated(ASK, BY_BOB, *RUN, DONE, approval=StoredApproval(60, ("api-2/bob",)))
    ],
    "I25 t: it was approved by api-2/cat, who retried it": [
        gated(ASK, BY_BOB, *RUN, *RETRIED, ASK_AGAIN, "7 approve PENDING PENDING 1 by=api-2/cat", *AGAIN, DONE_AGAIN)
    ],
    "I25 t: it was approved by 'api-1', a caller without a token": [gated(ASK, BY_BOB[:-4], *RUN, DONE)],
    "I25 t: it was approved 0.3 s after the request had expired": [
        gated(ASK, BY_BOB, *RUN, DONE, approval=StoredApproval(0.2))
    ],
    "I25 t: it was approved by api-1/bob, who wrote a part of it": [
        gated(ASK, BY_OPERATOR, *RUN, DONE, approval=BOBS_RULE)
    ],
    "I25 t: it was approved 30.0 s after the request had expired": [
        gated(f"{ASK} role=admin", ADMIN_ASKED[1], CANCELLED, workflow="w", approval=LATER)
    ],
    "I25 t: it needed an admin, and was approved by an operator": [gated(f"{ASK} role=admin", BY_OPERATOR, *RUN, DONE)],
    "I25 t: attempt 2 was assigned without an approval": [gated(*TAKEN_BACK, *AGAIN, DONE_AGAIN, approval=LATER)],
    "I25 t: it was approved before anybody was asked": [gated(BY_BOB, *RUN, DONE)],
    "I2 t: PENDING for 940 s: its request for an approval has not expired": [gated(ASK)],
    "I26 t: it was marked as late 2 times": [timed(*RUN, DONE, marks=(3.5, 4))],
    "I26 t: it was marked as late 0.5 s too early": [timed(*RUN, DONE, marks=(2.5,))],
    "I26 t: it had ended in time, and was marked as late": [timed(*RUN, DONE, marks=(7,), late_at=6)],
    "I26 t: it had not ended in time, and is not marked as late": [timed(*RUN, DONE)],
    "I26 t: it has no time at which it is late": [task(SUBMIT, *RUN, DONE, late_after=3)],
    "I28 b: one delivery to the job build has started a and b": [hooked("a"), hooked("b", 50)],
    "I28 a: one delivery to the job build has started a and a": [hooked("a", 1 - MONTH), hooked("a")],
}


def found(*lives: TaskRecords, **terms: Any) -> list[str]:
    texts = violations_of(*lives, all_journaled=False, agents=AvailableAgents(room=4), **terms)
    return [text.splitlines()[0] for text in texts]


@pytest.mark.parametrize("name", GOOD)
def test_a_correct_history_causes_no_finding(name: str) -> None:
    assert found(*GOOD[name]) == []


@pytest.mark.parametrize("expected", BAD)
def test_a_violation_is_found(expected: str) -> None:
    assert found(*BAD[expected]) == [expected]


def test_nobody_marks_a_task_during_an_outage() -> None:
    assert found(timed(*RUN, DONE), quiet=FaultPeriods([(DAWN + 2, DAWN + 990)])) == []


@pytest.fixture
def backend(redis: Redis) -> ConsoleBackend:
    made = ConsoleBackend(redis)
    made.store.announce("scheduler s1", [*STAGE_5_FEATURES, *FEATURES], 600)
    return made


def in_store(backend: ConsoleBackend, *names: str) -> list[str]:
    report = check_all_histories((backend.redis, backend.keys), CheckSettings(0), RecordPaths())
    return [
        f"{one.invariant.name} {one.seen}"
        for result in report.outcomes
        for one in result.violations
        if not names or one.invariant.name in names
    ]


def test_a_stored_run_that_skips_its_approval_is_found(backend: ConsoleBackend) -> None:
    jobs = StoreJobs.on(backend.service)
    jobs.put_job("release", Job.of({"task": {"content": "x"}, "approval": {}}), "api-1/root", admin=True)
    task_id = jobs.run_job("release", {}, "api-1/ann")["taskId"]
    assert in_store(backend) == []
    backend.redis.hdel(backend.keys.task(task_id), "unapproved")
    backend.redis.zadd(backend.keys.pending, {task_id: 0})
    backend.run(task_id)
    assert in_store(backend) == ["I25 attempt 1 was assigned without an approval"]
    backend.redis.hdel(backend.keys.task(task_id), "approval")
    assert in_store(backend) == ["I22 job release, revision 1: the run lacks the job's approval"]


def test_stored_runs_of_one_delivery_and_stored_late_marks_are_found(backend: ConsoleBackend) -> None:
    of_hook = {"job": "build", "jobStartedBy": "api-1/hook:github", "jobRequest": "d1"}
    for task_id in ("a", "b"):
        backend.redis.hset(backend.keys.task(backend.submit(task_id)), mapping=of_hook)  # type: ignore[arg-type]
    mark = '{"at":"2020-01-01T00:00:01.000Z","verb":"late","from":"PENDING","to":"PENDING","attempt":0}'
    backend.redis.hset(backend.keys.task("a"), "lateAt", "2020-01-01T00:00:00.000Z")
    backend.redis.rpush(backend.keys.history("a"), mark, mark)
    assert [text[:26] for text in in_store(backend)] == ["I26 it was marked as late ", "I28 one delivery to the jo"]


@pytest.mark.parametrize(
    ("time", "workday", "day_off"),
    [
        ("2100-10-07T15:59:00Z", None, "2100-10-07"),
        ("2100-10-07T16:00:00Z", None, ""),
        ("2100-10-09T01:00:00Z", None, ""),
        ("2100-10-10T01:00:00Z", None, "2100-10-10"),
        ("2100-10-08T01:00:00Z", 1, ""),
        ("2100-10-09T01:00:00Z", 1, "2100-10-09"),
        ("2100-10-29T01:00:00Z", -1, ""),
        ("2100-10-28T01:00:00Z", -1, "2100-10-28"),
    ],
)
def test_a_run_on_a_day_off_is_found(backend: ConsoleBackend, time: str, workday: int | None, day_off: str) -> None:
    days = {"holidays": ["2100-10-01/2100-10-07"], "workdays": ["2100-10-09"]}
    StoreCalendars.on(backend.service).put_calendar("cn", days, "ann")
    fields = {"cron": "@daily", "timezone": "Asia/Shanghai", "calendar": "cn", "workday": workday}
    backend.service.put_schedule("s", Schedule.of(fields | {"task": {"content": "x"}}), "ann")
    entries = [{"outcome": "fired", "time": time}, {"outcome": "fired", "time": "2100-10-01T01:00:00Z", "manual": True}]
    backend.redis.rpush(backend.keys.schedule_history("s"), *map(json.dumps, entries))
    expected = [f"I27 schedule s ran on {day_off}, which the calendar cn skips"] if day_off else []
    assert in_store(backend, "I27") == expected


@pytest.mark.parametrize(("rule", "right"), [("next", "10-08"), ("previous", "09-30")])
def test_a_run_that_moved_to_the_wrong_day_is_found(backend: ConsoleBackend, rule: str, right: str) -> None:
    StoreCalendars.on(backend.service).put_calendar("cn", {"holidays": ["2100-10-01/2100-10-07"]}, "ann")
    fields = {"cron": "0 0 5 * *", "calendar": "cn", "onDayOff": rule, "task": {"content": "x"}}
    backend.service.put_schedule("s", Schedule.of(fields), "ann")
    days = ["09-29", "09-30", "10-05", "10-08", "10-11"]
    entries = [{"outcome": "fired", "time": f"2100-{day}T00:00:00Z"} for day in [*days, "11-05"]]
    backend.redis.rpush(backend.keys.schedule_history("s"), *map(json.dumps, entries))
    found = [text.partition(",")[0] for text in in_store(backend, "I27")]
    assert found == [f"I27 schedule s ran on 2100-{day}" for day in days if day != right]
