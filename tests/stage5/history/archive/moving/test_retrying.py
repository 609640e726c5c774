"""An archived task or workflow can be retried, at any moment of its way."""

from collections.abc import Callable
from functools import partial

import pytest

from common.domain.attempt import LogChunk
from common.domain.errors import Unavailable
from common.domain.progress import ProgressUpdate
from common.domain.result import exit_result
from common.domain.status import Answer, Status
from common.features.upgrades.versions import FEATURES, STAGE_5_FEATURES
from common.service.store_service import StoreService
from dts_tools.lab.until import until
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.jobs.starting import JobStarter, Start
from stage5_ops.automation.jobs.store import JobStore, Writer
from stage5_ops.history.archive.moving import mover, restorer, writer
from stage5_ops.history.archive.moving.mover import Timing
from tests.stage5.automation.jobs.flows.stepped import set_limits
from tests.stage5.history.archive.moving.world import HASH_LEAVES, LONG, OUTPUT_LEAVES, STUB_LEAVES, World
from tests.support.store_invariants import assert_consistent

STATES = pytest.mark.parametrize("timing", [OUTPUT_LEAVES, HASH_LEAVES, STUB_LEAVES], ids=["hash", "stub", "row"])


def once_at(monkeypatch: pytest.MonkeyPatch, point: str, action: Callable[[], object]) -> list[object]:
    """Do something at a crash point. The list gets its result."""
    results: list[object] = []

    def failpoint(name: str) -> None:
        if name == point and not results:
            results.append(None)
            results[0] = action()

    for module in (mover, restorer, writer):
        monkeypatch.setattr(module, "failpoint", failpoint)
    return results


@pytest.mark.long
@STATES
def test_followers_come_back_with_a_task(world: World, timing: Timing) -> None:
    world.ended("before")
    world.ended("a", LONG, fails=True, needs=["before"])
    world.driver.submit("skipped", needs=["a"])
    world.plain.promote("leader")
    world.ended("cleanup", LONG, needs=["skipped"], when="always")
    world.settle(timing)
    assert world.store.retry(["a"], "ann") == [Answer.OK]
    assert world.store.retry(["a"], "ann") == [Answer.SAME]
    assert [world.status(one) for one in ("before", "a", "skipped", "cleanup")] == ["SUCCESS", *["PENDING"] * 3]


@pytest.mark.long
@STATES
def test_a_workflow_comes_back_whole(world: World, timing: Timing) -> None:
    world.workflow("w", a={"needs": ["other"]}, b={"needs": ["a"]}, other={})
    world.run("w.other")
    world.run("w.a", LONG, fails=True)
    world.settle(timing)
    service = StoreService(world.store, world.driver.ids)
    assert service.retry_workflow("w", "ann") is Answer.OK
    assert world.plain.workflow_ids(10) == ["w"]
    assert [world.driver.task(f"w.{name}").status for name in ("a", "b", "other")] == ["PENDING", "PENDING", "SUCCESS"]
    assert world.counts() == {}
    assert_consistent(world.redis, world.keys)


@pytest.mark.long
@STATES
@pytest.mark.parametrize(("undoes", "expected"), [(["a"], "PENDING"), ([], "SUCCESS")])
def test_the_steps_around_a_rollback_come_back(world: World, timing: Timing, undoes: object, expected: str) -> None:
    world.plain.announce("manager", [*STAGE_5_FEATURES, *FEATURES], 600)
    undo = {"onEach": {"reached": "a"}, "undoes": undoes, "needs": ["c"], "when": "failure"}
    world.workflow("w", a={"onEach": True}, b={"needs": ["a"]}, c={"needs": ["b"]}, undo=undo, last={"needs": ["undo"]})
    for name in ("a.0", "b", "c", "undo.0", "last"):
        world.run(f"w.{name}", LONG, fails=name == "c")
    world.settle(timing)
    assert world.store.retry(["w.c"], "ann") == [Answer.OK]
    assert {world.status(f"w.{name}") for name in ("a.0", "b", "last")} == {expected}


