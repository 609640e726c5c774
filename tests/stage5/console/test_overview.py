"""The start page says whether all is well."""

import re

import pytest
from selenium.webdriver import Chrome, Keys

from common.domain.status import Status
from common.features.workflows.workflow import Workflow
from common.text.timestamps import from_ms
from stage5_ops.console.catalogue import load_catalogue
from stage5_ops.console.formats import format_relative_time
from stage5_ops.history.runs import day
from stage5_ops.history.runs.operations import StoreRuns
from tests.stage5.automation.jobs.console.sample_jobs import PLAIN, RELEASE, play, put, start
from tests.stage5.automation.jobs.flows.stepped import Flows
from tests.stage5.console.conftest import Browser, ConsoleApp, ConsoleBackend, MakeApi, Tokens
from tests.stage5.console.page import Page
from tests.stage5.console.sample_schedules import add_sample_schedules, failed
from tests.stage5.projects import runner_service

pytestmark = pytest.mark.long

HOURLY = PLAIN | {"schedule": {"every": "1h"}}


def card(page: str, name: str) -> str:
    """Return the text of a section, or '' if it is missing."""
    found = re.search(rf'<section class="card[^"]*" aria-labelledby="{name}"[^>]*>(.*?)</section>', page, re.DOTALL)
    return " ".join(re.sub("<[^>]*>", " ", found[1]).split()) if found else ""


def fail_a_release(backend: ConsoleBackend, job_id: str = "release") -> str:
    put(backend, job_id, RELEASE)
    step = start(backend, job_id, version="1") + ".build"
    backend.ends(backend.run(step, "web2"), failed(2, "unpacking\n<b>disk full\n"))
    return step


def test_a_failure_names_its_step_machine_and_last_line(browser: Browser, backend: ConsoleBackend) -> None:
    steps = {job_id: fail_a_release(backend, job_id) for job_id in ("release", "hotfix")}
    page = browser.get("/").text
    assert "All is well" not in page
    for job_id, step in steps.items():
        assert re.search(f"&lt;b&gt;disk full exit code 2 .*{job_id} #1 build on web2", card(page, "failures"))
        assert f'href="/tasks/{step}">{job_id} #1<' in page


def test_a_workflow_without_a_chosen_id_is_shown_by_its_functions(browser: Browser, backend: ConsoleBackend) -> None:
    steps = {name: {"type": "CALL", "content": f"app:{name}"} for name in ("greet", "count")}
    backend.store.put_workflow(run := "a" * 32, Workflow.of({"tasks": steps}), "ann")
    backend.ends(backend.run(f"{run}.greet", "web2"), failed(1, "no"))
    for path in ("/", "/runs?search=app:greet", "/runs?name=app:count", "/workflows", f"/workflows/{run}"):
        assert ">app:greet, app:count<" in browser.get(path).text, path


def test_a_failure_in_a_child_run_is_shown_with_its_own_machine(browser: Browser, backend: ConsoleBackend) -> None:
    flows = Flows(backend.redis)
    flows.put_flow("one", {"install": {}}, item={})
    flows.put_flow(
        "release", {"build": {}, "deploy": {"job": "one", "forEach": ["a", "b"], "atOnce": 1, "needs": "build"}}
    )
    flows.run("release")
    for machine, result in ("web3", None), ("web2", failed(2, "disk full")), ("web1", None):
        backend.ends(backend.run(flows.ready()[0], machine), result)
    flows.settle()
    page = browser.get("/").text
    assert "release #1 · Failed · web2 " in card(page, "timeline") + " "
    assert "release ✕ web2" in card(page, "timeline")
    assert re.search("release #1 deploy / install on web2 .* disk full exit code 2", card(page, "failures"))
    # The success on the next machine has repaired nothing.
    assert "Recovered" not in page


