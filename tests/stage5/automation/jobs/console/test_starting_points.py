"""A new job begins at a starting point, or as a copy."""

import subprocess
from typing import Any

import pytest

from common.features.schedules.schedule import Schedule
from common.text.error_line import error_line
from stage5_ops.automation.jobs.console.editing.starting_points import first_texts
from stage5_ops.automation.jobs.model import Job
from tests.stage5.automation.jobs.console.sample_jobs import PLAIN, RELEASE, REPORT, allow_jobs, put
from tests.stage5.automation.jobs.console.sent_forms import sent_by, text_of
from tests.stage5.automation.jobs.console.test_editor import HOOK, findings, stored
from tests.stage5.console.conftest import Browser, ConsoleBackend

pytestmark = pytest.mark.long

TIMES = {"cron": "0 9 * * 1", "timezone": "Asia/Shanghai", "overlap": "queue"}


@pytest.fixture(autouse=True)
def _stage_5(backend: ConsoleBackend) -> None:
    allow_jobs(backend)


def save(browser: Browser, path: str, action: str = "/new-job", **typed: str) -> None:
    page = browser.get(path).text
    fields = {"text": text_of(page)} if '<textarea name="text"' in page else sent_by(page)
    answer = browser.post(action, **fields | typed)
    assert answer.status == 303, findings(answer.text)


@pytest.mark.parametrize("start", ["bash", "python", "url", "steps"])
def test_each_starting_point_is_a_job_without_warnings(browser: Browser, backend: ConsoleBackend, start: str) -> None:
    assert findings(browser.get(f"/new-job?start={start}").text) == []
    save(browser, f"/new-job?start={start}", title="Several steps", url="https://example.org/")
    edit = "/jobs/several-steps/edit"
    assert ('name="url"' in browser.get(edit).text) == (start == "url")
    save(browser, edit, edit, revision="1")
    assert stored(backend, "several-steps")["revision"] == 1


@pytest.mark.parametrize(("line", "error"), [("test -d /nope", "line 6: test -d /nope"), ("cd /nope", "No such file")])
def test_the_bash_script_names_its_error_or_else_its_line(line: str, error: str) -> None:
    command = ["bash", "-c", first_texts("bash")["command"] + line]
    done = subprocess.run(command, env={}, capture_output=True, text=True, check=False)
    assert error in error_line(done.stdout + done.stderr)


@pytest.mark.parametrize(
    "wrong",
    [
        {"url": ""},
        {"url": "http://a:b@example.org"},
        {"header_lines": "a b"},
        {"header_lines": "A: b\nA: c"},
        {"body": "a"},
        {"body": '{"a": 1, "a": 2}'},
        {"body": "{}", "method": "GET"},
        {"body": '{"a": {"from": "a"}}'},
        {"body": "[" * 400 + "]" * 400},
        {"body": "[1e999]"},
        {"body": r'["\ud800"]'},
        {"expect_json": "code: 200"},
        {"expect_status": "2xx"},
        {"header_lines": "A: $PARAM_A"},
    ],
)
def test_a_call_that_cannot_work_is_refused(browser: Browser, wrong: dict[str, str]) -> None:
    refused = browser.post("/new-job", **{"name": "call", "start": "url", "url": "http://example.org"} | wrong)
    assert (refused.status, len(findings(refused.text))) == (422, 1)


@pytest.mark.parametrize("job", [RELEASE, REPORT, PLAIN | {"schedule": TIMES}])
def test_a_copy_is_whole_and_belongs_to_no_file(browser: Browser, backend: ConsoleBackend, job: dict[str, Any]) -> None:
    put(backend, "one", job | {"title": "对账"}, source="ops")
    for copy_id in ("one-copy", "one-copy-2"):
        save(browser, "/new-job?from=one")
        copy = stored(backend, copy_id)
        assert Job.of_document(copy).document() == Job.of(job | {"title": "对账 (copy)"}).document()
        assert not copy["source"]


@pytest.mark.parametrize(
    ("typed", "expected"),
    [
        ({"cron": "0 0 25 * * ?"}, "it goes from 0 to 23"),
        ({"cron": "0 0 2，4 * * ？"}, "0 2,4 * * *"),
        ({"cron": "0 9 * * 2", "dialect": "quartz"}, "Paste the whole Quartz expression"),
        ({"name-0": "day", "type-0": "date"}, "or a date like"),
        ({"name": "taken", "repeat": ""}, "A schedule already has the id taken"),
    ],
)
def test_the_form_says_what_to_write(
    browser: Browser, backend: ConsoleBackend, typed: dict[str, str], expected: str
) -> None:
    backend.service.put_schedule("taken", Schedule.of(TIMES | {"task": {"content": "date"}}), "tester")
    assert expected in browser.post("/new-job/preview", **{"repeat": "cron", "cron": "@daily"} | typed).text


def test_the_pages_show_retries_weekdays_and_when_a_copy_runs(browser: Browser, backend: ConsoleBackend) -> None:
    put(backend, "one", {"title": "One", "task": {"content": "date", "retries": 2}, "schedule": TIMES})
    page = browser.get("/jobs/one").text
    assert '<dt>Retries</dt><dd class="text">2</dd>' in page
    assert "+08:00 Mon" in page
    assert "jobId: one\ntitle: One\n" in browser.get("/jobs/one/definition").text
    assert "as soon as you create it" in browser.get("/new-job?from=one").text


def test_a_copy_asks_for_the_hidden_headers_of_a_receiver(browser: Browser, backend: ConsoleBackend) -> None:
    put(backend, "one", {"task": {"content": "true", "notify": HOOK}})
    page = browser.get("/new-job?from=one").text
    assert ("s3cret-header" in page, "***" in findings(page)[0]) == (False, True)


def test_the_copy_of_a_schedule_is_a_job(browser: Browser, backend: ConsoleBackend) -> None:
    put(backend, "report", REPORT)
    step = {"job": "report", "params": {"day": "yesterday"}}
    works: dict[str, dict[str, Any]] = {"plain": {"task": {"content": "date"}}, "named": step}
    for name, work in works.items():
        backend.service.put_schedule(name, Schedule.of(TIMES | work), "tester")
        save(browser, f"/new-job?schedule={name}")
        assert stored(backend, f"{name}-copy")["schedule"] == TIMES
    assert stored(backend, "plain-copy")["task"] == {"content": "date"}
    assert stored(backend, "named-copy")["workflow"]["tasks"] == {"run": step}
    assert {browser.get(f"/new-job?{query}").status for query in ("from=none", "from=a+b", "schedule=none")} == {404}


@pytest.mark.parametrize("title", ["a ` b", "run `make` {0} <b>", "`dts docs jobs`"])
@pytest.mark.parametrize("work", [{"task": {"content": "date"}}, {"workflow": {"tasks": {"a": {"content": "date"}}}}])
def test_a_copy_keeps_any_title(browser: Browser, backend: ConsoleBackend, title: str, work: dict[str, Any]) -> None:
    put(backend, "one", work | {"title": title})
    save(browser, "/new-job?from=one")
    assert stored(backend, "one-copy")["title"] == f"{title} (copy)"
