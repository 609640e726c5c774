"""$TASK_NEEDS has all that is stored of the needed tasks, and says if something is missing."""

from dataclasses import replace
from pathlib import Path

import pytest

from common.domain.errors import Unavailable
from common.domain.needed import NeededResult
from common.domain.output import TaskOutput, as_text
from common.domain.responses import LogPage
from common.domain.result import Reason, Result, success
from common.domain.status import Status
from common.domain.task import Task
from common.executors import needs
from common.executors.context import ExecutorContext
from common.executors.shell import ShellExecutor
from common.features.outputs.needed import PAGE, NeededResults
from stage1_mvp.agent.runner import execute
from stage1_mvp.agent.running_tasks import CancelToken
from tests.common.workflows.conftest import WorkflowHarness
from tests.support.task_driver import AGENT, BOOT

LINES = "".join(f"line {number}\n" for number in range(100_000))


def start(flow: WorkflowHarness, command: str, **first: object) -> None:
    """Submit `a`, and `b`, which needs it and runs the command. An agent takes `a`."""
    flow.submit({"a": {"content": "x", **first}, "b": {"content": command, "needs": "a", "when": "always"}})
    flow.takes()


def take_b(flow: WorkflowHarness) -> Task:
    flow.judges()
    (task,) = flow.store.claim(AGENT, BOOT, 1) or ()
    return task


def run(flow: WorkflowHarness, work_dir: Path, task: Task | None = None) -> tuple[Result, str]:
    """Run `b` as an agent does. Returns its result and output."""
    context = ExecutorContext(work_dir, needed=NeededResults(flow.redis, flow.keys).of)
    output = TaskOutput(1 << 26)
    result = execute(task or take_b(flow), {"SHELL": ShellExecutor(context)}, CancelToken(), output)
    return result, output.finish()[1]


def test_a_long_output_arrives_byte_for_byte(flow: WorkflowHarness, tmp_path: Path) -> None:
    start(flow, "cd $TASK_NEEDS/a; test ! -e truncated && cat output")
    written = "x" * (PAGE - 1) + "ä" + as_text(b"\xff\x00") + LINES + as_text(b"\xc3")
    flow.ends("a", output=written)
    result, output = run(flow, tmp_path)
    assert (result.status, result.error) == (Status.SUCCESS, "")
    assert output == written


def test_the_value_of_a_function_is_a_file_of_json(flow: WorkflowHarness, tmp_path: Path) -> None:
    start(flow, "cd $TASK_NEEDS/a; cat status exitCode returned")
    flow.life.report("nightly.a", replace(success(), returned_json='{"rows":7}'))
    assert run(flow, tmp_path)[1] == 'SUCCESS\n0\n{"rows":7}\n'


def test_an_output_that_was_cut_at_its_limit_is_marked_for_the_task_and_its_reader(
    flow: WorkflowHarness, tmp_path: Path
) -> None:
    start(flow, "cd $TASK_NEEDS/a; cat truncated; grep -c 'cut by dts' output", outputLimit=65_536)
    stored = TaskOutput(65_536)
    stored.write(LINES.encode())
    flow.ends("a", output=stored.finish()[1])
    result, output = run(flow, tmp_path)
    missing = f"{len(LINES) - 65_536:,} bytes were cut from its middle; raise its outputLimit"
    assert output == f"{missing}\n1\n"
    assert (result.status, result.error) == (Status.SUCCESS, f"warning: $TASK_NEEDS/a/output is incomplete: {missing}")


def test_a_cut_answer_of_a_url_warns_although_the_command_does_not_name_it(
    flow: WorkflowHarness, tmp_path: Path
) -> None:
    start(flow, "true", outputLimit=65_536)
    flow.redis.hset("task:nightly.a", "http", '{"url": "https://example.com"}')
    stored = TaskOutput(65_536)
    stored.write(LINES.encode())
    flow.ends("a", output=stored.finish()[1])
    (warning,) = run(flow, tmp_path)[0].warnings
    assert warning.kind == "incomplete-input"
    assert f"of the answer's {len(LINES):,} bytes were cut" in warning.message
    assert warning.message.endswith("Give that call `outputLimit: 2MiB` or more")


