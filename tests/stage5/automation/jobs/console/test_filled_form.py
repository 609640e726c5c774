"""Edit offers the form for each job that it can hold, and YAML for the others."""

import re
from typing import Any, get_args

import pytest

from common.features.notifications.receivers import Event
from common.features.schedules.schedule import Schedule
from stage5_ops.automation.calendars.model import Calendar
from stage5_ops.automation.calendars.store import CalendarStore
from tests.stage5.automation.jobs.console.sample_jobs import PLAIN, RELEASE, put
from tests.stage5.automation.jobs.console.sent_forms import sent_by, text_of
from tests.stage5.automation.jobs.console.test_editor import HOOK, stored
from tests.stage5.console.conftest import Browser, ConsoleBackend

pytestmark = pytest.mark.long

EDIT = "/jobs/one/edit"
TASK = {"content": "true"}
RULES = {
    "timezone": "Europe/Berlin",
    "overlap": "queue",
    "catchUp": "none",
    "jitter": 30,
    "lateAfter": 5400,
    "except": ["2150-12-24", "2150-12-27/2150-12-31"],
    "calendar": "office",
    "workday": -1,
    # The clocks show 02:30 for the second time.
    "from": "2026-10-25T01:30:00Z",
    "until": "2151-01-01T00:00:05Z",
}


@pytest.mark.parametrize(
    "job",
    [
        {"task": {"content": "\n a: `<b>`\n", "timeout": 5430, "retries": 2, "secrets": {"A": "db", "B": "key"}}},
        {"task": TASK, "params": {"day": {"type": "date"}, "region": {"type": "text"}}, "once": ["region", "day"]},
        {"task": TASK | {"timeout": 0.25, "labels": {"dts.agent": "off"}, "notify": HOOK["url"]}},
        {"task": TASK | {"labels": {"role": "db"}}, "schedule": {"cron": "5 4 * * 0", "timezone": "Asia/Tokyo"}},
        {"workflow": {"tasks": {"ship": TASK | {"onEach": ["b", "a"]}}}, "schedule": {"cron": "05 4 * * 7"}},
        {"workflow": {"tasks": {"run": TASK | {"onEach": True}}}, "schedule": {"cron": "0 0 15 * *"}},
        PLAIN | {"schedule": {"every": "2h", "notify": {"url": HOOK["url"], "on": list(get_args(Event))}}},
        PLAIN
        | {"params": {"b": {"type": "boolean", "default": False}, "a": {"type": "choice", "choices": ["1", "no"]}}},
    ],
)
def test_an_untouched_form_changes_nothing(browser: Browser, backend: ConsoleBackend, job: dict[str, Any]) -> None:
    put(backend, "one", job)
    assert browser.post(EDIT, **sent_by(browser.get(EDIT).text)).status == 303
    assert stored(backend, "one")["revision"] == 1


@pytest.mark.parametrize(
    ("job", "reason"),
    [
        (RELEASE, "several steps"),
        (
            {"task": TASK | {"retries": 1, "retryDelay": 90, "delay": 5, "maxRetryDelay": 600}, "lateAfter": 90},
            "task.retryDelay",
        ),
        ({"task": {"content": ["ls", "-l"]}}, ": task.content."),
        ({"task": TASK | {"notify": HOOK}}, ": task.notify.headers."),
        (PLAIN | {"description": "two\nlines", "approval": {"role": "operator"}}, ": description, approval."),
        (PLAIN | {"params": {"a": {"type": "choice", "choices": ["x,y", "z"]}}}, ": params.a.choices."),
        (PLAIN | {"params": {"a": {}}, "schedule": {"every": "1h", "params": {"a": "b"}}}, ": schedule.params."),
    ],
)
def test_other_jobs_open_in_yaml_with_the_reason(
    browser: Browser, backend: ConsoleBackend, job: dict[str, Any], reason: str
) -> None:
    put(backend, "one", job)
    page = browser.get(EDIT).text
    assert reason in re.findall('id="why-yaml">([^<]*)', page)[0]
    assert browser.post(EDIT, text=text_of(page), revision="1").status == 303
    assert stored(backend, "one")["revision"] == 1


def test_the_form_does_not_overwrite_a_change_unseen(browser: Browser, backend: ConsoleBackend) -> None:
    put(backend, "one", PLAIN)
    mine = sent_by(browser.get(EDIT).text) | {"retries": "3"}
    put(backend, "one", {"task": TASK | {"timeout": 1800}})
    assert 'name="revision" value="1"' in browser.post(EDIT, **mine, yaml="1").text
    assert browser.post(EDIT, **mine).status == 303
    assert stored(backend, "one")["task"] == TASK | {"timeout": 1800, "retries": 3}


@pytest.mark.parametrize("times", [{"cron": ["0 9 * * *", "5 4 * * MON"]}, {"every": "2h", "offset": "5m"}])
def test_both_forms_keep_all_rules_of_a_schedule(
    browser: Browser, backend: ConsoleBackend, times: dict[str, Any]
) -> None:
    CalendarStore(backend.store).put("office", Calendar.of({"weekend": ["SUN"]}), "tester")
    task = TASK | {"startWithin": 90}
    put(backend, "one", {"task": task, "schedule": times | RULES})
    assert browser.get("/schedules/one/edit").headers["Location"] == EDIT
    backend.service.put_schedule("bare", Schedule.of(times | RULES | {"task": task}), "tester")
    for path, action in ((EDIT, EDIT), ("/schedules/bare/edit", "/schedules/new")):
        assert "No changes." in browser.followed(browser.post(action, **sent_by(browser.get(path).text))).text
