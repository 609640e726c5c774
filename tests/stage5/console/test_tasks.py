"""The list of tasks, actions on one or several tasks, and the form to submit a task."""

import html
import re
from collections.abc import Callable
from dataclasses import replace
from itertools import repeat
from typing import Any

import pytest

from common.domain.query import Query
from common.domain.result import Reason, failure, success
from common.domain.task import Submission
from common.features.queries.documents import task_document
from tests.stage5.console.conftest import Browser, ConsoleBackend, MakeApi
from tests.support.servers import USUAL, RedisServer
from tests.tools.cli.test_lost_answers import LOST, fail

pytestmark = pytest.mark.long

IDS = re.compile(r'<tr data-key="([^"]+)"')


def listed(text: str) -> list[str]:
    return IDS.findall(text)


def test_the_filters_are_applied_and_stay_in_the_form(browser: Browser, backend: ConsoleBackend) -> None:
    backend.submit("a", name="night-1", tags={"team": "blue", "zone": "x"})
    backend.submit("b", name="night-2", tags={"team": "red"})
    backend.submit("c", name="day", type="PYTHON")
    backend.run("b")
    found = {
        query: listed(browser.get(f"/tasks?{query}").text)
        for query in (
            "name=night",
            "tag=team:blue+zone:x",
            "type=PYTHON",
            "agent=agent-1",
            "status=RUNNING&status=SUCCESS",
        )
    }
    assert list(found.values()) == [["b", "a"], ["a"], ["c"], ["b"], ["b"]]
    assert listed(browser.get("/tasks?order=oldest&name=&agent=").text) == ["a", "b", "c"]
    assert 'value="team:blue zone:x"' in browser.get("/tasks?tag=team%3Dblue+zone:x").text


@pytest.mark.parametrize("query", ["status=DONE", "tag=rubbish", "cursor=rubbish", "limit=0", "name=" + "x" * 300])
def test_an_invalid_filter_is_reported_on_the_page(browser: Browser, query: str) -> None:
    response = browser.get(f"/tasks?{query}")
    assert (response.status, "Invalid filter" in response.text) == (400, True)


def test_all_of_three_thousand_tasks_are_reached_page_by_page(
    make_api: MakeApi, redis_of: Callable[[str], RedisServer]
) -> None:
    backend = ConsoleBackend(redis_of(USUAL).client())
    browser = make_api(backend.service).browser()
    wanted = [f"t{number:05}" for number in range(3000)]
    for first in range(0, 3000, 1000):
        backend.service.submit_all(
            [Submission.of(task_id=one, content="true") for one in wanted[first : first + 1000]], "me"
        )
    seen, path = [], "/tasks?limit=1000"
    while path:
        text = browser.get(path).text
        seen += listed(text)
        found = re.search(r'rel="next" href="([^"]+)"', text)
        path = html.unescape(found[1]) if found else ""
    assert sorted(seen) == wanted


def test_selected_tasks_are_cancelled_and_retried(browser: Browser, backend: ConsoleBackend) -> None:
    for name in "abc":
        backend.submit(name)
    backend.ends(backend.run("c"))
    response = browser.post("/tasks/cancel", task=["a", "b", "c", "none"], back="/tasks?order=oldest")
    assert response.headers["Location"] == "/tasks?order=oldest"
    page_text = browser.followed(response).text
    assert "2 cancelled." in page_text
    assert "1 had ended already." in page_text
    assert "1 not found." in page_text
    again = browser.followed(browser.post("/tasks/retry", task=["a", "c"])).text
    assert "1 queued for a retry." in again
    assert "1 not retried: already succeeded" in again
    assert "2 cancelled." not in again


def test_without_a_selection_nothing_is_done_and_the_page_says_so(browser: Browser, backend: ConsoleBackend) -> None:
    backend.submit("a")
    assert "No runs selected" in browser.followed(browser.post("/tasks/cancel")).text


def test_the_second_of_two_cancels_shows_that_it_was_already_requested(
    browser: Browser, backend: ConsoleBackend
) -> None:
    backend.submit("t")
    assert "Task cancelled." in browser.followed(browser.post("/tasks/t/cancel")).text
    second = browser.followed(browser.post("/tasks/t/cancel"))
    assert second.status == 200
    assert "Cancellation was already requested" in second.text
    assert "The status is now Cancelled." in second.text


def test_cancelling_a_task_that_another_user_retries_shows_its_new_status(
    browser: Browser, backend: ConsoleBackend
) -> None:
    backend.submit("t")
    browser.post("/tasks/t/cancel")
    assert "The task is queued for a retry." in browser.followed(browser.post("/tasks/t/retry")).text
    second = browser.followed(browser.post("/tasks/t/retry"))
    assert second.status == 200
    assert "The task is already queued for a retry." in second.text
    backend.ends(backend.run("t"))
    late = browser.followed(browser.post("/tasks/t/cancel")).text
    assert "has already ended with the status Success" in late