def warnings_after_cut_calls(directory: Path, names: str, command: str = "", value: str = "") -> list[str]:
    """Return the run's warnings for a command that needs one cut call for each letter."""
    page = LogPage("", 0, 3, b"cut", complete=True, lost=5000)
    calls = [NeededResult(name, Status.SUCCESS, 0, value, lambda _: page, is_http_call=True) for name in names]
    found = needs.NeedsWriter(directory, CancelToken(), command).write(lambda: calls)
    return [warning.message for warning in needs.with_input_warnings(success(), found).warnings]


def test_one_warning_names_both_cut_answers(tmp_path: Path) -> None:
    (warning,) = warnings_after_cut_calls(tmp_path, "ab")
    assert "$TASK_NEEDS/a/output is incomplete" in warning
    assert "$TASK_NEEDS/b/output is incomplete" in warning


def test_a_cut_answer_with_a_whole_value_warns_only_a_command_that_names_the_output(tmp_path: Path) -> None:
    assert not warnings_after_cut_calls(tmp_path, "a", "echo $PARAM_V", '"whole"')
    assert warnings_after_cut_calls(tmp_path, "b", "cat $TASK_NEEDS/b/output", '"whole"')


def test_an_output_whose_end_never_arrives_is_marked(
    flow: WorkflowHarness, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(needs, "LATE_OUTPUT_TIMEOUT", 0.1)
    start(flow, "cat $TASK_NEEDS/a/output")
    flow.ends("a", output="one\ntw")
    task = take_b(flow)
    flow.redis.hset("task:nightly.a", "logBytes", "8")
    result, output = run(flow, tmp_path, task)
    assert output == "one\ntw\n... the end of this output did not reach dts ...\n"
    assert "its end did not reach dts" in result.error
    assert [warning.kind for warning in result.warnings] == ["incomplete-input"]


def test_a_step_that_does_not_read_a_cut_output_gives_its_run_no_warning(flow: WorkflowHarness, tmp_path: Path) -> None:
    start(flow, "cat $TASK_NEEDS/a/status", outputLimit=65_536)
    stored = TaskOutput(65_536)
    stored.write(LINES.encode())
    flow.ends("a", output=stored.finish()[1])
    assert not run(flow, tmp_path)[0].warnings


def test_a_shortened_output_has_whole_lines_after_a_mark(flow: WorkflowHarness) -> None:
    start(flow, "true")
    flow.ends("a", output=LINES)
    mark, _, rest = take_b(flow).needed[0].output.decode().partition("\n")
    assert mark == f"... {len(LINES) - len(rest):,} bytes cut by dts ..."
    assert LINES.endswith(f"\n{rest}")


def test_a_task_that_is_skipped_after_a_retry_passes_on_no_old_output(flow: WorkflowHarness, tmp_path: Path) -> None:
    undo = {"content": "x", "needs": "a", "when": "failure"}
    last = {"content": "cat $TASK_NEEDS/undo/output", "needs": "undo", "when": "always"}
    flow.submit({"a": {"content": "x"}, "undo": undo, "b": last})
    for name in ("a", "undo", "b"):
        flow.takes()
        flow.ends(name, well=name != "a", output="old")
    flow.service.retry_workflow("nightly", "tester")
    flow.takes()
    flow.ends("a")
    result, output = run(flow, tmp_path)
    assert (result.status, output) == (Status.SUCCESS, "")


def test_a_needed_task_is_kept_until_the_task_that_needs_it_has_ended(flow: WorkflowHarness) -> None:
    flow.life.submit("a")
    flow.life.submit("b", needs=["a"])
    flow.takes()
    flow.life.report("a", success())
    flow.judges()
    flow.store._limits = type(flow.store._limits)(retention=-10)
    assert flow.store.purge("purge") == 0


def test_the_agent_waits_while_redis_is_away_and_stops_when_the_task_is_cancelled(tmp_path: Path) -> None:
    cancelled, calls = CancelToken(), list[int]()

    def results() -> list[NeededResult]:
        calls.append(1)
        if len(calls) == 2:
            cancelled.set(Reason.CANCELLED)
        raise Unavailable("Redis is unavailable")

    assert needs.NeedsWriter(tmp_path, cancelled).write(results) == []
    assert len(calls) == 2
