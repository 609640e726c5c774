"""The start page shows what is running and what comes next, and each cause of failures once."""

import re
from datetime import UTC, datetime
from typing import Any

import pytest

from common.domain.attempt import LogChunk
from common.domain.progress import ProgressUpdate
from common.domain.result import Reason, failure
from common.features.schedules.schedule import Schedule
from common.text.timestamps import from_ms
from stage5_ops.history.runs import planned, running
from stage5_ops.history.runs.operations import StoreRuns
from tests.stage5.automation.jobs.console.sample_jobs import PLAIN, RELEASE, play, put, start
from tests.stage5.automation.jobs.flows.stepped import Flows
from tests.stage5.console.conftest import Browser, ConsoleBackend
from tests.stage5.console.sample_schedules import failed, run_for
from tests.stage5.console.test_overview import card
from tests.stage5.projects import runner_service

pytestmark = pytest.mark.long


def daily(hours: int, minutes: str = "0", **more: object) -> dict[str, Any]:
    """Return a job that runs in about so many hours."""
    return PLAIN | {"schedule": {"cron": f"{minutes} {(datetime.now(UTC).hour + hours) % 24} * * *", **more}}


def took(backend: ConsoleBackend, task_id: str, seconds: int, ago: int = 0) -> None:
    end = int(backend.store.now() - ago) * 1000
    times: dict[Any, str] = {
        "startedAt": from_ms(end - seconds * 1000),
        "finishedAt": from_ms(end),
        "updatedAt": from_ms(end),
    }
    backend.redis.hset(f"task:{task_id}", mapping=times)


def test_a_running_job_has_its_progress_and_usual_duration(browser: Browser, backend: ConsoleBackend) -> None:
    put(backend, "import", PLAIN | {"title": "每日<对账>"})
    for task_id in play(backend, "import", "+++++"):
        took(backend, task_id, 240)
    held = backend.run(start(backend, "import"))
    backend.store.log([LogChunk(held, 0, "", progress=ProgressUpdate(1, "30/200 <b>orders", 9000))], held.agent)
    shown = card(browser.get("/").text, "running")
    assert re.search("每日&lt;对账&gt; #6 on agent-1 .* usually 4 min 30/200 &lt;b&gt;orders about 2 h", shown)


def test_a_schedule_without_a_job_has_a_usual_duration_too(browser: Browser, backend: ConsoleBackend) -> None:
    backend.service.put_schedule("dump", Schedule.of(PLAIN | {"cron": "@daily", "overlap": "allow"}), "mia")
    for number in range(1, 6):
        task_id = run_for(backend, "dump", f"2026-01-0{number}")
        backend.ends(backend.run(task_id))
        took(backend, task_id, 90)
    backend.run(run_for(backend, "dump", "2026-01-06"))
    assert re.search("dump on agent-1 .* usually 1 min 30 s", card(browser.get("/").text, "running"))


def test_a_run_with_steps_takes_one_row_with_its_child_runs(browser: Browser, backend: ConsoleBackend) -> None:
    flows = Flows(backend.redis)
    flows.put_flow("one", {"install": {}}, item={})
    flows.put_flow("release", {"build": {}, "deploy": {"job": "one", "forEach": ["a", "b"], "needs": "build"}})
    flows.run("release")
    backend.ends(backend.run(flows.ready()[0]))
    for task_id, machine in zip(flows.ready(), ("web1", "web2"), strict=True):
        backend.run(task_id, machine)
    shown = card(browser.get("/").text, "running")
    assert re.search("release #1 on web1, web2 .* deploy 1 of 2 steps finished$", shown)
    assert "one #" not in shown


def test_the_wait_for_a_retry_does_not_count_as_running(browser: Browser, backend: ConsoleBackend) -> None:
    put(backend, "release", RELEASE)
    run = start(backend, "release", version="1")
    for step, result, minutes in ("build", None, 600), ("ship", failed(1, "no"), 590):
        backend.ends(backend.run(f"{run}.{step}"), result)
        backend.store.promote("leader")
        took(backend, f"{run}.{step}", 600, ago=60 * minutes)
    backend.service.retry_workflow(run, "mia")
    backend.store.promote("leader")
    backend.run(f"{run}.ship")
    assert "release #1 on agent-1 20 min" in card(browser.get("/").text, "running")


