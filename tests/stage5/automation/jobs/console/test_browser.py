"""The pages of jobs in a real browser."""

import pytest
from selenium.webdriver import Chrome
from selenium.webdriver.common.keys import Keys

from common.features.schedules.schedule import Schedule
from dts_tools.lab.until import until
from stage5_ops.automation.jobs.operations import StoreJobs
from tests.stage5.automation.jobs.console.sample_jobs import REPORT, play, put
from tests.stage5.console.conftest import ConsoleBackend, MakeApi
from tests.stage5.console.page import PATIENCE, POLL_INTERVAL, Page

pytestmark = pytest.mark.long


@pytest.fixture
def page(chrome: Chrome, make_api: MakeApi, backend: ConsoleBackend) -> Page:
    put(backend, "report", REPORT)
    page = Page(chrome, make_api())
    page.resize(390, 844)
    return page


def test_a_report_is_started_from_a_phone_while_the_page_changes(page: Page, backend: ConsoleBackend) -> None:
    page.open("/jobs")
    page.click("td .button")
    page.type("#param-note", " and more")
    page.click("[value=today]")
    page.type("#param-day", "01032027")
    play(backend, "report", "-", day="today")
    page.shows(".runs", "Failed")
    assert page.run("return document.documentElement.scrollWidth <= innerWidth")
    # The first request is on its way when the second click comes.
    page.run("const form = document.getElementById('run'); form.requestSubmit(); setTimeout(() => form.submit(), 5)")
    page.shows(".run-of", "daily and more")
    run, _ = (StoreJobs.on(backend.service).job_runs("report", 10) or {})["runs"]
    assert run["params"]["day"] == "2027-01-03"
    backend.prints(backend.run(run["taskId"]), "42 rows\n")
    page.shows("#log", "42 rows")
    assert page.complaints() == []


def test_a_switch_and_the_ticks_ask_for_the_reason_on_a_page(page: Page, backend: ConsoleBackend) -> None:
    for job_id in "abc":
        put(backend, job_id, {"task": {"content": "true"}, "schedule": {"cron": "@daily"}})
    page.open("/jobs")
    page.click("[data-all] input")
    page.type(".switch[value=c]", Keys.SPACE)
    page.type("[name=reason]", "retired", Keys.ENTER)
    page.shows(".messages", "c is paused.")
    page.click("[data-all] input")
    page.type(".tick [value=c]", Keys.SPACE, Keys.ENTER)
    page.click("#pause")
    page.type("[name=reason]", "upgrade", Keys.ENTER)
    page.shows(".messages", "3 jobs are paused.")
    assert page.complaints() == []


def test_new_runs_appear_in_the_list_and_arrow_keys_reach_them(page: Page, backend: ConsoleBackend) -> None:
    page.open("/jobs")
    page.shows("#pulse", "live")
    first, _ = play(backend, "report", "+-", day="today")
    page.shows(".last", "1 missing")
    page.type("tbody th a", Keys.TAB)
    page.press(Keys.ARROW_LEFT)
    page.press(Keys.ENTER)
    page.shows(".times", first)


def test_a_job_is_made_with_the_keyboard(page: Page) -> None:
    page.open("/new-job")
    page.type("[name=title]", "DB backup", Keys.TAB, Keys.TAB, Keys.TAB, "echo $PARAM_DB")
    page.press(Keys.TAB, "/srv/shop", Keys.TAB, Keys.TAB, "Mon")
    page.shows("#findings-command", "does not set PARAM_DB")
    page.type("[name=name-0]", "db", Keys.TAB, Keys.TAB, "shop", Keys.TAB, "level", Keys.TAB, Keys.TAB, "9")
    page.shows("#preview", "level")
    page.shows("#preview", "02:30")
    assert page.run("return document.querySelector('[name=name]').placeholder") == "db-backup"
    page.press(Keys.ENTER)
    page.shows("h1", "DB backup")


def test_leaving_a_form_asks_first_if_typing_would_be_lost(page: Page, backend: ConsoleBackend) -> None:
    asks = "return !dispatchEvent(new Event('beforeunload', {cancelable: true}))"
    backend.service.put_schedule("bare", Schedule.of({"every": "1h", "task": {"content": "true"}}), "tester")
    for path, preview in (("/schedules/bare/edit", ":00"), ("/new-job", "Next times")):
        page.open(path)
        page.shows("#preview", preview)
        assert not page.run(asks)
        page.type("textarea", "date")
        assert page.run(asks)
    page.click("[name=yaml]")
    page.shows(".editor div", "date")
    assert page.run(asks)
    assert not page.run("document.getElementById('save').click();" + asks)


