"""The procedure of docs/upgrade.md: a system of an earlier release is upgraded under load, and then taken back."""

import json
import re
import threading
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path

import pytest

from common.process.release import release
from common.transports.redis.client import connect
from dts_tools.lab.until import until
from tests.conftest import AddressOf, OwnRedis
from tests.stage5.roles import WITHIN, Roles, roles
from tests.support.doc_pages import ROOT, between
from tests.support.journal import Journal
from tests.support.shared_stage import stage_on_shared_servers
from tests.upgrade.conftest import SETTINGS, SourceOf

pytestmark = pytest.mark.long

MEMBERS = ("manager-1", "manager-2", "scheduler-1", "scheduler-2", "api-1", "agent-1", "agent-2")


@pytest.fixture
def system(
    request: pytest.FixtureRequest, own_redis: OwnRedis, server_address: AddressOf, tmp_path: Path
) -> Iterator[Roles]:
    with ExitStack() as stack:
        environ = SETTINGS | {"DTS_REDIS_URL": own_redis().url}
        if request.param != "Redis alone":
            environ |= stack.enter_context(stage_on_shared_servers(server_address, "5")).borrowed
        yield stack.enter_context(roles(tmp_path, environ))


def documented_order() -> list[str]:
    """Return the members in the order in which the page restarts their roles."""
    steps = re.findall(r"systemctl restart dts-(\w+)@", between(ROOT / "docs" / "upgrade.md", "restarts"))
    assert sorted(steps) == ["agent", "api", "manager", "scheduler"]
    return [name for role in steps for name in MEMBERS if name.startswith(role)]


@contextmanager
def load(system: Roles, journal: Journal) -> Iterator[list[str]]:
    """Submit tasks and workflows meanwhile. Yields the ids of the tasks that were confirmed so far."""
    confirmed: list[str] = []
    over = threading.Event()

    def submit() -> None:
        # A task takes longer than the pause, so that each restart meets one.
        while not over.wait(0.4):
            name, task = f"run-{len(confirmed)}", {"content": journal.task(0.5), "cwd": "/tmp", "limits": {"db": 4}}
            if len(confirmed) % 5:
                path, body, ids = "/tasks", task | {"taskId": name}, [name]
            else:
                tasks = {"a": task, "b": task | {"needs": ["a"]}}
                path, body, ids = "/workflows", {"workflowId": name, "tasks": tasks}, [f"{name}.a", f"{name}.b"]
            if system.ask("POST", path, body)[0] in (200, 201):
                confirmed.extend(ids)

    thread = threading.Thread(target=submit)
    thread.start()
    try:
        yield confirmed
    finally:
        over.set()
        thread.join()


def goes_on(system: Roles, confirmed: list[str]) -> None:
    """Wait until a task that is submitted from now on has succeeded."""
    before = len(confirmed)
    until(lambda: len(confirmed) > before, WITHIN, what="another task to be accepted")
    until(lambda: system.ended_well(confirmed[before]), WITHIN, every=0.2, what=f"{confirmed[before]} to succeed")


def versions(system: Roles) -> list[str]:
    return [line.split("\t")[-1] for line in system.dts("agent", "list").stdout.splitlines()]


def assert_ran_once(system: Roles, journal: Journal, task_ids: list[str]) -> None:
    journal.check()
    starts = journal.starts()
    for task_id in task_ids:
        assert starts.count(task_id) == 1, system.dts("get", task_id, "--history").stdout


@pytest.mark.parametrize("system", ["ZooKeeper and Kafka"], indirect=True)
def test_a_task_runs_once_if_its_old_agent_stops_before_the_result_is_stored(
    system: Roles, source_of: SourceOf, tmp_path: Path
) -> None:
    old, journal = source_of("0.3.0"), Journal(tmp_path)
    system.start("scheduler-1", "manager-1", "api-1")
    system.start("agent-1", source=old)
    task = {"taskId": "last", "content": journal.task(meanwhile=journal.gate)}
    until(lambda: system.ask("POST", "/tasks", task)[0] in (200, 201), WITHIN)
    until(journal.starts, WITHIN)
    system.stop("manager-1")
    journal.open_gate()
    system.stop("agent-1")
    until(lambda: re.search("waiting for the last reports|taken back", system.log("scheduler-1")), WITHIN)
    system.start("manager-1", "agent-1")
    until(lambda: system.ended_well("last"), WITHIN, every=0.2)
    assert_ran_once(system, journal, ["last"])


@pytest.mark.parametrize(
    ("earlier", "system"),
    [
        pytest.param("0.2.0", "Redis alone", marks=pytest.mark.exhaustive),
        ("0.3.0", "ZooKeeper and Kafka"),
        ("0.13.2", "Redis alone"),
    ],
    indirect=["system"],
)
def test_a_rolling_upgrade_and_the_way_back_lose_nothing(
    earlier: str, system: Roles, source_of: SourceOf, tmp_path: Path
) -> None:
    old, journal, order = source_of(earlier), Journal(tmp_path), documented_order()
    system.start(*MEMBERS, source=old)
    schedule = {"every": "2s", "task": {"content": journal.task()}}
    until(lambda: system.ask("GET", "/agents")[0] == 200, WITHIN)
    assert system.ask("PUT", "/schedules/often", schedule)[0] == 201
    with load(system, journal) as confirmed:
        goes_on(system, confirmed)
        assert versions(system) == [earlier, earlier]
        for name in order:
            system.restart(name)
            goes_on(system, confirmed)
        assert versions(system) == [release(), release()]
        for name in reversed(order):
            system.restart(name, source=old)
            goes_on(system, confirmed)
    fired = system.ask("GET", "/schedules/often")[1]["fired"]
    until(lambda: system.ask("GET", "/schedules/often")[1]["fired"] > fired, WITHIN, what="the schedule to go on")
    assert system.ask("POST", "/schedules/often/pause", {})[0] == 200

    until(lambda: all(map(system.ended_well, confirmed)), WITHIN, every=0.5, what="all tasks to succeed")
    assert_ran_once(system, journal, confirmed)
    checked = system.dts("doctor", "--history", "--json")
    assert checked.returncode == 0, json.loads(checked.stdout)


@pytest.mark.parametrize("system", ["Redis alone"], indirect=True)
def test_waiting_tasks_start_although_old_and_new_leaders_take_turns(system: Roles, source_of: SourceOf) -> None:
    old = source_of("0.13.2")
    system.start("manager-1", "scheduler-1", "api-1", "agent-1", source=old)
    until(lambda: system.dts("agent", "drain", "agent-1").returncode == 0, WITHIN)
    for name in "abcd":
        assert system.ask("POST", "/tasks", {"taskId": name, "content": "true", "limits": {"db": 1}})[0] == 201
    with closing(connect(system._environ["DTS_REDIS_URL"])) as redis:
        until(lambda: redis.zcard("tasks:unplaceable") == 4, WITHIN)
        system.restart("scheduler-1")
        until(lambda: all(redis.hget(f"task:{name}", "parkedIn") for name in "abcd"), WITHIN)
        assert system.dts("cancel", "a").returncode == 0
        system.restart("scheduler-1", source=old)
        assert system.dts("agent", "resume", "agent-1").returncode == 0
        until(lambda: all(map(system.ended_well, "bcd")), WITHIN, every=0.2)
        system.restart("scheduler-1")
        until(lambda: not redis.keys("park*"), WITHIN, what="the outdated line to be removed")
