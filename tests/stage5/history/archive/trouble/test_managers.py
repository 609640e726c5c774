"""Task-managers that are killed between two steps of archiving, or frozen there while the task changes."""

import re
import time
from datetime import datetime

import pytest

from common.domain.attempt import Attempt
from common.domain.errors import Unavailable
from common.domain.status import Status
from common.features.audit.entry import AuditQuery
from dts_tools.lab.until import until
from stage5_ops.history.archive.opening import Archive
from tests.stage5.history.archive.trouble.system import AGENT, BOOT, WITHIN, System, noise
from tests.support.archives import SQLITE_ONLY

pytestmark = pytest.mark.long

WRITING = ("archive-read", "archive-output-written", "archive-rows-written")
LEAVING = ("archive-marked", "archive-output-dropped", "archive-evicted")


@pytest.mark.parametrize("archive_settings", ["sqlite", "postgres"], indirect=True)
def test_a_manager_that_is_killed_after_each_step_loses_nothing(system: System) -> None:
    system.run("long", noise("long"))
    system.run("silent", "", Status.SUCCESS)
    for point in (*WRITING, *LEAVING):
        system.run(point, f"printed before {point}\n")
        # Only the output is due at first. Otherwise a slow manager might remove it together with the hash.
        for task_id in system.redis.zrange(system.keys.output, 0, -1):
            system.redis.zadd(system.keys.output, {str(task_id): 0})
        retention = "1" if point == "archive-evicted" else "3600"
        system.manager(f"{point}:kill", DTS_RETENTION=retention).wait_for_failpoint()
        system.check()
        system.expire_lock()
    system.manager()
    system.wait_until_all_have_left()
    system.check()


def make_two_years_older(system: System, task_id: str) -> None:
    redis, keys, year = system.redis, system.store.keys, time.gmtime().tm_year

    def older(text: str) -> str:
        return re.sub(rf"{year}-\d\d-\d\dT", f"{year - 2}-01-01T", text)

    fields = {name: older(str(text)) for name, text in redis.hgetall(keys.task(task_id)).items()}
    redis.hset(keys.task(task_id), mapping=fields)
    for at, entry in enumerate(redis.lrange(keys.history(task_id), 0, -1)):
        redis.lset(keys.history(task_id), at, older(str(entry)))
    for index, name in ((keys.all_tasks, "createdAt"), (keys.index(Status.FAILED), "finishedAt")):
        redis.zadd(index, {task_id: round(datetime.fromisoformat(fields[name]).timestamp() * 1000)})


def test_a_manager_that_is_killed_while_it_deletes_leaves_exact_counts_and_no_object(
    system: System, archive: Archive
) -> None:
    for task_id in ("old", "new"):
        system.run(task_id, noise(task_id))
    make_two_years_older(system, "old")
    for point in ("archive-audit-written", "archive-delete-noted", "archive-rows-deleted"):
        # It repairs what the last kill left, so that only the next manager can repair what this one leaves.
        system.move_all()
        system.redis.xadd(system.store.keys.audit, {"verb": "task.submit", "ids": point, "by": "test"})
        system.manager(f"{point}:kill", DTS_ARCHIVE_RETENTION=str(400 * 86_400)).wait_for_failpoint()
        assert system.violations() == []
        system.expire_lock()
    del system.statuses["old"], system.printed[Attempt("old", 1, AGENT, BOOT)]
    system.manager()
    until(lambda: len(list(archive.objects.list("tasks/"))) == 1, WITHIN, what="the old output to be deleted")
    until(lambda: system.redis.hget(system.keys.state, "counted"), WITHIN, what="the counts")
    system.check()
    assert len(archive.tables.audit_page(AuditQuery(about="archive-audit-written"))[0]) == 1


@SQLITE_ONLY
def test_a_task_that_is_back_in_redis_but_not_retried_leaves_again(system: System) -> None:
    system.run("task", noise("task"))
    system.move_all()
    dying = system.manager("archive-restored:kill")
    service = system.service()

    def died() -> bool:
        with pytest.raises(Unavailable):
            service.retry(["task"], "test")
        return dying.process.poll() is not None

    until(died, WITHIN)
    assert system.redis.exists(system.store.keys.history("task"))
    system.check()
    system.move_all()
    system.check()
    system.retry("task")
    system.end_next("the second attempt\n")
    system.move_all()
    system.check()


@pytest.mark.parametrize("point", ["archive-read", "archive-rows-written"])
@SQLITE_ONLY
def test_changes_while_a_task_is_archived_reach_the_archive_too(system: System, point: str) -> None:
    for task_id in ("retried", "waiting", "late"):
        system.run(task_id, noise(task_id))
    manager = system.manager(f"{point}:freeze")
    manager.wait_for_failpoint()
    system.retry("retried")
    system.end_next("the second attempt\n")
    system.retry("waiting")
    system.print_late("late", "one more line\n")
    manager.thaw()
    until(lambda: system.redis.zcard(system.store.keys.all_tasks) <= 1, WITHIN, what="the ended tasks to leave Redis")
    system.check()
    system.end_next("at last\n")
    system.wait_until_all_have_left()
    system.check()


def test_a_manager_that_wakes_up_does_not_overwrite_what_another_one_has_archived(system: System) -> None:
    system.run("task", noise("first"))
    slow = system.manager("archive-output-written:freeze")
    slow.wait_for_failpoint()
    system.print_late("task", "one more line\n")
    system.retry("task")
    system.end_next(noise("second"))
    system.expire_lock()
    system.manager()
    system.wait_until_all_have_left()
    slow.thaw()
    slow.stop()
    system.check()
