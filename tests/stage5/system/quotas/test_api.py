"""What teams meet in the API when they use too much."""

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from dataclasses import replace
from http.client import HTTPConnection
from pathlib import Path
from threading import BoundedSemaphore, Event, get_ident

import pytest
from redis import Redis

from common.process.tokens import Token
from dts_tools.lab.until import until
from stage4_api.api import app
from stage4_api.api.handling.routes import Context
from stage5_ops.console import caching_service
from stage5_ops.console.live import SINCE
from tests.stage5.access.trust.office import PLAIN
from tests.stage5.automation.jobs.flows.nesting import Nesting
from tests.stage5.automation.jobs.rollouts import test_job_on_each
from tests.stage5.console.conftest import BOOT
from tests.stage5.console.login import log_in
from tests.stage5.projects import add_projects

pytestmark = pytest.mark.long

fleet = test_job_on_each.fleet


@pytest.fixture
def office(redis: Redis, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Nesting]:
    monkeypatch.setattr(app, "_max_waiting_requests", lambda _: 4)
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


@pytest.mark.parametrize(("path", "live"), [("/api/v1/tasks", False), ("/tasks", False), ("/tasks", True)])
def test_slow_requests_of_one_team_leave_workers_for_the_others(
    office: Nesting, monkeypatch: pytest.MonkeyPatch, path: str, *, live: bool
) -> None:
    address, workers = office.api.serve().removeprefix("http://"), office.api.settings.api_threads
    cookies = {who: log_in(address, office.secrets[who]) for who in ("billing", "shop", "root")}
    arrived, go_on, context_for = set[int](), Event(), office.api.app.access.context_for

    def slow_for_billing(token: Token | None, context: Context, project: str = "") -> Context:
        confined = context_for(token, context, project)
        if token and "billing" in token.name:
            arrived.add(get_ident())
            find = confined.service.find
            vars(confined.service)["find"] = lambda *given, **named: go_on.wait() and find(*given, **named)
        return confined

    def ask(who: str, number: int = 0) -> int:
        headers = {"Authorization": f"Bearer {office.secrets[who]}", "Cookie": cookies[who]}
        with closing(HTTPConnection(address, timeout=30)) as connection:
            connection.request("GET", f"{path}?name=n{number}", headers=headers | ({SINCE: "0"} if live else {}))
            return connection.getresponse().status

    monkeypatch.setattr(office.api.app.access, "context_for", slow_for_billing)
    monkeypatch.setattr(caching_service, "WITHIN", 20)
    with ThreadPoolExecutor(workers) as script, ExitStack() as cleanup:
        cleanup.callback(go_on.set)
        slow = [script.submit(ask, "billing", number) for number in range(workers)]
        until(lambda: len(arrived) == workers, within=20)
        assert [ask("shop"), ask("root")] == [200, 200]
        assert not any(request.done() for request in slow)
    assert {request.result() for request in slow} == {200}


def test_a_request_that_waits_leaves_its_worker_to_its_team(office: Nesting) -> None:
    access, shared = office.api.app.access, replace(office.api.app.context, worker_slots=BoundedSemaphore(2))
    first, second = (
        access.context_for(access.authenticate_typed_secret(office.secrets["shop"]), shared) for _ in range(2)
    )
    with first.worker_slots:
        with first.hold_waiting_slot():
            assert second.worker_slots.acquire(blocking=False)
            second.worker_slots.release()
        assert not second.worker_slots.acquire(blocking=False)
    assert shared.worker_slots._value == 2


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
