"""A job is made with a form, without YAML."""

import re
from typing import Any

import pytest

from tests.stage5.automation.jobs.console.sample_jobs import PLAIN, allow_jobs, put
from tests.stage5.automation.jobs.console.test_editor import findings, stored, text_of
from tests.stage5.console.conftest import Browser, ConsoleBackend

FORM = {"name": "backup", "command": "true", "time": "14:05", "weekday": "0", "monthday": "15", "every": "15m"}
TASK = {"content": "true"}
URL = "https://example.org/hook"


@pytest.fixture(autouse=True)
def _stage_5(backend: ConsoleBackend) -> None:
    allow_jobs(backend)


@pytest.mark.long
def test_each_option_is_stored_and_hidden_fields_are_not(browser: Browser, backend: ConsoleBackend) -> None:
    cases: list[tuple[dict[str, str], dict[str, Any]]] = [
        ({"machine-a": "on"}, {"task": TASK, "schedule": None}),
        ({"command": " a: '#'\r\n\t1.10 ", "description": "no"}, {"task": {"content": " a: '#'\n\t1.10 "}}),
        ({"where": "named", "machine-a": "on"}, {"task": TASK | {"labels": {"dts.agent": "a"}}}),
        ({"where": "one:role=db"}, {"task": TASK | {"labels": {"role": "db"}}}),
        ({"where": "each"}, {"workflow": {"tasks": {"run": TASK | {"onEach": True}}}}),
        (
            {"where": "named", "machine-a": "on", "machine-b": "on"},
            {"workflow": {"tasks": {"run": TASK | {"onEach": ["a", "b"]}}}},
        ),
        ({"timeout": "30m", "retries": "2"}, {"task": TASK | {"timeout": 1800, "retries": 2}}),
        ({"secrets": "A=db\r\n\r\n B = key"}, {"task": TASK | {"secrets": {"A": "db", "B": "key"}}}),
        ({"repeat": "every"}, {"schedule": {"every": "15m"}}),
        ({"repeat": "weekly"}, {"schedule": {"cron": "5 14 * * 0"}}),
        (
            {"repeat": "monthly", "timezone": "Asia/Tokyo"},
            {"schedule": {"cron": "5 14 15 * *", "timezone": "Asia/Tokyo"}},
        ),
        ({"name-3": "n", "type-3": "integer", "default-3": "0"}, {"params": {"n": {"type": "integer", "default": 0}}}),
        ({"name-0": "v", "default-0": "1.10"}, {"params": {"v": {"type": "text", "default": "1.10"}}}),
    ]
    for number, (fields, expected) in enumerate(cases):
        assert findings(browser.post("/new-job", **FORM | fields | {"name": str(number)}).text) == []
        job = stored(backend, str(number))
        assert {name: job[name] for name in expected} == expected


def test_the_receivers_of_a_scheduled_job_also_get_missed_times(browser: Browser, backend: ConsoleBackend) -> None:
    browser.post("/new-job", **FORM, repeat="daily", notify=URL, successes="on")
    notify = str(stored(backend, "backup")["schedule"]["notify"])
    assert all(word in notify for word in (URL, "failed", "missed", "succeeded"))


@pytest.mark.long
def test_an_error_is_shown_at_its_field(browser: Browser, backend: ConsoleBackend) -> None:
    put(backend, "tidy", PLAIN)
    for section, fields in (
        ("name", {"name": "my job"}),
        ("name", {"name": "tidy", "command": "mine"}),
        ("machines", {"where": "named"}),
        ("times", {"repeat": "daily", "time": "2pm"}),
        ("times", {"repeat": "daily", "timezone": "Peking"}),
        ("params", {"name-0": "a", "name-1": "a"}),
        ("params", {"name-0": "a", "repeat": "daily"}),
        ("params", {"name-0": "a", "type-0": "date", "default-0": "soon"}),
        ("messages", {"notify": "chat", "repeat": "daily"}),
        ("timeout", {"timeout": "soon", "retries": "1"}),
        ("retries", {"timeout": "5m", "retries": "-1", "where": "each"}),
        ("secrets", {"secrets": "db"}),
        ("secrets", {"secrets": "A=db\nA=other"}),
        ("secrets", {"secrets": "A=no name"}),
        ("messages", {"successes": "on"}),
    ):
        for path in ("/new-job/preview", "/new-job"):
            page = browser.post(path, **FORM | fields).text
            assert re.findall(r'id="findings-(\w*)"[^>]*>\s*<p', page) == [section], findings(page)
    assert not stored(backend, "backup")


def test_the_form_goes_on_in_yaml(browser: Browser, backend: ConsoleBackend) -> None:
    assert findings(browser.get("/new-job").text) == []
    text = text_of(browser.post("/new-job", **FORM, yaml="1").text)
    assert (text, stored(backend, "backup")) == ("jobId: backup\ntask:\n  content: 'true'\n", {})
