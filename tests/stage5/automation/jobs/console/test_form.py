"""A job is run with the form that comes from its parameters."""

import re
from html import unescape
from typing import Any

import pytest

from common.domain.errors import Unanswered
from stage5_ops.automation.jobs.operations import StoreJobs
from tests.stage5.automation.jobs.console.sample_jobs import RELEASE, REPORT, play, put, start
from tests.stage5.console.conftest import Browser, ConsoleApp, ConsoleBackend, PageResponse, Tokens

pytestmark = pytest.mark.long

FILLED = {"param-day": "2027-01-03", "param-region": "us", "param-rows": "7", "param-note": "by hand"}
HTML = '"><script>alert(1)</script></textarea>'


@pytest.fixture(autouse=True)
def _report(backend: ConsoleBackend) -> None:
    put(backend, "report", REPORT)


def send(browser: Browser, changed: dict[str, str] | None = None, **more: Any) -> PageResponse:
    form = {"revision": "1", "opened": "1.5", "fields": " ".join(REPORT["params"])} | FILLED | (changed or {})
    return browser.post("/jobs/report/run", **form, **more)


def params_of_runs(backend: ConsoleBackend) -> list[dict[str, Any]]:
    return [one["params"] for one in (StoreJobs.on(backend.service).job_runs("report", 10) or {})["runs"]]


def test_the_form_starts_a_run_and_leads_to_its_output(browser: Browser, backend: ConsoleBackend) -> None:
    page = browser.followed(send(browser, {"param-note": ""})).text
    # The box and the text were emptied, so they don't get their defaults.
    assert params_of_runs(backend) == [{"day": "2027-01-03", "region": "us", "rows": 7, "mail": False, "note": ""}]
    for shown in ("data-stream", 'href="/jobs/report"', "definition?revision=1", "2027-01-03", "Started by"):
        assert shown in page


def test_a_form_that_is_sent_twice_starts_one_run(guarded: ConsoleApp, tokens: Tokens, backend: ConsoleBackend) -> None:
    mine, theirs = guarded.browser(), guarded.browser()
    mine.log_in(tokens.operator)
    theirs.log_in(tokens.admin)
    assert send(mine).headers["Location"] == send(mine).headers["Location"]
    assert len(params_of_runs(backend)) == 1
    # Nothing else starts this report, so people may repeat it.
    for other in (send(theirs), send(mine, {"opened": "2.5"}), send(mine, {"param-rows": "8"})):
        assert other.status == 303
    assert len(params_of_runs(backend)) == 4


@pytest.mark.parametrize(
    ("changed", "field", "message"),
    [
        ({"param-day": ""}, "day", "必填"),
        ({"day-day": "today"}, "day", "只能选一个"),
        ({"param-rows": "1001"}, "rows", "整数"),
        ({"param-note": "--force"}, "note", "allowLeadingDash"),
        ({"param-note": "x" * 1_000_000}, "note", "字符"),
    ],
    ids=["missing", "two days", "too large", "dash", "1 MB"],
)
def test_an_error_is_shown_at_its_field_and_the_input_is_kept(
    browser: Browser, backend: ConsoleBackend, changed: dict[str, str], field: str, message: str
) -> None:
    refused = send(browser, changed, headers={"Accept-Language": "zh"})
    ((wrong, text),) = re.findall(r'id="param-(\w+)-wrong">([^<]*)', refused.text)
    assert (refused.status, wrong, message in text) == (422, field, True)
    assert all(f'value="{value}"' in refused.text for value in (FILLED | changed).values())
    assert params_of_runs(backend) == []


def test_a_job_that_changed_meanwhile_is_shown_again_before_it_runs(browser: Browser, backend: ConsoleBackend) -> None:
    put(backend, "report", REPORT | {"params": REPORT["params"] | {"zip": {"type": "boolean", "default": True}}})
    refused = send(browser)
    assert (refused.status, "The job has changed" in refused.text, params_of_runs(backend)) == (409, True, [])
    assert 'value="by hand"' in refused.text
    assert re.findall(r'name="param-(\w+)"[^>]* checked', refused.text) == ["zip"]


def test_after_a_lost_answer_the_same_form_can_be_sent_again(
    browser: Browser, backend: ConsoleBackend, monkeypatch: pytest.MonkeyPatch
) -> None:
    run_job = StoreJobs.on(backend.service).run_job

    def lose_answer(*given: Any, **named: Any) -> None:
        run_job(*given, **named)
        raise Unanswered("no answer")

    with monkeypatch.context() as patch:
        patch.setattr(backend.service, "run_job", lose_answer, raising=False)
        lost = send(browser)
    assert (lost.status, 'name="opened" value="1.5"' in lost.text) == (503, True)
    assert "already sent" in browser.followed(send(browser)).text
    assert len(params_of_runs(backend)) == 1


