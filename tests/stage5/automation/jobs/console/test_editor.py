"""Operators write jobs in the console, except those that come from files."""

import html
import re
from typing import Any

import pytest

from common.features.schedules.schedule import Schedule
from stage5_ops.automation.jobs.console.editor import EXAMPLE
from stage5_ops.automation.jobs.operations import StoreJobs
from tests.stage5.automation.jobs.console.sample_jobs import PLAIN, RELEASE, REPORT, allow_jobs, put, start
from tests.stage5.automation.jobs.console.sent_forms import text_of
from tests.stage5.console.conftest import Browser, ConsoleApp, ConsoleBackend, Tokens

pytestmark = pytest.mark.long

HOOK = {"url": "https://example.org/hook/s3cret-path", "headers": {"Authorization": "s3cret-header"}}


@pytest.fixture(autouse=True)
def _stage_5(backend: ConsoleBackend) -> None:
    allow_jobs(backend)


def findings(page: str) -> list[str]:
    found = re.findall(r'<p class="finding[^>]*>(<(?:button|span).*?)</p>', page)
    return [html.unescape(re.sub("<[^>]*>", "", finding)) for finding in found]


def stored(backend: ConsoleBackend, job_id: str) -> dict[str, Any]:
    return StoreJobs.on(backend.service).job(job_id) or {}


def test_the_example_becomes_a_job_and_replaces_none(browser: Browser, backend: ConsoleBackend) -> None:
    example = text_of(browser.post("/new-job", yaml="1").text)
    assert 'name="param-name"' in browser.followed(browser.post("/new-job", text=example)).text
    second = browser.post("/new-job", text=example.replace("Greets", "Waves at"), revision="1")
    assert (second.status, stored(backend, "hello")["revision"]) == (409, 1)


@pytest.mark.parametrize(
    "job", [REPORT, RELEASE, {"task": {"content": "true", "notify": HOOK}}, PLAIN | {"oneAtATime": False}]
)
def test_saving_without_a_change_makes_no_revision(
    browser: Browser, backend: ConsoleBackend, job: dict[str, Any]
) -> None:
    put(backend, "one", job)
    text = text_of(browser.get("/jobs/one/edit").text).replace("\n", "\r\n")
    assert "No changes." in browser.followed(browser.post("/jobs/one/edit", text=text, revision="1")).text


@pytest.mark.parametrize(
    ("old", "new", "line"),
    [("description:", "descripton:", 2), ("type: date", "type: day", 5), ("task:", "params:", 6)],
)
def test_an_error_names_its_line_and_keeps_the_text(browser: Browser, old: str, new: str, line: int) -> None:
    refused = browser.post("/new-job", text=(text := EXAMPLE.replace(old, new)))
    assert (refused.status, text_of(refused.text), f'data-line="{line}"' in refused.text) == (422, text, True)


@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [
        ("description:", "descripton:", "第 2 行 没有 descripton 这个字段；是不是 description？"),
        ("type: date", "type: day", "params.day.type：应为以下值之一"),
        ("task:", "params:", "第 6 行 键 'params' 出现了两次"),
        ("task:", "task：", "请使用半角冒号"),
        ("  day:", "\tday:", "第 5 行 缩进使用了制表符"),
        ("default: today", "default: soon", "默认值无效：应为日期"),
        ("content: |", "timeout: soon\n  retries: x\n  content: |", "；第 8 行 task.retries"),
        ("content: |", "name: |", "task.content：此项为必填"),
        ("jobId: hello", "jobId: 你好", "须以字母或数字开头"),
        ("task:", "keep: 30\ntask:", "至少一小时"),
        ("task:", "schedule: {cron: 61 2 * * *}\ntask:", "分钟"),
        ("task:", "schedule: {cron: 30 2 * * *, timezone: Peking}\ntask:", "时区"),
    ],
)
def test_errors_are_chinese_on_a_chinese_page(browser: Browser, old: str, new: str, expected: str) -> None:
    browser.get("/language?to=zh-CN&back=/jobs")
    refused = browser.post("/new-job", text=EXAMPLE.replace(old, new))
    error = "；".join(findings(refused.text))
    assert expected in error
    assert not re.search("[a-z]+ [a-z]+", error)


def test_a_change_of_somebody_else_is_shown_and_not_lost(browser: Browser, backend: ConsoleBackend) -> None:
    put(backend, "tidy", PLAIN)
    put(backend, "tidy", {"task": {"content": "theirs"}})
    for revision in ("1", "", "x"):
        refused = browser.post("/jobs/tidy/edit", text="task: {content: mine}", revision=revision)
        assert (refused.status, text_of(refused.text)) == (412, "task: {content: mine}")
        assert re.search(r'class="added">\+ +content: theirs', refused.text)
        assert "Not removed" in browser.followed(browser.post("/jobs/tidy/delete", revision=revision)).text
    assert browser.post("/jobs/tidy/edit", text=EXAMPLE, revision="2").status == 422
    assert browser.post("/jobs/tidy/edit", text="task: {content: mine}", revision="2").status == 303
    assert stored(backend, "tidy")["task"]["content"] == "mine"