def test_the_editor_marks_errors_while_one_types(page: Page, backend: ConsoleBackend) -> None:
    put(backend, "daily", {"task": {"content": "echo <b>"}})
    page.open("/jobs/daily/edit")
    page.click("[name=yaml]")
    page.type(".editor textarea", Keys.CONTROL, Keys.END, Keys.NULL, "params:", Keys.ENTER, "day: {type: dat}")
    page.shows(".editor .marked", "day: {type: dat}")
    page.press(Keys.ARROW_LEFT, "e")
    page.shows("#preview", "Yesterday")
    assert (page.text(".marked"), page.text(".y-key"), "<b>" in page.text(".editor div")) == ("", "jobId", True)


def test_the_editor_selects_the_wrong_line(page: Page) -> None:
    page.open("/new-job")
    page.click("[name=yaml]")
    page.shows(".editor div", "hello")
    page.run("const area = document.querySelector('.editor textarea'); area.value = area.value.replace('date', 'day')")
    page.click("#save")
    page.shows("#findings", "not saved")
    # The browser applies `autofocus` only when it draws the page.
    until(lambda: page.run("return document.activeElement.matches('.editor textarea')"), PATIENCE, POLL_INTERVAL)
    selected = page.run(
        "const one = document.activeElement; return one.value.slice(one.selectionStart, one.selectionEnd)"
    )
    assert selected == "  day: {type: day, default: today}"


def test_a_job_without_a_schedule_takes_the_day_of_the_browser(page: Page, backend: ConsoleBackend) -> None:
    put(backend, "daily", {"params": {"day": {"type": "date", "default": "yesterday"}}, "task": {"content": "true"}})
    page.open("/jobs/daily")
    page.run(
        "const Real = Date; Date = class extends Real { constructor(time) { super(time ?? '2020-03-01T00:30') } };"
        "document.querySelectorAll('input[data-days]').forEach(useLocalDate); Date = Real"
    )
    page.shows(".days", "2020-02-29")
    page.click("#start")
    page.shows(".run-of", "2020-02-29")


def test_a_browser_sends_an_untouched_form_back_unchanged(page: Page, backend: ConsoleBackend) -> None:
    task = {"content": "\n echo '<b>' &amp;\n\n", "timeout": 90, "onEach": ["web3", "web1"]}
    put(backend, "daily", {"workflow": {"tasks": {"ship": task}}, "schedule": {"cron": "5 4 * * 0"}})
    page.open("/jobs/daily/edit")
    page.click(".new-job #save")
    page.shows(".messages", "No changes.")


def test_the_forms_for_schedules_know_the_zone_of_the_browser(page: Page, chrome: Chrome) -> None:
    chrome.execute_cdp_cmd("Emulation.setTimezoneOverride", {"timezoneId": "Asia/Shanghai"})
    try:
        page.open("/new-job")
        assert page.run("return document.querySelector('[name=timezone]').value") == "Asia/Shanghai"
    finally:
        chrome.execute_cdp_cmd("Emulation.setTimezoneOverride", {"timezoneId": ""})


def test_going_back_to_the_form_keeps_all_typing(page: Page, chrome: Chrome) -> None:
    typed = {"title": "Backup", "description": "Shop", "command": "true", "time": "04:10", "timeout": "5m"}
    typed |= {"timezone": "Asia/Tokyo", "notify": "mailto:ops@example.com"}
    page.open("/new-job")
    page.click("[name=repeat] [value=daily]")
    for name, text in typed.items():
        page.type(f".new-job [name={name}]", Keys.CONTROL, "a", Keys.NULL, text)
    page.open("/jobs")
    chrome.back()
    page.shows("#preview", "04:10")
    shown = page.run("return Object.fromEntries(new FormData(document.querySelector('.new-job')))")
    assert {name: shown[name] for name in typed} == typed


def test_a_new_job_with_a_date_gets_the_zone_shown_and_an_old_one_keeps_its_own(
    page: Page, chrome: Chrome, backend: ConsoleBackend
) -> None:
    dated = {"params": {"day": {"type": "date", "default": "today"}}, "task": {"content": "true"}}
    put(backend, "plain", dated)
    put(backend, "tokyo", dated | {"timezone": "Asia/Tokyo"})
    chrome.execute_cdp_cmd("Emulation.setTimezoneOverride", {"timezoneId": "Asia/Shanghai"})
    try:
        page.open("/new-job")
        page.type("[name=title]", "Sales")
        page.type("[name=command]", "true")
        assert "Time zone" not in page.text(".repeats")
        page.type("[name=name-0]", "day", Keys.TAB, "Date", Keys.TAB, "today")
        page.shows(".repeats", "Time zone")
        page.click("#save")
        page.shows("#run", "time zone Asia/Shanghai")
        for job_id in ("plain", "tokyo"):
            page.open(f"/jobs/{job_id}/edit")
            page.click(".new-job #save")
            page.shows(".messages", "No changes.")
    finally:
        chrome.execute_cdp_cmd("Emulation.setTimezoneOverride", {"timezoneId": ""})
