"""The form has boxes for machines, and fields for lists, numbers and optional values."""

from typing import Any

import pytest
from selenium.webdriver import Chrome

from tests.stage5.automation.jobs.console.sample_jobs import put
from tests.stage5.automation.jobs.console.test_form import params_of_runs
from tests.stage5.automation.jobs.references.test_agents import HOSTS, enroll
from tests.stage5.console.conftest import Browser, ConsoleBackend, MakeApi
from tests.stage5.console.page import Page

pytestmark = pytest.mark.long

PARAMS = {
    "hosts": HOSTS | {"title": "Web <servers>"},
    "canary": {"type": "agent", "labels": {"role": "web"}, "optional": True},
    "share": {"type": "number", "max": 1, "default": 0.5},
    "ports": {"type": "list", "of": "integer", "default": [80, 443]},
    "notes": {"multiline": True, "optional": True},
    "day": {"type": "date", "optional": True},
}
OTHERS = {"canary": None, "share": 0.5, "ports": [80, 443], "notes": None, "day": None}


@pytest.fixture(autouse=True)
def _report(backend: ConsoleBackend) -> None:
    backend.agent("web1")
    enroll(backend.store, web1="web", web2="web", web3="web", database="db")
    put(backend, "report", {"params": PARAMS, "timezone": "Asia/Tokyo", "task": {"content": "true"}})


def test_only_allowed_machines_are_offered_and_accepted(browser: Browser, backend: ConsoleBackend) -> None:
    page = browser.get("/jobs/report").text
    assert "Web &lt;servers&gt;" in page
    assert "database" not in page
    form: dict[str, Any] = {"revision": "1", "param-share": "0.5", "param-ports": "80\r\n443\r\n"}
    for hosts, shown in ([], "is required"), (["web1", "database"], "an agent with role=web"), (["web1", "web3"], ""):
        assert shown in browser.post("/jobs/report/run", **form | {"param-hosts": hosts}).text
    assert params_of_runs(backend) == [{"hosts": ["web1", "web3"], **OTHERS}]


def test_all_machines_but_one_are_ticked(chrome: Chrome, make_api: MakeApi, backend: ConsoleBackend) -> None:
    page = Page(chrome, make_api())
    page.open("/jobs/report")
    page.click("[data-tick]")
    page.click("input[value=web2]")
    page.click("#start")
    page.shows(".run-of", "web3")
    assert params_of_runs(backend) == [{"hosts": ["web1", "web3"], **OTHERS}]
    assert page.complaints() == []
