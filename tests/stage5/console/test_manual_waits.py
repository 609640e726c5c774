"""Durations leave out the times in which a run only waited for a person."""

import json
import re
from typing import Any

import pytest

from common.domain.status import Answer
from dts_tools.cli.views.workflow import workflow_row
from stage5_ops.automation.jobs.console.operations import StoreJobYear
from stage5_ops.automation.jobs.flows.operations import LeftOutMachines
from stage5_ops.base.runs import Run
from stage5_ops.history.archive.moving.mover import Mover
from stage5_ops.history.archive.opening import Archive
from stage5_ops.history.archive.reading.needs import NeedsRestorer
from stage5_ops.history.runs.reader import RunReader
from tests.stage5.automation.jobs.flows.stepped import BOB, Flows
from tests.stage5.console import test_grid
from tests.stage5.console.conftest import BOOT, Browser
from tests.stage5.history.archive.moving.world import HASH_LEAVES, KEEP_ALL, STUB_LEAVES
from tests.stage5.projects import runner_service

pytestmark = pytest.mark.long
flows = test_grid.flows
backend = test_grid.backend
HOUR = 3600
GATE = {"approval": {"role": "operator", "within": "20h"}}


def newest(flows: Flows) -> Run:
    return RunReader(flows.store).page("etl", 1).runs[0]


def hours(seconds: float | None) -> float:
    assert seconds is not None
    return round(seconds / HOUR, 1)


def start(flows: Flows, load: dict[str, Any], **others: dict[str, Any]) -> str:
    """Start a job, and let its first step work for an hour."""
    flows.put_flow("etl", {"fetch": {}, "load": {"needs": "fetch", **load}, **others})
    run = flows.run("etl")
    flows.work(f"{run}.fetch", HOUR)
    return run


def add_usual_runs(flows: Flows) -> None:
    for _ in range(5):
        flows.work(f"{start(flows, {})}.load", HOUR)


def test_a_late_retry_spoils_no_statistics(flows: Flows, browser: Browser, local_archive: Archive) -> None:
    add_usual_runs(flows)
    run = start(flows, {})
    flows.work(f"{run}.load", HOUR, ok=False)
    assert ">Retried<" not in browser.get("/jobs/etl").text
    flows.backdate(13 * HOUR)
    Mover(flows.store, local_archive, "m1", STUB_LEAVES).settle()
    browser.post(f"/workflows/{run}/retry")
    assert 'id="slow"' not in browser.get(f"/workflows/{run}").text
    flows.settle()
    Mover(flows.store, local_archive, "m1", KEEP_ALL).settle()
    NeedsRestorer(flows.store, local_archive).step()
    flows.finish(f"{run}.load")
    for timing in (KEEP_ALL, HASH_LEAVES, STUB_LEAVES):
        Mover(flows.store, local_archive, "m1", timing).settle()
        year: Any = StoreJobYear.on(flows.service).job_year("etl")
        assert (hours(year["lastRun"]["seconds"]), year["lastRun"]["timesUsual"]) == (2, None)
        assert {hours(day["meanSeconds"]) for day in year["days"]} == {2}
    for path in ("/jobs/etl", "/runs", f"/workflows/{run}"):
        page = browser.get(path).text
        assert ">Retried<" in page
        assert not re.search(r'id="slow"|>15 h[^<]*</[td]d>', page)
    assert re.search(r"without 13 h.* of waiting for people", page)
    bars = re.findall(r'class="b-success" x="([\d.]+)" width="([\d.]+)"', page)[:2]
    assert [(round(float(x)), round(float(width))) for x, width in bars] == [(0, 50), (99, 1)]
    of_runner: Any = runner_service(flows.service, "sales", ["etl"]).workflow(run)
    row: Any = workflow_row(of_runner, flows.store.now())
    assert hours(float(row[5].plain)) == 2


