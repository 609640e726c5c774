"""What people type into forms means one thing, and a refusal is shown at its field."""

import html
import re

import pytest
from selenium.webdriver import Chrome
from selenium.webdriver.common.keys import Keys

from common.features.schedules.schedule import Schedule
from dts_tools.lab.until import until
from stage5_ops.automation.jobs.operations import StoreJobs
from stage5_ops.console.typed_durations import field_text, typed_seconds
from tests.stage5.automation.jobs.console.sample_jobs import allow_jobs, put
from tests.stage5.console.conftest import Browser, ConsoleBackend, MakeApi
from tests.stage5.console.page import PATIENCE, POLL_INTERVAL, Page

FORM = {"name": "backup", "command": "true", "repeat": "every", "every": "15m", "time": "02:30"}
REASON_AT_FOCUS = """
const field = document.activeElement;
const reason = document.querySelector("[data-field], form .error");
if (document.readyState !== "complete" || !reason || !field.name) return null;
const boxes = [field, reason].map((element) => element.getBoundingClientRect());
const isVisible = boxes.every((box) => box.top >= 0 && box.bottom <= innerHeight);
return isVisible && boxes[1].top - boxes[0].bottom < 100 ? [field.name, reason.innerText] : null;
"""


@pytest.fixture
def page(chrome: Chrome, make_api: MakeApi, backend: ConsoleBackend) -> Page:
    put(backend, "report", {"task": {"content": "true"}})
    page = Page(chrome, make_api())
    page.resize(390, 844)
    return page


def refusal(page: Page) -> str:
    """Wait until the focus is in a field with the reason below it, and return both, like "timeout: 30 has no unit"."""
    return ": ".join(until(lambda: page.run(REASON_AT_FOCUS), PATIENCE, POLL_INTERVAL, what="a reason at the focus"))


def replace_text(page: Page, selector: str, *keys: str) -> None:
    page.type(selector, Keys.CONTROL, "a")
    page.type(selector, *keys)


@pytest.mark.parametrize("field", ["timeout", "startWithin", "every", "offset", "lateAfter", "jitter"])
def test_a_duration_in_the_form_of_a_job_or_schedule_needs_a_unit(browser: Browser, field: str) -> None:
    form = FORM | {"scheduleId": "backup", "content": "true", field: "30"}
    for path in ("/new-job", "/schedules/new"):
        refused = browser.post(path, **form)
        assert refused.status == 422
        assert re.search(f'data-field="{field}">.*30 has no unit; write 30s for seconds, 30m for', refused.text)


@pytest.mark.parametrize("field", ["timeout", "retryDelay", "maxRetryDelay", "delay", "startWithin", "lateAfter"])
def test_a_duration_in_the_form_of_a_task_needs_a_unit(browser: Browser, field: str) -> None:
    refused = browser.post("/tasks/new", None, {"Accept-Language": "zh-CN"}, content="true", **{field: "30"})
    assert f'id="{field}-wrong">30 缺少单位' in refused.text


@pytest.mark.parametrize("seconds", [0, 0.001, 1.5, 30, 5400, 86_400.25])
def test_a_form_accepts_the_durations_that_it_shows(seconds: float) -> None:
    assert typed_seconds(field_text(seconds)) == seconds


def test_a_number_in_yaml_still_means_seconds(browser: Browser, backend: ConsoleBackend) -> None:
    allow_jobs(backend)
    text = "jobId: backup\ntask: {content: 'true', timeout: 30}\nschedule: {every: 1h, jitter: 90}"
    assert browser.post("/new-job", text=text).status == 303
    form = browser.get("/jobs/backup/edit").text
    assert 'name="timeout" value="30s"' in form
    assert 'name="jitter" value="1m30s"' in form


