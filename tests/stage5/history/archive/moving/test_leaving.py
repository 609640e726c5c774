"""Ended tasks are written to the archive, and only then leave Redis."""

from dataclasses import replace
from typing import Any

import pytest
from redis import Redis

from common.domain.status import Answer, Status
from common.domain.task import Submission
from common.features.audit.entry import AuditEntry, AuditQuery
from common.features.workflows.workflow import Workflow
from common.store.base import Limits
from common.store.keys import Keys
from common.store.tasks import TaskStore
from stage5_ops.history.archive.moving import mover as mover_module
from stage5_ops.history.archive.moving.mover import Timing
from stage5_ops.history.archive.opening import Archive
from stage5_ops.history.archive.store.backlog import read_backlog
from tests.stage5.access.test_project_audit import all_pages
from tests.stage5.history.archive.moving.world import (
    ALL_LEAVES,
    HASH_LEAVES,
    KEEP_ALL,
    LONG,
    OUTPUT_LEAVES,
    STUB_LEAVES,
    World,
)
from tests.stage5.projects import add_projects


@pytest.mark.long
def test_a_task_leaves_redis_step_by_step_and_comes_back(redis: Redis, keys: Keys, archive: Archive) -> None:
    world = World(redis, keys, archive)
    world.settle()
    world.ended("a", LONG + "\0\udcff", fails=True, request_id="r")
    fields, history = world.hash("a"), redis.lrange(keys.history("a"), 0, -1)
    del fields["revision"]

    world.settle(KEEP_ALL)
    assert (world.row("a").fields, list(world.row("a").history)) == (fields, history)
    assert world.archived_logs("a") == {1: LONG.encode() + b"\0\xff"}
    assert world.task_keys() == {"task:a", "task:a:history", "task:a:log:1", "request:r"}
    world.settle(OUTPUT_LEAVES)
    assert world.task_keys() == {"task:a", "task:a:history", "request:r"}
    assert "result" not in world.hash("a")
    world.settle(HASH_LEAVES)
    assert (world.task_keys(), world.counts()) == ({"task:a", "request:r"}, {"FAILED": 1})
    assert world.plain.get("a") is None
    assert not redis.exists(keys.all_tasks, keys.index(Status.FAILED))
    world.settle(STUB_LEAVES)
    assert world.task_keys() == set()

    assert world.store.retry(["a"], "ann") == [Answer.OK]
    assert world.counts() == {}
    world.run("a", "second")
    world.settle(STUB_LEAVES)
    assert world.archived_logs("a") == {1: LONG.encode() + b"\0\xff", 2: b"second"}
    assert list(world.row("a").history[: len(history)]) == history
    assert LONG[:4000] in world.row("a").history[len(history)]
    assert world.counts() == {"SUCCESS": 1}


@pytest.mark.long
@pytest.mark.parametrize("name", ["short", "long" * 20])
def test_a_hash_keeps_its_fields_and_shrinks_when_its_result_leaves(world: World, name: str) -> None:
    world.ended("a", LONG, name=name)
    world.settle(KEEP_ALL)
    fields = world.hash("a")
    del fields["result"]
    world.settle(OUTPUT_LEAVES)
    assert world.hash("a") == fields | {"outputLeft": "1", "resultLeft": "1"}
    assert world.redis.object("encoding", world.keys.task("a")) == ("listpack" if name == "short" else "hashtable")


@pytest.mark.long
def test_without_an_archive_nothing_is_queued(unbound: World) -> None:
    unbound.ended("a")
    assert "revision" not in unbound.hash("a")
    assert not unbound.redis.exists(*unbound.own.fixed)