def test_a_machine_that_was_rolled_back_and_redone_has_recovered(browser: Browser, backend: ConsoleBackend) -> None:
    flows, machines = Flows(backend.redis), ["web1", "web2"]
    for machine in machines:
        flows.backend.agent(machine)
    flows.put_flow("one", {"install": {}})
    undo = {"onEach": {"reached": "deploy"}, "undoes": "deploy", "when": "failure"}
    flows.submit({"deploy": {"job": "one", "onEach": machines, "atOnce": 1, "stopAfter": 1}, "undo": undo})
    flows.finish(flows.ready()[0], ok=False)
    flows.finish_all()
    assert "deploy (web2) never began" in browser.get("/workflows/w").text
    flows.service.retry_workflow("w", "cli")
    flows.finish_all()
    assert "one #1 Recovered" in card(browser.get("/").text, "failures")


def test_a_dry_run_does_not_mark_a_failed_schedule_as_recovered(browser: Browser, backend: ConsoleBackend) -> None:
    for job_id, dry in ("backup", True), ("sync", False):
        put(backend, job_id, HOURLY | {"params": {"dry": {"type": "boolean", "default": False}}})
        run = backend.service.run_schedule(job_id, "api-1/mia").document or {}
        backend.ends(backend.run(run["taskId"]), failed(1, "disk full"))
        play(backend, job_id, "+", dry=dry)
    assert re.findall(r"(\w+) #1 Recovered", card(browser.get("/").text, "failures")) == ["sync"]


def test_a_job_that_has_recovered_is_marked_and_listed_last(browser: Browser, backend: ConsoleBackend) -> None:
    for job_id, results in ("backup", "+->"), ("sync", "-+>"):
        put(backend, job_id, PLAIN)
        play(backend, job_id, results)
    page = browser.get("/").text
    assert re.search("backup #2 on agent-1 .* exit code 3 sync #1 Recovered", card(page, "failures"))
    assert page.count('wrong-text">HTTP 503') == 1


@pytest.mark.parametrize(
    ("passed", "text"), [(750, "03:00 UTC (12 min ago)"), (90_000, "1970-01-01 03:00 UTC"), (-90, "in 1 min 30 s")]
)
def test_a_past_time_has_its_clock_time(passed: int, text: str) -> None:
    assert f">{text}<" in format_relative_time("1970-01-01T03:00:00.000Z", 3 * 3600 + passed, load_catalogue("en"))


def test_a_failed_backup_is_shown_beside_a_job_that_fails_all_the_time(
    browser: Browser, backend: ConsoleBackend
) -> None:
    add_sample_schedules(backend)
    for number in range(30):
        backend.ends(backend.run(backend.submit(f"poll-{number}", name="poll")), failed(7, "no route to host"))
    page = browser.get("/").text
    assert re.search("poll on agent-1 30 times .* no route to host exit code 7", card(page, "failures"))
    assert re.search("backup-database 1 missing on agent-1 .* gzip: stdout: No space left", card(page, "failures"))
    assert re.search("nightly-etl .* extract on agent-1 .*exit code 2", card(page, "failures"))
    assert "<h1>2 runs are missing in 2 jobs<" in page
    assert "backup-files · Success" in card(page, "timeline")
    assert "clean-tmp" not in page


def test_what_failed_last_is_shown_after_its_failure_is_a_day_old(browser: Browser, backend: ConsoleBackend) -> None:
    add_sample_schedules(backend)
    put(backend, "prices", PLAIN)
    play(backend, "prices", "-")
    index = backend.keys.index(Status.FAILED)
    for task_id in backend.redis.zrange(index, 0, -1):
        backend.redis.zincrby(index, -25 * 3_600_000, str(task_id))
    page = browser.get("/").text
    assert 'Other failing jobs <b id="count-failing">1<' in page
    assert card(page, "failures").count("backup-database") == 1
    assert re.search("prices Failed .* HTTP 503", card(page, "failures"))
    assert "backup-files" not in card(page, "failures")