def test_many_runs_of_one_job_hide_no_other_job(
    browser: Browser, backend: ConsoleBackend, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(running, "SHOWN", 2)
    for job_id, results in ("poll", ">>>"), ("backup", ">"), ("report", ">"):
        put(backend, job_id, PLAIN)
        play(backend, job_id, results)
    assert re.search("poll #1 and 2 more .* backup #1 .* 1 more$", card(browser.get("/").text, "running"))


def test_the_night_is_listed_in_order_of_time_beside_jobs_that_run_each_minute(
    browser: Browser, backend: ConsoleBackend
) -> None:
    put(backend, "poll", PLAIN | {"schedule": {"every": "1m"}})
    put(backend, "backup", daily(12))
    put(backend, "crawl", daily(9, minutes="*"))
    put(backend, "report", daily(4) | {"title": "Sales report"})
    put(backend, "resting", daily(5, paused=True))
    backend.service.put_schedule("dump", Schedule.of(PLAIN | daily(6)["schedule"]), "mia")
    shown = card(browser.get("/").text, "next")
    assert re.search(
        "Sales report .* dump .* crawl and often after that .* backup .* Jobs that run often .1. poll", shown
    )
    assert [shown.count(name) for name in ("poll", "crawl", "resting")] == [1, 1, 0]


def test_each_time_of_a_job_is_listed_and_what_is_left_out_is_counted(
    browser: Browser, backend: ConsoleBackend, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(planned, "MOST_SCHEDULES", 2)
    for job_id, hours in ("sync", 3), ("mail", 6), ("backup", 9):
        put(backend, job_id, daily(hours, minutes="*/15"))
    shown = card(browser.get("/").text, "next")
    assert re.findall(r"sync|mail|Later runs \(2\)", shown) == [
        *["sync"] * 4,
        "mail",
        "mail",
        "Later runs (2)",
        "mail",
        "mail",
    ]
    assert shown.endswith("not listed here: 1")


def test_a_runner_sees_only_its_jobs_their_next_time_and_no_paths(backend: ConsoleBackend) -> None:
    for job_id in ("report", "backup"):
        put(backend, job_id, daily(5, minutes="0,30"))
        backend.ends(backend.run(start(backend, job_id)), failure(Reason.SPAWN_ERROR, "no /srv/private"))
        play(backend, job_id, ">")
    runs = StoreRuns.on(runner_service(backend.service, "sales", ["report"]))
    assert [(row["owner"], len(row["times"])) for row in runs.planned_runs(["*"])["rows"]] == [("report", 1)]
    found = runs.runs_of_day(1, ["*"])
    assert [row["owner"] for row in found["running"]["rows"]] == ["report"]
    assert "/srv/private" not in repr(found)
    assert "/srv/private" in repr(StoreRuns.on(backend.service).runs_of_day(1))


def test_failures_with_one_cause_take_one_row_and_hide_no_other(browser: Browser, backend: ConsoleBackend) -> None:
    outputs = {"silent": "", "mute": "", "other": "2027-01-01 02:00:00 [7] db2 refused (pid 7, 7 ms, 00000000000a)"}
    for n in range(10, 23):
        outputs[f"load-{n}"] = f"2027-01-01 02:00:{n} [{n}] db1 refused (pid {n}, {n} ms, {n:012x})"
    for job_id, output in outputs.items():
        put(backend, job_id, PLAIN)
        backend.ends(backend.run(start(backend, job_id)), failed(1, output))
    page = browser.get("/").text
    assert "load-10 #1 on agent-1" in card(page, "failures")
    closed = card(re.sub("</summary>.*?</details>", "", page, flags=re.DOTALL), "failures")
    assert re.search("13 with the same error .* db1 refused .* other #1 .* mute #1 .* silent #1", closed)
    assert closed.count("exit code 1") == 4
    assert not card(page, "failing")