@pytest.mark.long
def test_switching_on_archives_what_redis_has_in_batches(unbound: World, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(mover_module, "BATCH", 3)
    ids = [unbound.driver.submit() for _ in range(10)]
    unbound.plain.cancel(ids, "ann")
    mover = unbound.mover(HASH_LEAVES)
    mover.attach()
    assert mover.sweep() == 3
    mover.settle()
    assert unbound.counts() == unbound.archive.tables.totals() == {"CANCELLED": 10}


@pytest.mark.long
def test_a_task_that_an_older_program_ends_is_archived(world: World) -> None:
    world.ended("a", fails=True)
    world.settle()
    archive_id = world.redis.getdel(world.own.id)
    world.plain.retry(["a"], "old")
    world.run("a")
    world.redis.set(world.own.id, str(archive_id))
    world.settle(HASH_LEAVES)
    assert (world.row("a").status, world.counts()) == ("SUCCESS", {"SUCCESS": 1})


@pytest.mark.long
def test_purge_and_trimming_delete_nothing(world: World) -> None:
    world.ended("a")
    world.plain.audit([AuditEntry("task.submit", ["a"], "ann")] * 300)
    hasty = TaskStore(world.redis, world.keys, Limits(retention=-10, audit_retention=-10))
    assert hasty.purge("leader") + hasty.trim_audit() == 0
    world.settle(replace(KEEP_ALL, audit_entries=10))
    assert world.redis.xlen(world.keys.audit) == 10
    assert len(world.archive.tables.audit_page(AuditQuery(), 1000)[0]) == 300


@pytest.mark.long
def test_a_stub_answers_repeated_requests_and_then_the_id_is_free(world: World) -> None:
    def submit(**spec: Any) -> Answer:
        return world.store.submit([Submission.of(**{"content": "true"} | spec)], "ann", world.driver.ids)[0].answer

    world.ended("a", request_id="r")
    first = world.hash("a")["createdAt"]
    world.settle(HASH_LEAVES)
    assert submit(task_id="a", request_id="r") is Answer.SAME
    assert submit(task_id="a", content="false") is submit(request_id="r", content="false") is Answer.CONFLICT
    assert world.store.cancel(["a"], "ann") == world.store.retry(["a"], "ann") == [Answer.TERMINAL]
    world.settle(STUB_LEAVES)
    assert (
        world.store.cancel(["a", "b"], "ann")
        == world.store.retry(["a", "b"], "ann")
        == [Answer.TERMINAL, Answer.NOT_FOUND]
    )
    world.ended("a", request_id="r", content="other")
    world.settle(STUB_LEAVES)
    assert world.row("a").fields["createdAt"] > first
    assert world.counts() == world.archive.tables.totals() == {"SUCCESS": 2}


@pytest.mark.long
@pytest.mark.parametrize("timing", [KEEP_ALL, OUTPUT_LEAVES, HASH_LEAVES], ids=["log", "hash", "stub"])
def test_late_output_is_archived_whatever_is_left(world: World, timing: Any) -> None:
    task = world.ended("a", LONG)
    before = world.hash("a")["result"]
    world.settle(timing)
    for offset, text in [(len(LONG) - 1, LONG[-1] + " late"), (len(LONG), " late"), (len(LONG) + 5, " r \udcff")]:
        assert world.late(task, offset, text) is Answer.OK
    world.settle(STUB_LEAVES)
    assert world.archived_logs("a") == {1: LONG.encode() + b" late r \xff"}
    assert (world.row("a").fields["result"], len(world.row("a").history)) == (before, 4)
    assert (world.task_keys(), world.counts()) == (set(), {"SUCCESS": 1})


@pytest.mark.long
def test_what_an_unended_task_needs_stays(world: World) -> None:
    world.ended("a")
    world.driver.submit("b", needs=["a"], delay=1000)
    world.settle(STUB_LEAVES)
    assert {"task:a:log:1", "task:a:history"} <= world.task_keys()


@pytest.mark.long
def test_a_workflow_leaves_as_a_whole(world: World) -> None:
    tasks: dict[str, Any] = {"a": {}, "b": {"needs": ["a"]}, "c": {"needs": ["b"]}}
    world.workflow("w", **tasks)
    world.run("w.a")
    world.run("w.b")
    world.settle(HASH_LEAVES)
    assert {key for key in world.task_keys() if ":log:" in key} == {"task:w.b:log:1"}
    assert world.counts() == {}
    world.run("w.c")
    world.settle()
    world.store.cancel_workflow("w", "ann")
    world.settle(HASH_LEAVES)
    assert (world.counts(), world.plain.workflows(["w"])) == ({"SUCCESS": 3}, [None])
    assert world.archive.tables.workflows(["w"])["w"].fields["cancelled"] == "1"
    assert world.workflow("w", **tasks) is Answer.SAME
    world.settle(STUB_LEAVES)
    assert world.store.cancel_workflow("w", "ann") is Answer.SAME
    assert world.task_keys() == set()


@pytest.mark.long
def test_a_spoilt_task_stays_and_blocks_no_other(world: World) -> None:
    for task_id in "abcde":
        world.ended(task_id)
    world.redis.set(world.keys.task("a"), "text")
    world.redis.hset(world.keys.task("b"), "createdAt", "yesterday")
    world.redis.set(world.keys.history("c"), "text")
    world.redis.delete(world.keys.task("d"))
    world.settle(HASH_LEAVES)
    backlog = read_backlog(world.redis, world.keys)
    assert backlog
    assert (backlog.tasks, backlog.failed, world.counts()) == (0, 3, {"SUCCESS": 1})
    assert world.redis.zrange(world.keys.all_tasks, 0, -1) == ["a", "b", "c"]


@pytest.mark.long
def test_late_output_for_a_missing_object_stays_in_redis(world: World) -> None:
    task = world.ended("a", LONG)
    world.settle(OUTPUT_LEAVES)
    world.archive.objects.delete([world.row("a").outputs[0].key])
    world.late(task, len(LONG), "late")
    world.ended("b")
    world.settle(HASH_LEAVES)
    assert "task:a:late" in world.task_keys()
    assert (world.redis.zrange(world.own.failed, 0, -1), world.counts()) == (["a"], {"SUCCESS": 1})


@pytest.mark.long
def test_a_task_that_the_database_has_lost_is_archived_again_before_it_leaves(world: World) -> None:
    world.ended("a")
    world.settle()
    with world.archive.tables.writing() as connection:
        connection.exec_driver_sql("DELETE FROM tasks")
    world.settle(HASH_LEAVES)
    assert world.archived_logs("a") == {1: b"done\n"}


@pytest.mark.long
def test_the_archives_retention_spares_tasks_in_redis_and_keeps_the_counts(world: World) -> None:
    world.ended("old", LONG, fails=True)
    world.settle(HASH_LEAVES)
    world.ended("new")
    world.settle(replace(KEEP_ALL, archive=-1))
    assert (world.archive.tables.totals(), world.counts()) == ({"SUCCESS": 1}, {})
    assert not list(world.archive.objects.list("tasks/"))
    assert world.store.retry(["old"], "ann") == [Answer.NOT_FOUND]
    world.settle(ALL_LEAVES)
    assert not world.archive.tables.totals()


@pytest.mark.long
def test_an_interrupted_deletion_leads_to_a_new_count(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    def die(point: str) -> None:
        if point == "archive-rows-deleted":
            raise SystemExit

    world.ended("old")
    world.settle(HASH_LEAVES)
    with monkeypatch.context() as patch, pytest.raises(SystemExit):  # noqa: PT012
        patch.setattr(mover_module, "failpoint", die)
        world.settle(ALL_LEAVES)
    world.ended("left", fails=True)
    world.ended("kept")
    world.driver.submit(needs=["kept"], delay=1000)
    world.settle(HASH_LEAVES)
    assert world.counts() == {"FAILED": 1}
    world.redis.hdel(world.own.state, "counted")
    world.settle()
    assert world.counts() == {"FAILED": 1}


@pytest.mark.long
def test_the_audit_log_of_a_project_goes_on_in_the_archive(world: World) -> None:
    add_projects(world.plain, "a", "b")
    world.plain.audit([AuditEntry("job.put", [f"{project}-{number}"]) for number in range(9) for project in "ab"])
    world.settle(replace(KEEP_ALL, audit_entries=4))
    assert all_pages(world.plain, "a") == ["a-7", "a-8"]
    assert all_pages(world.store, "a") == [f"a-{number}" for number in range(9)]
    assert [all_pages(world.store, "a", about=name) for name in ("a-1", "b-1", "project b")] == [["a-1"], [], []]


@pytest.mark.parametrize("timing", [HASH_LEAVES, STUB_LEAVES], ids=["stub", "only archived"])
def test_another_project_cannot_take_an_archived_id(world: World, timing: Timing) -> None:
    add_projects(world.store, "billing", "shop")

    def submit(project: str) -> list[Answer]:
        tasks = [Submission(content="true", task_id=task_id, project=project) for task_id in ("a" * 32, None)]
        flow = Workflow.of({"tasks": {"a": {"content": "true"}}, "project": project})
        made = [*world.store.submit(tasks, "ann", world.driver.ids), world.store.put_workflow("b" * 32, flow, "ann")]
        return [submitted.answer for submitted in made]

    submit("billing")
    world.store.cancel(["a" * 32, f"{'b' * 32}.a"], "ann")
    world.settle(timing)
    assert submit("") == submit("shop") == [Answer.CONFLICT, Answer.OK, Answer.CONFLICT]
    assert all(answer.done for answer in submit("billing"))


def test_audit_entries_stay_until_their_batch_is_archived(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(mover_module, "AUDIT_BATCH", 2)
    world.plain.audit([AuditEntry("task.submit", ["a"], "ann")] * 7)
    world.settle(replace(KEEP_ALL, audit_entries=1))
    assert world.redis.xlen(world.keys.audit) == 1
    assert len(world.archive.tables.audit_page(AuditQuery(), 100)[0]) == 7


@pytest.mark.parametrize("command", ["HSET restore:hold since then", "SET archive:id another"])
def test_nothing_leaves_a_store_that_is_on_hold_or_has_another_archive(
    redis: Redis, keys: Keys, local_archive: Archive, command: str
) -> None:
    world = World(redis, keys, local_archive)
    world.settle()
    world.ended("stub")
    world.settle(HASH_LEAVES)
    world.ended("whole", LONG)
    world.settle()
    before = world.task_keys()
    mover = world.mover(STUB_LEAVES)

    redis.execute_command(*command.split())
    for step in (mover.sweep, mover.drop_output, mover.evict, mover.drop_stubs, mover.archive_audit):
        step()

    assert world.task_keys() == before
