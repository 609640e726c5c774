"""The history checker finds a task that was judged too early, twice or never; and chaos leaves none."""

import json
import os
import random
from collections.abc import Callable

import pytest
from redis import Redis

from common.domain.errors import Unanswered
from common.domain.result import Reason, Result, failure, success
from common.domain.status import Status
from common.domain.task import Submission
from dts_tools.doctor.history.checker import CheckSettings, HistoryChecker
from dts_tools.doctor.history.fault_periods import FaultPeriods
from dts_tools.doctor.history.liveness import AvailableAgents, check_liveness
from dts_tools.doctor.history.reader import TaskRecordsReader
from tests.common.workflows.conftest import NIGHTLY, WorkflowHarness, seeds
from tests.support.task_driver import AGENT, BOOT, EPOCH

SEEDS = seeds("WORKFLOW_ROUNDS", 10)
"""1,000 of them take some minutes."""


def find_violations(redis: Redis, later: float = 0.0) -> list[str]:
    """What `dts doctor --history` would say."""
    lives = TaskRecordsReader(redis, WorkflowHarness.keys)
    checker = HistoryChecker(CheckSettings(now=lives.now() + later))
    for life in lives.all():
        checker.look(life)
    return [violation.seen for outcome in checker.finish() for violation in outcome.violations]


def _entry(verb: str, after: str, at: str = "") -> Callable[[Redis], object]:
    def add(redis: Redis) -> object:
        history = "task:nightly.load:history"
        last = json.loads(str(redis.lindex(history, -1)))
        new = last | {"verb": verb, "from": last["to"], "to": after} | ({"at": at} if at else {})
        return redis.rpush(history, json.dumps(new))

    return add


@pytest.mark.parametrize(
    ("spoil", "said"),
    [
        (_entry("judge", "PENDING", "2020-01-01T00:00:00.000Z"), "judged before all that it needs had ended"),
        (_entry("judge", "PENDING"), "judged twice"),
    ],
)
def test_a_wrong_judgement_comes_to_light(flow: WorkflowHarness, spoil: Callable[[Redis], object], said: str) -> None:
    flow.submit()
    flow.takes()
    flow.ends("extract")
    flow.ends("check")
    flow.judges()
    assert find_violations(flow.redis) == []
    before = flow.redis.lrange("task:nightly.load:history", 0, -1)
    spoil(flow.redis)
    assert any(said in one for one in find_violations(flow.redis))
    flow.redis.delete("task:nightly.load:history")
    flow.redis.rpush("task:nightly.load:history", *before)


def test_a_success_that_is_retried_by_itself_comes_to_light(flow: WorkflowHarness) -> None:
    flow.submit()
    for _ in range(2):
        for name in flow.takes():
            flow.ends(name)
    _entry("retry", "PENDING")(flow.redis)
    assert "it was retried after SUCCESS without a needed task" in find_violations(flow.redis)
    flow.redis.rpop("task:nightly.load:history")


def test_a_task_that_nobody_judges_comes_to_light(flow: WorkflowHarness) -> None:
    flow.submit()
    flow.takes()
    flow.ends("extract")
    flow.ends("check")
    assert any("nobody judged it" in one for one in find_violations(flow.redis, later=60))


def test_a_limit_is_a_reason_to_wait_beside_free_slots(flow: WorkflowHarness) -> None:
    flow.service.submit_all([Submission(task_id=name, content="true", limits={"db": 1}) for name in "ab"], "test")
    assert len(flow.takes()) == 1
    lives = TaskRecordsReader(flow.redis, flow.keys)
    (waiting,) = (life for life in lives.all() if life.task_id == "b")
    assert not list(check_liveness(waiting, AvailableAgents(room=2), now=lives.now() + 600, quiet=FaultPeriods()))


