"""All pages count missing runs in the same way, and the start page lists each job once."""

import re

import pytest
from redis import Redis

from common.features.schedules.schedule import Schedule
from stage5_ops.automation.open_work.console.operations import StoreWorkPages
from stage5_ops.automation.repairs.operations import StoreRepairs
from stage5_ops.automation.repairs.services import Repairer
from tests.stage5.automation.open_work.nights import DAY, MONDAY, NIGHTLY, SAME_DAY, TUESDAY, Nights
from tests.stage5.console.conftest import Browser, ConsoleBackend
from tests.stage5.console.conftest import browser as browser  # noqa: PLC0414
from tests.stage5.console.conftest import make_api as make_api  # noqa: PLC0414
from tests.stage5.console.sample_schedules import failed
from tests.stage5.projects import add_projects, member, runner_service

pytestmark = pytest.mark.long

WEDNESDAY = "2026-06-03"


@pytest.fixture
def nights(redis: Redis, monkeypatch: pytest.MonkeyPatch) -> Nights:
    """`pay` has failed, missed a night and then succeeded. Only the last run of `sync` counts, and it has failed."""
    monkeypatch.setattr("stage5_ops.console.caching_service.FRESH", {})
    monkeypatch.setattr("stage5_ops.console.caching_service.WITHIN", 30)
    nights = Nights(redis)
    nights.nightly("pay", params=DAY)
    nights.nightly("sync")
    nights.fail("pay", MONDAY)
    nights.miss("pay", TUESDAY, TUESDAY)
    nights.finish(nights.fire("pay", WEDNESDAY))
    nights.backend.ends(nights.backend.run(nights.fire("sync", MONDAY)), failed(2, "Error: db1 is down"))
    assert len(nights.undone()) == 3
    return nights


@pytest.fixture
def backend(nights: Nights) -> ConsoleBackend:
    return nights.backend


def headline(page: str) -> str:
    return page.partition("<h1>")[2].partition("</h1>")[0]


def marks(page: str) -> dict[str, str]:
    """Return the status of each row in the list of jobs."""
    return dict(re.findall(r'<tr data-key="([^"]+)".*?<td class="last">.*?>([^<>]+)</', page, re.DOTALL))


def failures(page: str) -> str:
    section = page.partition('aria-labelledby="failures"')[2].partition("</section>")[0]
    return " ".join(re.sub("<[^>]*>", " ", section.partition("</header>")[2]).split())


def test_the_headline_and_the_list_of_jobs_count_the_same_runs(nights: Nights, browser: Browser) -> None:
    nights.nightly("fine")
    nights.finish(nights.fire("fine", MONDAY))
    nights.put_job({"jobId": "deploy", "task": {"content": "./work"}})
    nights.finish(nights.run("deploy"), ok=False)
    page = browser.get("/").text
    assert headline(page) == "3 runs are missing in 2 jobs"
    assert 'id="count-failing">1<' in page
    assert re.findall('class="button main"[^>]*href="([^"]+)"', page) == ["/repairs/new"]
    wrong = {"deploy": "Failed", "pay": "2 missing", "sync": "1 missing"}
    assert marks(browser.get("/jobs?failing=1").text) == wrong
    assert marks(browser.get("/jobs").text) == wrong | {"fine": "Success"}


def test_only_a_job_without_a_row_in_the_table_is_listed_with_its_error(browser: Browser) -> None:
    listed = failures(browser.get("/").text)
    assert re.fullmatch("sync 1 missing on agent-1 .* Error: db1 is down exit code 2", listed)


def test_the_next_success_ends_the_count_of_a_job_whose_last_run_counts(nights: Nights, browser: Browser) -> None:
    nights.finish(nights.fire("sync", TUESDAY))
    assert headline(browser.get("/").text) == "2 runs are missing in 1 job"


def test_a_schedule_shows_no_success_while_its_job_lacks_runs(nights: Nights, browser: Browser) -> None:
    nights.service.put_schedule("pay-us", Schedule.of(NIGHTLY | {"job": "pay"}), "ann")
    nights.finish(nights.fire("pay-us", "2026-06-04"))
    assert marks(browser.get("/jobs").text)["/schedules/pay-us"] == "pay · 2 missing"


def test_a_follower_shows_no_success_while_the_job_before_it_lacks_runs(nights: Nights, browser: Browser) -> None:
    nights.follower("mail", "pay", SAME_DAY, params=DAY)
    nights.follower("file", "mail", SAME_DAY, params=DAY)
    nights.follower("alarm", "pay", SAME_DAY, params=DAY, when="failure")
    nights.finish(nights.fire("pay", "2026-06-04"))
    for _ in range(2):
        nights.finish(nights.follow())

    found = marks(browser.get("/jobs").text)
    assert {name: mark for name, mark in found.items() if "pay" in mark} == dict.fromkeys(
        ["mail", "file"], "pay · 2 missing"
    )
    assert "pay · 2 missing" in browser.get("/jobs/file").text.partition("</h1>")[0]
    assert headline(browser.get("/").text) == "3 runs are missing in 2 jobs"


def test_the_headline_shows_the_progress_of_a_repair(nights: Nights, browser: Browser) -> None:
    repairs = StoreRepairs.on(nights.service)
    keys = [run["key"] for run in repairs.plan_repair()["runs"]]
    repair_id = repairs.start_repair(keys, True, "ann")["repairId"]
    page = browser.get("/").text
    assert f'href="/repairs/{repair_id}">Repairing ' in page
    assert ": 0 of 2 finished<" in page
    # The missed night is not part of it.
    assert 'id="repair-all"' in page
    for _ in range(4):
        Repairer(nights.store).step()
        nights.finish_all()
    page = browser.get("/").text
    assert headline(page) == "1 run is missing"
    assert "Repairing" not in page


def test_a_runner_counts_only_its_jobs(nights: Nights) -> None:
    runner = StoreWorkPages.on(runner_service(nights.service, "ann", ["pay"]))
    assert runner.missing_runs() == {"pay": 2}
    assert runner.causes_without_days() == {"groups": {}, "total": 0}


def test_a_project_counts_only_its_jobs(nights: Nights, browser: Browser) -> None:
    add_projects(nights.store, "shop")
    nights.nightly("shop-stock", params=DAY)
    nights.miss("shop-stock", MONDAY, MONDAY)
    assert len(nights.undone()) == 4
    assert StoreWorkPages.on(member(nights.service, shop="viewer")).missing_runs() == {"shop-stock": 1}
    assert re.findall(r">(\d+) missing<", browser.get("/projects").text) == ["3", "1"]
    assert re.findall(r">(\d+) missing<", browser.followed_to_end(browser.get("/projects/shop")).text) == ["1"]
