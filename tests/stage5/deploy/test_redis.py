"""Runs the procedures for Redis in the manual and in deploy/redis/README.md, and restarts the servers afterwards."""

import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest
from redis import exceptions

from common.clock import SystemClock
from common.domain.errors import UnsafeServer
from common.domain.ids import IdGenerator
from common.domain.status import Answer
from common.domain.task import Submission
from common.features.schedules.operations import StoreSchedules
from common.features.schedules.schedule import Schedule
from common.redis_client.connect import check_server_safety
from common.store.assign import Assignment
from common.store.tasks import TaskStore
from tests.conftest import BinaryOf
from tests.stage5.deploy.machines import DURABLE, PASSWORDS, RedisDeployment, section, site
from tests.support.sentinels import PROFILES

pytestmark = [pytest.mark.long, pytest.mark.needs("redis-cli")]

README = "stage5_ops/deploy/redis/README.md"


@pytest.fixture(params=PROFILES)
def binary(request: pytest.FixtureRequest, binary_of: BinaryOf) -> Path:
    return binary_of(request.param)


@pytest.fixture
def durable(profile: str, servers: str, binary_of: BinaryOf, tmp_path: Path) -> Iterator[RedisDeployment]:
    with site(binary_of(profile), tmp_path, DURABLE, watched=servers == "with Sentinels") as found:
        yield found


def create_the_user(there: RedisDeployment) -> None:
    there.follow(section("docs/security.md", "A Redis user for dts"))
    there.set(DTS_REDIS_USER="dts", DTS_REDIS_PASSWORD=PASSWORDS["PASSWORD"])


def store(there: RedisDeployment, name: str) -> None:
    """Create a task and a schedule with this id."""
    with there.client() as client:
        tasks = TaskStore(client)
        tasks.submit([Submission(type="SHELL", content="true", task_id=name)], "test", IdGenerator(SystemClock()))
        StoreSchedules(tasks).put_schedule(
            name, Schedule.of({"cron": "0 3 * * *", "task": {"content": "true"}}), "test"
        )


def stored(there: RedisDeployment) -> set[str]:
    """Return the ids for which both the task and the schedule exist."""
    with there.client() as client:
        tasks = TaskStore(client)
        return {name for name in tasks.schedule_ids() if tasks.get(name)}


def may_lead(there: RedisDeployment, epoch: int) -> bool:
    """Send a command as a leader with this epoch, and return whether Redis accepts it."""
    with there.client() as client:
        ((answer, _),) = TaskStore(client).assign([Assignment("missing", "agent-1", "boot-1")], "leader", epoch)
    return answer is not Answer.FENCED


def doctor(there: RedisDeployment, check: str) -> list[str]:
    """Return the verdict, the finding and the advice of a check."""
    rows = [line.split("\t") for line in there.shell.run("dts doctor | cat").splitlines()]
    return next([row[0], *row[3:]] for row in rows if row[1:2] == [check])


# Each value meets each of the other columns.
@pytest.mark.parametrize(
    ("profile", "servers", "disks"),
    [
        ("real", "alone", "kept"),
        ("real", "with Sentinels", "lost"),
        ("embedded", "alone", "lost"),
        ("embedded", "with Sentinels", "kept"),
    ],
)
def test_a_backup_is_restored_and_survives_a_restart(durable: RedisDeployment, disks: str) -> None:
    create_the_user(durable)
    durable.follow(section(README, "The user default"))
    store(durable, "before")
    assert may_lead(durable, epoch=900)
    assert not may_lead(durable, epoch=1)
    durable.follow(section(README, "Fetch a snapshot"))
    store(durable, "after")
    restore = section(README, "Load a snapshot")
    durable.follow(restore[:3])
    if disks == "lost":
        for machine in durable.machines:
            shutil.rmtree(machine.data)
            machine.data.mkdir()
    durable.follow(restore[3:])
    assert stored(durable) == {"before"}
    assert durable.shell.run("dts doctor --repair >/dev/null; echo $?") == "0\n"
    assert may_lead(durable, epoch=1)
    store(durable, "restored")
    durable.crash_and_restart()
    assert stored(durable) == {"before", "restored"}
    for machine in durable.machines:
        assert durable.shell.run(f"redis-cli -p {machine.port} EXISTS task:before task:after task:restored") == "2\n"
        assert (machine.data / "appendonlydir.~1~").exists() == (disks == "kept")


