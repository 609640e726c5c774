"""A real browser logs in to a real `dts server`, at a provider on another site."""

import json
from collections.abc import Iterator
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from selenium.webdriver import Chrome, Keys

from dts_tools.lab.until import until
from tests.stage5.access.login.provider import Provider, providing
from tests.stage5.access.login.team import GROUPS, PEOPLE
from tests.stage5.console.layout_faults import FAULTS
from tests.stage5.console.page import Page
from tests.stage5.hosting.server.running import ServerProcess

pytestmark = pytest.mark.long


@pytest.fixture
def provider() -> Iterator[Provider]:
    with providing() as started:
        # For a browser, localhost and 127.0.0.1 are two sites.
        started.issuer = started.issuer.replace("127.0.0.1", "localhost")
        for name, groups in PEOPLE.items():
            started.add(name, *groups)
        yield started


@pytest.fixture
def server(provider: Provider, tmp_path: Path) -> Iterator[ServerProcess]:
    """It starts while the provider hangs."""
    login = {"issuer": provider.issuer, "clientId": "dts", "url": "http://127.0.0.1", "groups": GROUPS}
    (tmp_path / "login.yaml").write_text(json.dumps(login))
    (tmp_path / "secret").write_text(provider.client_secret + "\n")
    provider.hang()
    with ServerProcess(tmp_path, env={"DTS_OIDC_CLIENT_SECRET_FILE": "secret"}) as process:
        process.start("--oidc-config", "login.yaml", "--no-agent", "--no-archive")
        (tmp_path / "login.yaml").write_text(json.dumps(login | {"url": process.url}))
        yield process


def test_people_log_in_and_out_in_a_browser(chrome: Chrome, server: ServerProcess, provider: Provider) -> None:
    served: Any = SimpleNamespace(serve=lambda: server.url, token="")
    page = Page(chrome, served)
    page.open("/language?to=en&back=/")
    page.type("#token", server.token, Keys.ENTER)
    page.shows(".who .name", "admin")
    page.click(".who button")
    page.shows(".messages", "logged out")
    provider.come_back()

    page.open("/tasks?status=FAILED")
    page.click("#sso")
    page.click("#guest")
    page.shows("#groups", "visitors")
    assert page.run(FAULTS) == []
    page.click("#retry")
    page.click("#root")
    page.shows(".who .name", "root")
    assert chrome.current_url == f"{server.url}/tasks?status=FAILED"
    assert {one["sameSite"] for one in chrome.get_cookies() if one["name"].startswith("dts_session")} == {"Strict"}
    page.click(".who .name")
    page.shows("main", "this browser")
    page.click(".who button")
    page.shows(".messages", "logged out")

    # A provider that knows the person sends the browser back at once, within the navigation that dts began.
    provider.known = "ada"
    page.click("#sso")
    page.shows(".who .name", "ada")
    assert [one for one in page.complaints() if "Content Security Policy" in one["message"]] == []

    # An open page would notice the end of the session by itself, and use up the message about it.
    chrome.get("about:blank")
    with server.client() as admin:
        assert len(admin.end_sessions("ada")) == 1
        until(lambda: [one["user"][:6] for one in admin.audit(verb="refused") if one["user"]] == ["guest~"], 60)
    page.open("/tasks")
    page.shows(".messages", "session has ended")
    report = json.loads(server.run("doctor", "--data", server.data, "--json").stdout)
    assert "the provider does not refuse the client dts and its secret" in json.dumps(report)
    assert provider.client_secret not in server.log + server.errors + (server.data / "server.json").read_text()


def test_a_server_with_an_invalid_login_file_says_so_before_it_creates_anything(tmp_path: Path) -> None:
    (tmp_path / "login.yaml").write_text("issuer: http://id.example.com")
    with ServerProcess(tmp_path) as server:
        assert "login.yaml: issuer: must be a URL" in server.refused("--oidc-config", "login.yaml")
        assert not server.data.exists()