def test_the_headline_names_failures_that_leave_no_run_missing(
    browser: Browser, backend: ConsoleBackend, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("stage5_ops.console.caching_service.FRESH", {})
    backend.ends(backend.run(backend.submit("once")), failed(1, "no"))
    page = browser.get("/").text
    assert "<h1>1 run failed in the last 24 hours<" in page
    assert not re.search('id="count-[^"]*">0<', page)
    for job_id, sentence in ("backup", "1 job is failing"), ("sync", "2 jobs are failing"):
        put(backend, job_id, PLAIN)
        play(backend, job_id, "-")
        page = browser.get("/").text
        assert f"<h1>{sentence}<" in page
        assert "/repairs/new" not in page


def test_the_timeline_has_pages_and_later_runs_hide_no_failure(
    browser: Browser, backend: ConsoleBackend, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(day, "ROWS", 1)
    put(backend, "backup", HOURLY | {"task": {"content": "true", "labels": {"dts.agent": "db1"}}})
    put(backend, "sync", PLAIN)
    play(backend, "sync", "->++")
    first, second = browser.get("/").text, browser.get("/?page=2").text
    for shown in ("sync ✕ agent-1", "#1 · Failed", "#2 · Running", "#4 · Success"):
        assert shown in card(first, "timeline")
    assert "backup db1" in card(second, "timeline")
    assert second.count('cy="50%"') >= 23
    assert browser.get("/?page=0").status == 400


def test_a_run_of_last_night_is_drawn_at_its_time_and_an_older_one_is_not(backend: ConsoleBackend) -> None:
    put(backend, "backup", PLAIN)
    now = int(backend.store.now())
    for task_id, hours in zip(play(backend, "backup", "+++"), (30, 8, 2), strict=True):
        at = (now - hours * 3600) * 1000
        backend.redis.zadd("job:backup:runs", {f"task:{task_id}": at})
        backend.redis.hset(f"task:{task_id}", mapping={"startedAt": from_ms(at), "finishedAt": from_ms(at + 60_000)})
    (row,) = StoreRuns.on(backend.service).runs_of_day(1)["rows"]
    assert [(now - bar["start"], bar["end"] - bar["start"]) for bar in row["bars"]] == [(8 * 3600, 60), (2 * 3600, 60)]


@pytest.mark.usefixtures("midday")
def test_a_runner_gets_only_its_jobs_and_their_next_time(backend: ConsoleBackend) -> None:
    add_sample_schedules(backend)
    fail_a_release(backend)
    put(backend, "report", HOURLY)
    play(backend, "report", "-")
    found = StoreRuns.on(runner_service(backend.service, "sales", ["report", "backup*"])).runs_of_day(1, ["*"])
    assert [failure["title"] for failure in found["failures"]] == ["report #1"]
    assert [(row["id"], len(row["next"])) for row in found["rows"]] == [("report", 1)]
    assert (found["failedRuns"], found["totalRows"]) == (1, 1)


def test_an_approval_waits_only_for_those_who_may_decide(
    guarded: ConsoleApp, tokens: Tokens, backend: ConsoleBackend
) -> None:
    put(backend, "migrate", PLAIN | {"approval": {"role": "admin"}})
    start(backend, "migrate")
    for token, decides in (tokens.admin, True), (tokens.operator, False):
        browser = guarded.browser()
        browser.log_in(token)
        page = browser.get("/").text
        assert ("migrate #1" in card(page, "mine"), "All is well" in page) == (decides, not decides)


def test_arrow_keys_move_on_the_timeline_and_one_click_opens_a_failure(
    chrome: Chrome, make_api: MakeApi, backend: ConsoleBackend
) -> None:
    put(backend, "sync", HOURLY)
    play(backend, "sync", "-+")
    page = Page(chrome, make_api())
    page.open("/")
    page.run("document.querySelector('.lanes .run:last-child').focus()")
    chrome.switch_to.active_element.send_keys(Keys.ARROW_LEFT)
    assert "sync #1" in page.run("return document.activeElement.textContent")
    page.click(".rows.whole a")
    page.shows("h1", "sync")
    assert page.complaints() == []
