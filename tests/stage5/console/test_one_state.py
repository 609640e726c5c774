"""The start page, the lists of jobs, a job's page and the commands agree on the state of a job."""

import re
import threading
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest
from click.testing import CliRunner
from selenium.webdriver import Chrome

from common.features.schedules.schedule import Schedule
from dts_tools.cli.root import root
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.open_work.store import OpenWorkStore
from stage5_ops.automation.repairs.operations import StoreRepairs
from stage5_ops.automation.repairs.services import Repairer
from stage5_ops.system.problems.operations import StoreProblems
from tests.stage5.automation.jobs.flows.stepped import ANN
from tests.stage5.automation.open_work.nights import DAY, NIGHTLY, SAME_DAY, Nights
from tests.stage5.console.conftest import Browser, ConsoleBackend, MakeApi
from tests.stage5.console.dates import ago
from tests.stage5.console.page import PATIENCE, Page
from tests.stage5.projects import runner_service

pytestmark = pytest.mark.long

PAY = {"jobId": "pay", "title": "Daily payout", "params": DAY | {"region": {}}, "task": {"content": "./paoyut"}}


@pytest.fixture
def nights(backend: ConsoleBackend, monkeypatch: pytest.MonkeyPatch) -> Nights:
    monkeypatch.setattr("stage5_ops.console.caching_service.FRESH", {})
    return Nights(backend.redis)


def add_regions(nights: Nights) -> None:
    """Add a job with two separate schedules. That of `us` is due first."""
    nights.put_job(PAY)
    for region, hours in ("eu", 8), ("us", 4):
        hour = (datetime.now(UTC) + timedelta(hours=hours)).hour
        fields = {"job": "pay", "cron": f"0 {hour} * * *", "params": {"region": region}}
        nights.service.put_schedule(region, Schedule.of(NIGHTLY | fields), ANN)


def next_time(nights: Nights, schedule_id: str) -> str:
    return str((nights.service.schedule(schedule_id) or {})["next"][0]["utc"])


def wait_for_tonight(nights: Nights, *schedule_ids: str) -> None:
    for schedule_id in schedule_ids:
        nights.skip_to(schedule_id, int(nights.store.now()) + 3600)


def failing(nights: Nights, browser: Browser) -> tuple[list[str], list[str], list[str]]:
    """Return what is failing for `dts status`, for the console's list, and for the API's list."""
    status = [row["name"] for row in StoreProblems.on(nights.service).failing_jobs()]
    listed = re.findall(r'<tr data-key="(?:/schedules/)?([^"]+)"', browser.get("/jobs?failing=1").text)
    return status, listed, [job["jobId"] for job in nights.jobs.jobs(10, failing=True)["jobs"]]


def test_no_job_is_failing_after_its_days_were_repaired(
    nights: Nights, chrome: Chrome, make_api: MakeApi, browser: Browser
) -> None:
    nights.put_job(PAY)
    for region in ("eu", "us"):
        nights.service.put_schedule(region, Schedule.of(NIGHTLY | {"job": "pay", "params": {"region": region}}), ANN)
        nights.fail(region, ago(0))
    wait_for_tonight(nights, "eu", "us")
    assert failing(nights, browser) == (["eu", "us"], ["pay"], ["pay"])
    nights.put_job(PAY | {"task": {"content": "./payout"}})
    repairs = StoreRepairs.on(nights.service)
    repairs.start_repair([run["key"] for run in repairs.plan_repair()["runs"]], True, ANN)
    page = Page(chrome, make_api())
    page.open("/")
    page.shows(".status-line .progress", "Repairing Daily payout: 0 of 2 finished")

    for _ in range(4):
        Repairer(nights.store).step()
        nights.finish_all()

    page.shows("h1", "2 runs failed in the last 24 hours")
    page.shows("[data-key=failures]", "Recovered")
    assert "Failed" not in page.text("[data-key=failures]")
    assert failing(nights, browser) == ([], [], [])
    page.open("/jobs")
    page.shows("tr[data-key='/schedules/us'] .last", "Done by #")


