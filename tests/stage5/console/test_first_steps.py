"""The start page leads through the setup, until each step is done."""

import re

import pytest
from selenium.webdriver import Chrome

from tests.stage5.automation.jobs.console.sample_jobs import put
from tests.stage5.console.conftest import Browser, ConsoleApp, ConsoleBackend, MakeApi, Tokens
from tests.stage5.console.page import Page

pytestmark = pytest.mark.long

JOB = {"task": {"content": "true"}}


def leads(browser: Browser) -> list[str]:
    card = browser.get("/").text.partition('class="leads"')[2].partition("</ul>")[0]
    return re.findall('href="([^"#]+)', card)


def test_each_lead_stays_until_its_own_step_is_done(make_api: MakeApi, backend: ConsoleBackend) -> None:
    # Each look gets a new console, which has cached nothing.
    backend.agent()
    assert leads(make_api().browser()) == ["/new-job", "/crontab", "/notifications", "/join"]
    put(backend, "first", JOB)
    assert leads(make_api().browser()) == ["/crontab", "/notifications", "/join"]
    for name in "abcd":
        put(backend, name, JOB)
    backend.agent("second")
    assert leads(make_api().browser()) == ["/notifications"]
    backend.service.find_problems(backend.store, notify_url="mailto:ops@example.org")
    assert 'id="first-steps"' not in make_api().browser().get("/").text


def test_people_get_only_the_leads_that_they_may_follow(guarded: ConsoleApp, tokens: Tokens) -> None:
    for token, count in ((tokens.admin, 4), (tokens.operator, 2), (tokens.viewer, 0)):
        browser = guarded.browser()
        browser.log_in(token)
        assert [browser.get(path).status for path in leads(browser)] == [200] * count
    assert "ask an operator" in browser.get("/").text


def test_hidden_steps_stay_hidden(chrome: Chrome, make_api: MakeApi, backend: ConsoleBackend) -> None:
    put(backend, "first", JOB)
    page = Page(chrome, make_api())
    page.open("/")
    page.click("#hide-next-steps")
    assert page.text("#first-steps") == ""
    page.open("/")
    assert page.text("#first-steps") == ""
    page.run("localStorage.clear()")
    page.open("/")
    page.shows("#first-steps", "Next steps")
