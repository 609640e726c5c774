"""The console says which pause a click ends or overrides, and offers only the work of the resumed jobs."""

import re

import pytest

from common.domain.errors import Unanswered
from tests.stage5.automation.open_work.nights import DAY, MONDAY, NIGHTLY, Nights
from tests.stage5.automation.open_work.test_pages import backend, hidden, nights
from tests.stage5.console.conftest import Browser, browser, make_api

pytestmark = pytest.mark.long

__all__ = ["backend", "browser", "make_api", "nights"]

both_shapes = pytest.mark.parametrize("shape", [{}, {"workflow": {"tasks": {"a": {"content": "true"}}}}])


@pytest.fixture
def large_resume(nights: Nights, monkeypatch: pytest.MonkeyPatch) -> str:
    """The path that ends a pause whose jobs don't fit into a URL. Another job has left-out work too."""
    monkeypatch.setattr("stage5_ops.automation.repairs.plan_pages.LONGEST_QUERY", 1)
    nights.nightly("retired", params=DAY)
    nights.leave_out("retired", MONDAY)
    nights.pauses.resume_jobs(["retired"], "", "ann")
    nights.leave_out("pay", MONDAY)
    (pause,) = nights.pauses.pauses()["pauses"]
    return f"/pauses/{pause['pauseId']}/resume"


def test_a_large_resume_offers_only_its_jobs(browser: Browser, large_resume: str) -> None:
    plan = browser.post(large_resume, all="1").text
    assert "This pause has ended for pay." in plan
    assert re.findall(r'value="(\w+)/[^"]+" checked', plan) == ["pay"]


def test_a_resume_is_confirmed_although_its_plan_fails(
    browser: Browser, large_resume: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    def lose_answer(*_: object, **__: object) -> None:
        raise Unanswered("no answer")

    monkeypatch.setattr("stage5_ops.automation.repairs.planning.Planner.work_list", lose_answer)
    page = browser.followed(browser.post(large_resume, all="1")).text
    assert "This pause has ended for pay." in page
    assert "stay missing" in page
    assert not re.search("may have been (made|carried out)", browser.get("/repairs/new").text)


def test_the_switch_asks_before_it_ends_a_pause(nights: Nights, browser: Browser) -> None:
    nights.pauses.pause_jobs(["pay"], "campaign retired", "ann")
    nights.nightly("off", schedule={**NIGHTLY, "paused": True})
    before = nights.pauses.pauses()
    form = hidden(browser.get("/jobs").text.partition('id="pausing"')[2].partition("</form>")[0])
    assert "campaign retired" in browser.post("/jobs/resume", one="pay", **form).text
    assert "in their definitions" in browser.post("/jobs/resume", one="off", **form).text
    assert nights.pauses.pauses() == before


@pytest.mark.parametrize(("length", "shown"), [(20, 3), (199, 2)])
def test_a_resume_shows_all_warnings_that_fit(nights: Nights, browser: Browser, length: int, shown: int) -> None:
    pauses = [nights.pauses.pause_jobs(["pay"], letter * length, "ann") for letter in "abcd"]
    page = browser.followed(browser.post(f"/pauses/{pauses[0]['pauseId']}/resume", all="1")).text
    assert page.count("pay: still paused") == shown
    assert ("Further warnings: 1" in page) == (shown == 2)


@both_shapes
def test_a_retry_asks_during_a_pause(nights: Nights, browser: Browser, shape: dict[str, object]) -> None:
    nights.nightly("load", **shape)
    run_id = nights.fire("load", MONDAY)
    nights.finish(f"{run_id}.a" if shape else run_id, ok=False)
    nights.pauses.pause_jobs(["load"], "upgrade", "ann")
    kind = "workflows" if shape else "tasks"
    assert "although the job is paused by ann: upgrade" in browser.post(f"/{kind}/{run_id}/retry").text
    assert nights.ready() == []


@both_shapes
def test_an_approver_is_told_of_a_pause(nights: Nights, browser: Browser, shape: dict[str, object]) -> None:
    nights.nightly("load", approval={"within": "4h"}, **shape)
    run_id = nights.fire("load", MONDAY)
    nights.pauses.pause_jobs(["load"], "upgrade", "ann")
    task_id = f"{run_id}.a" if shape else run_id
    assert "although the job is paused by ann: upgrade" in browser.get(f"/approvals/{task_id}").text


def test_the_schedule_of_a_job_is_paused_alone_with_a_reason(browser: Browser, nights: Nights) -> None:
    assert "Pause only the schedule" in browser.get("/jobs/pay").text
    assert 'action="/schedules/pay/pause"' in browser.post("/jobs/pause", own="pay").text
    assert "has passed" in browser.post("/schedules/pay/pause", reason="bank holiday", until="2020-01-01T00:00").text

    browser.post("/schedules/pay/pause", reason="bank holiday", until="2099-01-01T00:00")
    (pause,) = nights.pauses.pauses()["pauses"]
    for path in ("/", "/jobs/pay", f"/pauses/{pause['pauseId']}"):
        assert re.search(r"Schedule paused by [^<]*: bank holiday", browser.get(path).text), path
    assert "bank holiday" in browser.get("/jobs").text
    assert "Pause the whole job" in browser.get("/jobs/pay").text

    browser.post(f"/pauses/{pause['pauseId']}/resume", all="1")
    assert nights.pauses.pauses() == {"pauses": [], "pausedSchedules": []}
