"""The console in a real browser: its scripts, its security policy, and accessibility."""

import json
from collections.abc import Iterator

import pytest
from selenium.webdriver import Chrome
from selenium.webdriver.common.keys import Keys

from common.domain.result import Reason, failure
from common.features.workflows.workflow import Workflow
from dts_tools.lab.until import until
from tests.stage5.console.conftest import ConsoleApp, ConsoleBackend, MakeApi, Tokens
from tests.stage5.console.page import PATIENCE, POLL_INTERVAL, Page
from tests.support.admin import ADMIN_TOKEN

pytestmark = pytest.mark.long


@pytest.fixture
def page(chrome: Chrome, make_api: MakeApi) -> Iterator[Page]:
    """A browser that is logged in as an admin."""
    response = Page(chrome, make_api())
    yield response
    complaints = response.complaints()
    chrome.get("about:blank")
    assert complaints == []


def test_after_the_login_the_requested_page_opens_and_logging_out_works(
    chrome: Chrome, guarded: ConsoleApp, tokens: Tokens, backend: ConsoleBackend
) -> None:
    backend.submit("t", name="wanted")
    page = Page(chrome, guarded)
    page.open("/tasks/t")
    page.shows("h1", "Log in")
    until(lambda: page.run("return document.activeElement.id") == "token", PATIENCE, POLL_INTERVAL)
    page.press(tokens.operator, Keys.ENTER)
    page.shows("h1", "wanted")
    assert page.run("return document.cookie") == ""
    assert tokens.operator not in chrome.page_source + chrome.current_url
    page.click(".who button")
    page.shows(".messages", "You have logged out")
    assert page.complaints() == []


def test_changes_are_shown_without_reloading(page: Page, backend: ConsoleBackend) -> None:
    page.open("/")
    page.shows("#pulse", "live")
    page.run("window.stays = true")
    backend.submit("t", name="fresh-one")
    page.shows("#count-PENDING", "1")
    backend.ends(backend.run("t"), failure(Reason.EXIT_CODE, "exit code 1", exit_code=1))
    page.shows("h1", "1 run failed")
    page.shows("main", "fresh-one")
    assert page.run("return window.stays")


def test_selected_tasks_stay_selected_while_the_list_changes(page: Page, backend: ConsoleBackend) -> None:
    for name in ("a", "b"):
        backend.submit(name)
    page.open("/tasks")
    page.click("input[value=a]")
    backend.submit("c")
    page.shows("tbody", "c")
    ticked = "return [...document.querySelectorAll('input[name=task]:checked')].map((one) => one.value)"
    assert page.run(ticked) == ["a"]
    page.click("button[formaction='/tasks/cancel']")
    page.chrome.switch_to.alert.accept()
    page.shows(".messages", "1 cancelled.")
    page.click("[data-all] input")
    assert page.run(ticked) == ["c", "b", "a"]


def test_output_of_all_attempts_is_shown_live(page: Page, backend: ConsoleBackend) -> None:
    backend.submit("t", retries=1, retry_delay=0)
    held = backend.run("t")
    backend.prints(held, "before\n")
    page.open("/tasks/t")
    page.shows("#log", "before")
    backend.prints(held, "<b>after</b>\u202e\n", 7)
    page.shows("#log", "<b>after</b>⟨U+202E⟩")
    backend.ends(held, failure(Reason.EXIT_CODE, "exit code 1", exit_code=1), "", 22)
    backend.store.promote("leader")
    again = backend.run("t")
    backend.prints(again, "the second\n")
    page.shows("#log", "attempt 2")
    page.shows("#log", "the second")
    backend.ends(again)
    page.shows("#status", "Success")
    assert not page.run("return document.querySelector('#log b')")


def test_scripts_in_output_are_not_run(page: Page, backend: ConsoleBackend) -> None:
    hostile = "</pre><img src=x onerror='window.harmed=1'><script>window.harmed=1</script>"
    backend.submit("t", hostile, name=hostile)
    backend.ends(backend.run("t"), failure(Reason.EXIT_CODE, "exit code 1", exit_code=1), hostile + "\n")
    for path in ("/", "/tasks", "/tasks/t"):
        page.open(path)
        page.shows("main", "<script>window.harmed=1</script>")
        page.shows("#pulse", "live")
        assert not page.run("return window.harmed")


def test_a_page_of_another_site_can_neither_frame_the_console_nor_submit_its_forms(
    page: Page, backend: ConsoleBackend
) -> None:
    backend.submit("t")
    page.open("/tasks/t")
    key = page.run("return document.querySelector('input[name=form_key]').value")
    foreign = page.url.replace("127.0.0.1", "localhost")
    # The same server by another name is another site for the browser.
    page.chrome.get(f"{foreign}/docs")
    form = {"action": f"{page.url}/tasks/t/cancel", "key": key}
    page.run(
        f"const said = {json.dumps(form)}; const form = document.createElement('form');"
        "form.method = 'post'; form.action = said.action; const key = document.createElement('input');"
        "key.name = 'form_key'; key.value = said.key; form.append(key); document.body.append(form); form.submit();"
    )
    until(lambda: page.chrome.get_log("browser"), PATIENCE, POLL_INTERVAL, what="an error in the browser's log")  # type: ignore[no-untyped-call]
    assert len(backend.service.history("t")) == 1


