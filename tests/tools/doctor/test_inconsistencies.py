"""Each inconsistency is found, and repaired only if that is safe."""

import json
from collections.abc import Callable
from dataclasses import dataclass

import pytest
from redis import Redis

from tests.support.store_invariants import contradictions, difference, snapshot
from tests.support.task_driver import AGENT
from tests.tools.doctor.conftest import RETENTION, DoctorHarness

pytestmark = pytest.mark.long

Spoil = Callable[[Redis], object]


@dataclass(frozen=True)
class Inconsistency:
    rule: str
    subject: str
    seen: str
    spoil: Spoil
    done: str = ""
    """A part of the message about the repair; empty if there is none."""


def entry(task_id: str, **changed: object) -> Spoil:
    def spoil(redis: Redis) -> object:
        history = f"task:{task_id}:history"
        return redis.lset(history, -1, json.dumps(json.loads(str(redis.lindex(history, -1))) | changed))

    return spoil


def field(task_id: str, name: str, value: str | None) -> Spoil:
    def spoil(redis: Redis) -> object:
        task = f"task:{task_id}"
        return redis.hdel(task, name) if value is None else redis.hset(task, name, value)

    return spoil


def enter(member: str, *places: str) -> Spoil:
    return lambda redis: [redis.zadd(place, {member: redis.time()[0] * 1000}) for place in places]


def gone(task_id: str) -> Spoil:
    return lambda redis: redis.delete(f"task:{task_id}", f"task:{task_id}:history")


def old(member: str, key: str, seconds: float) -> Spoil:
    return lambda redis: redis.zincrby(key, -seconds * 1000, member)


def two(*spoils: Spoil) -> Spoil:
    return lambda redis: [spoil(redis) for spoil in spoils]


REPAIRED = [
    Inconsistency(
        "holdings",
        "running",
        f"RUNNING, but not in agent:{AGENT}:tasks",
        lambda redis: redis.zrem(f"agent:{AGENT}:tasks", "running"),
        f"put into agent:{AGENT}:tasks",
    ),
    Inconsistency(
        "holdings",
        "agent:agent-7:tasks",
        "contains running, which it does not have",
        enter("running", "agent:agent-7:tasks"),
        "1 taken out of agent:agent-7:tasks",
    ),
    Inconsistency(
        "indexes",
        "success",
        "SUCCESS, but not in tasks:SUCCESS",
        lambda redis: redis.zrem("tasks:SUCCESS", "success"),
        "put into tasks:SUCCESS",
    ),
    Inconsistency(
        "indexes",
        "running",
        "RUNNING, but not in tasks:all",
        lambda redis: redis.zrem("tasks:all", "running"),
        "put into tasks:all",
    ),
    Inconsistency(
        "indexes",
        "running",
        "RUNNING, but in tasks:FAILED",
        enter("running", "tasks:FAILED"),
        "taken out of tasks:FAILED",
    ),
    Inconsistency(
        "queues",
        "pending",
        "PENDING, but in no queue",
        lambda redis: redis.zrem("queue:pending", "pending"),
        "put into queue:pending",
    ),
    Inconsistency(
        "queues",
        "delayed",
        "PENDING, but in no queue",
        lambda redis: redis.zrem("queue:delayed", "delayed"),
        "put into queue:pending",
    ),
    Inconsistency(
        "queues",
        "delayed",
        "in both queues",
        enter("delayed", "queue:pending"),
        "taken out of queue:delayed",
    ),
    Inconsistency(
        "queues",
        "failed",
        "FAILED, but in queue:delayed, queue:pending",
        enter("failed", "queue:pending", "queue:delayed"),
        "taken out of queue:pending; taken out of queue:delayed",
    ),
    Inconsistency(
        "queues",
        "bound",
        "PENDING, but in no queue",
        lambda redis: redis.zrem("queue:delayed", "bound"),
        "put into queue:delayed",
    ),
    Inconsistency(
        "deadlines",
        "bound",
        "PENDING, with the start deadline '2100-01-02T00:00:00.000Z', but not in tasks:expiring",
        lambda redis: redis.zrem("tasks:expiring", "bound"),
        "put into tasks:expiring",
    ),
    Inconsistency(
        "ghosts",
        "nobody",
        "is in tasks:expiring, but the task does not exist",
        enter("nobody", "tasks:expiring"),
        "taken out of tasks:expiring",
    ),
    Inconsistency(
        "cancels",
        "running",
        "RUNNING, with a cancel request, but not in tasks:cancelling",
        field("running", "cancelRequested", "1"),
        "put into tasks:cancelling",
    ),
    Inconsistency(
        "cancels",
        "running",
        "RUNNING, without a cancel request, but in tasks:cancelling",
        enter("running", "tasks:cancelling"),
        "taken out of tasks:cancelling",
    ),
    Inconsistency(
        "cancels",
        "success",
        "SUCCESS, without a cancel request, but in tasks:cancelling",
        enter("success", "tasks:cancelling"),
        "taken out of tasks:cancelling",
    ),
    Inconsistency(
        "ghosts",
        "nobody",
        "is in tasks:cancelling, but the task does not exist",
        enter("nobody", "tasks:cancelling"),
        "taken out of tasks:cancelling",
    ),
    Inconsistency(
        "ghosts",
        "pending",
        "is in queue:pending, tasks:PENDING, tasks:all, but the task does not exist",
        gone("pending"),
        "taken out of tasks:all; taken out of queue:pending",
    ),
    Inconsistency(
        "ghosts",
        "no\x1bbody",
        "is in tasks:RUNNING, but the task does not exist",
        enter("no\x1bbody", "tasks:RUNNING"),
        "taken out of tasks:RUNNING",
    ),
    Inconsistency(
        "expiry",
        "running",
        "has a TTL: task:running",
        lambda redis: redis.expire("task:running", 1000),
        "made to stay: task:running",
    ),
    Inconsistency(
        "expiry",
        "success",
        "has a TTL: task:success:history",
        lambda redis: redis.expire("task:success:history", 1000),
        "made to stay: task:success:history",
    ),
    Inconsistency(
        "requests",
        "asked",
        "its requestId 'r 1' is not stored",
        lambda redis: redis.delete("request:r 1"),
        "written: request:r 1",
    ),
    Inconsistency(
        "retries",
        "delayed",
        "was due more than 10 s ago, but is still in queue:delayed",
        old("delayed", "queue:delayed", 2 * 3600),
        "put into queue:pending",
    ),
]

