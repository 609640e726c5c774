"""The page for tokens and the first steps in a real browser, on a desktop and on a phone."""

from urllib.parse import quote

import pytest
from selenium.webdriver import Chrome, Keys

from dts_tools.lab.until import until
from tests.stage5.access.tokens.conftest import Managers, ask
from tests.stage5.console.conftest import ConsoleApp
from tests.stage5.console.layout_faults import FAULTS
from tests.stage5.console.page import Page

pytestmark = pytest.mark.long

NAME = "deploy-from-the-build-server.example.com"


def log_in(chrome: Chrome, api: ConsoleApp, secret: str) -> Page:
    page = Page(chrome, api)
    page.open("/language?to=en&back=/")
    page.type("#token", secret, Keys.ENTER)
    page.shows(".who .name", "admin")
    return page


@pytest.mark.parametrize(("width", "height", "language"), [(1400, 900, "en"), (390, 844, "zh-CN")])
def test_an_admin_creates_copies_and_revokes_a_token(
    chrome: Chrome, api: ConsoleApp, admin: str, width: int, height: int, language: str
) -> None:
    page = log_in(chrome, api, admin)
    page.resize(width, height)
    for path in (f"/language?to={language}", "/tasks", "/jobs", "/tokens"):
        page.open(path)
        assert page.run(FAULTS) == [], path
    page.type("input[name=name]", NAME)
    page.click("#create")
    page.shows("#secret", "dts_st_")
    secret = page.text("#secret")
    page.click("[data-copy]")
    assert (page.run("return String(getSelection())").strip(), page.run(FAULTS)) == (secret, [])
    page.open("/tokens")
    assert page.run(FAULTS) == []
    page.run("window.confirm = () => true")
    page.click(f'tr[data-key="{NAME}"] [data-confirm]')
    page.shows(".messages", NAME)
    until(lambda: ask(api, secret).status_code == 401)
    assert page.complaints() == []


def test_an_open_page_shows_a_full_disk_and_continues_afterwards(
    chrome: Chrome, api: ConsoleApp, admin: str, managers: Managers
) -> None:
    page = log_in(chrome, api, admin)
    managers.away = "Redis refuses it now: MISCONF"
    page.shows("#away", "No answer")
    page.shows("#alarms", "The disk of the store is full")
    managers.away = ""
    until(lambda: "disk" not in page.text("#alarms") and not page.text("#away"))
    page.shows("main", "First steps")


def test_a_link_in_a_mail_logs_a_colleague_in_once(chrome: Chrome, api: ConsoleApp, admin: str) -> None:
    page = log_in(chrome, api, admin)
    page.open("/tokens")
    page.type("input[name=name]", "maria", Keys.ENTER)
    page.shows("#secret", "/login/link#")
    link = page.text("#secret")
    for where, result in ((".who .name", "maria"), (".wrong", "已被使用")):
        chrome.delete_all_cookies()
        chrome.get("data:text/html," + quote(f'<a href="{link}">dts</a>'))
        page.click("a")
        page.shows("h1", "Log in as maria")
        page.click(".languages a")
        page.shows("h1", "以 maria 的身份登录")
        assert page.run(FAULTS) == []
        chrome.switch_to.active_element.send_keys(Keys.ENTER)
        page.shows(where, result)
        assert "#" not in chrome.current_url
    page.open("/language?to=en")
    assert [line for line in page.complaints() if "410" not in str(line)] == []
