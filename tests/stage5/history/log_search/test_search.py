"""A search in output, as users make it: by the API, the client, `dts list` and the console."""

import json
from typing import Any

import pytest
from click.testing import CliRunner
from redis import Redis

from common.clock import SystemClock
from common.domain.errors import InvalidTask, Unavailable
from common.domain.output import as_text
from common.domain.query import Query
from dts_tools.cli.commands.tasks import list_tasks
from dts_tools.cli.connection import Connection
from stage5_ops.history.log_search.operations import StoreSearch
from tests.stage5.automation.jobs.console.sample_jobs import PLAIN, put, start
from tests.stage5.console.conftest import Browser, ConsoleBackend, MakeApi
from tests.stage5.history.log_search.conftest import ArchivedBackend
from tests.stage5.projects import runner_service

pytestmark = pytest.mark.long


def found(backend: ConsoleBackend, text: str, query: Query | None = None, limit: int = 50) -> list[str]:
    ids, cursor = list[str](), ""
    while True:
        page = StoreSearch.on(backend.service).search_output(text, query or Query(), limit, cursor)
        ids += [one.task.task_id for one in page.matches]
        if not (cursor := page.next_cursor):
            return ids


def ask(browser: Browser, **parameters: str) -> tuple[int, Any]:
    response = browser.client.get("/api/v1/tasks:search", query_string=parameters)
    return response.status_code, response.json


@pytest.mark.parametrize("archived", [True, False])
def test_a_whole_log_is_searched_with_and_without_an_archive(backend: ArchivedBackend, archived: bool) -> None:
    if not archived:
        backend.redis.flushdb()
        backend = ArchivedBackend(backend.redis, None)
    backend.ran("long", "beginning\n" + "x" * 3000 + "middle" + "x" * 3000 + "\nthe end\n")
    backend.ends(backend.run(backend.submit("gbk", output_encoding="gbk")), text=as_text("连接失败\n".encode("gbk")))
    if archived:
        backend.mover.settle()
    assert [found(backend, text) for text in ("Beginning", "middle", "THE END")] == [["long"]] * 3
    assert found(backend, "连接") == ["gbk"]


def test_running_tasks_come_first_and_a_retried_task_is_listed_once(backend: ArchivedBackend) -> None:
    backend.prints(backend.run(backend.submit("a-runs")), "timeout\n")
    for task_id in ("b", "c", "d"):
        backend.ran(task_id, "timeout\n", fails=True)
    backend.mover.settle()
    assert found(backend, "timeout", limit=1) == ["a-runs", "d", "c", "b"]
    assert found(backend, "timeout", Query(oldest_first=True), limit=1) == ["b", "c", "d", "a-runs"]
    backend.service.retry(["b", "c"], "tester")
    backend.run("b")
    assert found(backend, "timeout") == ["b", "a-runs", "d", "c"]
    assert found(backend, "timeout", Query(statuses="FAILED")) == ["d"]  # type: ignore[arg-type]


def test_the_api_returns_the_line_and_explains_bad_input(backend: ArchivedBackend, browser: Browser) -> None:
    backend.ran("t", "one\n\x1b[31mConnection refused\x1b[0m (111)\n", fails=True)
    backend.mover.settle()
    status, page = ask(browser, grep="REFUSED", status="failed")
    (match,) = page.pop("matches")
    assert (status, page, match.pop("task")["taskId"]) == (
        200,
        {"nextCursor": None, "timedOut": False, "unreadable": []},
        "t",
    )
    assert match == {"attempt": 1, "line": "Connection refused (111)", "start": 11, "end": 18}
    for bad in ({}, {"grep": " "}, {"grep": "a\nb"}, {"grep": "x" * 201}):
        status, problem = ask(browser, **bad)
        assert (status, problem["parameter"]) == (400, "grep")
    for cursor in ("x", "archive:x", "live:x", "unarchived:x", "waiting:x"):
        status, problem = ask(browser, grep="a", cursor=cursor)
        assert (status, problem["parameter"]) == (400, "cursor")