def test_a_message_about_an_action_is_shown_once(browser: Browser, backend: ConsoleBackend) -> None:
    backend.submit("t")
    response = browser.post("/tasks/t/cancel")
    # An update of the page does not remove the message.
    assert "Task cancelled." not in browser.get("/", **{"X-Live": "1"}).text.partition("<main")[2]
    assert "Task cancelled." in browser.followed(response).text
    assert "Task cancelled." not in browser.get("/tasks/t").text


def test_a_submitted_task_is_shown(browser: Browser, backend: ConsoleBackend) -> None:
    form = {
        "content": "echo hi\r\necho more",
        "name": "hello",
        "retries": "2",
        "timeout": "1.5s",
        "priority": "9",
        "delay": "1m",
        "tags": "team:blue night=yes, 负责人=Ann Lee url=http://x/?a=b",
        "labels": "gpu:yes",
        "env": "A=b c\r\nD=",
        "outputEncoding": " GBK",
    }
    response = browser.post("/tasks/new", **form)
    (task,) = map(task_document, backend.service.find(Query(), 2).tasks)
    assert response.headers["Location"] == f"/tasks/{task['taskId']}"
    wanted = {
        "content": "echo hi\necho more",
        "name": "hello",
        "retries": 2,
        "timeout": 1.5,
        "priority": 9,
        "delay": 60.0,
        "outputEncoding": "gbk",
    }
    assert wanted.items() <= task.items()
    assert (task["tags"], task["env"]) == (
        {"team": "blue", "night": "yes", "负责人": "Ann Lee", "url": "http://x/?a=b"},
        {"A": "b c", "D": ""},
    )
    assert "Task submitted." in browser.followed(response).text


def test_submitting_a_form_twice_creates_one_task(browser: Browser, backend: ConsoleBackend) -> None:
    found = re.search(r'name="requestId" value="([^"]+)"', browser.get("/tasks/new").text)
    assert found
    first, second = (browser.post("/tasks/new", content="true", requestId=found[1]) for _ in range(2))
    assert first.headers["Location"] == second.headers["Location"]
    assert "This form was already submitted" in browser.followed(second).text
    assert backend.store.counts()["PENDING"] == 1  # type: ignore[index]


@pytest.mark.parametrize(
    ("field", "text", "message"),
    [
        ("content", " ", "enter a command or script"),
        ("retries", "many", "&#39;many&#39; is not a whole number"),
        ("retries", "101", "must be at most 100"),
        ("timeout", "soon", "&#39;soon&#39; is not a duration"),
        ("timeout", "nan", "is not a duration"),
        ("tags", "rubbish", "&#39;rubbish&#39; is not key:value"),
        ("env", "rubbish", "&#39;rubbish&#39; is not NAME=value"),
        ("type", "no type", "must be a word like SHELL"),
    ],
)
def test_an_invalid_task_is_reported_and_the_form_keeps_its_values(
    browser: Browser, backend: ConsoleBackend, field: str, text: str, message: str
) -> None:
    response = browser.post("/tasks/new", **({"content": "echo kept"} | {field: text}))
    assert response.status == 422
    (error,) = re.findall(rf'id="{field}-wrong">(.*?)</p>', response.text)
    assert message in error
    assert field == "content" or "echo kept" in response.text
    assert sum(backend.store.counts().values()) == 0


def test_agents_can_be_drained_and_resumed_and_repeats_are_reported(browser: Browser, backend: ConsoleBackend) -> None:
    backend.agent("agent-1")
    assert "agent-1 gets no new tasks" in browser.followed(browser.post("/agents/agent-1/drain")).text
    assert "agent-1 was already drained" in browser.followed(browser.post("/agents/agent-1/drain")).text
    assert "/agents/agent-1/resume" in browser.get("/agents").text
    assert "agent-1 gets tasks again" in browser.followed(browser.post("/agents/agent-1/resume")).text
    assert browser.post("/agents/nobody/drain").status == 404


def test_all_errors_of_a_form_are_shown_at_once(browser: Browser) -> None:
    text = browser.post("/tasks/new", content="true", retries="many", memory="much", tags="x").text
    assert set(re.findall(r'id="(\w+)-wrong"', text)) == {"retries", "memory", "tags"}


def test_a_duplicate_has_all_settings_of_the_original(browser: Browser, backend: ConsoleBackend) -> None:
    settings: dict[str, Any] = {
        "name": "report",
        "args": ["--all", "a b"],
        "env": {"A": "first\nsecond", "B": "="},
        "timeout": 90.5,
        "retries": 2,
        "backoff": "fixed",
        "labels": {"gpu": "yes"},
        "tags": {"team": "Blue Team", "url": "http://x/?a=b"},
        "memory": 2**29,
        "limits": {"database": 2},
        "output_limit": 4096,
    }
    backend.submit("first", ["printf", "%s\n", "two words"], **settings)  # type: ignore[arg-type]
    form = browser.get("/tasks/new?from=first").text
    fields = {
        name: html.unescape(value)
        for name, value in re.findall(r'<input [^>]*?name="(\w+)"[^>]* value="([^"]*)"', form)
    }
    fields |= {
        name: html.unescape(value)
        for name, value in re.findall(r'<textarea [^>]*?name="(\w+)"[^>]*>\n(.*?)</textarea>', form, re.DOTALL)
    }
    chosen = re.findall(r'name="(\w+)"[^>]*>(?:(?!</select>).)*?<option value="(\w+)" selected', form)
    fields.pop("form_key")
    response = browser.post("/tasks/new", **fields, **dict(chosen))
    first, second = (
        backend.service.get(one) for one in ("first", response.headers["Location"].removeprefix("/tasks/"))
    )
    assert first
    assert second
    assert second.spec == first.spec


