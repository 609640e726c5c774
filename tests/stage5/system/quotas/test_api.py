"""What teams meet in the API when they use too much."""

from collections.abc import Iterator
from contextlib import ExitStack, closing
from pathlib import Path

import pytest
from redis import Redis

from stage4_api.api import app
from tests.stage5.access.trust.office import PLAIN
from tests.stage5.automation.jobs.flows.nesting import Nesting
from tests.stage5.automation.jobs.rollouts import test_job_on_each
from tests.stage5.console.conftest import BOOT
from tests.stage5.projects import add_projects

fleet = test_job_on_each.fleet


@pytest.fixture
def office(redis: Redis, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Nesting]:
    monkeypatch.setattr(app, "_most_waiting", lambda _: 4)
    office = Nesting(redis, tmp_path)
    with closing(office.api):
        add_projects(office.store, "billing", "shop", maxWaiting=1)
        for name in ("billing", "shop"):
            office.secrets[name] = office.do("root", "POST", "tokens", name=name, role="admin", projects=[name])[
                "token"
            ]
        yield office


def test_each_refusal_names_the_quota(office: Nesting) -> None:
    office.put("billing", "jobs/billing-export", task=PLAIN)
    old = office.post("billing", "workflows", tasks={"a": PLAIN})
    office.do("billing", "DELETE", f"workflows/{old}")
    office.post("billing", "tasks", **PLAIN)
    refusals = {
        office.refused("billing", "POST", "tasks", **PLAIN),
        office.refused("billing", "POST", "workflows", tasks={"a": PLAIN}),
        office.refused("billing", "POST", "jobs/billing-export/runs", params={}),
        office.refused("billing", "POST", f"workflows/{old}/retry"),
        office.refused("billing", "POST", f"tasks/{old}.a/retry"),
    }
    assert {text.partition(". ")[0] for text in refusals} == {
        "429 the project billing has no room under its quota (maxWaiting: 1)"
    }


def test_a_follower_waits_for_room_and_says_so(office: Nesting, caplog: pytest.LogCaptureFixture) -> None:
    office.put("root", "jobs/load", task=PLAIN)
    office.put("root", "jobs/report", task=PLAIN, after={"job": "load"})
    run, filler = office.start("load"), office.post("root", "tasks", **PLAIN)
    add_projects(office.store, "default", maxWaiting=1)
    office.finish(run)
    assert office.runs_of("report") == []
    assert "maxWaiting" in caplog.text
    for start in office.store.redis.zrange("after:due", 0, -1):
        office.store.redis.zadd("after:due", {str(start): 0})
    office.finish(filler)
    assert len(office.runs_of("report")) == 1


def test_one_team_cannot_take_all_places_for_streams(office: Nesting) -> None:
    tasks = {who: office.post(who, "tasks", **PLAIN) for who in ("billing", "shop", "root")}

    def follow(who: str, streams: ExitStack) -> int:
        headers = {"Authorization": f"Bearer {office.secrets[who]}"}
        answer = office.api.app.test_client().get(f"/api/v1/tasks/{tasks[who]}/log/stream", headers=headers)
        return streams.enter_context(answer).status_code

    for _ in range(2):
        with ExitStack() as streams:
            assert [follow("billing", streams) for _ in range(3)] == [200, 200, 503]
            assert [follow(who, streams) for who in ("shop", "shop", "root")] == [200, 503, 200]


@pytest.mark.long
def test_a_machine_is_added_to_a_run_only_if_the_quota_has_room(fleet: test_job_on_each.Fleet) -> None:
    fleet.backend.leases.release("web3", BOOT)
    run = fleet.release()
    for number in range(2):
        fleet.work(f"{fleet.child(f'{run}.go.{number}')}.a")
    fleet.settle()
    fleet.connect("web3")
    filler = fleet.post("ann", "tasks", **PLAIN)
    add_projects(fleet.store, "default", maxWaiting=1)
    assert "maxWaiting: 1" in fleet.refused("ann", "POST", f"workflows/{run}/machines", machine="web3")
    fleet.do("ann", "DELETE", f"tasks/{filler}")
    fleet.post("ann", f"workflows/{run}/machines", machine="web3")
