"""Hours, months and shifts in the run form and in the form for a new job."""

import re

import pytest

from stage5_ops.automation.jobs.operations import StoreJobs
from tests.stage5.automation.jobs.console.sample_jobs import put
from tests.stage5.console.conftest import Browser, ConsoleBackend

pytestmark = pytest.mark.long

PARAMS = {
    "hour": {"type": "hour", "default": "last-hour"},
    "day": {"type": "date", "default": "today-3"},
    "month": {"type": "month", "default": "last-month"},
}
FORM = {"revision": "1", "opened": "1.5", "fields": "hour day month"}


@pytest.fixture(autouse=True)
def _load(backend: ConsoleBackend) -> None:
    put(backend, "load", {"params": PARAMS, "task": {"content": "true"}})


def params_of_run(backend: ConsoleBackend) -> object:
    (run,) = (StoreJobs.on(backend.service).job_runs("load", 10) or {})["runs"]
    return run["params"]


def test_the_defaults_are_chosen_and_start_the_periods_shown(browser: Browser, backend: ConsoleBackend) -> None:
    page = browser.get("/jobs/load").text
    chosen = dict(re.findall(r'name="(day-\w+)" value="([^"]+)" checked', page))
    shown = dict(re.findall(r'data-date="([^"]+)">([^<]+)<', page))
    assert chosen == {"day-hour": "last-hour", "day-day": "today-3", "day-month": "last-month"}
    browser.post("/jobs/load/run", **FORM, **chosen, **{f"date-{word}": period for word, period in shown.items()})
    assert params_of_run(backend) == {"hour": shown["last-hour"], "day": shown["today-3"], "month": shown["last-month"]}


def test_an_entered_hour_needs_a_zone(browser: Browser, backend: ConsoleBackend) -> None:
    typed = FORM | {"param-hour": "2027-01-03 06:00", "param-day": "2027-01-03", "param-month": "2026-12"}
    assert "write 2027-01-03T06:00Z for UTC" in browser.post("/jobs/load/run", **typed).text
    browser.post("/jobs/load/run", **typed | {"param-hour": "2027-01-03 06:00+01:00"})
    assert params_of_run(backend) == {"hour": "2027-01-03T05:00Z", "day": "2027-01-03", "month": "2026-12"}
