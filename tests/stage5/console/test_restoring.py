"""After Back, a form acts only on what its user has seen. Chromium and Firefox restore forms differently."""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from selenium.webdriver import Firefox, Keys
from selenium.webdriver.remote.webdriver import WebDriver

from common.features.schedules.schedule import Schedule
from dts_tools.lab.until import until
from stage5_ops.automation.jobs.operations import StoreJobs
from tests.stage5.access.secrets.conftest import add_keyring, key_file
from tests.stage5.automation.jobs.console.sample_jobs import put
from tests.stage5.automation.open_work.nights import DAY, MONDAY, TUESDAY, Nights
from tests.stage5.console.conftest import ConsoleApp, ConsoleBackend, MakeApi
from tests.stage5.console.firefox import firefox
from tests.stage5.console.page import PATIENCE, POLL_INTERVAL, Page

pytestmark = pytest.mark.long

JOB: dict[str, Any] = {"description": "Old", "task": {"content": "./pay"}, "schedule": {"cron": "0 3 * * *"}}
BOBS: dict[str, Any] = {"task": {"content": "./pay --all"}, "schedule": {"cron": "0 5 * * *"}}
NEEDS_YAML = {"approval": {"role": "operator"}}
TICKS = "return [...document.querySelectorAll('[data-followers]')].map((box) => box.checked)"
BACKFILL_FORMS = """return ["#missing", "[data-result]"].map((selector) => {
  const form = document.querySelector(selector);
  return form && ["from", "until", "followers"].map((name) => new FormData(form).get(name));
})"""


class Ann(Page):
    """An admin in either browser."""

    def __init__(self, browser: Any, api: ConsoleApp) -> None:
        self.chrome, self.url = browser, api.serve()
        self.open("/login")
        name, value = api.admin_cookie()
        browser.add_cookie({"name": name, "value": value})

    def replace(self, name: str, text: str) -> None:
        self.type(f"main [name={name}]", Keys.CONTROL, "a")
        self.type(f"main [name={name}]", Keys.BACKSPACE, text)

    def value(self, name: str) -> str:
        return str(self.run("return document.querySelector(`main [name=${arguments[0]}]`).value", name))

    def save(self) -> None:
        self.run("window.isOld = true")
        self.click("#save")
        is_loaded = "return !window.isOld && document.readyState == 'complete'"
        until(lambda: self.run(is_loaded), PATIENCE, POLL_INTERVAL, what="the next page")

    def leave(self) -> None:
        """Go on to another page. A changed cookie, as after a form, makes the browser drop its copy of this one."""
        self.open("/calendars")
        self.run("document.cookie = `left=${Date.now()}; max-age=1`")

    def back(self) -> None:
        self.chrome.back()


@pytest.fixture(scope="module")
def shared_firefox() -> Iterator[Firefox]:
    with firefox() as browser:
        yield browser


@pytest.fixture(
    params=["chrome", pytest.param("shared_firefox", marks=pytest.mark.needs("firefox-esr", "geckodriver"))]
)
def ann(request: pytest.FixtureRequest, make_api: MakeApi, monkeypatch: pytest.MonkeyPatch) -> Iterator[Ann]:
    monkeypatch.setattr("stage5_ops.console.caching_service.FRESH", {})
    monkeypatch.setattr("stage5_ops.console.caching_service.WITHIN", 30)
    browser: WebDriver = request.getfixturevalue(request.param)
    yield Ann(browser, make_api())
    browser.delete_all_cookies()
    browser.get("about:blank")


def stored(backend: ConsoleBackend) -> tuple[str, str, str]:
    job: Any = StoreJobs.on(backend.service).job("pay")
    return job["description"], job["task"]["content"], job["schedule"]["cron"]


def test_back_after_saving_shows_the_job_as_it_is_now(ann: Ann, backend: ConsoleBackend) -> None:
    put(backend, "pay", JOB)
    ann.open("/jobs/pay/edit")
    ann.replace("command", "./pay --eu")
    ann.save()
    put(backend, "pay", JOB | BOBS)

    ann.back()
    assert (ann.value("command"), ann.value("time")) == ("./pay --all", "05:00")
    ann.replace("description", "New")
    ann.save()

    assert stored(backend) == ("New", "./pay --all", "0 5 * * *")


def test_unsaved_input_comes_back_with_its_revision(ann: Ann, backend: ConsoleBackend) -> None:
    put(backend, "pay", JOB)
    ann.open("/jobs/pay/edit")
    ann.replace("command", "./pay --eu")
    ann.leave()
    put(backend, "pay", JOB | BOBS)

    ann.back()
    ann.save()

    ann.shows("#conflict", "./pay --all")
    assert (ann.value("command"), ann.value("time")) == ("./pay --eu", "05:00")
    assert stored(backend) == ("Old", "./pay --all", "0 5 * * *")
    ann.save()
    assert stored(backend) == ("Old", "./pay --eu", "0 5 * * *")


