"""A browser follows the output of a running task, also beyond its limit."""

import pytest

from common.domain.errors import DtsError
from common.domain.result import Reason, failure
from common.features.workflows.workflow import Workflow
from tests.stage5.console.conftest import ConsoleBackend
from tests.stage5.console.output.conftest import OutputPage, Printer, numbered

pytestmark = pytest.mark.long


@pytest.mark.parametrize(("encoding", "lines"), [("", 1000), ("gbk", 5000), ("utf-16-le", 5000)])
def test_a_link_into_the_live_tail_stays_right_after_the_end(
    page: OutputPage, backend: ConsoleBackend, encoding: str, lines: int
) -> None:
    task = Printer(backend, backend.submit("t", output_limit=10_000, output_encoding=encoding))
    page.open("/tasks/t")
    task.prints(numbered(1, lines) + "上一行\n磁盘已满\n", most=100)
    page.sees("left out")
    link = page.link_to("磁盘已满")
    task.ends(numbered(1, 50))
    # This line was never in the live tail.
    page.row(f"line {lines - 20}")
    page.sees("磁盘已满")
    page.open(link)
    assert page.text(".linked") == "磁盘已满"


def test_endless_output_takes_bounded_memory_and_leaves_a_reader_alone(
    page: OutputPage, backend: ConsoleBackend
) -> None:
    task = Printer(backend, backend.submit("t", output_limit=2**20))
    task.prints(numbered(1, 60_000))
    page.open("/tasks/t")
    page.search("line 55555", "1 / 1")
    page.run("getSelection().selectAllChildren(arguments[0])", page.row("line 55555"))
    before = page.visible()
    for number in range(8):
        task.prints(("x" * 99 + "\n") * 5000 + f"round {number}\n")
        page.waits_for(f"output.view.blocks.at(-1).text.endsWith('round {number}\\n')")
    assert page.run("return output.view.blocks.reduce((sum, block) => sum + block.text.length, 0)") < 1.6 * 2**20
    assert page.visible() == before
    task.ends("the end\n")
    page.waits_for("!output.view.blocks.some((block) => block.text.includes('round 5'))")
    assert page.visible() == before
    assert page.run("return getSelection().toString().trim()") == "line 55555"
    page.click("[data-tool=follow]")
    page.sees("the end")


def test_the_page_follows_only_while_it_is_at_the_end(page: OutputPage, backend: ConsoleBackend) -> None:
    page.open(f"/tasks/{backend.submit('t')}")
    task = Printer(backend, "t")
    task.prints(numbered(1, 500) + "10 %")
    page.sees("10 %")
    page.search("done", "0 / 0")
    page.scroll(-100)
    before = page.visible()
    task.prints("\rdone\n")
    page.counts("0 / 1")
    assert page.visible() == before
    page.scroll(1000)
    task.prints(numbered(502, 510))
    page.sees("line 500\ndone\n" + numbered(502, 510).strip())


def test_after_a_broken_stream_no_line_is_missing_or_repeated(
    page: OutputPage, backend: ConsoleBackend, monkeypatch: pytest.MonkeyPatch
) -> None:
    def fail(*_: object) -> None:
        raise DtsError("the log can't be read")

    task = Printer(backend, backend.submit("t"))
    page.open("/tasks/t")
    task.prints("第一\nsec")
    page.sees("sec")
    with monkeypatch.context() as patch:
        patch.setattr(backend.store, "read_tail", fail)
        task.prints("ond\n")
        page.shows("#log-note", "Trying again")
    page.sees("second")
    assert page.visible() == ["第一", "second"]
    assert page.text("#log-note") == ""


def test_the_last_lines_of_a_lost_attempt_stay_with_their_links(page: OutputPage, backend: ConsoleBackend) -> None:
    task = Printer(backend, backend.submit("t", output_limit=1024))
    task.prints(numbered(1, 1000) + "out of memory\n")
    page.open("/tasks/t")
    backend.redis.delete(backend.keys.agent("agent-1"))
    backend.store.requeue(backend.store.in_flight_tasks("agent-1"), Reason.AGENT_LOST, "leader", 1)
    Printer(backend, "t").prints("again\n")
    page.sees("out of memory\nattempt 2\nagain")
    page.open(page.link_to("out of memory"))
    assert page.text(".linked") == page.visible()[-1] == "out of memory"


def test_a_retry_by_somebody_else_is_followed(page: OutputPage, backend: ConsoleBackend) -> None:
    Printer(backend, backend.submit("t", output_limit=1024)).ends("no\n", failure(Reason.EXIT_CODE, "", exit_code=1))
    page.open("/tasks/t")
    backend.service.retry(["t"], "tester")
    Printer(backend, "t").ends(numbered(1, 1000))
    page.sees("line 1000")
    page.open(page.link_to("line 999"))
    assert page.text(".linked") == "line 999"


def test_a_workflow_stays_at_the_step_that_somebody_reads(page: OutputPage, backend: ConsoleBackend) -> None:
    steps = {"build": {"content": "x"}, "ship": {"content": "x"}}
    backend.service.submit_workflow("w", Workflow.of({"tasks": steps}), "tester")
    build = Printer(backend, "w.build")
    build.prints(numbered(1, 500))
    page.open("/workflows/w")
    page.scroll(-1000)
    before = page.visible()
    build.ends()
    Printer(backend, "w.ship").ends("", failure(Reason.EXIT_CODE, "exit code 1", exit_code=1))
    page.shows("#failure", "ship failed")
    # The output of a failed run has less height.
    assert page.visible()[:5] == before[:5]
