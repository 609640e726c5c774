"""Schedules that name a job, in the console."""

import pytest

from common.features.schedules.schedule import Schedule
from common.features.upgrades.versions import STAGE_5_FEATURES
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.jobs.operations import StoreJobs
from stage5_ops.automation.jobs.store import JobStore, Writer
from tests.stage5.automation.jobs.conftest import REPORT
from tests.stage5.console.conftest import Browser, ConsoleBackend

pytestmark = pytest.mark.long

DAILY = {"cron": "30 2 * * *", "params": {"day": "yesterday"}}


@pytest.fixture(autouse=True)
def schedules(backend: ConsoleBackend) -> None:
    backend.store.announce("scheduler s1", STAGE_5_FEATURES, 600)
    StoreJobs.on(backend.service).put_job("report", Job.of(REPORT | {"schedule": DAILY}), "ann")
    backend.service.put_schedule("sales", Schedule.of(DAILY | {"job": "report"}), "ann")


def test_the_pages_show_the_job_and_editing_keeps_it(browser: Browser, backend: ConsoleBackend) -> None:
    for path in ("/jobs", "/schedules/sales"):
        assert "job report day=yesterday" in browser.get(path).text
    revision = (backend.service.schedule("sales") or {})["revision"]
    browser.post("/schedules/new", scheduleId="sales", revision=revision, repeat="cron", cron="@hourly")
    now = backend.service.schedule("sales") or {}
    assert (now["cron"], now["job"], now["params"], now["task"]) == ("@hourly", "report", DAILY["params"], None)


def test_a_jobs_own_schedule_is_not_deleted(browser: Browser, backend: ConsoleBackend) -> None:
    assert "/schedules/report/delete" not in browser.followed(browser.get("/schedules/report")).text
    refused = browser.post("/schedules/report/delete")
    assert (refused.status, "belongs to the job" in refused.text) == (422, True)
    assert backend.service.schedule("report")


def test_run_now_says_that_the_job_is_missing(browser: Browser, backend: ConsoleBackend) -> None:
    JobStore(backend.store).delete("report", Writer("ann"))
    refused = browser.post("/schedules/sales/run")
    assert (refused.status, "there is no job" in refused.text) == (422, True)
