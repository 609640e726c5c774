"""A link for one's own second device works once, and its session ends with that of the first."""

import re

import pytest

from dts_tools.lab.until import until
from stage5_ops.access.tokens.operations import issue, revoke
from stage5_ops.access.tokens.store import TokenStore
from stage5_ops.console.sessions import LASTS
from tests.stage5.access.tokens.conftest import PATH, Managers, ask
from tests.stage5.access.tokens.test_api import audited
from tests.stage5.access.tokens.test_links import PAGE, link_in
from tests.stage5.console.conftest import Browser, ConsoleApp, ConsoleBackend, MakeApi, PageResponse


def press(browser: Browser, path: str) -> PageResponse:
    """Press a button of the page /me."""
    return browser.post(path, re.findall(r'name="form_key" value="([^"]+)"', browser.get("/me").text)[0])


def new_link(browser: Browser) -> str:
    return link_in(press(browser, "/me/link").text)


@pytest.fixture
def laptop(api: ConsoleApp, backend: ConsoleBackend) -> Browser:
    browser = api.browser()
    browser.log_in(issue(backend.service, "maria", "runner", None, "cli", jobs=["*"])["token"])
    return browser


def test_it_logs_one_device_in_with_the_same_role_and_end(
    api: ConsoleApp, laptop: Browser, backend: ConsoleBackend, managers: Managers
) -> None:
    link, phone = new_link(laptop), api.browser()
    (seconds,) = re.findall(r"Max-Age=(\d+)", phone.post(PAGE, link=link).headers["Set-Cookie"])
    assert int(seconds) <= LASTS
    assert "logged in as maria, with the role runner" in phone.get("/me").text
    assert api.browser().post(PAGE, link=link).status == 410
    assert audited(backend)[1:] == [("token.link", ["maria"]), ("token.login", ["maria"])]
    assert link[-32:] not in str(managers.calls)
    assert "Create further links on that device" in phone.followed(press(phone, "/me/link")).text


@pytest.mark.parametrize("end", ["logout", "own token", "inviter's token"])
def test_links_and_their_sessions_end_with_the_first_session(
    api: ConsoleApp, admin: str, backend: ConsoleBackend, end: str
) -> None:
    issue(backend.service, "maria", "viewer", None, "cli")
    laptop, phone = api.browser(), api.browser()
    laptop.post(PAGE, link=ask(api, admin, "POST", f"{PATH}/maria/link").json["path"])
    phone.post(PAGE, link=new_link(laptop))
    unused = new_link(laptop)
    assert phone.get("/me").status == 200
    if end == "logout":
        press(laptop, "/logout")
    else:
        revoke(backend.service, "maria" if end == "own token" else "admin", "cli")
    until(lambda: phone.get("/me").status == 303)
    assert api.browser().post(PAGE, link=unused).status == 410


def test_a_logout_on_the_second_device_keeps_the_first_logged_in(api: ConsoleApp, laptop: Browser) -> None:
    phone = api.browser()
    phone.post(PAGE, link=new_link(laptop))
    press(phone, "/logout")
    assert [device.get("/me").status for device in (laptop, phone)] == [200, 303]


def test_changed_and_expired_links_are_refused(
    api: ConsoleApp, laptop: Browser, monkeypatch: pytest.MonkeyPatch
) -> None:
    link = new_link(laptop)
    monkeypatch.setattr(f"{TokenStore.__module__}._DEVICE_LINK_VALID", 0)
    for wrong in (link.replace("maria", "admin"), link[:-32] + "0" * 32, new_link(laptop)):
        assert api.browser().post(PAGE, link=wrong).status == 410


def test_lost_answers_do_not_waste_the_link(api: ConsoleApp, laptop: Browser, managers: Managers) -> None:
    managers.lose = ["create_device_link", "use_device_link", "use_device_link"]
    link, phone = new_link(laptop), api.browser()
    assert [device.post(PAGE, link=link).status for device in (phone, api.browser(), phone)] == [503, 410, 303]


def test_it_works_with_a_token_from_the_settings(make_api: MakeApi) -> None:
    api = make_api(api_token="s" * 32)
    laptop, phone = api.browser(), api.browser()
    laptop.log_in("s" * 32)
    phone.post(PAGE, link=new_link(laptop))
    assert phone.get("/tokens").status == 200
