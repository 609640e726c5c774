"""A job is made with a form, without YAML."""

import re
from typing import Any

import pytest

from stage5_ops.automation.jobs.console.editing.proposed_id import proposed_id
from tests.stage5.automation.jobs.console.sample_jobs import PLAIN, allow_jobs, put
from tests.stage5.automation.jobs.console.sent_forms import text_of
from tests.stage5.automation.jobs.console.test_editor import findings, stored
from tests.stage5.console.conftest import Browser, ConsoleBackend

pytestmark = pytest.mark.long

FORM = {"name": "backup", "command": "true", "time": "14:05", "weekday": "0", "monthday": "15", "every": "15m"}
TASK = {"content": "true"}
URL = "https://example.org/hook"


@pytest.fixture(autouse=True)
def _stage_5(backend: ConsoleBackend) -> None:
    allow_jobs(backend)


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


def test_an_error_is_shown_at_its_field(browser: Browser, backend: ConsoleBackend) -> None:
    put(backend, "tidy", PLAIN)
    for section, fields in (
        ("name", {"name": "my job"}),
        ("name", {"name": "tidy", "command": "mine"}),
        ("title", {"title": "a" * 101}),
        ("times", {"repeat": "daily", "jitter": "some"}),
        ("startWithin", {"startWithin": "soon"}),
        ("machines", {"where": "named"}),
        ("times", {"repeat": "daily", "time": "2pm"}),
        ("times", {"repeat": "daily", "timezone": "Peking"}),
        ("params", {"name-0": "a", "name-1": "a"}),
        ("params", {"name-0": "a", "repeat": "daily"}),
        ("params", {"name-0": "a", "type-0": "date", "default-0": "soon"}),
        ("cwd", {"cwd": "app"}),
        ("cwd", {"cwd": "app", "where": "each"}),
        ("repair", {"repair": "some"}),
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


@pytest.mark.parametrize(
    ("title", "prefix", "job_id"),
    [
        ("Nightly DB backup", "", "nightly-db-backup"),
        ("每日对账", "billing-", "billing-mrdz"),
        ("Billing: Größe (ＥＵ)", "billing-", "billing-grosse-eu"),
        ("db_dump.v2", "", "db_dump.v2"),
        ("ab " * 30, "", "ab-" * 20 + "ab"),
        ("Отчёт", "", "job-[0-9a-f]{4}"),
    ],
)
def test_an_id_is_proposed_for_any_title(title: str, prefix: str, job_id: str) -> None:
    assert re.fullmatch(job_id, proposed_id(title, prefix))


def test_a_form_that_is_sent_twice_creates_one_job(browser: Browser, backend: ConsoleBackend) -> None:
    assert findings(browser.post("/new-job", command="true").text) == ["Give the job a name."]
    assert 'placeholder="mrdz"' in browser.post("/new-job/preview", title="每日对账").text
    assert [browser.post("/new-job", title="每日对账", command=command).status for command in "ab"] == [303, 409]
    assert stored(backend, "mrdz")["title"] == "每日对账"


@pytest.mark.parametrize(
    ("pasted", "schedule"),
    [
        ("0 0 12 ? * 2 *", {"cron": "0 12 * * MON"}),
        ("0 0 12 ? * MON-FRI", {"cron": "0 12 * * MON-FRI"}),
        ("0 0 12 ? * 1-7", {"cron": "0 12 * * SUN,MON,TUE,WED,THU,FRI,SAT"}),
        ("5/30 * * * * ?", {"every": "30s", "offset": "5s"}),
        ("0 0 2 * * ?\r\n30 9 * * 1", {"cron": ["0 2 * * *", "30 9 * * 1"]}),
        ("30 0 2 * * ?", None),
        ("0 0 2 * * ? 2150", None),
        ("5/30 * * * * ?\r\n30 9 * * 1", None),
    ],
)
def test_quartz_is_converted_only_where_that_is_exact(
    browser: Browser, backend: ConsoleBackend, pasted: str, schedule: dict[str, Any] | None
) -> None:
    form = FORM | {"repeat": "cron", "cron": pasted}
    assert ("is saved as" in browser.post("/new-job/preview", **form).text) == bool(schedule)
    browser.post("/new-job", **form)
    assert stored(backend, "backup").get("schedule") == schedule


@pytest.mark.parametrize(
    ("days", "in_spring", "in_quartz"),
    [
        ("? * 1-5", "MON-FRI", "SUN,MON,TUE,WED,THU"),
        ("? * 6L", "SATL", "FRIL"),
        ("? * 2#1", "TUE#1", "MON#1"),
        ("* * 1-5", "MON-FRI", None),
        ("? * 0", "SUN", None),
    ],
)
def test_the_person_chooses_where_spring_and_quartz_differ(
    browser: Browser, backend: ConsoleBackend, days: str, in_spring: str, in_quartz: str | None
) -> None:
    times = {"repeat": "cron", "cron": f"0 0 9 {days}"}
    bare = {"scheduleId": "bare", "content": "true"}
    for refused in (browser.post("/new-job", **FORM | times), browser.post("/schedules/new", **bare | times)):
        assert refused.status == 422
        assert f"0 9 * * {in_spring}" in refused.text
        assert not re.search('"(spring|quartz)" selected', refused.text)
    for dialect, expected in {"spring": in_spring, "quartz": in_quartz}.items():
        browser.post("/new-job", **FORM | times | {"name": dialect, "dialect": dialect})
        assert stored(backend, dialect).get("schedule") == (expected and {"cron": f"0 9 * * {expected}"})
    assert (
        f"0 9 * * {in_spring}"
        in browser.followed(browser.post("/schedules/new", **bare | times, dialect="spring")).text
    )


@pytest.mark.parametrize(
    "cron", ["0 0 9 ? * 1-5", "0 12 ? * 2", "30 0 2 * * ?", "0 0 2 * * ? 2150", "H 2 * * *", "*/45 * * * *", ""]
)
def test_advice_about_cron_is_chinese_and_has_no_backticks(browser: Browser, cron: str) -> None:
    browser.get("/language?to=zh-CN&back=/jobs")
    (advice,) = findings(browser.post("/new-job/preview", **FORM, repeat="cron", cron=cron).text)
    assert not re.search("`|[a-z]+ [a-z]+", advice)


def test_the_first_and_last_day_are_typed_in_the_zone_of_the_schedule(
    browser: Browser, backend: ConsoleBackend
) -> None:
    browser.post(
        "/new-job", **FORM | {"repeat": "daily", "timezone": "Asia/Shanghai", "from": "2150-01-02"}, until="2150-01-03"
    )
    assert stored(backend, "backup")["schedule"]["until"] == "2150-01-03T15:59:59.000Z"
    assert stored(backend, "backup")["schedule"]["from"] == "2150-01-01T16:00:00.000Z"
    assert 'value="2150-01-02 00:00"' in browser.get("/jobs/backup/edit").text