def test_each_revision_shows_what_it_changed(browser: Browser, backend: ConsoleBackend) -> None:
    for content in ("first", "<b>second</b>", "third"):
        put(backend, "tidy", {"task": {"content": content}})
    page = browser.get("/jobs/tidy/definition?revision=2").text
    changed = re.findall(r'class="(added|removed)">. +content: ([^<]*)', page)
    by_restore = [("removed", "third"), ("added", "&lt;b&gt;second&lt;/b&gt;")]
    assert changed == [*by_restore, ("removed", "first"), ("added", "&lt;b&gt;second&lt;/b&gt;")]
    assert browser.get("/jobs/tidy/definition?revision=9").status == 404


def test_a_viewer_sees_no_secrets_of_receivers(guarded: ConsoleApp, tokens: Tokens, backend: ConsoleBackend) -> None:
    put(backend, "tidy", {"task": {"content": "true", "notify": HOOK}})
    put(backend, "tidy", PLAIN)
    viewer = guarded.browser()
    viewer.log_in(tokens.viewer)
    page = viewer.get("/jobs/tidy/definition").text
    assert ("notify" in page, "s3cret" in page) == (True, False)


def test_an_operator_cannot_write_a_job_with_secrets(
    guarded: ConsoleApp, tokens: Tokens, backend: ConsoleBackend
) -> None:
    operator = guarded.browser()
    operator.log_in(tokens.operator)
    text = "jobId: dump\ntask: {content: pg_dump, secrets: {PGPASSWORD: db}}"
    refused = operator.post("/new-job", text=text)
    assert (refused.status, text_of(refused.text), stored(backend, "dump")) == (403, text, {})


def test_a_job_from_a_file_is_marked_and_stays_as_it_is(browser: Browser, backend: ConsoleBackend) -> None:
    put(backend, "tidy", PLAIN, source="ops")
    for path in ("/jobs", "/jobs/tidy", "/jobs/tidy/definition"):
        page = browser.get(path).text
        assert ("From a file: ops" in page, "/edit" in page, "/delete" in page) == (True, False, False)
    assert "change the file and run dts apply" in browser.get("/jobs/tidy").text
    refused = browser.get("/jobs/tidy/edit")
    assert (refused.status, "another role" in refused.text, "Try again" in refused.text) == (403, False, False)
    text = "jobId: tidy\ntask: {content: mine}"
    answers = [browser.post(path, text=text, revision="1") for path in ("/jobs/tidy/edit", "/jobs/tidy/delete")]
    assert [(one.status, "dts apply" in one.text) for one in answers] == [(403, True)] * 2
    assert browser.post("/new-job", text=text, revision="1").status == 409
    assert stored(backend, "tidy")["revision"] == 1


def test_a_schedule_from_a_file_can_only_be_paused_and_run(browser: Browser, backend: ConsoleBackend) -> None:
    backend.service.put_schedule("nightly", Schedule.of({"cron": "@daily"} | PLAIN), "tester")
    backend.redis.hset(backend.keys.schedule("nightly"), "source", "ops")
    before = backend.service.schedule("nightly") or {}
    for path in ("/jobs", "/schedules/nightly"):
        page = browser.get(path).text
        assert ("From a file: ops" in page, "/edit" in page, "/delete" in page) == (True, False, False)
    form = {
        "scheduleId": "nightly",
        "revision": before["revision"],
        "repeat": "cron",
        "cron": "@hourly",
        "content": "mine",
    }
    assert browser.get("/schedules/nightly/edit").status == 403
    assert [browser.post(path, **form).status for path in ("/schedules/new", "/schedules/nightly/delete")] == [403] * 2
    assert backend.service.schedule("nightly") == before
    assert browser.post("/schedules/nightly/pause").status == 303


def test_the_form_of_a_schedule_keeps_its_job(browser: Browser, backend: ConsoleBackend) -> None:
    put(backend, "report", REPORT)
    named = {"job": "report", "params": {"day": "yesterday"}}
    saved = backend.service.put_schedule("nightly", Schedule.of({"cron": "@daily"} | named), "tester")
    assert "This schedule runs a job." in browser.get("/schedules/nightly/edit").text
    browser.post(
        "/schedules/new",
        scheduleId="nightly",
        revision=(saved.document or {})["revision"],
        repeat="cron",
        cron="@hourly",
    )
    assert (backend.service.schedule("nightly") or {}).items() >= (named | {"cron": "@hourly"}).items()