@pytest.mark.parametrize("load", [{}, {"job": "inner"}, {"forEach": [1]}, {"forEach": ["a"], "job": "inner"}], ids=str)
def test_failed_work_counts_but_not_the_waits_for_its_retries(flows: Flows, load: dict[str, Any]) -> None:
    flows.put_flow("inner", {"copy": {}}, item={"default": ""})
    run = start(flows, load)
    for _ in range(2):
        flows.work(flows.ready()[0], HOUR, ok=False)
        flows.backdate(5 * HOUR)
        assert flows.service.retry_workflow(run, BOB) is Answer.OK
    flows.work(flows.ready()[0], HOUR)
    assert (hours(newest(flows).seconds), newest(flows).retried) == (4, True)


@pytest.mark.parametrize("definition", [{"task": {"content": "x"}}, {"workflow": {"tasks": {"a": {"content": "x"}}}}])
def test_a_run_that_starts_again_from_its_beginning_counts_from_there(flows: Flows, definition: dict[str, Any]) -> None:
    flows.put_job({"jobId": "etl", **definition})
    flows.run("etl")
    (task_id,) = flows.ready()
    flows.work(task_id, HOUR, ok=False)
    flows.backdate(5 * HOUR)
    flows.store.retry_together([task_id], BOB)
    flows.work(task_id, HOUR)
    assert (hours(newest(flows).seconds), newest(flows).retried) == (1, True)


@pytest.mark.parametrize("end", ["approve", "reject", "cancel", "expire"])
@pytest.mark.parametrize("load", [GATE, {"job": "inner"}], ids=["own", "child"])
def test_the_wait_for_an_approval_is_left_out_however_it_ends(flows: Flows, load: dict[str, Any], end: str) -> None:
    flows.put_flow("inner", {"copy": GATE})
    run = start(flows, load)
    (asking,) = map(str, flows.redis.zrange("approvals:waiting", 0, -1))
    flows.backdate(10 * HOUR)
    if end == "cancel":
        flows.service.cancel_workflow(run, BOB, "")
    elif end == "expire":
        flows.backdate(10 * HOUR)
        flows.let_time_pass()
    else:
        getattr(flows.approvals, f"{end}_task")(asking, BOB)
    flows.finish_all()
    assert (hours(newest(flows).seconds), newest(flows).retried) == (1, False)


def test_a_run_that_waits_for_an_approval_is_not_slow(flows: Flows, browser: Browser) -> None:
    add_usual_runs(flows)
    flows.put_flow("inner", {"copy": GATE})
    runs = [start(flows, GATE), start(flows, {"job": "inner"}), start(flows, {})]
    flows.backdate(10 * HOUR)
    assert ['id="slow"' in browser.get(f"/workflows/{run}").text for run in runs] == [False, False, True]


@pytest.mark.parametrize("side", [{}, {"forEach": [1]}, {"job": "inner"}], ids=str)
@pytest.mark.parametrize(("ends_early", "expected"), [(True, 4), (False, 9)])
def test_the_work_of_other_steps_counts(flows: Flows, side: dict[str, Any], ends_early: bool, expected: int) -> None:
    flows.put_flow("inner", {"copy": {}})
    run = start(flows, GATE, side=side)
    attempt = flows.backend.run(flows.ready()[0])
    flows.backdate(3 * HOUR)
    if ends_early:
        flows.backend.ends(attempt)
        flows.settle()
    flows.backdate(5 * HOUR)
    flows.approvals.approve_task(f"{run}.load", BOB)
    flows.backend.ends(attempt)
    flows.finish_all()
    assert hours(newest(flows).seconds) == expected


def test_the_wait_until_somebody_adds_a_machine_is_left_out(flows: Flows) -> None:
    details = {"labels": json.dumps(test_grid.WEB)}
    for name in ("web1", "spare"):
        flows.backend.leases.take(name, BOOT, 600, details)
    flows.redis.delete(flows.keys.agent("spare"))
    run = start(flows, {"onEach": True, "labels": test_grid.WEB})
    flows.finish_all()
    flows.backdate(5 * HOUR)
    flows.backend.leases.take("spare", BOOT, 600, details)
    LeftOutMachines.on(flows.service).retry_on_machine(run, "spare", BOB)
    flows.work(flows.ready()[0], HOUR)
    assert hours(newest(flows).seconds) == 2
