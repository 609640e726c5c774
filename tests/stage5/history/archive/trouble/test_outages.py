"""The database or the object store is away, slow or full: tasks go on, and stay in Redis until it works again."""

import sqlite3
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, ExitStack, closing, contextmanager
from functools import partial
from pathlib import Path

import pytest

from common.domain.status import Status
from dts_tools.lab.cluster.cluster import Cluster
from dts_tools.lab.cluster.infra import servers
from dts_tools.lab.profile import Profile
from dts_tools.lab.until import until
from stage5_ops.history.archive.store.backlog import read_backlog
from tests.stage5.history.archive.trouble.system import WITHIN, System, noise, running
from tests.support.archives import archive_variables
from tests.support.servers import SharedDatabase
from tests.support.small_disk import SmallDisk, small_disk

pytestmark = pytest.mark.long

MIB = 1024 * 1024
Fault = Callable[[], AbstractContextManager[object]]


def outlasts(system: System, faults: dict[str, Fault]) -> None:
    """End a task during each fault. A fault that is not "slow" must show as an error in the backlog."""
    system.run("first", noise("first"))
    system.manager()
    until(lambda: system.redis.exists(system.keys.kept, system.keys.stubs), WITHIN, what="the first archived task")
    for name, fault in faults.items():
        task_id = name.replace(" ", "-")
        with fault():
            system.run(task_id, noise(name), Status.SUCCESS)
            if "slow" in name:
                until(partial(is_overdue, system), WITHIN)
            else:
                until(lambda: system.redis.hget(system.keys.state, "error"), WITHIN, what=f"an error: {name}")
            assert system.redis.strlen(system.store.keys.log(task_id, 1)), name
            assert (backlog := read_backlog(system.redis, system.store.keys))
            assert (backlog.tasks, backlog.failed) == (1, 0), name
        until(lambda: not system.redis.exists(system.keys.queue), WITHIN, what=f"archiving after: {name}")
        until(lambda: not system.redis.hget(system.keys.state, "error"), WITHIN, what=f"no error after: {name}")
    system.wait_until_all_have_left()
    system.check()


def is_overdue(system: System) -> bool:
    """Return whether the waiting task is older than its retention, so that only the archive keeps it in Redis."""
    backlog = read_backlog(system.redis, system.store.keys)
    return bool(backlog and backlog.oldest_seconds > 1.2 * system.settings.retention)


@contextmanager
def full(disk: SmallDisk) -> Iterator[None]:
    disk.fill()
    yield
    disk.free()


@contextmanager
def locked(database: Path) -> Iterator[None]:
    with closing(sqlite3.connect(database, timeout=WITHIN)) as connection:
        connection.execute("BEGIN IMMEDIATE")
        yield


@contextmanager
def replaced_by_a_file(folder: Path) -> Iterator[None]:
    aside = folder.rename(folder.with_name("aside"))
    folder.touch()
    yield
    folder.unlink()
    aside.rename(folder)


@contextmanager
def hurt(cluster: Cluster, verb: str, name: str) -> Iterator[None]:
    cluster.fault(verb, name)
    yield
    cluster.fault("thaw" if verb == "freeze" else "start", name)


def test_tasks_outlast_the_faults_of_sqlite_and_a_folder(redis_at: SharedDatabase, tmp_path: Path) -> None:
    with small_disk(tmp_path / "rows", 8 * MIB) as rows, small_disk(tmp_path / "objects", 8 * MIB) as objects:
        database, files = rows.path / "archive.db", objects.path / "files"
        settings = {"DTS_ARCHIVE_URL": f"sqlite:///{database}", "DTS_ARCHIVE_FILES": str(files)}
        faults: dict[str, Fault] = {
            "database slow": partial(locked, database),
            "database full": partial(full, rows),
            "folder away": partial(replaced_by_a_file, files),
            "folder full": partial(full, objects),
        }
        with running(redis_at.url, settings, tmp_path) as system:
            outlasts(system, faults)


def test_tasks_outlast_the_faults_of_postgresql_and_s3(redis_at: SharedDatabase, tmp_path: Path) -> None:
    data = tmp_path / "home" / "cluster.data"
    data.mkdir(parents=True)
    with ExitStack() as stack:
        rows, objects = (stack.enter_context(small_disk(data / name, 128 * MIB)) for name in ("postgres", "s3"))
        cluster = stack.enter_context(Cluster.owned(data.parent, servers(("postgres", "s3")), Profile.REAL))
        faults: dict[str, Fault] = {
            "database slow": partial(hurt, cluster, "freeze", "postgres"),
            "database away": partial(hurt, cluster, "kill", "postgres"),
            "database full": partial(full, rows),
            "s3 slow": partial(hurt, cluster, "freeze", "s3"),
            "s3 away": partial(hurt, cluster, "kill", "s3"),
            "s3 full": partial(full, objects),
        }
        outlasts(stack.enter_context(running(redis_at.url, archive_variables(cluster), tmp_path)), faults)
