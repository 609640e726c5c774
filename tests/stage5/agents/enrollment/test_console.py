"""Adding and revoking machines in the console."""

import json
import re

import pytest
from selenium.webdriver import Chrome, Keys

from common.features.queries.documents import agent_documents
from common.text.timestamps import from_seconds
from dts_tools.lab.until import until
from stage5_ops.agents.enrollment.join_token_store import JoinTokens
from tests.stage5.access.tokens.test_browser import log_in
from tests.stage5.access.tokens.test_console import logged_in
from tests.stage5.agents.enrollment.conftest import join
from tests.stage5.console.conftest import ConsoleApp, ConsoleBackend, MakeApi, Tokens
from tests.stage5.console.layout_faults import FAULTS

pytestmark = pytest.mark.long

FORM = {"labels": "role=db, zone=a", "lifetime": "hour", "uses": "1", "reuse": ""}


def test_a_revoked_agent_leaves_the_lists_after_a_week(
    make_api: MakeApi, tokens: Tokens, backend: ConsoleBackend
) -> None:
    api, redis, keys = make_api(api_tokens=tokens.path), backend.redis, backend.keys
    admin = logged_in(api, tokens.admin)
    join(api, re.findall(r"dts_join_[^<]+", admin.post("/join", **FORM).text)[0])
    redis.sadd(keys.known_agents, "db1")
    redis.hset(keys.seen_agents, "db1", json.dumps({"at": from_seconds(backend.store.now())}))
    admin.post("/agents/db1/revoke")
    assert 'href="/agents/db1"' in admin.get("/agents").text
    assert agent_documents(backend.store)
    for key in (keys.seen_agents, keys.agent_credentials):
        for field, text in redis.hgetall(key).items():
            redis.hset(key, field, re.sub(r'"\d{4}-', '"2020-', str(text)))
    assert not agent_documents(backend.store)
    until(lambda: 'href="/agents/db1"' not in admin.get("/agents").text)
    assert 'href="/join?reuse=db1"' in admin.get("/agents/db1").text
    redis.zadd(keys.in_flight_tasks("db1"), {"waits": 1})
    assert agent_documents(backend.store)


def test_only_admins_add_and_revoke_a_machine(make_api: MakeApi, tokens: Tokens) -> None:
    api = make_api(api_tokens=tokens.path)
    admin, operator = logged_in(api, tokens.admin), logged_in(api, tokens.operator)
    shown = admin.post("/join", **FORM)
    (token,) = re.findall(r'id="command">dts agent join http://localhost ([^<]+)<', shown.text)
    assert (shown.headers["Cache-Control"], "--listen 0.0.0.0" in shown.text) == ("no-store", True)
    assert token not in admin.get("/join").text
    assert join(api, token).json["labels"] == {"role": "db", "zone": "a"}
    assert operator.post("/join", **FORM).status == operator.post("/agents/db1/revoke").status == 403
    assert not re.search('href="/join"|/revoke', operator.get("/agents").text)
    page = admin.followed(admin.post("/agents/db1/revoke")).text
    assert ("db1 is revoked" in page, 'href="/join?reuse=db1"' in page) == (True, True)
    assert 'value="role=db, zone=a"' in admin.get("/join?reuse=db1").text


def test_the_page_says_how_to_install_join_and_start_at_boot(make_api: MakeApi) -> None:
    page = make_api().browser().post("/join", **FORM).text
    steps = ["pipx install", "dts agent join", "dts service install agent --now"]
    assert re.findall("|".join(steps), page) == steps


def test_in_the_image_the_page_also_has_a_command_for_docker(
    make_api: MakeApi, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("stage5_ops.agents.enrollment.pages.in_image", lambda: True)
    browser = make_api().browser()
    assert "-p 8080:8080" in browser.get("/join").text
    page = browser.post("/join", **FORM).text
    assert "<code>-p 8080:8080</code>" in page
    assert re.search(r'id="container">docker run .* dts:local dts agent join http://localhost dts_join_', page)


@pytest.mark.parametrize(
    ("form", "message"),
    [
        ({"labels": "<b>"}, "Write up to 32 labels"),
        ({"labels": "a=1, a=2"}, "each name once"),
        ({"lifetime": "ever"}, "Choose how long"),
        ({"uses": "2", "reuse": "db1"}, "is for one agent"),
        ({"reuse": "<b>"}, "The name of an agent"),
    ],
)
def test_a_wrong_form_is_shown_again_with_the_reason(make_api: MakeApi, form: dict[str, str], message: str) -> None:
    shown = make_api().browser().post("/join", **FORM | form)
    assert (shown.status, message in shown.text, "<b>" in shown.text) == (422, True, False)


@pytest.mark.parametrize(("width", "height", "language"), [(1400, 900, "en"), (390, 844, "zh-CN")])
def test_an_admin_copies_the_command_and_revokes_the_agent(
    chrome: Chrome, api: ConsoleApp, admin: str, backend: ConsoleBackend, width: int, height: int, language: str
) -> None:
    JoinTokens(backend.redis, backend.keys).announce("https://dts.example.com:8443", f"sha256:{'ab' * 32}")
    page = log_in(chrome, api, admin)
    page.resize(width, height)
    page.open(f"/language?to={language}&back=/agents")
    page.click('a[href="/join"]')
    page.type("input[name=labels]", "role=db", Keys.ENTER)
    page.shows("#command", "dts agent join https://dts.example.com:8443 dts_join_")
    command = page.text("#command")
    page.click("[data-copy=command]")
    assert (page.run("return String(getSelection())").strip(), page.run(FAULTS)) == (command, [])
    join(api, command.split()[-1])
    backend.leases.take("db1", "b", 600, {"joined": 1, "slots": 4, "host": "db1.example.com"})
    for path in ("/join", "/agents"):
        page.open(path)
        assert page.run(FAULTS) == [], path
    page.click('a[href="/agents/db1/revoke"]')
    page.shows("h1", "db1")
    assert page.run(FAULTS) == []
    page.click("#confirm")
    page.shows(".messages", "db1")
    assert (page.run(FAULTS), page.complaints()) == ([], [])


def test_the_buttons_of_a_machine_do_not_touch(
    chrome: Chrome, api: ConsoleApp, admin: str, backend: ConsoleBackend
) -> None:
    join(api, re.findall(r"dts_join_[^<]+", logged_in(api, admin).post("/join", **FORM).text)[0])
    backend.leases.take("db1", "b", 600, {"joined": 1, "slots": 4})
    backend.service.drain("db1", "tester")
    page = log_in(chrome, api, admin)
    page.resize(1400)
    page.open("/agents")
    buttons = "document.querySelectorAll('td.buttons :is(button, .button)')"
    boxes = f"return [...{buttons}].map((one) => one.getBoundingClientRect())"
    # If the list of joined agents is slow, Revoke comes with the page's next update.
    until(lambda: len(page.run(boxes)) == 2)
    resume, revoke = page.run(boxes)
    assert revoke["left"] - resume["right"] > 2
