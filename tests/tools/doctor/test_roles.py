"""The doctor reports missing processes, but only those that the stage needs."""

from collections.abc import Iterator

import pytest

from common.clock import SystemClock
from common.features.upgrades.versions import JOINED_AGENTS
from common.process.release import release
from common.registries.memory import MemoryBroker, MemoryRegistry
from common.store.keys import Keys
from common.store.tasks import TaskStore
from dts_tools.doctor.roles import role_checks
from dts_tools.doctor.verdicts import Verdict
from dts_tools.lab.until import until
from tests.support.servers import FakeRedisServer


@pytest.fixture
def store() -> TaskStore:
    return TaskStore(FakeRedisServer().client(), Keys())


@pytest.fixture
def registry() -> Iterator[MemoryRegistry]:
    made = MemoryRegistry(MemoryBroker(), clock=SystemClock())
    yield made
    made.close()


def verdicts(store: TaskStore, registry: MemoryRegistry, api_url: str = "") -> list[Verdict]:
    return [checked.verdict for checked in role_checks(store, registry, api_url)]


def test_stage_1_needs_no_other_processes(store: TaskStore, registry: MemoryRegistry) -> None:
    assert verdicts(store, registry) == [Verdict.OK] * 3


def test_missing_processes_of_later_stages_are_reported(store: TaskStore, registry: MemoryRegistry) -> None:
    store.defer([], "scheduler-1", 7)
    store.record_applied_updates({"agent-1": ("b", 3)}, {})
    scheduler, manager, api = role_checks(store, registry, "http://127.0.0.1:8000")
    assert {scheduler.verdict, manager.verdict, api.verdict} == {Verdict.BAD}
    assert scheduler.seen == "no scheduler runs: tasks are accepted but not started"
    assert "dts-scheduler@" in scheduler.advice
    assert all(result.advice.startswith("start `dts server`") for result in (scheduler, manager, api))


def test_joined_agents_need_a_task_manager_and_a_task_api(store: TaskStore, registry: MemoryRegistry) -> None:
    store.redis.sadd(store.keys.used_features, JOINED_AGENTS)
    assert verdicts(store, registry) == [Verdict.OK, Verdict.BAD, Verdict.BAD]


def test_an_election_in_progress_is_a_warning(store: TaskStore, registry: MemoryRegistry) -> None:
    store.defer([], "scheduler-1", 1)
    registry.register("live-schedulers", "scheduler-1", {"boot": "b"})
    until(lambda: registry.members("live-schedulers"))
    assert verdicts(store, registry)[0] is Verdict.WARN
    campaign = registry.campaign("scheduler", "scheduler-1", lambda term: term.lost.wait() and None)
    until(lambda: registry.leader("scheduler"))
    assert verdicts(store, registry)[0] is Verdict.OK
    campaign.close()


def test_an_unavailable_registry_is_reported(store: TaskStore, registry: MemoryRegistry) -> None:
    store.defer([], "scheduler-1", 7)
    registry.cut_off = True
    assert verdicts(store, registry) == [Verdict.UNKNOWN] * 3


def test_a_task_api_of_an_older_release_is_named(store: TaskStore, registry: MemoryRegistry) -> None:
    store.announce("manager manager-1", [], 600)
    registry.register("live-apis", "api-1", {"version": release()})
    until(lambda: registry.members("live-apis"))
    assert verdicts(store, registry)[2] is Verdict.OK
    registry.register("live-apis", "api-2", {"version": "0.25.0"})
    until(lambda: "api-2" in registry.members("live-apis"))
    assert verdicts(store, registry)[2] is Verdict.WARN