def test_only_a_logout_clears_the_drafts(ann: Ann, backend: ConsoleBackend) -> None:
    put(backend, "pay", JOB)
    ann.open("/jobs/pay/edit")
    ann.replace("command", "./pay --eu")
    ann.leave()
    session = ann.chrome.get_cookies()
    ann.chrome.delete_all_cookies()
    ann.open("/jobs")
    ann.shows("h1", "Log in")
    for cookie in session:
        ann.chrome.add_cookie({"name": cookie["name"], "value": cookie["value"]})
    ann.open("/jobs")
    assert "./pay --eu" in ann.run("return JSON.stringify(sessionStorage)")

    ann.click("[action='/logout'] button")

    ann.shows("h1", "Log in")
    until(lambda: ann.run("return sessionStorage.length") == 0, PATIENCE, POLL_INTERVAL, what="an empty storage")


def test_the_yaml_editor_keeps_the_changes_of_both(ann: Ann, backend: ConsoleBackend) -> None:
    put(backend, "pay", JOB | NEEDS_YAML)
    ann.open("/jobs/pay/edit")
    ann.run("document.querySelector('[name=text]').value = arguments[0]", ann.value("text").replace("Old", "New"))
    ann.type("[name=text]", "# Checked")
    ann.leave()
    put(backend, "pay", JOB | NEEDS_YAML | BOBS)

    ann.back()
    ann.save()

    ann.shows(".messages", "Those changes were kept.")
    assert stored(backend) == ("New", "./pay --all", "0 5 * * *")


def test_the_form_of_a_schedule_keeps_the_changes_of_both(ann: Ann, backend: ConsoleBackend) -> None:
    backend.service.put_schedule("pay", Schedule.of({"cron": "0 3 * * *", "task": {"content": "./pay"}}), "ann")
    ann.open("/schedules/pay/edit")
    ann.replace("retries", "2")
    ann.leave()
    backend.service.put_schedule("pay", Schedule.of({"cron": "0 5 * * *", "task": {"content": "./pay --all"}}), "bob")

    ann.back()
    ann.save()

    found: Any = backend.service.schedule("pay")
    assert (found["cron"], found["task"]["content"], found["task"]["retries"]) == ("0 5 * * *", "./pay --all", 2)


def test_a_secret_keeps_its_newer_jobs_and_its_value_is_not_remembered(
    ann: Ann, backend: ConsoleBackend, make_api: MakeApi, tmp_path: Path
) -> None:
    add_keyring(backend.store, key_file(tmp_path / "keys"))
    bob = make_api().browser()
    bob.post("/secrets", name="bank", value="the old key", jobs="pay")
    ann.open("/secrets?edit=bank")
    ann.replace("value", "the new key")
    ann.leave()
    assert "new key" not in ann.run("return JSON.stringify(sessionStorage)")
    bob.post("/secrets", name="bank", editing="1", jobs="pay, refund")

    ann.back()
    ann.replace("value", "the new key")
    ann.save()

    ann.shows(".messages", "version 2")
    ann.shows("tbody", "pay, refund")


def test_an_unticked_payment_stays_unticked(ann: Ann, backend: ConsoleBackend) -> None:
    nights = Nights(backend.redis)
    nights.nightly("pay", params=DAY)
    nights.fail("pay", MONDAY)
    nights.fail("pay", TUESDAY)
    ann.open("/repairs/new")
    ann.click("li + li > [data-followers]")
    ann.leave()
    nights.fail("pay", "2026-05-31")

    ann.back()

    ann.shows("#start", "Start 1 run")
    (ticked,) = ann.run("return [...document.querySelectorAll('li:has(> [data-followers]:checked)')]")
    assert MONDAY in ticked.get_attribute("innerHTML")
    ticks = ann.run(TICKS)
    ann.chrome.refresh()
    assert ann.run(TICKS) == ticks
    ann.click(".languages a")
    ann.shows("#start", "启动 1 次运行")
    assert ann.run(TICKS) == ticks


def test_the_fields_of_a_backfill_fit_the_plan_below_them(ann: Ann, backend: ConsoleBackend) -> None:
    nights = Nights(backend.redis)
    nights.nightly("pay", params=DAY)
    ann.open(f"/jobs/pay/backfill?from={MONDAY}&until={TUESDAY}")
    ann.replace("until", MONDAY)
    ann.click("[type=checkbox][name=followers]")
    ann.click("[data-result] button")
    ann.shows("#count", "runs: 1")
    ann.run("document.cookie = `left=${Date.now()}; max-age=1`")

    ann.back()

    # A browser that has kept the page in memory shows the changed fields without a plan.
    plan, fields = ann.run(BACKFILL_FORMS)
    assert plan in (None, fields)