def test_a_search_that_is_out_of_time_says_so_and_can_be_continued(
    backend: ArchivedBackend, make_api: MakeApi, monkeypatch: pytest.MonkeyPatch
) -> None:
    backend.ran("t", "needle\n")
    backend.mover.settle()
    monkeypatch.setattr("stage5_ops.history.log_search.search.SECONDS", 0.0)
    monkeypatch.setattr("dts_tools.cli.commands.grep.SECONDS", 0.0)
    api = make_api()
    assert ask(api.browser(), grep="needle")[1] == {
        "matches": [],
        "nextCursor": "archive:",
        "timedOut": True,
        "unreadable": [],
    }
    page = api.browser().get("/tasks?grep=needle").text
    assert "Continue the search" in page
    assert "No tasks match" not in page
    shown = CliRunner().invoke(list_tasks, ["--grep", "needle"], obj=Connection(backend.service, SystemClock()))
    assert "not finished. Continue it with --cursor archive:" in shown.stderr
    with api.client() as dts:
        assert [one.task.task_id for one in dts.grep("needle")] == ["t"]
        with pytest.raises(InvalidTask, match="not valid UTF-8"):
            list(dts.grep(as_text("连接".encode("gbk"))))


def test_a_task_that_ends_between_two_requests_is_found_once(
    backend: ArchivedBackend, make_api: MakeApi, monkeypatch: pytest.MonkeyPatch
) -> None:
    backend.ran("old", "needle\n")
    running = backend.run(backend.submit("t"))
    backend.prints(running, "needle\n")
    monkeypatch.setattr("stage5_ops.history.log_search.search.SECONDS", 0.0)
    with make_api().client() as dts:
        matches = dts.grep("needle")
        assert next(matches).task.task_id == "t"
        backend.ends(running)
        backend.mover.settle()
        assert [one.task.task_id for one in matches] == ["old"]


def test_dts_list_prints_the_line_in_its_last_column(backend: ArchivedBackend) -> None:
    backend.ran("t", "connection\trefused\x07\n")
    backend.mover.settle()

    def listed(*words: str) -> str:
        place = Connection(backend.service, SystemClock())
        return CliRunner().invoke(list_tasks, ["--grep", "refused", *words], obj=place).stdout

    columns = listed("--since", "30d").rstrip("\n").split("\t")
    assert (columns[0], columns[8:]) == ("t", ["connection\\trefused\\x07"])
    assert json.loads(listed("--until", "1h", "--json"))["matches"] == []


def test_the_console_marks_the_line_as_text_and_links_to_its_log(backend: ArchivedBackend, browser: Browser) -> None:
    for task_id in ("a", "b"):
        backend.ran(task_id, "<script>alert(1)</script>\n", fails=True)
    backend.ran("other", "fine\n", fails=True)
    backend.mover.settle()
    page = browser.get("/tasks?grep=<SCRIPT>&limit=1").text
    assert '<a href="/tasks/b?attempt=1&amp;find=%3Cscript%3E"><code><mark>&lt;script&gt;</mark>alert(1)' in page
    assert 'name="all"' not in page
    # This action would not look at the text.
    assert browser.post("/tasks/retry", all="1", query="grep=script").status == 400
    assert found(backend, "fine", Query(statuses="FAILED")) == ["other"]  # type: ignore[arg-type]


def test_a_runner_searches_only_its_jobs(backend: ArchivedBackend) -> None:
    ids = {}
    for job in ("report", "payroll"):
        put(backend, job, PLAIN)
        ids[job] = [start(backend, job), start(backend, job)]
        backend.prints(backend.run(ids[job][0]), "total: 5\n")
        backend.ends(backend.run(ids[job][1]), text="total: 7\n")
    backend.ran("no-job", "total: 9\n")
    runner = runner_service(backend.service, "sales", ["rep*"])
    assert [one.task.task_id for one in runner.search_excerpts("total", Query(), 50).matches] == ids["report"]
    backend.mover.settle()
    matches = runner.search_output("total", Query(), 50, "", ["*"]).matches
    assert [one.task.task_id for one in matches] == ids["report"]
    assert not any(one.task.spec.content == "true" for one in matches)
    assert not runner.search_output("total", Query(jobs=("payroll",)), 50).matches


def test_a_process_without_the_archives_settings_does_not_answer_with_too_little(
    backend: ArchivedBackend, redis: Redis
) -> None:
    backend.ran("t", "needle\n")
    backend.mover.settle()
    with pytest.raises(Unavailable, match="DTS_ARCHIVE_URL"):
        found(ConsoleBackend(redis), "needle")
