"""Login links: they work once, and their sessions end with the token."""

import logging
import re

import pytest

from common.clock import SystemClock
from dts_tools.lab.until import until
from dts_tools.output.exit_codes import ExitCode
from stage5_ops.access.tokens.operations import issue, revoke
from stage5_ops.access.tokens.store import TokenStore
from tests.stage5.access.tokens.conftest import PATH, Managers, ask
from tests.stage5.access.tokens.test_api import audited
from tests.stage5.access.tokens.test_command import dts
from tests.stage5.console.conftest import ConsoleApp, ConsoleBackend

PAGE, DAY = "/login/link", 86_400


@pytest.fixture
def link(api: ConsoleApp, admin: str, backend: ConsoleBackend) -> str:
    issue(backend.service, "sales.eu", "runner", None, "cli", jobs=["report"])
    return str(ask(api, admin, "POST", f"{PATH}/sales.eu/link").json["path"])


def test_a_link_logs_one_browser_in_until_its_token_is_revoked(
    api: ConsoleApp, link: str, backend: ConsoleBackend, managers: Managers, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level(logging.DEBUG, "dts")
    browser = api.browser()
    assert api.browser().get(link).status == 200
    assert browser.post(PAGE, link=link, headers={"Origin": "http://other.example"}).status == 403
    assert browser.post(PAGE, link=link).status == 303
    assert (browser.get(PAGE).text.count("logged in as sales.eu"), browser.get("/tokens").status) == (1, 403)
    assert "used already" in api.browser().post(PAGE, link=link).text
    assert audited(backend)[2:] == [("token.link", ["sales.eu"]), ("token.login", ["sales.eu"])]
    assert link[-48:] not in f"{managers.calls} {caplog.text}"
    revoke(backend.service, "sales.eu", "cli")
    until(lambda: browser.get("/tokens").status == 303)
    assert not backend.redis.exists("tokens:links")


def test_the_session_and_its_logout_last_30_days(api: ConsoleApp, link: str, backend: ConsoleBackend) -> None:
    browser, now = api.browser(), SystemClock().time()
    (seconds,) = re.findall(r"Max-Age=(\d+)", browser.post(PAGE, link=link).headers["Set-Cookie"])
    assert int(seconds) == pytest.approx(30 * DAY, abs=60)
    browser.post("/logout")
    assert backend.redis.zcount("clock:deletions", (now + 30 * DAY) * 1000, "+inf") == 1


def test_lost_answers_do_not_waste_the_link(api: ConsoleApp, link: str, managers: Managers) -> None:
    browser = api.browser()
    managers.lose = ["use_login_link"] * 2
    assert [one.post(PAGE, link=link).status for one in (browser, api.browser(), browser)] == [503, 410, 303]


def test_wrong_replaced_and_expired_links_are_refused(
    api: ConsoleApp, admin: str, link: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    browser = api.browser()
    for wrong in ("", link[:-1], link[:-48] + "0" * 48, link.replace("sales.eu", "admin"), link.replace("eu", "us")):
        assert browser.post(PAGE, link=wrong).status == 410
    ask(api, admin, "POST", f"{PATH}/sales.eu/link")
    assert browser.post(PAGE, link=link).status == 410
    monkeypatch.setattr(f"{TokenStore.__module__}._LINK_VALID", 0)
    assert browser.post(PAGE, link=ask(api, admin, "POST", f"{PATH}/sales.eu/link").json["path"]).status == 410


@pytest.mark.long
def test_the_command_prints_the_whole_link(api: ConsoleApp, admin: str) -> None:
    env = {"DTS_API_URL": api.serve(), "DTS_API_TOKEN": admin}
    assert dts("link admin --url https://dts.example/", **env).stdout.startswith(f"https://dts.example{PAGE}#")
    made = dts("link admin", **env)
    assert (made.stdout.startswith(env["DTS_API_URL"] + PAGE), "only on this machine" in made.stderr) == (True, True)
    assert api.browser().post(PAGE, link=made.stdout).status == 303
    codes = [dts(f"link {rest}", **env).exit_code for rest in ("nobody", "admin --file x", "admin --url dts")]
    assert codes == [ExitCode.NOT_FOUND, ExitCode.USAGE, ExitCode.USAGE]
