"""Forms and pages for people with projects."""

import pytest

from common.domain.rights import Grant, Rights, Role
from common.process.tokens import Token
from tests.stage5.console.test_crontab import digest_in
from tests.stage5.projects import add_projects
from tests.stage5.system.confinement.conftest import Teams


def test_a_refused_name_comes_back_in_its_form(teams: Teams) -> None:
    forms = {
        "/schedules/new": {"scheduleId": "n1", "repeat": "every", "every": "1h", "content": "date"},
        "/new-job": {"name": "n1", "command": "date"},
        "/calendars": {"name": "n1", "weekend": "FRI"},
    }
    for visitor, query in ((teams.visitor("ann"), ""), (teams.visitor("root"), "?project=billing")):
        for path, form in forms.items():
            page = visitor.page(path + query, "POST", form).text
            assert [text for text in ('value="n1"', "billing-n1", 'placeholder="billing-') if text not in page] == [], (
                path
            )
        assert 'value="FRI" checked' in page


def test_a_new_job_and_a_copy_stay_in_the_project(teams: Teams, monkeypatch: pytest.MonkeyPatch) -> None:
    ann = teams.visitor("ann")
    assert 'class="finding"' not in ann.page("/new-job").text
    ann.page("/new-job", "POST", {"title": "每日对账", "command": "date"})
    assert 'value="billing-mrdz-copy"' in ann.page("/new-job?from=billing-mrdz").text
    foreign = ["/new-job?from=zebra-thing", "/new-job?schedule=zebra-thing"]
    assert [ann.page(path).status for path in foreign] == [404, 404]
    monkeypatch.setattr(Token, "rights", Rights((Grant(Role.OPERATOR, "billing"), Grant(Role.VIEWER, "zebra"))))
    assert [ann.page(path).status for path in foreign] == [403, 403]


def test_the_project_that_a_name_leads_to_is_shown(teams: Teams) -> None:
    root = teams.visitor("root")
    form = {"title": "Billing summary", "command": "date"}
    assert "belongs to the project billing" in root.page("/new-job/preview", "POST", form).text
    root.page("/new-job", "POST", form)
    assert "<dt>Project</dt><dd>billing</dd>" in root.page("/jobs/billing-summary").text


def test_the_form_warns_about_a_secret_until_it_allows_the_job(teams: Teams) -> None:
    ann = teams.visitor("ann")
    form = {"name": "billing-sync", "command": "date", "secrets": "KEY=billing-key"}
    warning = "The secret for KEY"
    assert warning in ann.page("/new-job/preview", "POST", form).text
    ann.page("/secrets", "POST", {"name": "billing-key", "value": "a long value", "jobs": "billing-s*"})
    assert warning not in ann.page("/new-job/preview", "POST", form).text
    assert warning in ann.page("/new-job/preview", "POST", form | {"name": "billing-other"}).text


def test_a_pasted_crontab_goes_into_the_project_of_its_user(teams: Teams) -> None:
    teams.token("bob", "operator", "billing", "lender")
    form = {"text": "@daily /opt/tidy", "machine": "*"}
    assert "like billing-" in teams.visitor("bob").page("/crontab", "POST", form).text
    for name, path, prefix, expected in (
        ("ann", "/crontab", "", "billing-tidy"),
        ("bob", "/crontab", "lender-", "lender-tidy"),
        ("root", "/crontab?project=billing", "db2-", "billing-db2-tidy"),
    ):
        visitor = teams.visitor(name)
        form["prefix"] = prefix
        confirmed = digest_in(visitor.page(path, "POST", form).text)
        assert visitor.page(path, "POST", form | {"confirmed": confirmed}).status == 303
        assert teams.service.schedule(expected)
        assert expected in teams.visitor("root").page("/audit").text


def test_the_form_for_a_machine_asks_for_its_project(teams: Teams) -> None:
    teams.token("bob", "admin", "billing", "lender")
    bob, form = teams.visitor("bob"), {"labels": "a=b", "lifetime": "hour", "uses": "1"}
    page = bob.page("/join", "POST", form).text
    assert all(text in page for text in ('value="a=b"', "several projects", '<select name="project" required'))
    assert bob.page("/join", "POST", form | {"project": "zebra"}).status == 422
    created = bob.page("/join?project=billing", "POST", form | {"project": "lender"})
    assert created.status == 201
    assert "First copy a clone" in created.text
    assert "a=b" in bob.page("/join?project=lender").text
    assert 'name="project"' not in teams.visitor("ann").page("/join").text


def test_the_admin_of_a_project_can_link_a_device_but_not_change_the_servers_chat(teams: Teams) -> None:
    root, ann = teams.visitor("root"), teams.visitor("ann")
    pages = root.page("/notifications"), root.page("/notifications?project=billing"), ann.page("/notifications")
    assert ["save-chat" in page.text for page in pages] == [True, False, False]
    paths = "/notifications/chat", "/notifications/chat/remove", "/me/link"
    assert [ann.page(path, "POST", {}).status for path in paths] == [403, 403, 201]
    assert "link#eve@billing." in ann.page("/tokens", "POST", {"name": "eve", "role": "viewer", "link": "1"}).text


def test_only_people_with_several_projects_read_about_them(teams: Teams) -> None:
    root, ann = teams.visitor("root"), teams.visitor("ann")
    runs = root.page("/runs").text
    assert ('title="Project">billing<' in runs, 'title="Project"><' in runs) == (True, False)
    assert 'title="Project"' not in ann.page("/runs").text
    assert "dead letters" not in ann.page("/tokens").text
    task = {"content": "true", "labels": {"pool": "billing-thing"}}
    visitors = root, teams.visitor("zebra-thing")
    assert root.call("/api/v1/jobs/zebra-x", "PUT", {"task": task}).status == 201
    warnings = [visitor.call("/api/v1/jobs/zebra-x/runs", "POST", {}).json["warning"] for visitor in visitors]
    assert ["only the machines of the project zebra" in warning for warning in warnings] == [True, False]


def test_the_audit_page_of_a_server_without_projects_names_none(teams: Teams) -> None:
    teams.redis.delete(teams.store.keys.projects)
    assert "project.add" not in teams.visitor("root").page("/audit").text


@pytest.mark.parametrize("theirs", ["default"])
def test_a_run_that_is_left_behind_offers_no_retry(teams: Teams) -> None:
    add_projects(teams.store, "zebra")
    root = teams.visitor("root")
    page = root.page("/tasks/zebra-thing-run").text
    assert ('id="retry"' in page, "has moved to another project" in page) == (False, True)
    assert 'id="retry"' in root.page("/tasks/billing-thing-run").text


def test_a_reused_name_keeps_its_project(teams: Teams) -> None:
    root = teams.visitor("root")
    assert root.page("/agents/billing-thing/revoke", "POST").status == 303
    assert root.call("/api/v1/join-tokens", "POST", {"reuse": "billing-thing"}).json.get("project") == "billing"
    assert "<option selected>default" not in root.page("/join?reuse=billing-thing").text
