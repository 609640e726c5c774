"""A tick never moves to another row of a list, although browsers restore ticks by their position."""

import pytest
from selenium.webdriver import Chrome

from stage5_ops.automation.open_work.store import OpenWorkStore
from tests.stage5.automation.open_work.nights import DAY, MONDAY, TUESDAY, Nights
from tests.stage5.console.conftest import ConsoleBackend, MakeApi
from tests.stage5.console.page import Page

pytestmark = pytest.mark.long

TICKED = "return [...document.querySelectorAll('main :checked[type=checkbox]')].map((box) => box.value)"


@pytest.fixture
def nights(backend: ConsoleBackend, monkeypatch: pytest.MonkeyPatch) -> Nights:
    monkeypatch.setattr("stage5_ops.console.caching_service.FRESH", {})
    nights = Nights(backend.redis)
    for job_id in ("pay", "report"):
        nights.nightly(job_id, params=DAY | {"dry": {"type": "boolean", "default": False}, "memo": {"default": ""}})
        nights.miss(job_id, MONDAY, TUESDAY)
    nights.undone()
    return nights


@pytest.fixture
def page(chrome: Chrome, make_api: MakeApi) -> Page:
    return Page(chrome, make_api())


def leave(page: Page) -> None:
    """Go on to another page. A changed cookie, as after a form, makes the browser drop its copy of this one."""
    page.open("/repairs")
    page.run("document.cookie = `left=${Date.now()}; max-age=1`")


def test_after_back_the_plan_has_no_tick_on_other_days(nights: Nights, page: Page) -> None:
    page.open("/repairs/new")
    page.click("[data-followers]")
    leave(page)
    store = OpenWorkStore(nights.store)
    (pay,) = store.of_jobs(["pay"], all_reasons=True)
    store.close("pay", [work["workId"] for work in pay["work"]], "paid", "ann")

    page.chrome.back()

    page.shows("#missing", "Missing runs: 2.")
    assert page.run(TICKED) == []
    assert page.text("#start") == "Start 0 runs"


@pytest.mark.usefixtures("nights")
def test_after_back_the_closing_page_has_neither_tick_nor_note(page: Page) -> None:
    page.open("/days/close?day=pay/2026-06-01&day=pay/2026-06-02&day=report/2026-06-01")
    page.click("[name=close]")
    page.type("[name=note]", "paid at the bank\n")
    page.shows(".messages", "Closed: 1.")

    page.chrome.back()

    page.shows("#closing", TUESDAY)
    assert page.run(TICKED) == []
    assert page.run("return document.querySelector('[name=note]').value") == ""


@pytest.mark.parametrize("path", ["/runs", "/jobs", "/dead-letters"])
def test_after_back_a_list_has_no_ticks(nights: Nights, backend: ConsoleBackend, page: Page, path: str) -> None:
    nights.fail("pay", "2026-06-03")
    backend.service.around = {"letters": [{"key": "a", "queue": "tasks", "at": "", "reason": "no JSON", "body": "?"}]}
    page.open(path)
    page.click("[data-all] input")
    assert len(page.run(TICKED)) > 1
    page.click("td.tick input")
    page.click("td.tick input")
    leave(page)

    page.chrome.back()

    assert page.run(TICKED) == []


@pytest.mark.usefixtures("nights")
def test_after_back_an_ordinary_form_has_its_text_and_ticks(page: Page) -> None:
    page.open("/jobs/pay#run")
    page.type("#param-memo", "for the audit")
    page.click("#param-dry")
    leave(page)

    page.chrome.back()

    assert page.run(TICKED) == ["true"]
    assert page.run("return document.getElementById('param-memo').value") == "for the audit"
