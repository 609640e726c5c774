"""I42 accepts gifts and ended loans, and finds a task on a machine that its project could not use."""

import pytest

from dts_tools.doctor.history import machine_owners
from dts_tools.doctor.history.checker import CheckSettings
from dts_tools.doctor.history.fault_periods import FaultPeriods
from dts_tools.doctor.history.liveness import check_liveness
from dts_tools.doctor.history.reader import TaskRecordsReader
from dts_tools.doctor.history.store_scan import RecordPaths, check_all_histories
from tests.stage5.agents.ownership import conftest
from tests.stage5.agents.ownership.conftest import Teams, start
from tests.stage5.projects import add_projects
from tests.support.store_clock import next_millisecond

teams = conftest.teams


def found(teams: Teams) -> list[str]:
    next_millisecond(teams.store.redis)
    report = check_all_histories((teams.redis, teams.store.keys), CheckSettings(0), RecordPaths())
    return [violation.seen for outcome in report.outcomes for violation in outcome.violations]


def test_a_gift_and_the_end_of_a_loan_do_not_make_earlier_attempts_wrong(teams: Teams) -> None:
    machine = teams.machine("db1", "default")
    for owner, following in (("default", "web"), ("web", "billing")):
        teams.submit(owner, owner)
        assert teams.assign(owner, machine) == "OK"
        teams.store.cancel([owner], "test")
        next_millisecond(teams.store.redis)
        teams.machines.give("db1", following, "test")
    lent = teams.machine("db2", "billing", "shop")
    teams.submit("guest", "shop")
    teams.assign("guest", lent)
    assert start(lent, "guest")["answer"] == "OK"
    next_millisecond(teams.store.redis)
    teams.machines.change("db2", "end", "shop", "test")
    assert found(teams) == []


@pytest.mark.parametrize("guest", ["shop", "default"])
def test_a_gate_that_overlooks_the_end_of_a_loan_is_found_even_if_a_new_loan_follows(teams: Teams, guest: str) -> None:
    machine, key = teams.machine("db1", "billing", guest), teams.store.keys.agent_projects
    lent = str(teams.redis.hget(key, "db1"))
    teams.machines.change("db1", "end", guest, "test")
    teams.redis.hset(key, "db1", lent)
    next_millisecond(teams.store.redis)
    teams.submit("late", guest)
    teams.assign("late", machine)
    start(machine, "late")
    next_millisecond(teams.store.redis)
    teams.machines.change("db1", "offer", "web", "test")
    assert found(teams) == [f"{verb} on db1, which the project {guest} could not use" for verb in ("assign", "start")]


def test_attempts_from_before_the_oldest_kept_change_are_not_judged(
    teams: Teams, monkeypatch: pytest.MonkeyPatch
) -> None:
    machine = teams.machine("db1", "billing", "shop")
    teams.submit("guest", "shop")
    teams.assign("guest", machine)
    next_millisecond(teams.store.redis)
    teams.machines.change("db1", "end", "shop", "test")
    teams.redis.ltrim(teams.store.keys.owner_log, -1, -1)
    assert len(found(teams)) == 1
    monkeypatch.setattr(machine_owners, "KEPT", 1)
    assert found(teams) == []


def test_a_task_may_wait_beside_free_slots_that_are_foreign_or_above_its_quota(teams: Teams) -> None:
    def stuck() -> list[str]:
        reader = TaskRecordsReader(teams.redis, teams.store.keys)
        return [
            violation.task_id
            for task in reader.of(["billing", "shop", "default"])
            for violation in check_liveness(task, reader.agents(), now=reader.now() + 60, quiet=FaultPeriods())
        ]

    teams.submit("first", "billing")
    teams.assign("first", teams.machine("db1", "billing"))
    for project in ("billing", "shop", "default"):
        teams.submit(project, project)
    assert stuck() == ["billing"]
    add_projects(teams.store, "billing", maxRunning=1)
    assert stuck() == []
