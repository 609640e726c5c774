"""Hours, months and shifts in the run form."""

import re

import pytest

from stage5_ops.automation.jobs.operations import StoreJobs
from tests.stage5.automation.jobs.console.sample_jobs import put
from tests.stage5.console.conftest import Browser, ConsoleBackend

pytestmark = pytest.mark.long

FORM = {"revision": "1", "opened": "1.5", "fields": "period"}


def define(backend: ConsoleBackend, period_type: str, default: str) -> None:
    params = {"period": {"type": period_type, "default": default}}
    put(backend, "load", {"params": params, "task": {"content": "true"}})


def period_of_run(backend: ConsoleBackend) -> object:
    (run,) = (StoreJobs.on(backend.service).job_runs("load", 10) or {})["runs"]
    return run["params"]["period"]


@pytest.mark.parametrize(("period_type", "word"), [("hour", "last-hour"), ("date", "today-3"), ("month", "last-month")])
def test_the_default_is_chosen_and_starts_the_period_shown(
    browser: Browser, backend: ConsoleBackend, period_type: str, word: str
) -> None:
    define(backend, period_type, word)
    page = browser.get("/jobs/load").text
    assert f'name="day-period" value="{word}" checked' in page
    (shown,) = re.findall(f'data-date="{word}">([^<]+)<', page)
    browser.post("/jobs/load/run", **FORM | {"day-period": word, f"date-{word}": shown})
    assert period_of_run(backend) == shown


def test_an_entered_hour_needs_a_zone(browser: Browser, backend: ConsoleBackend) -> None:
    define(backend, "hour", "last-hour")
    refused = browser.post("/jobs/load/run", **FORM | {"param-period": "2027-01-03 06:00"})
    assert "write 2027-01-03T06:00Z for UTC" in refused.text
    browser.post("/jobs/load/run", **FORM | {"param-period": "2027-01-03 06:00+01:00"})
    assert period_of_run(backend) == "2027-01-03T05:00Z"
