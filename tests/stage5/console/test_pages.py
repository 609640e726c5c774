"""All pages in both languages, with and without data, and error pages."""

import re

import pytest

from common.domain.result import Reason, Result, failure, success
from tests.stage5.console.conftest import Browser, ConsoleBackend

pytestmark = pytest.mark.long

PAGES = ("/", "/tasks", "/tasks/new", "/agents", "/system", "/dead-letters", "/audit")


@pytest.mark.parametrize("language", ["en", "zh-CN"])
@pytest.mark.parametrize("path", PAGES)
def test_every_page_works_without_any_data(browser: Browser, path: str, language: str) -> None:
    response = browser.get(path, **{"Accept-Language": language})
    assert response.status == 200
    assert f'<html lang="{language}">' in response.text
    assert len(re.findall("<h1", response.text)) == len(re.findall("<main", response.text)) == 1


def test_without_tasks_the_page_shows_how_to_submit_one(browser: Browser) -> None:
    for path in ("/runs", "/tasks"):
        text = browser.get(path).text
        assert "No tasks yet." in text
        assert "dts submit --wait" in text
        assert "/tasks/new?name=hello" in text


def test_a_filter_without_matches_does_not_claim_that_there_are_no_tasks(
    browser: Browser, backend: ConsoleBackend
) -> None:
    backend.submit("t")
    assert "No runs match these filters" in browser.get("/tasks?status=FAILED").text


@pytest.mark.parametrize("path", ["log", "log/text", "log/stream?attempt=1&position=0"])
def test_the_output_of_a_new_attempt_is_found_at_once(browser: Browser, backend: ConsoleBackend, path: str) -> None:
    backend.submit("t")
    assert browser.get("/tasks/t/log").text == ""
    backend.ends(backend.run("t"), None, "first line")
    assert "first line" in browser.get(f"/tasks/t/{path}").text


def test_the_page_of_a_task_shows_all_steps(browser: Browser, backend: ConsoleBackend) -> None:
    backend.submit("t", "echo hi", name="hello", tags={"team": "blue"}, retries=1)
    assert "Why is it waiting?" in browser.get("/tasks/t").text
    held = backend.run("t")
    backend.prints(held, "first line\n")
    running = browser.get("/tasks/t").text
    assert "Placement" in running
    assert "first line" in running
    assert 'data-stream="/tasks/t/log/stream?position=0"' in running
    backend.ends(held, failure(Reason.TIMEOUT, "ran into its time limit"), "last line\n", 11)
    ended = browser.get("/tasks/t").text
    assert "team:blue" in ended
    assert "last line" in ended
    assert "TIMEOUT" in ended
    assert 'class="b-failed"' in ended


def test_of_long_output_the_end_is_shown_and_the_rest_can_be_downloaded(
    browser: Browser, backend: ConsoleBackend
) -> None:
    backend.submit("t")
    held = backend.run("t")
    text = "".join(f"line {number}\n" for number in range(20_000))
    backend.prints(held, text)
    page = browser.get("/tasks/t").text
    assert "line 19999" in page
    assert "line 7\n" not in page
    assert "Only the end is shown" in page
    whole = browser.get("/tasks/t/log")
    assert whole.text == text
    assert whole.headers["Content-Disposition"] == 'attachment; filename="t.1.txt"'


def test_the_output_of_an_earlier_attempt_can_be_selected(browser: Browser, backend: ConsoleBackend) -> None:
    backend.submit("t", retries=1, retry_delay=0)
    backend.ends(backend.run("t"), failure(Reason.EXIT_CODE, "exit code 1", exit_code=1), "of the first\n")
    backend.store.promote("leader")
    backend.prints(backend.run("t"), "of the second\n")
    assert "of the second" in browser.get("/tasks/t").text
    first = browser.get("/tasks/t?attempt=1").text
    assert "of the first" in first
    assert "data-stream" not in first
    assert browser.get("/tasks/t?attempt=3").status == 404


def test_a_job_shows_how_often_its_runs_succeed(browser: Browser, backend: ConsoleBackend) -> None:
    for number in range(4):
        backend.submit(f"t{number}", name="night/run")
        backend.ends(
            backend.run(f"t{number}"), None if number else failure(Reason.EXIT_CODE, "exit code 3", exit_code=3)
        )
    backend.submit("other", name="night/run-2")
    text = browser.get("/jobs?name=night/run").text
    assert "75 %" in text
    assert "exit code 3" in text
    assert "/tasks/other" not in text
    assert browser.get("/jobs?name=none").status == 404