def test_a_damaged_backup_replaces_nothing(binary: Path, tmp_path: Path) -> None:
    with site(binary, tmp_path, DURABLE) as there:
        create_the_user(there)
        store(there, "before")
        there.follow(section(README, "Fetch a snapshot"))
        store(there, "after")
        there.shell.run('truncate --size=-100 "$BACKUP"')
        with pytest.raises(AssertionError, match="RDB ERROR DETECTED"):
            there.follow(section(README, "Load a snapshot"))
        there.crash_and_restart()
        assert stored(there) == {"before", "after"}


def test_the_doctor_warns_if_redis_has_ignored_the_backup(binary: Path, tmp_path: Path) -> None:
    with site(binary, tmp_path, DURABLE) as there:
        (machine,) = there.machines
        create_the_user(there)
        store(there, "before")
        there.follow(section(README, "Fetch a snapshot"))
        machine.stop()
        there.shell.run(f'rm -r {machine.data}/appendonlydir; cp "$BACKUP" {machine.data}/dump.rdb')
        there.crash_and_restart()
        verdict, seen, advice = doctor(there, "contents")
        assert (verdict, seen) == ("warn", "the store is empty: no tasks and no schedules")
        assert "Redis has not loaded the backup" in advice


@pytest.mark.parametrize(("profile", "servers"), [("real", "with Sentinels"), ("embedded", "alone")])
def test_users_and_passwords_are_changed_without_losing_anything(durable: RedisDeployment) -> None:
    store(durable, "first")
    create_the_user(durable)
    durable.follow(section(README, "The user default"))
    add, remove = section(README, "Change the password of dts in Redis")
    durable.follow([add])
    durable.crash_and_restart()
    store(durable, "second")
    durable.set(DTS_REDIS_PASSWORD=PASSWORDS["NEW_PASSWORD"])
    store(durable, "third")
    durable.follow([remove])
    durable.crash_and_restart()
    assert stored(durable) == {"first", "second", "third"}
    assert doctor(durable, "default user")[0] == "ok"
    for user, password in (("dts", PASSWORDS["PASSWORD"]), ("default", "guessed")):
        refused = durable.client(DTS_REDIS_USER=user, DTS_REDIS_PASSWORD=password)
        with refused as client, pytest.raises(exceptions.AuthenticationError):
            client.ping()


ADMIN = f"user admin on >{PASSWORDS['ADMIN_PASSWORD']} ~* &* +@all"
AS_ADMIN = {"DTS_REDIS_USER": "admin", "DTS_REDIS_PASSWORD": PASSWORDS["ADMIN_PASSWORD"]}


def disable_default(there: RedisDeployment) -> None:
    (machine,) = there.machines
    machine.config.write_text(f"{machine.config.read_text()}user default off\n{ADMIN}\n")
    there.set(**AS_ADMIN)
    there.crash_and_restart()


def test_the_doctor_finds_a_disabled_default_exactly_where_a_restart_loses_tasks(binary: Path, tmp_path: Path) -> None:
    with site(binary, tmp_path, DURABLE) as there:
        disable_default(there)
        store(there, "task")
        verdict = doctor(there, "default user")[0]
        there.crash_and_restart()
        assert (verdict, stored(there)) in (("bad", set()), ("ok", {"task"}))


def test_a_disabled_default_is_refused_until_it_is_mended(binary_of: BinaryOf, tmp_path: Path) -> None:
    with site(binary_of("real"), tmp_path, DURABLE) as there:
        disable_default(there)
        store(there, "task")
        with there.client() as client, pytest.raises(UnsafeServer, match="don't restart Redis"):
            check_server_safety(client, "durable")
        there.shell.run('redis-cli() { REDISCLI_AUTH=$ADMIN_PASSWORD command redis-cli --user admin "$@"; }')
        there.follow(section(README, "The user default"))
        there.crash_and_restart()
        assert stored(there) == {"task"}
        with there.client() as client:
            assert check_server_safety(client, "durable") == []


def test_turning_on_the_append_only_file_keeps_the_data(binary: Path, tmp_path: Path) -> None:
    with site(binary, tmp_path, ["appendonly no", "maxmemory-policy allkeys-lru"]) as there:
        store(there, "before")
        there.follow(section("docs/deployment.md", "Turn on the append-only file"))
        store(there, "after")
        there.crash_and_restart()
        assert stored(there) == {"before", "after"}
        with there.client() as client:
            assert check_server_safety(client, "durable") == []
