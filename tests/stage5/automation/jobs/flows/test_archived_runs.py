"""Child runs and followers whose tasks leave Redis as early as they can."""

from collections.abc import Iterator
from functools import partial
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest
from redis import Redis

from common.domain.status import Status
from stage5_ops.automation.notifications import failures
from stage5_ops.history.archive.moving.mover import Mover
from stage5_ops.history.archive.opening import Archive
from stage5_ops.history.archive.reading.needs import NeedsRestorer
from stage5_ops.history.archive.reading.store import ArchivedStore
from stage5_ops.history.runs.recent import recent_tasks
from tests.stage5.access.trust.office import KEY, MENDED, PLAIN, SHIP
from tests.stage5.automation.jobs.flows.nesting import RETURNS, TAG, Nesting
from tests.stage5.automation.notifications.test_causes import LINE, OPS, fail, messages, nested
from tests.stage5.history.archive.moving.world import HASH_LEAVES, STUB_LEAVES

pytestmark = pytest.mark.long


class Archiving(Nesting):
    mover: Mover

    def settle(self) -> None:
        self.mover.settle()
        super().settle()
        assert isinstance(self.store, ArchivedStore)
        while self.store.redis.exists("archive:wanted"):
            NeedsRestorer(self.store, self.store.archive).step()
            super().settle()
        self.mover.settle()


@pytest.fixture(params=[HASH_LEAVES, STUB_LEAVES], ids=["stub", "row"])
def office(request: Any, redis: Redis, local_archive: Archive, tmp_path: Path, monkeypatch: Any) -> Iterator[Nesting]:
    monkeypatch.setattr("tests.stage5.console.conftest.TaskStore", partial(ArchivedStore, archive=local_archive))
    found = Archiving(redis, tmp_path)
    found.mover = Mover(found.store, local_archive, "m1", request.param)
    yield found
    found.api.close()


def test_a_retry_goes_on_in_an_archived_child_run_and_followers_start_once(office: Nesting) -> None:
    office.flow("inner", {"a": RETURNS, "b": RETURNS | {"params": {"n": {"task": "a"}}}}, params={"item": {}})
    office.flow("outer", {"list": RETURNS, "go": {"job": "inner", "forEach": {"task": "list"}}})
    after = {"job": "outer", "params": {"tag": {"task": "go", "at": "/0/b"}}}
    office.put("root", "jobs/report", task=PLAIN, params=TAG, after=after)
    office.put("root", "jobs/always", task=PLAIN, after={"job": "outer", "when": "always"})
    run = office.start("outer")
    office.finish(f"{run}.list", ["x"])
    (child,) = office.runs_of("inner")
    office.finish(f"{child}.a", 7)
    office.finish(f"{child}.b", ok=False)
    office.settle()
    assert not office.store.redis.hexists(f"workflow:{child}", "spec")
    assert "子运行" in office.browser("ann").get(f"/tasks/{run}.go.0?cell=", **{"Accept-Language": "zh"}).text

    assert f"dts retry {run}" in office.refused("ann", "POST", f"workflows/{child}/retry")
    office.post("ann", f"workflows/{run}/retry")
    assert [office.now(f"{child}.b")[name] for name in ("status", "env")] == [
        "PENDING",
        {"PARAM_ITEM": "x", "PARAM_N": "7"},
    ]
    office.finish(f"{child}.b", "done")

    assert office.now(*office.runs_of("report"))["env"] == {"PARAM_TAG": "done"}
    assert (office.runs_of("inner"), len(office.runs_of("always"))) == ([child], 1)


def test_a_child_run_stays_in_a_crowded_store_until_its_step_has_its_values(office: Archiving) -> None:
    office.flow("inner", {"a": RETURNS})
    office.flow("outer", {"go": {"job": "inner"}})
    office.start("outer")
    (child,) = office.runs_of("inner")
    office.finish(f"{child}.a", 7)
    office.store.redis.delete("notifications:ended")
    office.mover.archive()
    office.mover.evict(crowded=True)
    assert office.store.redis.hexists(f"workflow:{child}", "spec")


def test_a_retry_from_the_archive_waits_for_its_turn(office: Nesting) -> None:
    office.flow("release", {"a": PLAIN}, oneAtATime=True)
    first, second = office.start("release"), office.start("release")
    office.finish(f"{first}.a", ok=False)
    office.settle()
    assert not office.store.redis.hexists(f"workflow:{first}", "spec")
    office.post("ann", f"workflows/{first}/retry")
    office.settle()
    assert "waits for release#2" in office.browser("ann").get(f"/workflows/{first}").text
    office.finish(f"{second}.a")
    office.finish(f"{first}.a")


def test_a_step_that_was_rebuilt_at_its_turn_gets_its_secret_also_after_a_retry(office: Nesting) -> None:
    office.put("root", "jobs/release", task=SHIP)
    office.flow("outer", {"go": {"job": "release", "onEach": True}}, oneAtATime=True)
    first, run = office.start("outer"), office.start("outer")
    office.put("root", "jobs/release", task=MENDED)
    office.store.cancel_workflow(first, "ann")
    for _ in range(2):
        assert office.now(f"{run}.go.0")["content"] == MENDED["content"]
        assert office.given(f"{run}.go.0", fails=True).secrets
        office.settle()
        office.post("ann", f"workflows/{run}/retry")


