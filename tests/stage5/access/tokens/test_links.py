"""Login links: they work once, and their sessions end with the token."""

import logging
import re
from typing import Any

import pytest

from common.clock import SystemClock
from dts_tools.lab.until import until
from dts_tools.output.exit_codes import ExitCode
from stage5_ops.access.tokens.operations import issue, revoke
from stage5_ops.access.tokens.store import TokenStore
from tests.stage5.access.tokens.conftest import PATH, Managers, ask
from tests.stage5.access.tokens.test_api import audited
from tests.stage5.access.tokens.test_command import dts
from tests.stage5.console.conftest import ConsoleApp, ConsoleBackend, MakeApi

PAGE, DAY = "/login/link", 86_400


def link_in(text: str) -> str:
    (found,) = re.findall(r"/login/link#[\w.@-]+", text)
    return str(found)


@pytest.fixture
def link(api: ConsoleApp, admin: str, backend: ConsoleBackend) -> str:
    issue(backend.service, "sales.eu", "runner", None, "cli", jobs=["*"])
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


def test_one_form_adds_a_colleague_and_ends_in_a_link(api: ConsoleApp, admin: str) -> None:
    browser, colleague = api.browser(), api.browser()
    browser.log_in(admin)
    form = browser.get("/tokens").text
    assert "<option selected>viewer<" in form
    assert re.search("operator: [^<]*remove jobs", form)
    page = browser.post("/tokens", name="maria", role="viewer", link="1").text
    assert "dts_st_" not in page
    colleague.post(PAGE, link=link_in(page))
    assert "logged in as maria, with the role viewer" in colleague.get("/me").text
    assert browser.post("/tokens", name="maria", role="admin", link="1").status == 409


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


def links_of(api: ConsoleApp, secret: str) -> list[Any]:
    return [link for token in ask(api, secret).json["tokens"] for link in token["links"]]


def test_revoking_an_admin_ends_only_their_links_and_sessions(
    api: ConsoleApp, admin: str, link: str, backend: ConsoleBackend
) -> None:
    leaver, stays, leaves = issue(backend.service, "min", "admin", None, "cli")["token"], api.browser(), api.browser()
    stays.post(PAGE, link=link)
    leaves.post(PAGE, link=ask(api, leaver, "POST", f"{PATH}/admin/link").json["path"])
    unused = ask(api, leaver, "POST", f"{PATH}/admin/link").json["path"]
    assert leaves.get("/tokens").status == 200
    revoke(backend.service, "min", "cli")
    issue(backend.service, "min", "admin", None, "cli")
    assert api.browser().post(PAGE, link=unused).status == 410
    until(lambda: leaves.get("/tokens").status == 303)
    assert "logged in as sales.eu" in stays.get(PAGE).text
    assert [found["createdBy"] for found in links_of(api, admin)] == ["api-1/admin"]


def test_a_link_needs_its_admin_in_the_settings(api: ConsoleApp, make_api: MakeApi, managers: Managers) -> None:
    before = make_api(managers, api_token="s" * 32, rpc_secret="shared")
    ask(before, "s" * 32, "POST", name="sales", role="viewer")
    link = ask(before, "s" * 32, "POST", f"{PATH}/sales/link").json["path"]
    assert [app.browser().post(PAGE, link=link).status for app in (api, before)] == [410, 303]


def test_a_link_of_an_expired_admin_is_refused(api: ConsoleApp, admin: str, link: str, backend: ConsoleBackend) -> None:
    stored = str(backend.redis.hget("tokens", "admin"))
    backend.redis.hset("tokens", "admin", stored.replace("{", '{"until": "2020-01-01", '))
    until(lambda: ask(api, admin).status_code == 401)
    assert api.browser().post(PAGE, link=link).status == 410


def test_a_link_waits_while_no_task_manager_can_name_its_creator(
    api: ConsoleApp, link: str, managers: Managers
) -> None:
    browser = api.browser()
    managers.lack = ["login_link_creator"]
    assert browser.post(PAGE, link=link).status == 503
    assert (browser.get("/me").status, managers.count("use_login_link")) == (303, 0)
    managers.lack = []
    assert browser.post(PAGE, link=link).status == 303


def test_a_link_without_a_creator_works(api: ConsoleApp, admin: str, link: str, backend: ConsoleBackend) -> None:
    stored = str(backend.redis.hget("tokens:links", "sales.eu"))
    backend.redis.hset("tokens:links", "sales.eu", stored.replace("createdBy", "unused"))
    assert api.browser().post(PAGE, link=link).status == 303
    assert [found["createdBy"] for found in links_of(api, admin)] == [None]
    assert revoke(backend.service, "admin", "cli")


@pytest.mark.usefixtures("link")
def test_open_links_and_their_sessions_are_listed(api: ConsoleApp, admin: str) -> None:
    browser = api.browser()
    browser.post(PAGE, link=ask(api, admin, "POST", f"{PATH}/admin/link").json["path"])
    session, unused = links_of(api, admin)
    assert (unused.keys(), unused["usedAt"]) == ({"createdBy", "usedAt", "expiresAt"}, None)
    assert session["usedAt"] < unused["expiresAt"] < session["expiresAt"]
    assert browser.get("/tokens").text.count("not used yet") == 1
    browser.post("/logout")
    assert links_of(api, admin) == [unused]


@pytest.mark.long
def test_the_command_prints_the_whole_link(api: ConsoleApp, admin: str) -> None:
    env = {"DTS_API_URL": api.serve(), "DTS_API_TOKEN": admin}
    assert dts("link admin --url https://dts.example/", **env).stdout.startswith(f"https://dts.example{PAGE}#")
    made = dts("link admin", **env)
    assert (made.stdout.startswith(env["DTS_API_URL"] + PAGE), "only on this machine" in made.stderr) == (True, True)
    assert api.browser().post(PAGE, link=made.stdout).status == 303
    assert dts("list --links", **env).stdout.split("\t")[:3] == ["admin", "session", "api-1/admin"]
    codes = [dts(f"link {rest}", **env).exit_code for rest in ("nobody", "admin --file x", "admin --url dts")]
    assert codes == [ExitCode.NOT_FOUND, ExitCode.USAGE, ExitCode.USAGE]


def test_an_expired_token_gets_no_link(api: ConsoleApp, admin: str, backend: ConsoleBackend) -> None:
    issue(backend.service, "old", "runner", None, "cli", jobs=["*"])
    stored = str(backend.redis.hget("tokens", "old"))
    backend.redis.hset("tokens", "old", stored.replace("{", '{"until": "2020-01-01", '))
    assert ask(api, admin, "POST", f"{PATH}/old/link").status_code == 404