REPORTED = [
    Inconsistency(
        "hashes",
        "running",
        "its key holds a string, not a hash",
        two(gone("running"), lambda redis: redis.set("task:running", "somebody's")),
    ),
    Inconsistency("hashes", "running", "its status 'DANCING' is invalid", field("running", "status", "DANCING")),
    Inconsistency("hashes", "pending", "its status '' is invalid", field("pending", "status", None)),
    Inconsistency("hashes", "running", "can't be read back: name is missing", field("running", "name", None)),
    Inconsistency("hashes", "success", "its taskId is 'another'", field("success", "taskId", "another")),
    Inconsistency("hashes", "success", "SUCCESS, but its finishedAt is ''", field("success", "finishedAt", None)),
    Inconsistency("hashes", "running", "RUNNING, but its finishedAt is 'now'", field("running", "finishedAt", "now")),
    Inconsistency(
        "histories",
        "success",
        "it ends at None, attempt 0; the hash says SUCCESS, attempt 1",
        lambda redis: redis.delete("task:success:history"),
    ),
    Inconsistency(
        "histories",
        "success",
        "its key is not a list",
        lambda redis: [redis.delete("task:success:history"), redis.set("task:success:history", "x")],
    ),
    Inconsistency(
        "histories",
        "success",
        "it ends at RUNNING, attempt 1; the hash says SUCCESS, attempt 1",
        lambda redis: redis.rpop("task:success:history"),
    ),
    Inconsistency(
        "histories",
        "success",
        "it jumps from None to SCHEDULED",
        lambda redis: [redis.lpop("task:success:history"), redis.lpop("task:success:history")],
    ),
    Inconsistency(
        "histories", "success", "it jumps from RUNNING to SCHEDULED", entry("success", **{"from": "SCHEDULED"})
    ),
    Inconsistency("histories", "success", "cancel took it from RUNNING to SUCCESS", entry("success", verb="cancel")),
    Inconsistency("histories", "success", "report has attempt 2 after attempt 1", entry("success", attempt=2)),
    Inconsistency(
        "histories", "success", "an entry of its history is invalid: ValueError", entry("success", verb="dance")
    ),
    Inconsistency(
        "histories",
        "success",
        "an entry of its history is invalid",
        lambda redis: redis.lset("task:success:history", 1, "["),
    ),
    Inconsistency(
        "histories",
        "success",
        "an entry of its history is invalid",
        lambda redis: redis.lset("task:success:history", 1, "[]"),
    ),
    Inconsistency(
        "leftovers",
        "task:success:history",
        "there is no task success",
        two(
            lambda redis: redis.delete("task:success"),
            lambda redis: [redis.zrem(key, "success") for key in ("tasks:SUCCESS", "tasks:all")],
        ),
    ),
    Inconsistency(
        "leftovers",
        "task:nobody:log:3",
        "there is no task nobody",
        lambda redis: redis.set("task:nobody:log:3", "hi"),
    ),
    Inconsistency(
        "requests",
        "request:x\x1b",
        "points to the task nobody, which does not exist",
        lambda redis: redis.set("request:x\x1b", "nobody 0123"),
    ),
    Inconsistency(
        "requests",
        "request:x",
        "points to the task running, which has another requestId",
        lambda redis: redis.set("request:x", "running 0123"),
    ),
    Inconsistency("requests", "request:x", "is not '<taskId> <digest>'", lambda redis: redis.set("request:x", "y")),
    Inconsistency("requests", "request:x", "is not '<taskId> <digest>'", lambda redis: redis.lpush("request:x", "y")),
    Inconsistency("kinds", "queue:tasks", "holds a string, not a list", lambda redis: redis.set("queue:tasks", "x")),
    Inconsistency("kinds", "agent:a", "holds a string, not a hash", lambda redis: redis.set("agent:a", "x", ex=10)),
    Inconsistency("endless leases", f"agent:{AGENT}", "has no TTL", lambda redis: redis.persist(f"agent:{AGENT}")),
    Inconsistency(
        "held messages",
        "queue:tasks:held:a:2",
        "3 messages are held by a:2, which is not running",
        lambda redis: [
            redis.hset("queue:tasks:held:a:2", mapping={"1": "x", "2": "y"}),
            redis.lpush("queue:tasks:moving:a:2", "z"),
        ],
    ),
    Inconsistency(
        "retention",
        "tasks:SUCCESS",
        "1 ended longer ago than 86400 s",
        old("success", "tasks:SUCCESS", RETENTION + 3600),
    ),
    Inconsistency(
        "dead letters",
        "queue:tasks:dead",
        "2 unreadable",
        lambda redis: redis.lpush("queue:tasks:dead", "{}", "{}"),
    ),
    Inconsistency("given up", "tasks:dead", "1 given up", lambda redis: redis.lpush("tasks:dead", "{}")),
    Inconsistency(
        "foreign keys",
        "*",
        "2 foreign keys: ",
        lambda redis: [redis.set("somebody's", "x"), redis.set("task:no such:part", "x")],
    ),
]


