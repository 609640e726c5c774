"""A pasted crontab is shown line by line, and then imported."""

import re
from typing import Any

import pytest

from common.domain.errors import Unanswered
from common.features.schedules.schedule import Schedule
from common.features.upgrades.versions import STAGE_5_FEATURES
from tests.stage5.console.conftest import Browser, ConsoleBackend, PageResponse
from tests.stage5.console.test_terminal_texts import visible

FORM = {"text": "30 2 * * * /opt/backup\r\n", "timezone": "Asia/Shanghai", "machine": "db1"}
ODD = """MAILTO=ops@example.org
TZ=UTC
PATH=$PATH:/opt
0 1 * * * root /opt/a
0 2 * * * test -f /a && /opt/b %x
0 3 * * /opt/c
0 4 * * * mysqldump -phunter22 shop
<b>
"""


@pytest.fixture(autouse=True)
def _scheduler(backend: ConsoleBackend) -> None:
    backend.store.announce("scheduler s1", STAGE_5_FEATURES, 600)


def preview(browser: Browser, **fields: str) -> PageResponse:
    return browser.post("/crontab", **FORM | fields)


def digest_in(page: str) -> str:
    return re.findall('name="confirmed" value="(.+?)"', page)[0]


def paste(browser: Browser, **fields: str) -> PageResponse:
    return preview(browser, confirmed=digest_in(preview(browser, **fields).text), **fields)


def stored(backend: ConsoleBackend) -> dict[str, Any]:
    return {schedule["scheduleId"]: schedule for schedule in backend.service.schedules(1000)[0]}


@pytest.mark.long
def test_lines_are_stored_after_the_preview_and_only_once(browser: Browser, backend: ConsoleBackend) -> None:
    assert "02:30" in preview(browser).text
    assert stored(backend) == {}
    page = browser.followed(paste(browser, text=FORM["text"] + "nonsense")).text
    assert "Lines imported: 1. Now remove them from cron" in page
    assert "These lines were not imported: 2." in page
    backup = stored(backend)["backup"]
    assert (backup["cron"], backup["timezone"], backup["startByNext"]) == ("30 2 * * *", "Asia/Shanghai", True)
    assert (backup["task"]["content"], backup["task"]["labels"]) == ("#!/bin/sh\ncd; /opt/backup", {"dts.agent": "db1"})
    assert "There is nothing to import" in preview(browser).text


def test_only_what_the_preview_showed_is_imported(browser: Browser, backend: ConsoleBackend) -> None:
    confirmed = digest_in(preview(browser, replace="1").text)
    assert preview(browser, confirmed=confirmed, timezone="UTC").status == 409
    backend.service.put_schedule("backup", Schedule.of({"every": "1h", "task": {"content": "date"}}), "colleague")
    assert preview(browser, confirmed=confirmed, replace="1").status == 409
    assert stored(backend)["backup"]["task"]["content"] == "date"


@pytest.mark.long
def test_the_advice_for_an_edited_line_and_a_second_machine_works(browser: Browser, backend: ConsoleBackend) -> None:
    paste(browser)
    edited = "45 2 * * * /opt/backup"
    assert "tick “Replace”" in preview(browser, text=edited).text
    paste(browser, text=edited, replace="1")
    assert "enter a prefix" in preview(browser, machine="db2").text
    paste(browser, machine="db2", prefix="db2-")
    times = {name: schedule["cron"] for name, schedule in stored(backend).items()}
    assert times == {"backup": "45 2 * * *", "db2-backup": "30 2 * * *"}


def test_a_schedule_from_a_file_is_not_replaced(browser: Browser, backend: ConsoleBackend) -> None:
    paste(browser)
    backend.redis.hset(backend.keys.schedule("backup"), "source", "git")
    page = preview(browser, text="45 2 * * * /opt/backup", replace="1").text
    assert "backup is now defined in git" in page
    assert 'name="confirmed"' not in page


@pytest.mark.long
def test_among_several_machines_none_is_preselected(browser: Browser, backend: ConsoleBackend) -> None:
    backend.agent("db1")
    assert '<option value="db1" selected>' in browser.get("/crontab").text
    backend.agent("db2")
    assert '<option value="" selected>Choose' in browser.get("/crontab").text


@pytest.mark.long
def test_a_line_with_a_password_is_left_out_until_it_is_declared_harmless(
    browser: Browser, backend: ConsoleBackend
) -> None:
    text = "0 1 * * * /opt/a\nSORT_KEY=name\n0 2 * * * /opt/b\n"
    paste(browser, text=text)
    assert list(stored(backend)) == ["a"]
    paste(browser, text=text, not_secret="OTHER, SORT_KEY")
    assert stored(backend)["b"]["task"]["env"]["SORT_KEY"] == "name"


@pytest.mark.long
def test_notes_are_written_for_the_form_and_repeat_no_password(browser: Browser) -> None:
    english = preview(browser, text=ODD, format="user").text.partition("<tbody>")[2]
    assert "MYSQL_PASSWORD looks like a password" in english
    assert re.findall(r"--\w+|`|hunter22|<b>|dts docs", english) == []
    browser.get("/language?to=zh-CN")
    chinese = visible(preview(browser, text=ODD, format="user").text.partition("<tbody>")[2])
    assert "看起来是密码" in chinese
    assert re.findall(r"\b(?:the|is|has|it)\b", chinese) == []


@pytest.mark.long
@pytest.mark.parametrize(
    ("fields", "error"),
    [
        ({"text": "# nothing"}, "has no job"),
        ({"text": "@daily backup now"}, "Choose a format"),
        ({"text": "@daily /a\n" * 201}, "in parts"),
        ({"text": "#" * 60_001}, "in parts"),
        ({"timezone": "Mars"}, "Mars"),
        ({"prefix": "a b"}, "a prefix has"),
        ({"machine": ""}, "choose the agent"),
    ],
)
def test_a_wrong_form_comes_back_with_its_text(browser: Browser, fields: dict[str, str], error: str) -> None:
    page = preview(browser, **fields)
    form, _, outcome = page.text.partition('id="outcome"')
    assert page.status == 422
    assert error in outcome
    assert (FORM | fields)["text"].strip() in form


@pytest.mark.long
def test_after_a_lost_answer_the_preview_shows_what_was_stored(
    browser: Browser, backend: ConsoleBackend, monkeypatch: pytest.MonkeyPatch
) -> None:
    put = backend.service.put_schedules

    def lose_answer(*given: Any, **named: Any) -> None:
        put(*given, **named)
        raise Unanswered("no answer")

    monkeypatch.setattr(backend.service, "put_schedules", lose_answer)
    assert "has not answered yet" in paste(browser).text
    assert "Already imported" in preview(browser).text
