"""A new job begins at a starting point, or as a copy."""

import subprocess
import sys
import threading
from collections.abc import Iterator
from typing import Any

import pytest
from werkzeug import Request, Response
from werkzeug.serving import make_server

from common.features.schedules.schedule import Schedule
from common.text.error_line import error_line
from stage5_ops.automation.jobs.console.editing.starting_points import first_texts
from stage5_ops.automation.jobs.console.editing.url_call import script_of_call, texts_of_call
from stage5_ops.automation.jobs.model import Job
from tests.stage5.automation.jobs.console.sample_jobs import PLAIN, RELEASE, REPORT, allow_jobs, put
from tests.stage5.automation.jobs.console.test_editor import HOOK, findings, stored, text_of
from tests.stage5.automation.jobs.console.test_filled_form import sent_by
from tests.stage5.console.conftest import Browser, ConsoleBackend

TIMES = {"cron": "0 9 * * 1", "timezone": "Asia/Shanghai", "overlap": "queue"}


@pytest.fixture(autouse=True)
def _stage_5(backend: ConsoleBackend) -> None:
    allow_jobs(backend)


@pytest.fixture
def shop() -> Iterator[str]:
    """The URL of a server that repeats each request, with the status that its path names."""

    @Request.application
    def answer(request: Request) -> Response:
        seen = [request.method, request.args.get("q"), request.headers.get("X-Key"), request.get_json(silent=True)]
        return Response(repr(seen), int(request.path[1:]), {"Location": "/200"})

    server = make_server("127.0.0.1", 0, answer)
    thread = threading.Thread(target=server.serve_forever, args=[0.01])
    thread.start()
    yield f"http://127.0.0.1:{server.port}"
    server.shutdown()
    thread.join()


def save(browser: Browser, path: str, action: str = "/new-job", **typed: str) -> None:
    page = browser.get(path).text
    fields = {"text": text_of(page)} if '<textarea name="text"' in page else sent_by(page)
    answer = browser.post(action, **fields | typed)
    assert answer.status == 303, findings(answer.text)


def run_python(script: str, **variables: str) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, "-"]
    return subprocess.run(command, input=script, env=variables, capture_output=True, encoding="utf-8", check=False)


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
    command = ["bash", "-c", first_texts({"start": "bash"})["command"] + line]
    done = subprocess.run(command, env={}, capture_output=True, text=True, check=False)
    assert error in error_line(done.stdout + done.stderr)


def test_a_call_sends_parameters_and_secrets_as_values(browser: Browser, backend: ConsoleBackend, shop: str) -> None:
    call = {"url": f"{shop}/200?q=账$PARAM_Q", "header_lines": "X-Key: ${KEY}", "body": '{"$ref":\r\n"$PARAM_Q\'"}'}
    call |= {"method": "PUT", "name-0": "q"}
    save(browser, "/new-job?start=url", name="call", **call)
    page = browser.get("/jobs/call/edit").text
    assert sent_by(page).items() >= call.items()
    (warning,) = findings(page)
    assert "No secret sets KEY" in warning
    assert f"PUT {shop}/200" in browser.get("/jobs/call").text
    done = run_python(stored(backend, "call")["task"]["content"], PARAM_Q='a&b="$KEY"', KEY="k\n")
    expected = ["PUT", '账a&b="$KEY"', "k", {"$ref": 'a&b="$KEY"\''}]
    assert (done.returncode, done.stdout.splitlines()[0]) == (0, repr(expected))


@pytest.mark.parametrize("status", [302, 500])
def test_a_call_fails_with_its_status_and_shows_the_answer(shop: str, status: int) -> None:
    done = run_python(script_of_call({"url": f"{shop}/{status}"}))
    assert (done.returncode, done.stderr[:8], "GET" in done.stdout) == (1, f"HTTP {status}", True)


def test_a_call_that_was_changed_by_hand_is_a_plain_script() -> None:
    assert texts_of_call(script_of_call({"url": "https://example.org"}) + "print(1)\n") == {}


@pytest.mark.parametrize(
    "wrong",
    [
        {"url": ""},
        {"url": "http://a:b@example.org"},
        {"header_lines": "a b"},
        {"body": "a"},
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


def test_an_old_link_for_a_new_schedule_fills_the_form(browser: Browser, backend: ConsoleBackend) -> None:
    link = "/schedules/new?scheduleId=old&content=date&every=5m&from=2150-01-01T00:00:00Z&timeout=60"
    save(browser, browser.get(link).headers["Location"])
    job = stored(backend, "old")
    assert job["schedule"] == {"every": "5m", "from": "2150-01-01T00:00:00.000Z"}
    assert job["task"] == {"content": "date", "timeout": 60}


@pytest.mark.parametrize("title", ["a ` b", "run `make` {0} <b>", "`dts docs jobs`"])
@pytest.mark.parametrize("work", [{"task": {"content": "date"}}, {"workflow": {"tasks": {"a": {"content": "date"}}}}])
def test_a_copy_keeps_any_title(browser: Browser, backend: ConsoleBackend, title: str, work: dict[str, Any]) -> None:
    put(backend, "one", work | {"title": title})
    save(browser, "/new-job?from=one")
    assert stored(backend, "one-copy")["title"] == f"{title} (copy)"