def test_a_link_on_another_site_opens_the_page_for_a_logged_in_user(
    chrome: Chrome, guarded: ConsoleApp, tokens: Tokens, backend: ConsoleBackend
) -> None:
    backend.submit("t", name="wanted")
    page = Page(chrome, guarded)
    page.open("/login")
    page.type("#token", tokens.viewer, Keys.ENTER)
    page.shows("h1", "All is well")
    chrome.get(f"data:text/html,<a id=link href='{page.url}/tasks/t'>look</a>")
    page.click("#link")
    page.shows("h1", "wanted")


def test_an_open_page_shows_that_its_session_has_ended(
    chrome: Chrome, guarded: ConsoleApp, tokens: Tokens, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("common.process.tokens.POLL_INTERVAL", 0.0)
    page = Page(chrome, guarded)
    page.open("/agents")
    page.type("#token", tokens.viewer, Keys.ENTER)
    page.shows("#pulse", "live")
    tokens.path.write_text("")
    page.shows("h1", "Log in")
    page.shows(".messages", "is no longer valid")


def test_an_outage_and_its_end_are_shown(page: Page, backend: ConsoleBackend) -> None:
    page.open("/")
    page.shows("#pulse", "live")
    backend.service.away = "no task-manager answers"
    page.shows("#pulse", "no answer")
    page.shows("#alarms", "do not answer. Age of the data shown:")
    backend.service.away = ""
    page.shows("#pulse", "live")
    assert page.text("#alarms") == ""


def test_pages_fit_on_a_phone(page: Page, backend: ConsoleBackend) -> None:
    backend.submit("t", name="a-name-that-is-" + "very-" * 20 + "long", content="x" * 500)
    backend.prints(backend.run("t"), "y" * 500)
    phone = {"width": 375, "height": 740, "deviceScaleFactor": 1, "mobile": True}
    page.chrome.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", phone)
    try:
        for path in ("/", "/tasks", "/tasks/t", "/tasks/new", "/agents", "/system"):
            page.open(path)
            assert page.run("return document.documentElement.scrollWidth") <= 375, path
    finally:
        page.chrome.execute_cdp_cmd("Emulation.clearDeviceMetricsOverride", {})


def test_a_keyboard_and_a_screen_reader_are_sufficient(page: Page, backend: ConsoleBackend) -> None:
    backend.submit("t")
    page.open("/tasks")
    page.press(Keys.TAB)
    assert page.run("return document.activeElement.className") == "skip"
    page.press(Keys.ENTER)
    page.press(Keys.TAB)
    assert page.run("return document.querySelector('main').contains(document.activeElement)")
    assert page.run("return getComputedStyle(document.activeElement).outlineStyle") != "none"
    for path in ("/", "/tasks", "/tasks/t", "/tasks/new", "/agents", "/system", "/dead-letters"):
        page.open(path)
        tree = page.chrome.execute_cdp_cmd("Accessibility.getFullAXTree", {})["nodes"]
        seen = [(one["role"]["value"], one.get("name", {}).get("value", "")) for one in tree if "role" in one]
        wanted = {"button", "textbox", "checkbox", "combobox", "link", "heading", "table"}
        assert [one for one in seen if one[0] in wanted - {"table"} and not one[1].strip()] == [], path
        assert {"banner", "main", "navigation"} <= {role for role, _ in seen}


def test_pages_work_without_scripts(page: Page, backend: ConsoleBackend) -> None:
    backend.submit("t", name="plain")
    page.chrome.execute_cdp_cmd("Emulation.setScriptExecutionDisabled", {"value": True})
    try:
        page.open("/tasks")
        page.shows("tbody", "plain")
        page.click("input[name=task]")
        page.click("button[formaction='/tasks/cancel']")
        page.shows(".messages", "1 cancelled.")
    finally:
        page.chrome.execute_cdp_cmd("Emulation.setScriptExecutionDisabled", {"value": False})


def test_the_api_documentation_can_send_requests(page: Page, backend: ConsoleBackend) -> None:
    backend.submit("t", name="<img src=x onerror=alert(1)>")
    page.open("/docs")
    page.shows("#about", "Version")
    page.shows("#operations", "/api/v1/tasks/{taskId}")
    page.type("#token", ADMIN_TOKEN)
    page.click("#getTask summary")
    page.type("#getTask [data-name=taskId]", "t")
    page.click("#getTask button")
    page.shows("#getTask pre", '"name": "<img src=x onerror=alert(1)>"')
    assert page.run("return document.images.length") == 0
    loaded = page.run("return performance.getEntriesByType('resource').map((one) => new URL(one.name).origin)")
    assert set(loaded) == {page.url}, "nothing is loaded from elsewhere"


def test_a_run_moves_on_to_its_next_step_and_the_keyboard_leads_back(page: Page, backend: ConsoleBackend) -> None:
    tasks = {"build": {"content": "x"}, "ship": {"content": "x"}}
    backend.service.submit_workflow("w", Workflow.of({"tasks": tasks}), "tester")
    build = backend.run("w.build")
    page.open("/workflows/w")
    backend.ends(build, text="built\n")
    ship = backend.run("w.ship")
    page.shows("#output", "ship")
    backend.prints(ship, "shipping\n")
    page.shows("#log", "shipping")
    page.type("#step-build a", Keys.ENTER)
    page.shows("#log", "built")
    page.shows(".step:focus", "build")
    backend.ends(ship, failure(Reason.EXIT_CODE, "exit code 1", exit_code=1), offset=9)
    page.shows("#failure", "ship failed")
    assert page.text("#log").strip() == "built"