class RandomFaults:
    """What can happen to the tasks of a workflow, each at any moment."""

    def __init__(self, flow: WorkflowHarness, seed: str) -> None:
        self.flow, self.chance = flow, random.Random(seed)
        self.call = flow.store._scripts.call

    def lossy(self, name: str, *args: object, **options: object) -> object:
        """A script whose call, or whose answer, may be lost: as if its process was killed then."""
        fate = self.chance.random()
        if name in ("promote", "cancel", "retry") and fate < 0.1:
            raise Unanswered("the call was lost")
        done = self.call(name, *args, **options)  # type: ignore[arg-type]
        if name in ("promote", "cancel", "retry") and fate < 0.2:
            raise Unanswered("the answer was lost")
        return done

    def blow(self) -> None:
        """One of them."""
        flow, chance = self.flow, self.chance
        act = chance.randrange(8)
        running = flow.store.in_flight_tasks(AGENT) if 3 <= act <= 5 else []
        if act < 3:
            flow.takes()
        elif act < 5 and running:
            result = chance.choice([success(), success(), failure(Reason.EXIT_CODE, "no", exit_code=1)])
            flow.life.report(chance.choice(running).task_id, result)
        elif act == 5 and running:
            flow.store.requeue([chance.choice(running)], "STUCK", "leader", EPOCH)
        elif act == 6:
            flow.redis.delete("tasks:ended", "bell:needs")
        elif chance.random() < 0.2:
            flow.service.cancel_workflow("nightly", "tester", chance.choice(["", "always"]))
        elif chance.random() < 0.3:
            flow.service.retry_workflow("nightly", "tester")
        else:
            flow.service.retry([chance.choice(flow.shown()["tasks"])["taskId"]], "tester")

    def rest(self) -> None:
        """No more trouble: everything comes to its end."""
        flow = self.flow
        for _ in range(20):
            if waiting := flow.redis.zrange("queue:delayed", 0, -1):
                flow.redis.zadd("queue:delayed", dict.fromkeys(waiting, 1))
            if lines := flow.redis.zrange("parking:limits", 0, -1):
                flow.redis.zadd("parking:limits", dict.fromkeys(lines, 1))
            flow.takes()
            running = flow.store.in_flight_tasks(AGENT)
            if not (waiting or lines or running):
                return
            for task in running:
                cancelled = Result(Status.CANCELLED, Reason.CANCELLED)
                flow.life.report(task.task_id, cancelled if task.cancel_requested else success())


def tasks_of(chance: random.Random) -> dict[str, dict[str, object]]:
    """A workflow with any needs, retries and `when`."""
    names = [f"t{number}" for number in range(chance.randint(2, 8))]
    tasks: dict[str, dict[str, object]] = {}
    for number, name in enumerate(names):
        needs = chance.sample(names[:number], chance.randint(0, min(3, number)))
        when = chance.choice(["success", "success", "failure", "always"]) if needs else "success"
        shards = {"shards": chance.randint(1, 3)} if chance.random() < 0.2 else {}
        limits = {"limits": {"key": 1}} if chance.random() < 0.3 else {}
        body = {"content": "x", "needs": needs, "when": when, "retries": chance.randint(0, 1), "retryDelay": 0}
        tasks[name] = {**body, **shards, **limits}
    return tasks


def clean_ups_too_early(flow: WorkflowHarness) -> list[str]:
    """The tasks with `when: always` whose last run began before the last run of a needed task had ended."""
    tasks = {one["name"]: one for one in flow.shown()["tasks"]}
    return [
        name
        for name, one in tasks.items()
        if one["when"] == "always" and one["startedAt"]
        if any(tasks[need]["startedAt"] and tasks[need]["finishedAt"] > one["startedAt"] for need in one["needs"])
    ]


@pytest.mark.long
@pytest.mark.timeout(600)
def test_no_blow_judges_a_task_twice_or_never(redis: Redis, monkeypatch: pytest.MonkeyPatch) -> None:
    for number in SEEDS:
        redis.flushdb()
        seed = os.environ.get("DTS_SEED", f"workflows-{number}")
        flow = WorkflowHarness(redis)
        blows = RandomFaults(flow, seed)
        flow.submit(tasks_of(blows.chance))
        monkeypatch.setattr(flow.store._scripts, "call", blows.lossy)
        for _ in range(60):
            try:
                blows.blow()
            except Unanswered:
                continue
            assert redis.scard("limit:key") <= 1, f"DTS_SEED={seed}"
        monkeypatch.setattr(flow.store._scripts, "call", blows.call)
        blows.rest()
        assert flow.shown()["status"] in ("SUCCESS", "FAILED", "CANCELLED"), f"DTS_SEED={seed}"
        assert find_violations(redis, later=60) == [], f"DTS_SEED={seed}"
        assert clean_ups_too_early(flow) == [], f"DTS_SEED={seed}"
        assert redis.keys("limit:*") == [], f"DTS_SEED={seed}"


def test_the_usual_workflow_breaches_nothing(flow: WorkflowHarness) -> None:
    flow.submit(NIGHTLY)
    for _ in range(4):
        for name in flow.takes():
            flow.ends(name)
    assert flow.status == "SUCCESS"
    assert find_violations(flow.redis, later=60) == []
    assert flow.store.claim(AGENT, BOOT, 1) == []