@pytest.mark.long
@STATES
def test_a_rollback_comes_back_with_a_step_that_it_has_only_waited_for(world: World, timing: Timing) -> None:
    world.plain.announce("manager", [*STAGE_5_FEATURES, *FEATURES], 600)
    world.workflow("w", hotel={}, flight={}, cancel={"when": "failure", "undoes": ["hotel"]})
    for name in ("flight", "hotel", "cancel"):
        world.run(f"w.{name}", LONG, fails=name == "flight")
    world.settle(timing)
    assert world.store.retry(["w.flight"], "ann") == [Answer.OK]
    assert {world.status(f"w.{name}") for name in ("hotel", "flight", "cancel")} == {"PENDING"}


@pytest.mark.long
@STATES
@pytest.mark.parametrize(("failing", "expected"), [("work", "PENDING"), ("down", "SUCCESS")])
def test_the_set_up_of_a_clean_up_comes_back(world: World, timing: Timing, failing: str, expected: str) -> None:
    world.plain.announce("manager", STAGE_5_FEATURES, 600)
    down = {"needs": ["work"], "when": "always", "undoes": ["up"]}
    world.workflow("w", up={}, fill={"needs": ["up"]}, work={"needs": ["fill"]}, down=down)
    for name in ("up", "fill", "work", "down"):
        world.run(f"w.{name}", LONG, fails=name == failing)
    world.settle(timing)
    assert world.store.retry([f"w.{failing}"], "ann") == [Answer.OK]
    assert {world.status(f"w.{name}") for name in ("up", "fill", "work")} == {expected}


@pytest.mark.long
def test_a_task_that_began_to_need_a_stub_follows_it(world: World) -> None:
    world.ended("a", fails=True)
    world.settle(HASH_LEAVES)
    world.driver.submit("b", needs=["a"])
    world.plain.promote("leader")
    assert world.status("b") is Status.CANCELLED
    world.settle(STUB_LEAVES)
    assert world.task_keys() == set()
    assert world.store.retry(["a"], "ann") == [Answer.OK]
    assert world.status("b") is Status.PENDING


@pytest.mark.long
@pytest.mark.parametrize("point", ["archive-read", "archive-rows-written", "archive-output-dropped", "archive-evicted"])
@pytest.mark.parametrize("ends", [pytest.param(False, marks=pytest.mark.long), True], ids=["waits", "ends"])
def test_a_retry_between_two_steps_loses_nothing(
    world: World, monkeypatch: pytest.MonkeyPatch, point: str, ends: bool
) -> None:
    world.ended("a", LONG, fails=True)
    answers = once_at(monkeypatch, point, lambda: (world.store.retry(["a"], "ann"), ends and world.run("a", "2"))[0])
    world.settle(HASH_LEAVES)
    assert answers == [[Answer.OK]]
    if not ends:
        world.run("a", "2")
    world.settle(HASH_LEAVES)
    assert (world.archived_logs("a"), world.counts()) == ({1: LONG.encode(), 2: b"2"}, {"SUCCESS": 1})


