"""Workflows in the console: a picture of the tasks, and what can be done with them."""

from dataclasses import replace

import pytest

from common.domain.result import exit_result
from common.features.workflows.workflow import Workflow
from dts_client.outcomes import raised
from dts_client.status import Raised
from stage5_ops.system.pages.graph import HEIGHT, MOST, ROW, layout_graph
from tests.stage5.console.conftest import Browser, ConsoleBackend

pytestmark = pytest.mark.long

TASKS = {
    "extract": {"content": "x"},
    "check": {"content": "x"},
    "load": {"content": "x", "needs": ["extract", "check"]},
    "<b>": {"content": "x"},
}


@pytest.fixture
def nightly(backend: ConsoleBackend) -> ConsoleBackend:
    tasks = {name: task for name, task in TASKS.items() if name != "<b>"}
    backend.service.submit_workflow("nightly", Workflow.of({"tasks": tasks}), "tester")
    return backend


@pytest.mark.usefixtures("nightly")
def test_a_workflow_is_shown_as_a_picture(browser: Browser) -> None:
    assert 'href="/workflows/nightly"' in browser.get("/workflows").text
    response = browser.get("/workflows/nightly").text
    assert response.count('marker-end="url(#arrow)"') == 2
    assert response.index('<marker id="arrow"') < response.index('id="steps"')
    assert all(f'href="/tasks/nightly.{name}#step"' in response for name in ("extract", "check", "load"))
    assert "needs check" in response
    assert browser.get("/workflows/none").status == 404


@pytest.mark.usefixtures("nightly")
def test_it_is_cancelled_retried_and_submitted_again(browser: Browser) -> None:
    browser.post("/workflows/nightly/retry")
    assert "Nothing was retried" in browser.get("/workflows/nightly").text
    browser.post("/workflows/nightly/cancel")
    assert "Workflow cancelled" in browser.get("/workflows/nightly").text
    browser.post("/workflows/nightly/retry")
    assert "run again" in browser.get("/workflows/nightly").text
    assert browser.post("/workflows/nightly/repeat").headers["Location"] == "/workflows/nightly-2"


def test_each_task_is_to_the_right_of_what_it_needs() -> None:
    tasks = [{"name": name, "needs": task.get("needs", [])} for name, task in TASKS.items()]
    drawn = layout_graph(tasks)
    assert drawn
    places = {node.task["name"]: (node.x, node.y) for node in drawn.nodes}
    assert places["load"][0] > places["extract"][0] == places["check"][0]
    assert len(set(places.values())) == len(tasks)
    assert len(drawn.edges) == 2
    assert layout_graph([]) is None
    assert layout_graph(tasks * MOST) is None


def test_a_fan_out_is_one_row_that_opens_in_pages(browser: Browser, backend: ConsoleBackend) -> None:
    tasks = {"first": {"content": "x"}, "sums": {"content": "x", "shards": 52}}
    backend.service.submit_workflow("w", Workflow.of({"tasks": tasks}), "tester")
    closed, first, last = (browser.get(f"/workflows/w{part}").text for part in ("", "?step=sums", "?step=sums&page=2"))
    assert [page.count('class="step" href="/tasks/w.sums.') for page in (closed, first, last)] == [0, 50, 2]
    assert "52 waiting" in closed
    assert 'href="/tasks/w.sums.51#step" aria-current="true"' in browser.get("/tasks/w.sums.51").text
    assert 'href="/workflows/w?step=sums&amp;page=2#step"' in first
    assert browser.get("/workflows/w?step=none").status == 404
    assert browser.get("/workflows/w?step=sums&page=x").status == 400


def test_the_first_failure_is_open_until_another_step_is_chosen(browser: Browser, nightly: ConsoleBackend) -> None:
    nightly.ends(nightly.run("nightly.check"), exit_result(2), "the disk is full")
    nightly.prints(nightly.run("nightly.extract"), "17 rows")
    opened, chosen = (browser.get(path).text for path in ("/workflows/nightly", "/tasks/nightly.extract"))
    assert ["the disk is full" in opened, "17 rows" in opened, "17 rows" in chosen] == [True, False, True]
    assert 'href="/tasks/nightly.extract#step" aria-current' in chosen
    assert "check failed" in chosen


def test_an_arrow_passes_other_columns_between_their_boxes() -> None:
    drawn = layout_graph(
        [{"name": name, "needs": list(needs)} for name, needs in {"a": "", "b": "a", "c": "ba"}.items()]
    )
    assert drawn
    y = int(drawn.edges[-1].partition(" H")[0].split()[-1])
    assert drawn.nodes[1].y + HEIGHT < y < min(ROW, drawn.height)


@pytest.mark.parametrize("retry_on", [[], ["OSError"]])
def test_an_exception_is_only_in_the_headline_and_the_traceback(
    browser: Browser, nightly: ConsoleBackend, retry_on: list[str]
) -> None:
    outcome = raised("app:check", ValueError("no such customer"), retry_on)
    output = outcome["exception"]["traceback"]
    result = replace(exit_result(1), error=outcome["error"], exception=Raised(**outcome["exception"]), output=output)
    nightly.ends(nightly.run("nightly.check"), result, output)
    page = browser.get("/workflows/nightly").text
    assert page.partition("<summary>JSON")[0].count("no such customer") == 2
    assert (">The task is not retried" in page) == bool(retry_on)