def test_the_page_of_an_agent_shows_its_tasks_and_failures(browser: Browser, backend: ConsoleBackend) -> None:
    for name in ("fails", "runs"):
        backend.submit(name)
    backend.ends(backend.run("fails"), failure(Reason.EXIT_CODE, "exit code 3", exit_code=3))
    backend.run("runs")
    text = browser.get("/agents/agent-1").text
    assert "/tasks/runs" in text
    assert "exit code 3" in text
    assert "Draining: 1 left" in browser.followed(browser.post("/agents/agent-1/drain", back="/agents/agent-1")).text
    assert browser.get("/agents/nobody").status == 404


def test_agents_are_shown_with_their_tasks(browser: Browser, backend: ConsoleBackend) -> None:
    backend.submit("t")
    backend.run("t", "agent-7")
    text = browser.get("/agents").text
    assert "agent-7" in text
    assert "1 of 4" in text


def test_the_traffic_of_the_bus_is_shown(browser: Browser, backend: ConsoleBackend) -> None:
    backend.service.around = {"traffic": [{"name": "queue:status", "waiting": 12345, "sent": None}]}
    assert "12\u202f345" in browser.get("/system").text


def test_an_unknown_path_returns_a_page_for_browsers_and_a_problem_for_programs(browser: Browser) -> None:
    page = browser.get("/nowhere", Accept="text/html")
    assert (page.status, "<h1>Page not found</h1>" in page.text) == (404, True)
    assert browser.get("/tasks/none").status == 404
    program = browser.get("/api/v1/nowhere", Accept="*/*")
    assert "may need a newer server" in program.text
    assert program.headers["Content-Type"] == "application/problem+json"


def test_without_a_manager_pages_show_an_error_and_recover(browser: Browser, backend: ConsoleBackend) -> None:
    backend.service.away = "no task-manager answers"
    response = browser.get("/")
    assert (response.status, response.headers["Retry-After"]) == (503, "1")
    assert "no server answers" in response.text
    backend.service.away = ""
    assert browser.get("/").status == 200


def test_the_language_is_that_of_the_browser_until_one_is_selected(browser: Browser) -> None:
    assert 'lang="zh-CN"' in browser.get("/", **{"Accept-Language": "zh-TW,zh;q=0.9,en;q=0.5"}).text[:200]
    assert 'lang="en"' in browser.get("/", **{"Accept-Language": "de"}).text[:200]
    chosen = browser.get("/language?to=zh-CN&back=/agents")
    assert chosen.headers["Location"] == "/agents"
    assert 'lang="zh-CN"' in browser.get("/", **{"Accept-Language": "en"}).text[:200]


@pytest.mark.parametrize(
    ("ended", "message"),
    [
        (
            failure(Reason.EXIT_CODE, "exit code 75", exit_code=75),
            r"Failed: exit code 75 after [\d.]+ m?s on agent-2, attempt 3 of 3",
        ),
        (success(), r"Succeeded after [\d.]+ m?s on agent-2, attempt 3 of 3"),
    ],
)
def test_the_first_line_of_a_task_says_how_it_ended(
    browser: Browser, backend: ConsoleBackend, ended: Result, message: str
) -> None:
    backend.submit("t", retries=2, retry_delay=0)
    for _ in range(2):
        backend.ends(backend.run("t"), failure(Reason.EXIT_CODE, "exit code 1", exit_code=1))
        backend.store.promote("leader")
    backend.ends(backend.run("t", "agent-2"), ended)
    text = browser.get("/tasks/t").text
    (headline,) = re.findall(r'id="headline">(.*?)</p>', text)
    assert re.fullmatch(message, headline)
    assert (
        text.index('id="headline"') < text.index('id="log"') < text.index('id="attempts"') < text.index('id="history"')
    )
    assert "Not successful: exit code 1. Another attempt follows." in text


def test_charts_show_what_the_task_managers_recorded(
    browser: Browser, backend: ConsoleBackend, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert "The first figures appear after a minute." in browser.get("/system").text
    backend.submit("t")
    # Both calls must be in the same minute.
    now = backend.redis.time()
    monkeypatch.setattr(backend.redis, "time", lambda: now)
    backend.store.record_minute()
    backend.store.record_minute()
    assert [one["PENDING"] for one in backend.store.minutes()] == [1]
