"""When two people edit the same thing, both changes are kept, unless they are in the same field."""

from pathlib import Path
from typing import Any

import pytest

from common.features.schedules.schedule import Schedule
from stage5_ops.automation.calendars.operations import StoreCalendars
from stage5_ops.automation.jobs.operations import StoreJobs
from stage5_ops.console.merging import Conflict, merge
from stage5_ops.system.projects.operations import StoreProjects
from tests.stage5.access.secrets.conftest import add_keyring, key_file
from tests.stage5.automation.jobs.console.sample_jobs import PLAIN, RELEASE, REPORT, allow_jobs, put
from tests.stage5.automation.jobs.console.sent_forms import conflicts_in, seen_in, sent_by, text_of
from tests.stage5.console.conftest import Browser, ConsoleApp, ConsoleBackend, Tokens

EDIT = "/jobs/one/edit"
NIGHTLY: dict[str, Any] = {"cron": "0 3 * * *", "task": {"content": "./pay"}}


def job(backend: ConsoleBackend) -> Any:
    return StoreJobs.on(backend.service).job("one")


@pytest.mark.parametrize(
    ("mine", "theirs", "merged"),
    [
        ({"a": 2, "b": {"c": 1}}, {"a": 1, "b": {"c": 3}}, {"a": 2, "b": {"c": 3}}),
        ({"a": 2, "b": {"c": 1}}, {"a": 2, "b": {"c": 1}}, {"a": 2, "b": {"c": 1}}),
        ({"b": {"c": 1, "d": 2}}, {"a": 1, "b": {"e": 3}}, {"b": {"e": 3, "d": 2}}),
        ({"b": {"c": 1}, "a": 1}, {"a": 1, "b": {"c": 1}, "f": 2}, {"b": {"c": 1}, "a": 1, "f": 2}),
    ],
)
def test_changes_of_different_fields_are_merged(mine: Any, theirs: Any, merged: Any) -> None:
    found = merge({"a": 1, "b": {"c": 1}}, mine, theirs)
    assert (list(found.fields.items()), found.conflicts) == (list(merged.items()), [])


def test_a_list_and_a_removed_part_conflict_as_a_whole() -> None:
    seen = {"task": {"args": [1]}, "schedule": {"every": "1h"}}
    found = merge(seen, {"task": {"args": [1, 2]}}, {"task": {"args": [0, 1]}, "schedule": {"every": "2h"}})
    assert found.conflicts == [Conflict("task.args", "[1, 2]", "[0, 1]"), Conflict("schedule", "", '{"every": "2h"}')]


@pytest.mark.long
@pytest.mark.parametrize(
    "old",
    [
        REPORT,
        RELEASE | {"approval": {}},
        {"task": {"content": "true", "timeout": 5400}, "schedule": {"cron": "0 3 * * *", "timezone": "Asia/Tokyo"}},
        {"task": {"content": "true", "notify": {"url": "https://example.com/a", "headers": {"X-Key": "hush"}}}},
    ],
)
def test_an_untouched_job_undoes_nothing(browser: Browser, backend: ConsoleBackend, old: dict[str, Any]) -> None:
    put(backend, "one", old)
    page = browser.get(EDIT).text
    form = {"text": text_of(page), "revision": "1"} if 'name="text"' in page else sent_by(page)
    put(backend, "one", {"task": {"content": "other"}})

    assert "No changes." in browser.followed(browser.post(EDIT, **form)).text
    assert job(backend)["revision"] == 2


@pytest.mark.long
def test_two_changes_that_do_not_fit_together_are_shown(browser: Browser, backend: ConsoleBackend) -> None:
    put(backend, "one", PLAIN)
    put(backend, "one", PLAIN | {"schedule": {"every": "1h"}})

    refused = browser.post(EDIT, text="{task: {content: 'true'}, schedule: {cron: 0 3 * * *}}", revision="1")

    assert (refused.status, job(backend)["revision"]) == (422, 2)
    assert ("every: 1h" in text_of(refused.text), "cron: 0 3" in text_of(refused.text)) == (True, True)


@pytest.mark.long
@pytest.mark.parametrize(
    ("path", "action", "command"), [(EDIT, EDIT, "command"), ("/schedules/bare/edit", "/schedules/new", "content")]
)
def test_an_admin_sees_the_change_of_an_operator_before_trusting_it(
    guarded: ConsoleApp, tokens: Tokens, backend: ConsoleBackend, path: str, action: str, command: str
) -> None:
    put(backend, "one", PLAIN)
    backend.service.put_schedule("bare", Schedule.of(NIGHTLY), "ann")
    ann, bob = guarded.browser(), guarded.browser()
    ann.log_in(tokens.admin)
    bob.log_in(tokens.operator)
    anns = sent_by(ann.get(path).text) | {"retries": "3"}
    del anns["form_key"]
    assert bob.post(action, **anns | {"retries": "", command: "./bobs"}).status == 303

    shown = ann.post(action, **anns)

    assert (shown.status, "Check them, and save again." in shown.text) == (412, True)
    both = sent_by(shown.text)
    assert (both["retries"], both[command]) == ("3", "./bobs")
    assert ann.post(action, **both).status == 303