def test_a_closed_run_has_not_recovered(nights: Nights, chrome: Chrome, make_api: MakeApi) -> None:
    nights.nightly("pay", params=DAY)
    nights.fail("pay", ago(1))
    nights.finish(nights.fire("pay", ago(0)))
    wait_for_tonight(nights, "pay")
    OpenWorkStore(nights.store).close("pay", None, "paid by cheque", "ann")
    page = Page(chrome, make_api())

    page.open("/")

    page.shows("[data-key=failures]", "Closed")
    assert "Recovered" not in page.text("[data-key=failures]")


def test_a_dry_run_ends_no_failure_but_a_paused_job_is_not_failing(nights: Nights, browser: Browser) -> None:
    nights.nightly("backup", params={"dry": {"type": "boolean", "default": False}})
    nights.fail("backup", ago(0))
    wait_for_tonight(nights, "backup")
    nights.finish(nights.run("backup", dry=True))
    assert failing(nights, browser) == (["backup"], ["backup"], ["backup"])

    nights.pauses.pause_jobs(["backup"], "retired", "ann")

    assert StoreProblems.on(nights.service).failing_jobs() == []
    assert nights.jobs.jobs(10)["failing"] == 0


def test_a_missed_time_counts_everywhere_until_the_job_runs(
    nights: Nights, browser: Browser, make_api: MakeApi, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("stage5_ops.system.problems.operations.RECENT", 600.0)
    nights.nightly("tidy")
    nights.miss("tidy", ago(1), ago(1))
    assert failing(nights, browser) == (["tidy"], ["tidy"], ["tidy"])
    status = CliRunner().invoke(root, ["status"], env=make_api().environment())
    assert "The job tidy is failing, it missed its time" in status.stderr

    nights.finish(nights.run("tidy"))

    assert failing(nights, browser) == ([], [], [])


def test_a_follower_is_marked_with_each_input_that_lacks_a_run(nights: Nights, browser: Browser) -> None:
    for job_id in ("orders", "rates"):
        nights.nightly(job_id, params=DAY)
    after = {"job": ["orders", "rates"], "params": SAME_DAY}
    nights.put_job({"jobId": "report", "params": DAY, "task": {"content": "./report"}, "after": after})
    for job_id in ("orders", "rates"):
        nights.fail(job_id, ago(0))
    wait_for_tonight(nights, "orders", "rates")

    heading = browser.get("/jobs/report").text.partition("</h1>")[0]

    assert re.findall(r"(\w+) · 1 missing", heading) == ["orders", "rates"]


def test_a_job_shows_its_schedules_their_pauses_and_the_next_run_of_all(
    nights: Nights, chrome: Chrome, make_api: MakeApi
) -> None:
    add_regions(nights)
    page = Page(chrome, make_api())
    shown_time = "return document.querySelector(arguments[0] + ' time').dateTime"
    page.open("/jobs")
    page.shows("tr[data-key=pay] .timing", "2 schedules")
    assert page.run(shown_time, "tr[data-key=pay] .time") == next_time(nights, "us")

    nights.service.pause_schedule("us", ANN, reason="bank holiday")
    page.click("tr[data-key=pay] .timing a")

    page.shows("#schedules [data-key=us]", "bank holiday")
    assert "Paused" not in page.text("#schedules [data-key=eu]") + page.text("h1")
    assert page.run(shown_time, "#effective") == next_time(nights, "eu")
    assert page.complaints() == []


def test_the_commands_show_the_next_run_of_all_schedules(nights: Nights, make_api: MakeApi) -> None:
    add_regions(nights)
    environment = make_api().environment()

    def dts(*words: str) -> str:
        return CliRunner().invoke(root, ["job", *words], env=environment).stdout

    assert dts("list").split("\t")[3] == next_time(nights, "us")
    nights.service.pause_schedule("us", ANN)
    assert f"next\t{next_time(nights, 'eu')}\n" in dts("get", "pay")
    assert re.search(r"schedules\teu \(next in .*\); us \(paused\)", dts("get", "pay"))
    assert "schedules" not in dts("get", "pay", "--yaml")
    nights.service.pause_schedule("eu", ANN)
    assert dts("list").split("\t")[3] == "paused"


def test_a_runner_gets_the_next_run_without_the_schedules(nights: Nights) -> None:
    add_regions(nights)
    runner = runner_service(nights.service, "ann", ["pay"])

    job = runner.job("pay")

    assert (job["schedules"], job["nextRun"]["utc"]) == (None, next_time(nights, "us"))
    nights.pauses.pause_jobs(["pay"], "upgrade", "ann")
    assert runner.job("pay")["nextRun"] is None


def test_the_answer_with_the_schedules_can_be_sent_back(nights: Nights) -> None:
    add_regions(nights)
    assert Job.of_document(nights.jobs.job("pay") or {}).title == "Daily payout"


def test_the_live_update_does_not_overtake_a_form(nights: Nights, chrome: Chrome, make_api: MakeApi) -> None:
    add_regions(nights)
    api = make_api()
    serve = api.app.wsgi_app
    is_deleted = threading.Event()
    requests_since = threading.Semaphore(0)

    def delay_the_answer(environ: dict[str, Any], start_response: Any) -> Any:
        """Answer the form only after the page has learned that its schedule is gone, and has asked again."""
        if environ["PATH_INFO"] == "/schedules/us" and is_deleted.is_set():
            requests_since.release()
        answer = serve(environ, start_response)
        if environ["PATH_INFO"] == "/schedules/us/delete" and not nights.service.schedule("us"):
            is_deleted.set()
            for _ in range(2):
                requests_since.acquire(timeout=PATIENCE)
        return answer

    api.app.wsgi_app = delay_the_answer  # type: ignore[method-assign]
    page = Page(chrome, api)
    page.open("/schedules/us")
    page.shows("#pulse", "live")

    # Without its button, the form is sent without a question.
    page.run("""
        const form = document.querySelector("form[action$='/delete']");
        form.requestSubmit();
    """)

    page.shows("h1", "Jobs")


def test_the_days_of_a_removed_job_are_closed_and_not_repaired(
    nights: Nights, browser: Browser, make_api: MakeApi
) -> None:
    nights.nightly("pay", params=DAY)
    run_id = nights.fail("pay", ago(1))
    assert 'id="again"' in browser.get(f"/tasks/{run_id}").text

    nights.jobs.delete_job("pay", ANN)

    start_page = browser.get("/").text
    assert 'href="/jobs/pay/close"' in start_page
    assert 'id="repair-all"' not in start_page + browser.get("/days").text
    assert ago(1) in browser.get("/jobs/pay/close").text
    assert 'id="again"' not in browser.get(f"/tasks/{run_id}").text
    status = CliRunner().invoke(root, ["status"], env=make_api().environment()).stderr
    assert "The job pay was removed" in status
    assert "dts retry" not in status

    nights.nightly("pay", params=DAY)
    assert 'id="repair-all"' in browser.get("/").text


def test_a_long_list_of_schedules_begins_with_the_next_and_the_paused_one(nights: Nights, browser: Browser) -> None:
    nights.put_job(PAY)
    for number in range(9):
        hour = (datetime.now(UTC) + timedelta(hours=12 - number)).hour
        fields = {"job": "pay", "cron": f"0 {hour} * * *", "params": {"region": f"r{number}"}}
        nights.service.put_schedule(f"r{number}", Schedule.of(NIGHTLY | fields), ANN)
    nights.service.pause_schedule("r7", ANN)

    listed = re.findall(r'<li data-key="r(\d)"', browser.get("/jobs/pay").text)

    assert "".join(listed) == "870123456"


def test_a_schedule_names_its_job_in_the_language_of_the_page(nights: Nights, browser: Browser) -> None:
    add_regions(nights)
    browser.get("/language?to=zh-CN")
    for path in ("/jobs", "/schedules/eu"):
        page = browser.get(path).text
        assert "作业 pay region=eu" in page
        assert "job pay" not in page


def test_a_new_job_with_the_id_of_a_leader_is_told_that_the_id_is_taken(nights: Nights, browser: Browser) -> None:
    for job_id in ("orders", "rates"):
        nights.nightly(job_id, params=DAY)
    after = {"job": ["orders", "rates"], "params": SAME_DAY}
    nights.put_job({"jobId": "report", "params": DAY, "task": {"content": "./report"}, "after": after})

    refused = browser.post("/new-job", text="jobId: orders\ntask: {content: 'true'}\n")

    assert "There already is a job orders" in refused.text
