"""What the console says about a payout with two regions, of which one was paid by hand with another batch size."""

import re

import pytest
from redis import Redis

from common.domain.result import Reason, failure
from common.features.schedules.schedule import Schedule
from stage5_ops.automation.open_work.days.operations import StoreDays
from tests.stage5.automation.open_work.nights import DAY, MONDAY, NIGHTLY, TUESDAY, Nights
from tests.stage5.console.conftest import Browser, ConsoleBackend
from tests.stage5.console.conftest import browser as browser  # noqa: PLC0414
from tests.stage5.console.conftest import make_api as make_api  # noqa: PLC0414

pytestmark = pytest.mark.long


@pytest.fixture
def nights(redis: Redis, monkeypatch: pytest.MonkeyPatch) -> Nights:
    monkeypatch.setattr("stage5_ops.console.caching_service.FRESH", {})
    monkeypatch.setattr("stage5_ops.console.caching_service.WITHIN", 30)
    nights = Nights(redis)
    params = DAY | {"region": {"default": "eu"}, "batch": {"type": "integer", "default": 500}}
    nights.nightly("pay", params=params, schedule=NIGHTLY | {"overlap": "skip"})
    nights.service.put_schedule("us", Schedule.of(NIGHTLY | {"job": "pay", "params": {"region": "us"}}), "ann")
    return nights


@pytest.fixture
def backend(nights: Nights) -> ConsoleBackend:
    return nights.backend


def text_of(page: str) -> str:
    return " ".join(re.sub(r"<[^>]+>", " ", page).split())


def test_a_cell_names_the_manual_run_that_may_have_done_its_work(nights: Nights, browser: Browser) -> None:
    nights.fail("pay", MONDAY)
    nights.finish(nights.run("pay", day=MONDAY, region="us"))
    assert "other values" not in browser.get(f"/days/pay/{MONDAY}").text

    nights.finish(nights.run("pay", day=MONDAY, batch=50))
    for query in ("", "?schedule=pay"):
        page = browser.get(f"/days/pay/{MONDAY}{query}").text
        assert "Run #3 batch=50 has succeeded for this day with these other values" in text_of(page)
        assert "button main" not in page


def test_a_cell_says_who_has_paused_the_job_and_why(nights: Nights, browser: Browser) -> None:
    nights.leave_out("pay", MONDAY)
    assert "Paused" in text_of(browser.get("/days").text.partition("<tbody")[2])
    nights.pauses.resume_jobs(["pay"], "", "ann")
    nights.undone()
    assert "(ann: upgrade)" in browser.get(f"/days/pay/{MONDAY}").text
    assert not any("pauseReason" in work for work in StoreDays.on(nights.service).day_work("pay", MONDAY, ["pay"]))


def test_the_note_of_an_agent_does_not_repeat_the_exit_code(nights: Nights, browser: Browser) -> None:
    task_id = nights.fire("pay", MONDAY)
    result = failure(Reason.EXIT_CODE, "exit code 3; ran as the user nobody", exit_code=3)
    nights.backend.ends(nights.backend.run(task_id), result, "refused")

    top = browser.get(f"/tasks/{task_id}").text.partition('id="output"')[0]
    assert (top.count("exit code 3"), top.count("ran as the user nobody")) == (1, 1)


def test_a_run_is_compared_with_the_last_success_of_its_own_schedule(nights: Nights, browser: Browser) -> None:
    for schedule in ("us", "pay"):
        nights.finish(nights.fire(schedule, MONDAY))

    page = text_of(browser.get(f"/tasks/{nights.fail('us', TUESDAY)}").text)
    assert "Since the last success, pay #1 Only the date is different." in page


def test_a_skipped_time_does_not_claim_that_a_run_is_still_under_way(nights: Nights, browser: Browser) -> None:
    monday = nights.fire("pay", MONDAY)
    nights.fire("pay", TUESDAY)
    nights.finish(monday)

    page = browser.get("/jobs/pay").text
    assert ("the run before it had not ended yet: pay" in page, "has not ended:" in page) == (True, False)


def test_a_schedule_does_not_show_the_missing_runs_of_its_job_as_its_own(nights: Nights, browser: Browser) -> None:
    nights.fail("pay", MONDAY)
    page = browser.get("/schedules/us").text
    assert ("pay · 1 missing" in page.partition("</h1>")[0], 'id="close"' in page) == (True, False)


def test_a_mistyped_address_of_the_table_blames_no_job(browser: Browser) -> None:
    assert browser.get("/days/pay/2027-02-30").status == 400
    assert "No job is listed" not in browser.get("/days?page=99").text