def test_a_run_that_was_archived_before_its_turn_gets_a_new_machine(office: Nesting) -> None:
    office.flow("release", {"go": {"onEach": True}}, oneAtATime=True)
    first, run = office.start("release"), office.start("release")
    office.store.cancel_workflow(run, "ann")
    office.finish(f"{first}.go.0")
    office.backend.agent("web2")
    office.post("ann", f"workflows/{run}/retry")
    for number in range(2):
        office.finish(f"{run}.go.{number}")
    office.settle()
    assert not office.store.redis.hexists(f"workflow:{run}", "spec")
    assert office.get(f"workflows/{run}")["counts"] == {"SUCCESS": 2}


def test_an_operator_cannot_keep_an_old_child_job_with_a_secret_waiting(office: Nesting) -> None:
    office.flow("release", {"a": SHIP})
    office.post("ann", "workflows", workflowId="w", tasks={"a": PLAIN, "go": {"job": "release", "needs": ["a"]}})
    office.flow("release", {"a": MENDED})
    office.finish("w.a")
    assert office.now("w.go")["error"].endswith("was changed since this run began; start a new run")


def child_of_go(office: Nesting, run: str) -> str:
    office.settle()
    return str(office.get(f"workflows/{run}")["tasks"][1]["child"])


@pytest.mark.parametrize("had_started", [False, True])
def test_a_new_description_does_not_stop_the_retry_of_a_child_with_a_secret(office: Nesting, had_started: bool) -> None:
    office.flow("release", {"a": SHIP})
    office.flow("outer", {"build": {}, "go": {"job": "release", "needs": ["build"]}})
    run = office.start("outer")
    office.given(f"{run}.build", fails=not had_started)
    if had_started:
        office.given(child_of_go(office, run) + ".a", fails=True)
    office.settle()
    office.flow("release", {"a": SHIP}, description="Ships it")

    office.post("ann", f"workflows/{run}/retry")
    if not had_started:
        office.given(f"{run}.build")

    assert office.given(child_of_go(office, run) + ".a").secrets == KEY


def test_a_retried_child_run_asks_again_before_it_gets_its_secret(office: Nesting) -> None:
    office.flow("release", {"a": SHIP}, approval={})
    office.post("ann", "workflows", workflowId="w", tasks={"go": {"job": "release"}})
    (child,) = office.runs_of("release")
    for _ in range(2):
        assert office.asks(f"{child}.a")
        office.post("bob", f"tasks/{child}/approve")
        assert office.given(f"{child}.a", fails=True).secrets
        office.settle()
        office.post("ann", "workflows/w/retry")
        office.settle()


def test_a_child_run_of_a_changed_job_with_a_secret_does_not_continue(office: Nesting) -> None:
    office.flow("release", {"a": SHIP})
    office.post("ann", "workflows", workflowId="w", tasks={"go": {"job": "release"}})
    (child,) = office.runs_of("release")
    office.given(f"{child}.a", fails=True)
    office.settle()
    office.flow("release", {"a": MENDED})
    office.post("root", "workflows/w/retry")
    assert office.now("w.go")["error"].endswith("was changed or removed since; start a new run")
    assert office.now(f"{child}.a")["status"] == "FAILED"


@pytest.mark.parametrize("many", [{"shards": 2}, {"forEach": [1, 2]}], ids=str)
def test_a_shared_value_leaves_redis_with_its_run_and_is_back_after_a_retry(office: Nesting, many: Any) -> None:
    value = "x" * 600_000
    office.flow("load", {"make": RETURNS, "use": {"params": {"data": {"task": "make"}}, **many}})
    run = office.start("load")
    office.finish(f"{run}.make", value)
    office.finish(f"{run}.use.0")
    assert office.store.redis.exists(f"values:{run}")
    office.finish(f"{run}.use.1", ok=False)
    assert "kwargs" in office.now(f"{run}.use.1")["truncated"]
    assert not office.store.redis.exists(f"values:{run}")
    office.post("ann", f"tasks/{run}.use.1/retry")
    assert [office.now(f"{run}.use.1")[name] for name in ("status", "kwargs")] == ["PENDING", {"data": value}]


def test_the_message_of_a_run_has_the_cause_from_its_archived_child_run(office: Nesting) -> None:
    _, child = nested(office, None, OPS)
    fail(office, f"{child}.install")
    office.settle()
    assert not office.store.redis.hexists(f"task:{child}.install", "result")
    assert [body["data"]["lastLine"] for _, body in messages(office)] == [LINE]


def test_a_failed_child_run_is_one_message_although_its_outer_run_was_archived_first(office: Nesting) -> None:
    _, child = nested(office, OPS, OPS)
    fail(office, f"{child}.install")
    office.settle()
    assert len(messages(office)) == 1