@pytest.mark.long
def test_a_schedule_shows_the_same_field_and_stays_paused(browser: Browser, backend: ConsoleBackend) -> None:
    backend.service.put_schedule("pay", Schedule.of(NIGHTLY), "ann")
    mine = sent_by(browser.get("/schedules/pay/edit").text) | {"time": "04:00"}
    backend.service.put_schedule("pay", Schedule.of({"cron": "0 5 * * *", "task": {"content": "./bobs"}}), "bob")
    browser.post("/schedules/pay/pause")

    shown = browser.post("/schedules/new", **mine)

    assert conflicts_in(shown) == ["cron", "0 5 * * *", "0 4 * * *"]
    browser.post("/schedules/new", **sent_by(shown.text))
    found: Any = backend.service.schedule("pay")
    assert (found["cron"], found["task"]["content"], found["paused"]) == ("0 4 * * *", "./bobs", True)


@pytest.mark.long
def test_a_command_conflicts_with_the_job_that_has_replaced_it(browser: Browser, backend: ConsoleBackend) -> None:
    put(backend, "one", PLAIN)
    backend.service.put_schedule("pay", Schedule.of(NIGHTLY), "ann")
    opened = sent_by(browser.get("/schedules/pay/edit").text)
    backend.service.put_schedule("pay", Schedule.of({"cron": "0 3 * * *", "job": "one"}), "bob")

    assert browser.post("/schedules/new", **opened | {"time": "04:00"}).status == 303
    found: Any = backend.service.schedule("pay")
    assert (found["cron"], found["job"]) == ("0 4 * * *", "one")

    shown = browser.post("/schedules/new", **opened | {"content": "./pay --eu"})
    assert conflicts_in(shown)[:2] == ["task", "job: one"]
    browser.post("/schedules/new", **sent_by(shown.text))
    found = backend.service.schedule("pay")
    assert (found["cron"], found["task"]["content"], found.get("job")) == ("0 4 * * *", "./pay --eu", None)


@pytest.mark.long
def test_a_schedule_that_was_removed_keeps_the_input(browser: Browser, backend: ConsoleBackend) -> None:
    backend.service.put_schedule("pay", Schedule.of(NIGHTLY), "ann")
    mine = sent_by(browser.get("/schedules/pay/edit").text)
    backend.service.delete_schedule("pay", "bob")

    shown = browser.post("/schedules/new", **mine)

    assert ("has removed it" in shown.text, backend.service.schedule("pay")) == (True, None)
    assert browser.post("/schedules/new", **sent_by(shown.text)).status == 303


@pytest.mark.long
def test_a_calendar_keeps_both_days_and_asks_about_the_same_one(browser: Browser, backend: ConsoleBackend) -> None:
    allow_jobs(backend)
    calendars = StoreCalendars.on(backend.service)
    calendars.put_calendar("cn", {"validUntil": "2150-06-30"}, "ann")
    form = {"seen": seen_in(browser.get("/calendars/cn")), "validUntil": "2150-06-30"}
    calendars.put_calendar("cn", {"validUntil": "2150-12-31", "holidays": {"2150-01-01": "Bob's"}}, "bob")

    browser.post("/calendars/cn", first="2150-03-02", mark="holiday", name="Eid", **form)
    shown = browser.post("/calendars/cn", first="2150-01-01", mark="usual", **form)

    found: Any = calendars.calendar("cn")
    assert (found["validUntil"], list(found["holidays"])) == ("2150-12-31", ["2150-01-01", "2150-03-02"])
    assert conflicts_in(shown)[0] == "2150-01-01"
    assert 'name="first" value="2150-01-01"' in shown.text
    assert browser.post("/calendars/cn", first="2150-01-01", mark="usual", seen=seen_in(shown)).status == 303


@pytest.mark.long
def test_a_secret_asks_before_it_replaces_a_newer_value(
    browser: Browser, backend: ConsoleBackend, tmp_path: Path
) -> None:
    add_keyring(backend.store, key_file(tmp_path / "keys"))
    browser.post("/secrets", name="bank", value="the old key", jobs="pay")
    form = {"name": "bank", "editing": "1", "jobs": "pay", "seen": seen_in(browser.get("/secrets?edit=bank"))}
    browser.post("/secrets", **form | {"value": "the key of Bob", "jobs": "pay, refund"})

    shown = browser.post("/secrets", **form, value="the key of Ann")

    assert conflicts_in(shown) == ["Version", "2", "A new value"]
    assert ('value="pay, refund"' in shown.text, "Enter the new value again" in shown.text) == (True, True)
    assert "key of" not in shown.text
    browser.post("/secrets/remove", name="bank", force="1")
    assert "has removed it" in browser.post("/secrets", **form, value="the key of Ann").text


@pytest.mark.long
def test_a_project_keeps_both_quotas_and_asks_about_the_same_one(browser: Browser, backend: ConsoleBackend) -> None:
    allow_jobs(backend)
    projects = StoreProjects.on(backend.service)
    projects.add_project("shop", {"maxRunning": 2, "maxWaiting": 50}, "ann")
    form = {"seen": seen_in(browser.get("/projects/shop")), "maxRunning": "2", "maxWaiting": "50"}
    projects.set_project("shop", {"maxRunning": 5}, "bob")

    browser.post("/projects/shop", **form | {"maxWaiting": "70"})
    shown = browser.post("/projects/shop", **form | {"maxRunning": "9"})

    found: Any = projects.project("shop")
    assert (found["maxRunning"], found["maxWaiting"]) == (5, 70)
    assert conflicts_in(shown)[1:] == ["5", "9"]