@pytest.mark.long
def test_a_slow_manager_does_not_overwrite_the_work_of_another(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    def meanwhile() -> None:
        world.store.retry(["a"], "ann")
        world.run("a", "2")
        world.mover(HASH_LEAVES, "m2").settle()

    world.ended("a", "1", fails=True)
    once_at(monkeypatch, "archive-read", meanwhile)
    world.settle(HASH_LEAVES)
    assert (world.row("a").status, world.archived_logs("a")) == ("SUCCESS", {1: b"1", 2: b"2"})
    assert world.counts() == {"SUCCESS": 1}


@pytest.mark.long
def test_a_task_that_leaves_again_before_its_retry_is_brought_back_again(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    world.ended("a", fails=True)
    world.settle(HASH_LEAVES)
    once_at(monkeypatch, "archive-restored", lambda: world.settle(HASH_LEAVES))
    assert world.store.retry(["a"], "ann") == [Answer.OK]
    assert world.counts() == {}


@pytest.mark.long
def test_a_process_without_the_archive_says_so(world: World) -> None:
    world.ended("a", fails=True)
    world.settle(HASH_LEAVES)
    with pytest.raises(Unavailable, match="because it is in the archive"):
        world.plain.retry(["a"], "ann")
    assert world.status("a") is Status.FAILED


def test_a_workflow_does_not_come_back_over_a_newer_task(world: World) -> None:
    world.workflow("w", a={}, b={"needs": ["a"]})
    world.run("w.a", fails=True)
    world.settle(STUB_LEAVES)
    world.driver.submit("w.b", content="newer")
    assert world.store.retry(["w.a"], "ann") == [Answer.STALE_STATE]
    assert (world.hash("w.a"), world.hash("w.b")["content"]) == ({}, "newer")


@pytest.mark.long
def test_a_workflow_does_not_hide_a_newer_task_that_is_archived_too(world: World) -> None:
    world.workflow("w", a={}, b={"needs": ["a"]})
    world.run("w.a", fails=True)
    world.settle(STUB_LEAVES)
    until(lambda: world.mover().link.progress.now_ms() > world.row("w.b").created_ms)
    world.ended("w.b", content="newer")
    world.settle(STUB_LEAVES)
    assert world.store.retry(["w.a"], "ann") == [Answer.STALE_STATE]
    assert [task and task.spec.content for task in world.store.get_many(["w.b"])] == ["newer"]


@pytest.mark.long
def test_the_run_of_a_job_is_among_its_runs_again(world: World) -> None:
    runs = f"{world.keys.namespace}job:backup:runs"
    world.plain.announce("manager m1", STAGE_5_FEATURES, 600)
    jobs = JobStore(world.store)
    jobs.put("backup", Job.model_validate({"task": {"content": "true", "onAgentLost": "fail"}}), Writer("ann"))
    start = partial(JobStarter(world.store).start, Start("backup", {}, "ann", request_id="tonight"))
    run_id = start()["taskId"]
    world.plain.cancel([run_id], "ann")
    before = world.redis.zrange(runs, 0, -1, withscores=True)
    world.settle(HASH_LEAVES)
    assert start() == {"answer": Answer.SAME, "taskId": run_id}
    assert not world.redis.exists(runs)
    world.settle(STUB_LEAVES)
    assert world.store.retry([run_id], "ann") == [Answer.OK]
    assert world.redis.zrange(runs, 0, -1, withscores=True) == before
    assert start() == {"answer": Answer.SAME, "taskId": run_id}


@pytest.mark.long
def test_an_archived_workflow_is_repeated_under_a_new_id(world: World) -> None:
    world.workflow("w", a={})
    world.run("w.a")
    world.settle(STUB_LEAVES)
    assert StoreService(world.store, world.driver.ids).repeat_workflow("w", "ann") == "w-2"


@pytest.mark.long
@STATES
def test_a_stopped_rollout_goes_on_with_its_failed_task(world: World, timing: Timing) -> None:
    world.workflow("w", s={"shards": 3, "atOnce": 1, "stopAfter": 1})
    for number in range(3):
        world.redis.hdel(world.keys.task(f"w.s.{number}"), "stage5")  # The agent of this world is that of stage 1.
    world.run("w.s.0", LONG, fails=True)
    world.settle(timing)
    assert world.store.retry(["w.s.0"], "tester") == [Answer.OK]
    for task_id in ("w.s.0", "w.s.1", "w.s.2"):
        world.plain.promote("leader")
        assert world.redis.zrange(world.keys.pending, 0, -1) == [task_id]
        world.run(task_id)


@pytest.mark.long
@STATES
def test_a_bulk_retry_from_the_archive_leaves_room_and_splits_no_workflow(world: World, timing: Timing) -> None:
    for name in "vw":
        world.workflow(name, a={}, b={})
        for step in "ab":
            world.run(f"{name}.{step}", LONG, fails=True)
    world.settle(timing)
    set_limits(world.store, pending=4)
    assert world.store.retry(["v.a", "w.a", "w.b", "v.b"], "ann") == ["OK", "FULL", "FULL", "OK"]


@pytest.mark.long
def test_an_archived_task_has_its_progress_until_a_retry(world: World) -> None:
    task = world.driver.task(world.driver.running(task_id="a"))
    world.store.log([LogChunk(task, 0, "", progress=ProgressUpdate(1, "3/9"))], task.agent)
    world.driver.report("a", exit_result(1))
    world.settle(HASH_LEAVES)
    archived = world.store.get("a")
    assert archived
    assert str(archived.progress) == "3/9"
    assert world.store.retry(["a"], "ann") == [Answer.OK]
    assert world.driver.task("a").progress is None