def test_a_failed_child_run_is_one_message_although_its_outer_run_is_archived_between_two_reads(
    office: Archiving, monkeypatch: pytest.MonkeyPatch
) -> None:
    mover, usual = office.mover, failures.read_tasks
    office.mover = Mock()
    run, child = nested(office, OPS, OPS)
    fail(office, f"{child}.install")
    office.settle()
    assert office.store.redis.hexists(f"workflow:{run}", "spec")

    def read_and_archive(*given: Any, **options: Any) -> Any:
        found = usual(*given, **options)
        mover.settle()
        return found

    monkeypatch.setattr(failures, "read_tasks", read_and_archive)
    assert len(messages(office)) == 1
    assert not office.store.redis.hexists(f"workflow:{run}", "spec")


def test_a_retry_warns_of_an_archived_step_that_keeps_an_earlier_value(office: Nesting) -> None:
    total = RETURNS | {"when": "always", "params": {"x": {"task": "a", "default": 0}}}
    office.flow("load", {"a": RETURNS, "sum": total, "publish": {"params": {"x": {"task": "sum"}}}})
    run = office.start("load")
    for name in ("a", "sum", "publish"):
        office.finish(f"{run}.{name}", 0, ok=name != "a")
    office.settle()
    office.post("ann", f"workflows/{run}/retry")
    for name in ("a", "sum"):
        office.finish(f"{run}.{name}", 5)
    office.settle()
    for shown in (office.get(f"workflows/{run}"), *office.get("jobs/load/runs")["runs"]):
        assert [warning["kind"] for warning in shown["warnings"]] == ["stale-value"]


def test_a_retried_run_is_listed_once(office: Nesting) -> None:
    office.flow("load", {"a": {}})
    run = office.start("load")
    office.finish(f"{run}.a", ok=False)
    office.settle()
    office.post("ann", f"workflows/{run}/retry")
    assert [shown["workflowId"] for shown in office.get("jobs/load/runs")["runs"]] == [run]


def test_an_allowed_failure_stays_a_warning_in_the_archive(office: Nesting) -> None:
    office.flow("inner", {"lint": {"allowFailure": True}})
    office.flow("outer", {"go": {"job": "inner"}})
    office.start("outer")
    (child,) = office.runs_of("inner")
    office.finish(f"{child}.lint", ok=False)
    office.settle()
    assert not office.store.redis.hexists(f"workflow:{child}", "spec")
    for job, step in (("inner", "lint"), ("outer", "go: lint")):
        (run,) = office.get(f"jobs/{job}/runs")["runs"]
        assert run["status"] == office.get(f"workflows/{run['workflowId']}")["status"] == "SUCCESS"
        assert run["warnings"][0]["message"].startswith(f"{step} failed")
    assert not recent_tasks(office.store, Status.FAILED, 0, None, archived=True)


def test_a_cancel_in_an_archived_child_run_is_no_allowed_failure(office: Nesting) -> None:
    office.flow("inner", {"a": {}, "b": {}})
    office.flow("outer", {"go": {"job": "inner", "allowFailure": True}})
    run = office.start("outer")
    (child,) = office.runs_of("inner")
    office.store.cancel([f"{child}.a"], "ann")
    office.finish(f"{child}.b", ok=False)
    office.settle()
    assert office.get(f"workflows/{run}")["status"] == "FAILED"


def test_an_archived_run_asks_again_behind_a_childs_approval_and_keeps_its_revisions(office: Nesting) -> None:
    office.flow("ask", {"a": {"approval": True}})
    office.flow("inner", {"a": {}})
    office.flow("outer", {"gate": {"job": "ask"}, "b": {"needs": ["gate"]}, "go": {"job": "inner", "needs": ["b"]}})
    run, (child,) = office.start("outer"), office.runs_of("ask")
    office.post("bob", f"tasks/{child}/approve")
    office.finish(f"{child}.a")
    office.finish(f"{run}.b", ok=False)
    office.settle()
    office.flow("inner", {"a": {"content": "./new"}})

    office.post("ann", f"workflows/{run}/retry")

    office.settle()
    assert office.asks(f"{run}.b")
    office.post("bob", f"tasks/{run}/approve")
    office.finish(f"{run}.b")
    assert office.now(f"{office.runs_of('inner')[0]}.a")["content"] == "./a"


def test_a_run_that_was_archived_before_its_turn_is_retried_with_the_newest_revision(office: Nesting) -> None:
    office.put("root", "jobs/release", task=SHIP)
    office.flow("outer", {"go": {"job": "release", "onEach": True}}, oneAtATime=True)
    first, run = (office.start("outer") for _ in range(2))
    for cancelled in (run, first):
        office.store.cancel_workflow(cancelled, "ann")
    office.settle()
    office.put("root", "jobs/release", task=MENDED)
    office.post("root", f"workflows/{run}/retry")
    assert office.now(f"{run}.go.0")["content"] == MENDED["content"]
    assert office.given(f"{run}.go.0", fails=True).secrets
    office.settle()
    archived = office.now(f"{run}.go.0")
    assert (archived["status"], archived["content"]) == ("FAILED", MENDED["content"])
