"""The console shows which days are done, and leads to the repair of those that are not."""

import html
import re
from urllib.parse import urlencode

import pytest

from stage5_ops.automation.open_work.services import OwedWorkScan
from tests.stage5.access.trust.office import PLAIN
from tests.stage5.automation.jobs.random_runs.clock import DAY
from tests.stage5.automation.open_work.test_pages import close_first, hidden
from tests.stage5.automation.repairs.morning import Morning
from tests.stage5.automation.repairs.morning import morning as morning  # noqa: PLC0414
from tests.stage5.automation.repairs.test_choices import cancel_a_night
from tests.stage5.console.conftest import Browser

pytestmark = pytest.mark.long


@pytest.fixture(autouse=True)
def fresh_pages(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("stage5_ops.console.caching_service.FRESH", {})
    monkeypatch.setattr("stage5_ops.console.caching_service.WITHIN", 30)


def rows(page: str) -> list[str]:
    return re.findall(r'<tbody class="depth-\d" data-key="([^"]+)"', page)


def not_done(page: str) -> list[str]:
    """Return the cells whose own work is open."""
    return re.findall(r'class="day-cell d-open" href="/days/([^"]+)"', page)


def tick(browser: Browser, *cells: str) -> str:
    """Return the plan for these cells."""
    return browser.get("/repairs/new?" + urlencode({"day": cells}, doseq=True)).text


def follow(browser: Browser, page: str, link_id: str) -> str:
    (address,) = re.findall(f'id="{link_id}" href="([^"]+)"', page)
    return browser.get(html.unescape(address)).text


def test_a_cell_names_its_state_and_leads_to_its_run_or_says_why_it_has_none(morning: Morning) -> None:
    morning.bad_nights(1)
    (failed,) = morning.runs_of("pay")
    morning.scan(2 * DAY)
    morning.rounds()
    OwedWorkScan(morning.store).step()
    browser = morning.browser("ann")

    cells = dict(re.findall(r'href="(/days/[^"]+)" aria-label="([^"]+)"', browser.get("/").text))
    assert cells["/days/pay/2027-03-02"] == "pay, 2027-03-02: Not done · failed"
    assert cells["/days/pay/2027-03-03"] == "pay, 2027-03-03: Not done · missed"
    assert cells["/days/pay/2027-03-04"] == "pay, 2027-03-04: Done"
    assert f'href="/tasks/{failed}"' in browser.get("/days/pay/2027-03-02").text
    assert "no scheduler was running" in browser.get("/days/pay/2027-03-03").text
    assert "did not exist yet" in browser.get("/days/pay/2027-02-20").text


def test_a_repair_holds_exactly_the_ticked_days(morning: Morning) -> None:
    morning.bad_nights(1)
    cancel_a_night(morning)
    browser = morning.browser("ann")
    assert not_done(browser.get("/").text) == ["pay/2027-03-02", "pay/2027-03-03"]

    browser.post("/repairs", **hidden(tick(browser, "pay/2027-03-03")))

    assert morning.rounds() == [["pay 3"]]
    assert not_done(browser.get("/jobs/pay").text) == ["pay/2027-03-02"]


def test_a_closed_day_shows_its_note_and_its_follower_owes_the_day(morning: Morning) -> None:
    morning.follower("mail", "pay")
    morning.bad_nights(2)
    browser = morning.browser("ann")

    close_first(browser, "/days/close?day=pay/2027-03-02", "paid at the bank")

    assert not_done(browser.get("/days").text) == ["pay/2027-03-03", "mail/2027-03-02"]
    assert "paid at the bank" in browser.get("/days/pay/2027-03-02").text


def test_the_heading_of_a_day_leads_to_the_repair_of_that_night(morning: Morning) -> None:
    morning.daily("audit")
    morning.bad_nights(1)
    browser = morning.browser("ann")

    def headings(path: str) -> list[str]:
        return re.findall(r'href="/repairs/new\?([^"]+)" title="Repair 2', browser.get(path).text)

    assert headings("/") == headings("/days") == ["day=2027-03-02"]
    assert headings("/jobs/pay") == headings("/days?search=pay") == ["day=pay/2027-03-02"]
    assert 'id="repair-all" href="/repairs/new"' in browser.get("/days").text
    assert 'id="repair-all" href="/repairs/new?job=pay"' in browser.get("/days?job=pay").text


def test_a_search_finds_a_job_beyond_the_first_page(morning: Morning, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("stage5_ops.automation.open_work.days.console.pages.PAGE_SIZE", 1)
    morning.daily("vat", task=PLAIN, title="Monthly Tax File")
    browser = morning.browser("ann")

    assert rows(browser.get("/days").text) == ["pay"]
    assert rows(browser.get("/days?search=file+tax").text) == ["vat"]
    assert "No job in the table has these words" in browser.get("/days?search=<b>").text
    assert 'id="repair-all"' not in browser.get("/days").text


def test_deleting_a_paused_job_mentions_its_left_out_days(morning: Morning) -> None:
    browser = morning.browser("root")
    morning.do("ann", "POST", "pauses", jobs=["pay"], reason="retired")
    assert "Missing runs of this job" not in browser.post("/jobs/pay/delete", ask="1", revision="1").text
    morning.scan()
    assert "Missing runs of this job: 1." in browser.post("/jobs/pay/delete", ask="1", revision="1").text


def test_a_cell_without_open_work_plans_nothing(morning: Morning) -> None:
    morning.bad_nights(1)
    browser = morning.browser("ann")
    assert 'name="keys"' not in tick(browser, "pay/2027-03-01")


def test_a_follower_that_is_ticked_with_its_job_runs_once(morning: Morning) -> None:
    morning.follower("mail", "pay")
    morning.given(morning.start("mail", day="2027-03-02"), fails=True)
    morning.bad_nights(1)
    browser = morning.browser("ann")

    plan = tick(browser, "pay/2027-03-02", "mail/2027-03-02")
    assert "Left out" not in plan
    browser.post("/repairs", **hidden(plan))

    assert morning.rounds() == [["pay 2"], ["mail 2"]]


def test_the_table_replaces_the_timeline_only_for_its_jobs(morning: Morning) -> None:
    morning.bad_nights(1)
    browser = morning.browser("ann")
    assert 'id="timeline"' not in browser.get("/").text

    morning.put("root", "jobs/sync", task=PLAIN, schedule={"cron": "0 5 * * *"})
    page = browser.get("/").text
    assert rows(page) == ["pay"]
    assert re.findall('<li data-key="job:([^"]+)"', page) == ["sync"]


def test_the_pages_lead_to_all_jobs_and_to_earlier_days(morning: Morning, monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("FIRST_ROWS", "PAGE_SIZE"):
        monkeypatch.setattr(f"stage5_ops.automation.open_work.days.console.pages.{name}", 1)
    morning.bad_nights(1)
    morning.daily("audit")
    morning.scan(14 * DAY)
    browser = morning.browser("ann")
    assert "All 2 jobs" in browser.get("/").text

    first = browser.get("/days").text
    assert sorted(rows(first) + rows(follow(browser, first, "next"))) == ["audit", "pay"]
    earlier = follow(browser, browser.get("/days?job=pay").text, "earlier")
    assert not_done(earlier) == ["pay/2027-03-02"]
    assert 'id="later"' not in follow(browser, earlier, "later")


@pytest.mark.parametrize("who", ["vera", "rita"])
def test_viewers_and_runners_see_the_days_without_links_to_repairs(morning: Morning, who: str) -> None:
    morning.bad_nights(1)
    browser = morning.browser(who)
    assert rows(browser.get("/").text) == ["pay"]
    for path in ("/", "/days", "/days/pay/2027-03-02"):
        page = browser.get(path).text
        assert "Not done" in page
        assert "/repairs/new" not in page
        assert "/days/close" not in page


def test_a_wrong_address_is_refused(morning: Morning) -> None:
    browser = morning.browser("ann")
    assert browser.get("/days/ship/2027-03-02").status == 404
    for path in ("/days?page=0", "/days?until=soon", "/days?until=0001-01-14", "/days/pay/9999-12-31"):
        assert 400 <= browser.get(path).status < 500, path


@pytest.mark.parametrize("who", ["vera", "rita"])
def test_viewers_and_runners_read_the_end_of_the_output_in_a_cell(morning: Morning, who: str) -> None:
    morning.bad_nights(1)
    page = morning.browser(who).get("/days/pay/2027-03-02").text
    assert "exit code 1" in page
    assert f'tabindex="0">{PLAIN["content"]}</pre>' in page
