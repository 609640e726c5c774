"""The leader searches a project's backlog only when that can help the project."""

import pytest

from common.clock import SystemClock
from stage2_zk.scheduler.overtaking import Overtaking
from tests.stage5.agents.ownership import conftest
from tests.stage5.agents.ownership.conftest import Teams

teams = conftest.teams


@pytest.mark.parametrize("project", ["shop", "default"])
def test_a_task_overtakes_its_own_backlog_and_foreign_backlogs_are_not_read(
    teams: Teams, project: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    teams.machine("free", project)
    teams.submit("hangs", "billing")
    teams.assign("hangs", teams.machine("busy", "billing", slots=1))
    for number in range(5):
        for owner in ("billing", project, "web"):
            teams.submit(f"{owner}-{number}", owner, priority=9, labels={"role": "away"})
    teams.submit("last", project)
    read, ready_ids = list[str](), teams.store.ready_ids

    def noted(owner: str) -> list[str]:
        read.extend(ready_ids(owner))
        return ready_ids(owner)

    monkeypatch.setattr(teams.store, "ready_ids", noted)
    teams._placement.look()
    found = Overtaking(teams.store, teams._placement, SystemClock()).next_tasks(teams.store.ready(3))
    assert [task.task_id for task in found] == ["last"]
    assert read == [*(f"{project}-{number}" for number in range(5)), "last"]