def test_run_again_fills_in_the_form_and_html_stays_text(browser: Browser, backend: ConsoleBackend) -> None:
    (task,) = play(backend, "report", "+", day="2027-01-03", region="us", note=f"{HTML}\nsecond line")
    page = browser.get(f"/tasks/{task}").text
    (again,) = re.findall(r'id="again" href="([^"]+)"', page)
    form = browser.get(again).text
    for filled in ('value="2027-01-03"', 'value="us" selected', "&lt;/textarea&gt;\nsecond line</textarea>"):
        assert filled in form
    assert "<script>alert" not in page + form


def test_run_again_takes_nothing_from_another_job(browser: Browser, backend: ConsoleBackend) -> None:
    put(backend, "other", REPORT)
    form = browser.get(f"/jobs/report?task={start(backend, 'other', day='2026-03-17')}").text
    assert ("2026-03-17" in form, "no longer stored" in form) == (False, True)


def test_a_job_with_a_workflow_leads_to_the_workflow(browser: Browser, backend: ConsoleBackend) -> None:
    put(backend, "release", RELEASE)
    page = browser.followed(browser.post("/jobs/release/run", None, None, revision="1", **{"param-version": "1.2"}))
    (again,) = re.findall(r'id="again" href="(/jobs/release\?workflow=[^"]+)"', page.text)
    assert 'value="1.2"' in browser.get(again).text


def test_the_page_lists_runs_with_their_figures_also_after_the_job_is_deleted(
    browser: Browser, backend: ConsoleBackend
) -> None:
    play(backend, "report", "-+++", day="2027-01-03")
    shown = (
        "75 % succeeded in the last 4 runs",
        "day=2027-01-03",
        ">mia<",
        "exit code 3",
        "HTTP 503 from the supplier",
    )
    page = browser.get("/jobs/report").text
    assert [one for one in shown if one not in page] == []
    browser.post("/jobs/report/delete", revision="1")
    page = browser.get("/jobs/report").text
    assert [one for one in (*shown, "This job was removed") if one not in page] == []
    assert (send(browser).status, browser.get("/jobs/unknown").status) == (404, 404)


def test_today_is_the_date_that_the_form_showed(browser: Browser, backend: ConsoleBackend) -> None:
    page = browser.get("/jobs/report").text
    (shown,) = re.findall(r'data-date="today">([0-9-]{10})<', page)
    assert f'name="date-today" value="{shown}"' in page
    send(browser, {"param-day": "", "day-day": "today", "date-today": "2020-02-29"})
    assert params_of_runs(backend)[0]["day"] == "2020-02-29"


def test_invisible_characters_of_an_earlier_value_are_shown(browser: Browser, backend: ConsoleBackend) -> None:
    note = "a\x1b[31m\u202eb"
    form = browser.get(f"/jobs/report?task={start(backend, 'report', day='today', note=note)}").text
    assert "invisible characters: <code>a␛[31m⟨U+202E⟩b</code>" in form
    assert (f'value="{note}"' in form, form.count("\x1b")) == (True, 1)
    assert "invisible characters" not in browser.get("/jobs/report").text


@pytest.mark.parametrize("default", [["a", "b"], ["a,b"], ['["a"]']])
def test_a_list_is_sent_back_unchanged_and_typed_commas_get_a_warning(
    browser: Browser, backend: ConsoleBackend, default: list[str]
) -> None:
    put(backend, "report", {"params": {"t": {"type": "list", "default": default}}, "task": {"content": "x"}})
    (shown,) = re.findall(r"\n([^<>]*)</textarea>", browser.get("/jobs/report").text)
    assert "one item" not in browser.followed(send(browser, {"revision": "2", "param-t": unescape(shown)})).text
    assert params_of_runs(backend) == [{"t": default}]
    assert "is read as one item" in browser.followed(send(browser, {"revision": "2", "param-t": "x,y"})).text


def test_a_description_and_a_range_have_a_line_each(browser: Browser, backend: ConsoleBackend) -> None:
    rows = {"type": "integer", "min": 1, "description": "Rows per page"}
    put(backend, "report", {"params": {"rows": rows}, "task": {"content": "./report"}})
    assert re.findall('<span class="below">(.*?)<', browser.get("/jobs/report").text) == [
        "Rows per page",
        "At least 1.",
    ]