def test_a_call_shows_its_arguments_and_what_it_returned(browser: Browser, backend: ConsoleBackend) -> None:
    backend.submit("call", "shop:charge", type="CALL", args=[17], kwargs={"currency": "EUR"})
    backend.ends(backend.run("call"), replace(success(), returned_json='{"charged":17}'))
    page = html.unescape(browser.get("/tasks/call").text)
    assert '>{"charged": 17}</pre>' in page
    assert '{"currency": "EUR"}' in page
    assert '{"currency": "EUR"}' in html.unescape(browser.get("/tasks/new?from=call").text)


def test_all_tasks_that_match_can_be_retried(browser: Browser, backend: ConsoleBackend) -> None:
    for number in range(60):
        backend.submit(f"t{number}", name="night" if number else "day")
    backend.store.cancel([f"t{number}" for number in range(60)], "me")
    page = browser.get("/tasks?search=NIGH")
    assert "Select all 59 matching" in page.text
    query = re.search(r'name="query" value="([^"]*)"', page.text)
    assert query
    page_text = browser.followed(browser.post("/tasks/retry", all="1", query=html.unescape(query[1]))).text
    assert "59 queued for a retry." in page_text
    assert listed(browser.get("/tasks?status=CANCELLED").text) == ["t0"]


def test_one_search_box_finds_names_and_ids_within_a_time_range(browser: Browser, backend: ConsoleBackend) -> None:
    backend.submit("abc-1", name="Nightly report")
    backend.submit("def-2", name="other")
    assert listed(browser.get("/tasks?search=REPORT&within=3600").text) == ["abc-1"]
    assert listed(browser.get("/tasks?search=ef-2").text) == ["def-2"]
    assert listed(browser.get("/tasks?to=2020-01-01T00:00").text) == []
    assert listed(browser.get("/tasks?from=2020-01-01T00:00").text) == ["def-2", "abc-1"]
    assert browser.get("/tasks?from=yesterday").status == 400


def test_the_previous_page_can_be_opened_again(browser: Browser, backend: ConsoleBackend) -> None:
    for number in range(5):
        backend.submit(f"t{number}")
    path, seen = "/tasks?limit=1&order=oldest", []
    for _ in range(4):
        text = browser.get(path).text
        seen += listed(text)
        path = html.unescape(re.findall(r'rel="next" href="([^"]+)"', text)[0])
    back = re.findall(r'rel="prev" href="([^"]+)"', text)
    assert listed(browser.get(html.unescape(back[0])).text) == [seen[-2]]


def test_a_failure_is_listed_with_its_reason_and_last_line(browser: Browser, backend: ConsoleBackend) -> None:
    backend.submit("t")
    failed = failure(Reason.EXIT_CODE, "exit code 75", exit_code=75)
    backend.ends(backend.run("t"), replace(failed, output="one\nHTTP 503 from payments\n"))
    for path in ("/", "/tasks"):
        text = browser.get(path).text
        assert "exit code 75" in text
        assert "HTTP 503 from payments" in text


def test_a_failure_is_listed_with_the_error_above_its_stack_trace(browser: Browser, backend: ConsoleBackend) -> None:
    backend.submit("t")
    output = "java.io.IOException: disk full\n" + "\tat com.shop.Main.main(Main.java:12)\n" * 90
    backend.ends(backend.run("t"), replace(failure(Reason.EXIT_CODE, "exit code 1", exit_code=1), output=output))
    for path in ("/", "/tasks"):
        text = browser.get(path).text
        assert "disk full" in text
        assert "Main.java" not in text


def test_after_a_lost_answer_the_form_can_be_sent_again_and_creates_one_task(
    browser: Browser, backend: ConsoleBackend
) -> None:
    with pytest.MonkeyPatch.context() as patch:
        fail(patch, "submit", repeat(LOST))
        response = browser.post("/tasks/new", content="./pay.sh", requestId="console-1")
    assert response.status == 503
    assert "may have been stored" in response.text
    assert "not submitted" not in response.text
    assert 'name="requestId" value="console-1"' in response.text
    assert (
        "already submitted"
        in browser.followed(browser.post("/tasks/new", content="./pay.sh", requestId="console-1")).text
    )
    assert sum(backend.store.counts().values()) == 1
