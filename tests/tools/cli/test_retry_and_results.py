"""`dts retry` in a workflow, and how returned values are printed."""

from dataclasses import replace

import pytest

from common.domain.result import exit_result, success
from dts_tools.output.exit_codes import ExitCode
from tests.tools.cli.conftest import Dts
from tests.tools.cli.fake_agent import FakeAgent

FILE = "{workflowId: wf, tasks: {a: {content: x}, b: {content: x, needs: a}}}"


def test_a_retry_names_the_command_for_the_rest_of_the_workflow(dts: Dts) -> None:
    dts("workflow", "submit", "-", stdin=FILE)
    dts("workflow", "cancel", "wf")
    assert "skipped in wf: b. `dts retry wf`" in dts("retry", "wf.a").stderr
    assert dts("retry", "wf.b").stderr == ""


def test_a_retry_does_not_name_a_task_that_was_skipped_because_nothing_failed(dts: Dts) -> None:
    file = "{workflowId: wf, tasks: {a: {content: x}, b: {content: x, needs: a, when: failure}, c: {content: x}}}"
    dts("workflow", "submit", "-", stdin=file)
    dts("cancel", "wf.c")
    agent = FakeAgent(dts.place.store, dts.place.redis)
    assert agent.takes()
    agent.succeeds()
    dts.place.store.promote("test")
    assert "no task that it needs failed" in dts("get", "wf.b", "--json").stdout
    assert dts("retry", "wf.c").stderr == ""


def test_a_retry_names_each_failure_handler_behind_a_cancelled_task(dts: Dts) -> None:
    handlers = "c: {content: x, needs: b, when: failure}, b: {content: x, needs: a, when: failure}"
    file = "{workflowId: wf, tasks: {a: {content: x}, " + handlers + ", d: {content: x}}}"
    dts("workflow", "submit", "-", stdin=file)
    dts("cancel", "wf.a", "wf.d")
    for _ in range(2):
        dts.place.store.promote("test")
    assert "skipped in wf: a, c, b." in dts("retry", "wf.d").stderr


@pytest.mark.parametrize("how", ["--wait", "--follow"])
@pytest.mark.parametrize(
    ("printed", "returned", "shown"),
    [("", "false", "false\n"), ("hi", '"a\\nb"', 'hi\n"a\\nb"\n'), ("hi\n", "7", "hi\n7\n"), ("hi", "null", "hi")],
)
def test_a_returned_value_is_the_last_line(
    dts: Dts, agent: FakeAgent, how: str, printed: str, returned: str, shown: str
) -> None:
    result = replace(success(printed, len(printed)), returned_json=returned)
    dts.clock.acts.extend([agent.takes, lambda: agent._ends(result, printed)])
    assert dts("submit", how, "--type", "CALL", "shop:charge").stdout == shown


@pytest.mark.parametrize("returned", ["1234567.891", "false", "[]", '""'])
def test_get_shows_a_returned_value_exactly(dts: Dts, agent: FakeAgent, returned: str) -> None:
    dts("submit", "--task-id", "t", "--type", "CALL", "shop:charge")
    agent.takes()
    agent._ends(replace(success(), returned_json=returned))
    assert f"returned\t{returned}\n" in dts("get", "t").stdout


def test_a_retry_says_that_it_has_to_wait_for_the_clean_up(dts: Dts) -> None:
    dts("workflow", "submit", "-", stdin=FILE.replace("needs: a", "needs: a, when: always"))
    dts("cancel", "wf.a")
    dts.place.store.promote("test")
    for words in (["retry", "wf.a"], ["workflow", "retry", "wf"]):
        refused = dts(*words)
        assert refused.exit_code == ExitCode.REFUSED
        assert "ready or running" in refused.output
        assert "`dts get wf`" in refused.output


def test_get_and_wait_name_the_error_of_a_failure(dts: Dts, agent: FakeAgent) -> None:
    dts("workflow", "submit", "-", stdin=FILE)
    agent.takes()
    agent._ends(replace(exit_result(1), output="Error: no disk\n    at main (/a.js:1:7)\n"))
    assert "cause\tError: no disk\n" in dts("get", "wf.a").stdout
    assert "– Error: no disk" in dts("wait", "wf.a").stderr
    assert "a failed: Error: no disk" in dts("get", "wf").stderr
