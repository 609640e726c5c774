"""What an agent reads from $TASK_PROGRESS, and what the next attempt finds there."""

import fcntl
from collections.abc import Iterator
from contextlib import closing
from dataclasses import replace
from pathlib import Path

import pytest

from common.domain.progress import ProgressUpdate
from common.domain.result import Reason
from common.executors.call import CallExecutor
from common.executors.context import ExecutorContext
from common.executors.progress.files import MAX_UNFINISHED_READS, READ_INTERVAL, ProgressFiles
from common.executors.progress.tracker import ProgressTracker
from common.executors.shell import ShellExecutor
from dts_client import TaskProgress, progress
from tests.common.executors.conftest import Attempt, Start, directories_in, task_of

FILE = '"$TASK_PROGRESS"'


class Watched:
    """The file of a running attempt, under a clock that the test moves."""

    def __init__(self, path: Path) -> None:
        self.now = 0.0
        self.path = path
        self.task = task_of("true")
        self.files = ProgressFiles(lambda: self.now)
        self.files.open(self.task, str(path), None)

    def write(self, text: str, after: float = READ_INTERVAL) -> ProgressUpdate | None:
        self.path.write_text(text)
        self.now += after
        return self.files.poll(self.task)


@pytest.fixture
def watched(tmp_path: Path) -> Watched:
    return Watched(tmp_path / "progress")


@pytest.fixture
def calls(context: ExecutorContext) -> Iterator[CallExecutor]:
    with closing(CallExecutor(context)) as executor:
        yield executor


@pytest.mark.parametrize(
    ("command", "text", "flaw"),
    [
        (f"echo 30/200 订单 > {FILE}; exit 1", "30/200 订单", ""),
        (f"echo 1 > {FILE}.new; mv {FILE}.new {FILE}", "1", ""),
        (rf"printf '\357\273\277%01024d\r\n' 0 > {FILE}", "0" * 1024, ""),
        (rf"printf '%01025d\n' 0 > {FILE}", "", "too-long"),
        (f"printf 30/2 > {FILE}", "", "unfinished"),
        (f"seq 2 > {FILE}", "", "lines"),
        (rf"printf '\377\n' > {FILE}", "", "not-text"),
        (f"echo 1 > own; ln -s $PWD/own {FILE}", "", "not-a-file"),
        (f"mkfifo {FILE}", "", "not-a-file"),
        (f"mkdir {FILE}", "", "not-a-file"),
    ],
    ids=range(10),
)
def test_only_one_whole_line_in_a_regular_file_is_kept(
    start: Start, context: ExecutorContext, command: str, text: str, flaw: str
) -> None:
    attempt = start(command)
    attempt.result()
    update = context.progress.finish(attempt.task)
    assert update
    assert (update.text, update.flaw) == (text, flaw)
    assert directories_in(context.work_dir) == []


def test_an_attempt_finds_its_last_value_and_an_empty_directory_and_another_task_nothing(
    context: ExecutorContext,
) -> None:
    executor = ShellExecutor(context)
    for last, expected in ((TaskProgress("3/9"), "3/9\n"), (None, "")):
        attempt = Attempt(executor, replace(task_of(f"ls -A; cat {FILE} 2>/dev/null"), progress=last))
        attempt.result()
        assert attempt.log == expected
        assert context.progress.finish(attempt.task) is None


@pytest.mark.parametrize("reason", [Reason.TIMEOUT, Reason.AGENT_STOPPED])
def test_a_stopped_command_can_write_a_last_value(start: Start, context: ExecutorContext, reason: Reason) -> None:
    command = f"trap 'echo 7 > {FILE}; exit' TERM; echo ready; while :; do sleep 0.05; done"
    attempt = start(command, settings={"grace": 60})
    attempt.printed("ready")
    attempt.cancel(reason)
    assert attempt.result().reason is reason
    assert context.progress.finish(attempt.task) == ProgressUpdate(1, "7")


@pytest.mark.parametrize("reuse", [False, True])
def test_each_call_has_its_own_value(calls: CallExecutor, context: ExecutorContext, reuse: bool) -> None:
    def call(function: str, *args: str, last: TaskProgress | None = None) -> tuple[object, ProgressUpdate | None]:
        task = replace(task_of(function, type="CALL", args=list(args), reuse=reuse), progress=last)
        return Attempt(calls, task).result().returned, context.progress.finish(task)

    first = call("os:getpid")
    assert call("dts_client:progress", "page 3") == (None, ProgressUpdate(1, "page 3"))
    assert call("dts_client:last_progress", last=TaskProgress("page 7")) == ("page 7", None)
    assert call("dts_client:last_progress") == (None, None)
    assert (call("os:getpid") == first) is reuse
    assert call("os:system", f"echo 9 > {FILE}; kill -9 $PPID") == (None, ProgressUpdate(1, "9"))


def test_many_values_make_one_update_a_second(watched: Watched) -> None:
    updates = [watched.write(f"{row}\n", after=1 / 64) for row in range(192)]
    assert [update.text for update in updates if update] == ["0", "64", "128"]


def test_an_empty_half_written_or_masked_value_replaces_nothing(watched: Watched) -> None:
    watched.files.has_secret = lambda _, text: "hunter2" in text
    assert watched.write("a\n") == ProgressUpdate(1, "a")
    assert [watched.write(text) for text in ("a\n", "", " \n", "b")] == [None] * 4
    assert watched.write("bc\n", after=0) == ProgressUpdate(2, "bc")
    assert watched.write("hunter2\n") == ProgressUpdate(3, "bc", flaw="secret")


def test_python_overwrites_a_longer_value_and_is_not_read_meanwhile(
    watched: Watched, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("TASK_PROGRESS", str(watched.path))
    for value in ("a long value", "short", ""):
        progress(value)
    with watched.path.open() as file:
        assert file.read() == "short\n"
        fcntl.flock(file, fcntl.LOCK_EX)
        assert watched.files.poll(watched.task) is None
    assert watched.files.poll(watched.task) == ProgressUpdate(1, "short")


def test_a_task_that_never_ends_its_line_is_warned_while_it_runs(watched: Watched) -> None:
    updates = [watched.write("5%") for _ in range(MAX_UNFINISHED_READS + 5)]
    assert list(filter(None, updates)) == [ProgressUpdate(1, flaw="unfinished")]


@pytest.mark.parametrize(
    ("last", "values", "left"),
    [
        ("", {10: "25%"}, 30),
        ("", {1: "75%"}, None),
        ("", {600: "0/4", 610: "1/4"}, 30),
        ("4/8", {10: "5/8"}, 30),
        ("4/8", {10: "5/8", 20: "6/8"}, 20),
        ("4/8", {10: "1/8", 20: "2/8"}, 60),
        ("", {10: "100% read", 20: "25% written", 30: "50% written"}, 20),
        ("", {10: "1/4", 20: "cleaning up"}, None),
    ],
)
def test_the_time_left_comes_from_the_work_of_this_attempt(last: str, values: dict[int, str], left: int | None) -> None:
    tracker = ProgressTracker(last, 0)
    for now, text in values.items():
        tracker.keep(text, now)
    assert tracker.update.seconds_left == left
