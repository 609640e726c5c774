"""Nothing leaves Redis that the archive lacks, or that is still needed. Each test takes the steps in one bad order."""

import pytest
import sqlalchemy as sa

from common.clock import SystemClock
from common.domain.ids import IdGenerator
from common.domain.status import Status
from common.domain.task import Submission
from stage5_ops.history.archive.moving import writer
from stage5_ops.history.archive.moving.mover import Mover, Timing
from stage5_ops.history.archive.opening import Archive
from stage5_ops.history.archive.sql import schema
from tests.stage5.history.archive.trouble.system import System
from tests.support.archives import SQLITE_ONLY

pytestmark = SQLITE_ONLY


@pytest.fixture
def mover(system: System, archive: Archive) -> Mover:
    """A task has ended, and waits to be archived."""
    found = Mover(system.store, archive, "test", Timing(output=0, retention=0, stubs=0))
    found.attach()
    system.run("task", "the first line\n")
    return found


def leave(mover: Mover) -> None:
    mover.drop_output()
    mover.evict()


def has_log(system: System) -> bool:
    return bool(system.redis.exists(system.store.keys.log("task", 1)))


def test_output_that_arrives_while_the_row_is_written_is_archived_too(
    system: System, mover: Mover, monkeypatch: pytest.MonkeyPatch
) -> None:
    with monkeypatch.context() as patched:
        late = lambda point: point == "archive-rows-written" and system.print_late("task", "more\n")  # noqa: E731
        patched.setattr(writer, "failpoint", late)
        mover.archive()
    assert system.redis.zcard(system.keys.queue) == 1
    system.move_all()
    system.check()


def test_a_task_that_has_changed_since_it_was_archived_stays(system: System, mover: Mover) -> None:
    mover.archive()
    system.retry("task")
    mover.drop_output()
    assert has_log(system)
    system.end_next("the second attempt\n")
    mover.archive()
    system.print_late("task", "more\n")
    leave(mover)
    assert has_log(system)
    system.move_all()
    system.check()


def test_a_task_that_the_database_has_lost_is_archived_again(system: System, mover: Mover, archive: Archive) -> None:
    mover.archive()
    with archive.tables.writing() as connection:
        for table in (schema.tasks, schema.task_counts):
            connection.execute(sa.delete(table))
    leave(mover)
    assert has_log(system)
    system.move_all()
    system.check()


def test_late_output_reaches_the_archive_after_the_log_or_the_hash_has_left(system: System, mover: Mover) -> None:
    mover.archive()
    mover.drop_output()
    assert not has_log(system)
    system.print_late("task", "late\n")
    system.move_all()
    system.print_late("task", "more\n")
    mover.drop_stubs()
    system.move_all()
    system.check()


@pytest.mark.usefixtures("mover")
def test_a_purge_that_began_before_the_archive_was_there_deletes_nothing(system: System) -> None:
    assert system.store._purge("test", Status.FAILED, before=2**50, limit=10) == 0
    assert has_log(system)


def test_a_task_stays_with_its_output_while_another_one_waits_for_it(system: System, mover: Mover) -> None:
    waiting = Submission.of(content="true", needs=["task"], when="always", delay=3600)
    system.store.submit([waiting], "test", IdGenerator(SystemClock()))
    mover.settle()
    assert has_log(system)


def test_a_task_stays_while_its_files_are_uploaded(system: System, mover: Mover) -> None:
    system.redis.hset(system.store.keys.task("task"), "artifactsAt", 1000 * system.redis.time()[0])
    mover.settle()
    assert system.redis.exists(system.store.keys.history("task"))


def test_a_manager_moves_nothing_after_the_store_got_another_archive(system: System, mover: Mover) -> None:
    system.redis.set(system.keys.id, "another")
    mover.archive()
    leave(mover)
    assert has_log(system)
