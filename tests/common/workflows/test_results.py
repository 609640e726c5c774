"""$TASK_NEEDS has all that is stored of the needed tasks, and says if something is missing."""

from dataclasses import replace
from pathlib import Path

import pytest

from common.domain.errors import Unavailable
from common.domain.needed import NeededResult
from common.domain.output import TaskOutput, as_text
from common.domain.result import Reason, Result, success
from common.domain.status import Status
from common.domain.task import Task
from common.executors import needs
from common.executors.context import ExecutorContext
from common.executors.shell import ShellExecutor
from common.features.outputs.needed import PAGE, NeededResults
from stage1_mvp.agent.runner import execute
from stage1_mvp.agent.running_tasks import CancelToken
from stage5_ops.base.agent_api.conversion import gap_filler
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


def after_cut_output(
    flow: WorkflowHarness, work_dir: Path, command: str, *, is_call: bool = False
) -> tuple[Result, str]:
    start(flow, command, outputLimit=65_536)
    if is_call:
        flow.redis.hset("task:nightly.a", "http", '{"url": "https://example.com"}')
    stored = TaskOutput(65_536)
    stored.write(LINES.encode())
    flow.ends("a", output=stored.finish()[1])
    return run(flow, work_dir)


@pytest.mark.parametrize(
    "command",
    [
        "wc -l < $TASK_NEEDS/a/output",
        'echo "$(wc -l < $TASK_NEEDS/a/output) lines"',
        "#!/bin/sh\ncat $TASK_NEEDS/*/output | wc -l",
        "cd $TASK_NEEDS/a; if [ -s output ]; then cat output; fi",
        "find $TASK_NEEDS -type f -name output | xargs cat | wc -l",
        "grep -r ERROR $TASK_NEEDS || true",
        "cp -r $TASK_NEEDS/a/output .",
    ],
)
def test_a_step_that_reads_a_cut_output_fails_however_it_treats_the_error(
    flow: WorkflowHarness, tmp_path: Path, command: str
) -> None:
    result, output = after_cut_output(flow, tmp_path, command)
    assert (result.status, result.charged, "line 99999" in output) == (Status.FAILED, False, False)
    assert f"$TASK_NEEDS/a/output is incomplete: {len(LINES) - 65_536:,} of its {len(LINES):,} bytes" in result.error
    assert "Give that task `outputLimit: 2MiB` or more" in result.error


@pytest.mark.parametrize("is_call", [False, True])
def test_a_step_that_reads_only_the_log_of_a_cut_output_succeeds(
    flow: WorkflowHarness, tmp_path: Path, is_call: bool
) -> None:
    command = (
        "cd $TASK_NEEDS/a; cat ../*/status > /dev/null; test -s truncated; grep -c 'cut by dts' log  # not a/output"
    )
    result, output = after_cut_output(flow, tmp_path, command, is_call=is_call)
    assert (result.status, result.error, result.warnings, output) == (Status.SUCCESS, "", (), "1\n")


def test_a_step_that_fails_without_reading_a_cut_output_keeps_its_retries(
    flow: WorkflowHarness, tmp_path: Path
) -> None:
    result, _ = after_cut_output(flow, tmp_path, "exit 3")
    assert (result.error, result.charged) == ("exit code 3", True)


def test_an_output_whose_end_never_arrives_fails_its_reader(
    flow: WorkflowHarness, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(needs, "LATE_OUTPUT_TIMEOUT", 0.1)
    start(flow, "cd $TASK_NEEDS/a; cat log; cat output 2>/dev/null || true")
    flow.ends("a", output="one\ntw")
    task = take_b(flow)
    flow.redis.hset("task:nightly.a", "logBytes", "8")
    result, output = run(flow, tmp_path, task)
    assert output == "one\ntw\n... the end of this output did not reach dts ...\n"
    assert (result.status, result.error) == (
        Status.FAILED,
        "$TASK_NEEDS/a/output is incomplete: its end did not reach dts. If a part is enough, read `log` instead",
    )


def test_an_output_with_a_filled_gap_fails_its_reader(flow: WorkflowHarness, tmp_path: Path) -> None:
    start(flow, "wc -l < $TASK_NEEDS/a/output")
    flow.ends("a", output="x" * (PAGE - 20) + gap_filler(5000) + "last\n")
    assert "output is incomplete: a part of it did not reach dts" in run(flow, tmp_path)[0].error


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
