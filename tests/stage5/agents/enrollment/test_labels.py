"""Changing the labels of a joined agent, by the REST API and in the console."""

import pytest

from tests.stage5.access.tokens.conftest import ask
from tests.stage5.access.tokens.test_console import logged_in
from tests.stage5.agents.enrollment.conftest import join, new_token
from tests.stage5.console.conftest import ConsoleApp, MakeApi, Tokens

LABELS = "/api/v1/agents/db1/labels"


def test_labels_change_and_a_repeated_join_keeps_them(api: ConsoleApp, admin: str) -> None:
    assert ask(api, admin, "POST", LABELS, remove=["old"]).status_code == 404
    join(api, token := new_token(api, admin, labels={"role": "db", "old": "1"}))
    changed = ask(api, admin, "POST", LABELS, labels={"zone": "b"}, remove=["old"]).json
    assert changed == join(api, token).json == {"agent": "db1", "labels": {"role": "db", "zone": "b"}}
    assert ask(api, admin, "POST", LABELS, labels={"dts.agent": "db2"}).status_code == 422
    assert ask(api, admin, "POST", LABELS, labels={"a": "1"}, remove=["a"]).status_code == 422
    assert ask(api, admin, "POST", LABELS, labels={f"n{number}": "1" for number in range(31)}).status_code == 409
    ask(api, admin, "POST", "/api/v1/agents/db1/revoke")
    assert "revoked" in ask(api, admin, "POST", LABELS, remove=["role"]).json["detail"]


@pytest.mark.parametrize("value", ["db， zone=b", "db zone=b"])
def test_a_value_with_a_further_label_is_refused(api: ConsoleApp, admin: str, value: str) -> None:
    join(api, new_token(api, admin))
    for path in (LABELS, "/api/v1/join-tokens"):
        refused = ask(api, admin, "POST", path, labels={"role": value})
        assert (refused.status_code, "further labels" in refused.text) == (422, True)
    assert ask(api, admin, "POST", LABELS, labels={"role": "main db", "option": "a=b"}).status_code == 200


@pytest.mark.long
@pytest.mark.parametrize("typed", ["role=db, zone=b", "role=db， zone=b"])
def test_the_form_changes_only_what_was_edited(make_api: MakeApi, tokens: Tokens, typed: str) -> None:
    api = make_api(api_tokens=tokens.path)
    join(api, new_token(api, tokens.admin, labels={"role": "db", "old": "1"}))
    browser, path = logged_in(api, tokens.admin), "/agents/db1/labels"
    assert f'href="{path}"' in browser.get("/agents/db1").text
    assert 'value="old=1, role=db"' in browser.get(path).text
    assert browser.post(path, labels="<b>").status == 422
    ask(api, tokens.admin, "POST", LABELS, labels={"role": "web"})
    page = browser.followed(browser.post(path, seen='{"old": "1", "role": "db"}', labels=typed)).text
    assert ("role=web" in page, "zone=b" in page, "old=1" in page) == (True, True, False)
    assert 'value="role=web, zone=b"' in browser.get(path).text