def test_a_consistent_store_has_no_findings(harness: DoctorHarness) -> None:
    examination = harness.examine()
    assert [group.findings for group in examination.tally.groups.values() if group.count] == []
    assert examination.finished
    assert (examination.looked, examination.read, examination.agents) == (10, 10, [AGENT])
    assert harness.clock.waited == 0


def found_by_looking(breach: Inconsistency, harness: DoctorHarness) -> None:
    before = snapshot(harness.redis)
    found = harness.found()
    assert list(found) == [(breach.rule, breach.subject)]
    assert breach.seen in found[breach.rule, breach.subject]
    assert difference(before, snapshot(harness.redis)) == set()


@pytest.mark.parametrize("breach", REPAIRED, ids=lambda breach: f"{breach.rule}: {breach.seen}")
def test_safe_problems_are_found_and_repaired(breach: Inconsistency, harness: DoctorHarness) -> None:
    breach.spoil(harness.redis)
    found_by_looking(breach, harness)
    done = harness.repaired()
    assert list(done) == [(breach.rule, breach.subject)]
    assert all(part in done[breach.rule, breach.subject] for part in breach.done.split("; "))
    assert harness.found() == {}
    assert contradictions(harness.redis, harness.keys) == []


@pytest.mark.parametrize("breach", REPORTED, ids=lambda breach: f"{breach.rule}: {breach.seen}")
def test_other_problems_are_found_and_left_unchanged(breach: Inconsistency, harness: DoctorHarness) -> None:
    breach.spoil(harness.redis)
    found_by_looking(breach, harness)
    before = snapshot(harness.redis)
    assert list(harness.found(repair=True)) == [(breach.rule, breach.subject)]
    assert difference(before, snapshot(harness.redis)) == set()