@pytest.mark.parametrize(
    ("day", "chosen", "first_days"),
    [
        ("28", "28", ["01-28", "02-28", "03-28", "04-28"]),
        ("29", "29", ["01-29", "02-28", "03-29", "04-29"]),
        ("30", "30", ["01-30", "02-28", "03-30", "04-30"]),
        ("31", "L", ["01-31", "02-28", "03-31", "04-30"]),
        ("L", "L", ["01-31", "02-28", "03-31", "04-30"]),
    ],
)
def test_every_month_leaves_out_no_month(
    browser: Browser, backend: ConsoleBackend, day: str, chosen: str, first_days: list[str]
) -> None:
    allow_jobs(backend)
    form = FORM | {"repeat": "monthly", "monthday": day, "from": "2098-01-01 00:00"}
    assert browser.post("/new-job", **form).status == 303
    times = (backend.service.schedule("backup") or {})["next"]
    assert [time["utc"][5:10] for time in times[:4]] == first_days
    edit = browser.get("/jobs/backup/edit").text
    assert 'value="monthly" selected' in edit
    assert f'value="{chosen}" selected' in edit


def test_a_cron_expression_for_the_31st_is_not_shown_as_every_month(browser: Browser, backend: ConsoleBackend) -> None:
    put(backend, "backup", {"task": {"content": "true"}, "schedule": {"cron": "30 2 31 * *"}})
    assert 'value="cron" selected' in browser.get("/jobs/backup/edit").text


def test_a_job_without_a_command_is_refused_without_json(browser: Browser) -> None:
    page = html.unescape(browser.post("/new-job", text="jobId: backup").text)
    assert "say what it runs" in page
    assert '{"content"' not in page


@pytest.mark.long
def test_the_form_of_a_job_goes_to_each_reason_until_the_job_is_saved(page: Page, backend: ConsoleBackend) -> None:
    page.open("/jobs/report/edit")
    page.type("[name=timeout]", "30", Keys.ENTER)
    assert refusal(page).startswith("timeout: 30 has no unit")
    replace_text(page, "[name=timeout]", "30m")
    until(lambda: "no unit" not in page.text("form.new-job"), PATIENCE, POLL_INTERVAL)
    page.click("[name=repeat] [value=monthly]")
    page.click("[name=monthday] [value=L]")
    replace_text(page, "[name=timezone]", "Europe/Nowhere", Keys.ENTER)
    assert refusal(page).startswith("timezone: ")
    replace_text(page, "[name=timezone]", "UTC", Keys.ENTER)
    page.shows(".job-facts", "last day")
    assert (StoreJobs.on(backend.service).job("report") or {})["task"]["timeout"] == 1800


@pytest.mark.long
def test_other_forms_go_to_their_reason_in_the_same_way(page: Page, backend: ConsoleBackend) -> None:
    backend.service.put_schedule("tidy", Schedule.of({"every": "1h", "task": {"content": "true"}}), "api-1")
    page.open("/schedules/tidy/edit")
    page.type("[name=retries]", "often", Keys.ENTER)
    assert re.match("retries: .*is not a whole number", refusal(page))
    page.open("/tokens")
    page.type("[name=name]", "sales")
    page.type("[name=role]", "runner")
    page.type("[name=jobs]", "reprot", Keys.ENTER)
    assert refusal(page).startswith("jobs: no job matches 'reprot'; did you mean report?")


@pytest.mark.long
def test_a_script_with_a_trailing_space_keeps_its_lines_and_its_bytes(page: Page, backend: ConsoleBackend) -> None:
    script = "cd /srv \n\techo 对账 🎉\nmake\n"
    put(backend, "build", {"workflow": {"tasks": {"a": {"content": script}, "b": {"content": "true"}}}})
    page.open("/jobs/build/edit")
    assert "cd /srv \n        \techo 对账 🎉\n" in page.run("return document.querySelector('.editor textarea').value")
    page.run("const area = document.querySelector('[name=text]'); area.value = area.value.replace('make', 'ninja')")
    page.click("#save")
    page.shows(".messages", "2")
    saved = (StoreJobs.on(backend.service).job("build") or {})["workflow"]["tasks"]["a"]["content"]
    assert saved == script.replace("make", "ninja")
    page.open("/jobs/build/definition")
    assert page.text(".diff .added").split() == ["+", "ninja"]