def test_a_misspelt_variable_is_refused_with_its_line(browser: Browser) -> None:
    page = browser.post("/new-job", text=EXAMPLE.replace("PARAM_DAY", "PARAM_day"))
    assert page.status == 422
    assert "task.content: the job does not set PARAM_day; did you mean PARAM_DAY?" in page.text
    assert 'data-line="8"' in page.text


@pytest.mark.parametrize(
    ("field", "warning"),
    [
        ("type: HTTP", "no connected agent runs the type HTTP"),
        ("labels: {gpu: big}", "no agent has gpu=big"),
        ("# ask Mia", "Comments are not saved"),
        ("retries: 1 # ask Mia", "Comments are not saved"),
        ("name: >- # ask Mia\n    a", "Comments are not saved"),
    ],
)
def test_a_run_that_would_wait_and_a_lost_comment_get_a_warning(
    browser: Browser, backend: ConsoleBackend, field: str, warning: str
) -> None:
    backend.agent()
    text = f"jobId: a\ndescription: 'a # b'\ntask:\n  content: |\n    # kept\n    date\n  {field}\n"
    page = browser.post("/new-job/preview", text=text).text
    (found,) = findings(page)
    assert (found[:6], warning in found, "No errors" in page) == ("Line 7", True, False)
    assert warning in browser.followed(browser.post("/new-job", text=text)).text


def test_an_operator_learns_that_the_job_will_run_in_a_sandbox(
    guarded: ConsoleApp, tokens: Tokens, backend: ConsoleBackend
) -> None:
    assert backend.leases.take("web", "boot", 600, {"slots": 1, "types": "SHELL", "untrusted": "sandbox"})
    operator = guarded.browser()
    operator.log_in(tokens.operator)
    text = "jobId: backup\ntask: {content: ./backup}"
    assert "it will run in a sandbox" in operator.post("/new-job/preview", text=text).text
    assert "it will run in a sandbox" in operator.followed(operator.post("/new-job", text=text)).text


def test_the_type_of_a_plug_in_and_a_label_from_a_parameter_get_no_warning(
    browser: Browser, backend: ConsoleBackend
) -> None:
    assert backend.leases.take("web", "boot", 600, {"slots": 1, "types": "HTTP"})
    text = "jobId: a\nparams: {b: {choices: [c]}}\n"
    text += "task: {type: HTTP, content: x, labels: {dts.agent: web, b: {from: b}}}"
    assert "No errors" in browser.post("/new-job/preview", text=text).text


def test_a_preview_shows_form_graph_and_times_and_stores_nothing(browser: Browser, backend: ConsoleBackend) -> None:
    text = """jobId: ship
params: {share: {type: number, default: 0.5, title: <b>Share}}
workflow: {tasks: {build: {content: make}, push: {content: docker run app, needs: build}}}
schedule: {cron: 30 2 * * *}"""
    before = set(backend.redis.keys())
    page = browser.post("/new-job/preview", text=text).text
    for shown in ('name="param-share"', ">&lt;b&gt;Share</label>", "push ← build", " 02:30", 'data-line="3"'):
        assert shown in page
    assert set(backend.redis.keys()) <= before


@pytest.mark.parametrize(
    ("text", "line"),
    [
        ("task: {content: a}\njobId: other", 2),
        ("task: {content: a}\nparams: {day: {}}\nschedule: {every: 1h}", 3),
        ("task: {content: a}\nschedule: {cron: 0 1 * * *, calendar: none}", 2),
        ("workflow:\n  tasks:\n    a: {content: a, needs: b}", 3),
        ("workflow:\n  tasks:\n    a: {job: missing}", 3),
    ],
)
def test_a_preview_finds_what_saving_refuses(browser: Browser, backend: ConsoleBackend, text: str, line: int) -> None:
    put(backend, "tidy", PLAIN)
    for path in ("/jobs/tidy/edit/preview", "/jobs/tidy/edit"):
        (error,) = findings(browser.post(path, text=text, revision="1").text)
        assert error.startswith(f"Line {line} ")


def test_deleting_a_job_names_the_run_that_it_cancels(browser: Browser, backend: ConsoleBackend) -> None:
    put(backend, "tidy", {**PLAIN, "schedule": {"cron": "@yearly"}})
    browser.post("/schedules/tidy/run")
    assert "from tidy#1 on" in browser.followed(browser.post("/jobs/tidy/delete", revision="1")).text


def test_a_removed_job_keeps_the_page_with_its_runs(browser: Browser, backend: ConsoleBackend) -> None:
    put(backend, "tidy", PLAIN)
    run_id = start(backend, "tidy")
    browser.post("/jobs/tidy/delete", revision="1")
    assert not stored(backend, "tidy")
    assert run_id in browser.get("/jobs/tidy").text
