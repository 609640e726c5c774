"""The history checker finds runs that differ from their job (I22), and secrets in the wrong hands (I23)."""

import json
from typing import Any

import pytest

from common.domain.attempt import Attempt
from common.store.assign import Assignment
from common.store.leases import Leases
from dts_client.param_texts import as_text
from dts_tools.doctor.history.checker import CheckSettings
from dts_tools.doctor.history.store_scan import RecordPaths, check_all_histories
from tests.stage5.automation.jobs.conftest import DAY, REPORT
from tests.stage5.automation.jobs.references.conftest import System

pytestmark = pytest.mark.long

RUN = "sales.20270301T010000Z"


def violations(system: System, name: str) -> str:
    report = check_all_histories((system.store.redis, system.store.keys), CheckSettings(0), RecordPaths())
    return "\n".join(str(one) for found in report.outcomes if found.invariant.name == name for one in found.violations)


def test_runs_of_every_kind_match_their_revisions(system: System) -> None:
    call = {"type": "CALL", "content": "shop:sync", "args": [1], "kwargs": {"deep": True}}
    system.put_job("sync", params={"dry": {"type": "boolean", "default": False}}, task=call)
    tasks = {"a": {"job": "sync"}, "b": {"content": ["ls", "-l"], "shards": 2, "cwd": "/srv", "env": {"A": "b"}}}
    system.put_job("all", params={"n": {"type": "integer", "default": 2}}, workflow={"tasks": tasks})
    system.put_schedule(job="all", params={})
    system.leader.all_due("01:00")
    system.jobs.run_job("report", DAY, "bob")
    system.leader.at("01:01")
    system.put_job(task={"content": "new"})
    assert sum(system.store.counts().values()) == 4
    assert violations(system, "I22") == ""


@pytest.mark.parametrize(
    ("fields", "seen"),
    [
        ({"content": "id"}, "another content"),
        ({"env": '{"PARAM_DAY": "2020-01-01", "PARAM_REGION": "eu"}'}, "another env"),
        ({"secrets": '{"A": "b"}', "user": "root"}, "another user and secrets"),
        ({"jobParams": '{"day": "2027-02-28", "region": "asia"}'}, "region has a value that it does not accept"),
        ({"jobParams": '{"day": "2027-02-28"}'}, "region is missing"),
        ({"jobRevision": "1"}, "not the newest revision"),
        ({"jobRevision": "9"}, "has only 2 revisions"),
    ],
)
def test_a_run_that_differs_is_found(system: System, fields: dict[Any, Any], seen: str) -> None:
    system.put_job(description="second")
    system.put_schedule()
    system.leader.all_due("01:00")
    system.store.redis.hset(system.store.keys.task(RUN), mapping=fields)
    assert seen in violations(system, "I22")


@pytest.mark.parametrize(
    ("rules", "given", "seen"),
    [
        ({"jobs": ["rep*"], "labels": {"role": "db"}}, "db1 attempt:1 db", ""),
        ({"anyTask": True}, "db1 attempt:1 db", ""),
        ({"jobs": ["backup"], "updatedAt": "2027-03-01T02:00:00.000Z"}, "db1 attempt:1 db", ""),
        ({"jobs": ["backup"]}, "db1 attempt:1 db", "which the job report may not use"),
        ({"anyTask": True, "labels": {"role": "web"}}, "db1 attempt:1 db", "not for an agent with the labels of db1"),
        ({"anyTask": True}, "db1 attempt:1 db other", "other, which it does not name"),
        ({"anyTask": True}, "web1 attempt:1 db", "had no permission"),
        ({"anyTask": True}, "db1 attempt:2 db", "had no permission"),
    ],
)
def test_a_secret_in_the_wrong_hands_is_found(system: System, rules: dict[str, Any], given: str, seen: str) -> None:
    store, (agent, *ids) = system.store, given.split()
    store.redis.hset("secrets", "db", json.dumps({"updatedAt": "2027-03-01T00:00:00.000Z"} | rules))
    system.put_job(task=REPORT["task"] | {"secrets": {"PGPASSWORD": "db"}})
    system.put_schedule()
    system.leader.all_due("01:00")
    assert Leases(store.redis, store.keys).take("db1", "b", 600, {"slots": 1, "labels": '{"role": "db"}'})
    store.assign([Assignment(RUN, "db1", "b")], "leader", 1)
    store.start([Attempt(RUN, 1)], "db1", "b")
    # The entry gets the time of the test's clock. Those of the real clock may be later, and a stream can't go back.
    store.redis.delete(store.keys.audit)
    entry: dict[Any, Any] = {"verb": "secret.use", "ids": " ".join([RUN, *ids]), "by": f"manager-1/{agent}"}
    store.redis.xadd(store.keys.audit, entry, f"{int(system.leader.now * 1000)}-*")
    found = violations(system, "I23")
    assert seen in found
    assert bool(found) == bool(seen)


def test_a_mistake_in_the_code_that_builds_runs_is_found(system: System, monkeypatch: pytest.MonkeyPatch) -> None:
    system.put_job("sync", params={"dry": {"type": "boolean", "default": False}}, task={"content": "./sync"})
    # Replacing its code reaches every module that has imported the function.
    monkeypatch.setattr(as_text, "__code__", (lambda value: f"{value}").__code__)
    system.jobs.run_job("sync", {}, "bob")
    assert "another env" in violations(system, "I22")
