"""The workers of `reuse`: when they are kept, replaced and ended."""

import os
import signal
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import psutil
import pytest
from pydantic import ByteSize

from common.domain.result import Reason
from common.domain.status import Status
from common.executors.call import CallExecutor
from common.executors.containment.control_groups import ControlGroups
from common.executors.containment.process_group import ProcessGroups
from common.executors.containment.process_trees import ProcessTrees
from common.executors.context import ExecutorContext, ReuseLimits
from common.executors.reuse.worker import Worker
from dts_tools.lab.until import until
from tests.common.executors.conftest import Attempt, _can_make_groups, alive, open_descriptors, task_of

APP = """
import os, sys

def run(code, *args):
    exec(code, globals())
    return os.getpid()

def value(expression):
    return eval(expression)
"""


class Workers:
    """Calls the functions of APP with `reuse`."""

    def __init__(self, context: ExecutorContext, modules: Path) -> None:
        self.context, self.modules = replace(context, environ={"PYTHONPATH": str(modules)}, grace=20), modules
        self.write("app", APP)
        self.limit()

    def limit(self, **limits: Any) -> None:
        self.executor = CallExecutor(replace(self.context, reuse=ReuseLimits(**limits)))

    def write(self, module: str, text: str) -> None:
        (self.modules / f"{module}.py").write_text(text)

    def attempt(self, function: str, *args: Any, **spec: Any) -> Attempt:
        return Attempt(self.executor, task_of(function, type="CALL", reuse=True, args=list(args), **spec))

    def call(self, function: str, *args: Any, **spec: Any) -> Any:
        attempt = self.attempt(function, *args, **spec)
        result = attempt.result(60)
        assert result.status is Status.SUCCESS, (result.error, attempt.log)
        return result.returned

    def pid(self, code: str = "", **spec: Any) -> int:
        """Run some code, and return the pid of its worker."""
        return int(self.call("app:run", code, **spec))


@pytest.fixture
def process_groups(request: pytest.FixtureRequest) -> ProcessGroups:
    """The best that this machine has."""
    best: ProcessGroups = request.getfixturevalue("groups") if _can_make_groups() else ProcessTrees()
    return best


@pytest.fixture
def workers(context: ExecutorContext, tmp_path: Path) -> Iterator[Workers]:
    made = Workers(context, tmp_path)
    yield made
    made.executor.close()


def test_a_worker_is_kept_after_an_exception_and_a_child_that_has_ended(workers: Workers) -> None:
    first = workers.pid("os.system('true')")
    assert workers.attempt("app:run", "1 / 0").result().reason is Reason.EXIT_CODE
    assert workers.pid() == first


def test_a_call_does_not_inherit_the_variables_directory_files_or_alarm_of_the_last(workers: Workers) -> None:
    first = workers.pid("import signal")
    workers.pid("os.environ['A'] = '1'; open('left', 'w').close(); os.chdir('/'); signal.alarm(500); os.close(1)")
    seen = "[os.getenv('A'), os.listdir(), os.path.samefile('.', os.environ['TMPDIR']), signal.alarm(0), os.getpid()]"
    attempt = workers.attempt("app:value", f"print('hi') or {seen}")
    assert (attempt.result().returned, attempt.log) == ([None, [], True, 0, first], "hi\n")


def test_variables_and_threads_of_an_import_stay(workers: Workers) -> None:
    workers.write(
        "setup",
        "import os, threading\nALL = dict(os.environ)\nos.environ['A'] = '1'\n"
        "threading.Thread(target=threading.Event().wait, daemon=True).start()\n"
        "def get():\n    return [os.getpid(), os.environ['A']]",
    )
    assert workers.call("setup:get") == workers.call("setup:get")


@pytest.mark.parametrize(
    "code",
    [
        "import threading; threading.Thread(target=threading.Event().wait, daemon=True).start()",
        "import io; sys.stdout = io.StringIO()",
        "sys.stderr.close()",
        "import colorsys; os.environ['A'] = '1'",
    ],
    ids=["thread", "stdout", "closed stderr", "variables of a late import"],
)
def test_a_worker_ends_after_a_call_whose_changes_can_not_be_undone(workers: Workers, code: str) -> None:
    assert not alive(workers.pid(code))


@pytest.mark.parametrize("call", [["keeps:get"], ["app:value", "__import__('keeps').ID"]], ids=["first", "late"])
def test_a_module_that_keeps_the_id_of_a_task_is_imported_for_each(workers: Workers, call: list[str]) -> None:
    workers.write("keeps", "import os\nID = os.environ['TASK_ID']\ndef get():\n    return ID")
    for _ in range(2):
        attempt = workers.attempt(*call)
        assert attempt.result().returned == attempt.task.task_id


def test_a_worker_that_died_while_it_was_idle_fails_no_call(workers: Workers) -> None:
    first = workers.pid()
    os.kill(first, signal.SIGKILL)
    assert workers.pid() != first


DIES_SLOWLY = """
import os, select, signal, sys
CONTROL = int(sys.orig_argv[-1])

def die(*_):
    os.closerange(0, CONTROL)
    os.closerange(CONTROL + 1, 65536)
    os.mkdir(__file__ + ".dying")
    dismissed = select.poll()
    dismissed.register(CONTROL, select.POLLRDHUP)
    dismissed.poll()
    os._exit(1)

signal.signal(signal.SIGUSR1, die)
get = os.getpid
"""


def test_a_dying_worker_whose_output_closes_before_its_socket_fails_no_call(workers: Workers) -> None:
    workers.write("slow", DIES_SLOWLY)
    first = workers.call("slow:get")
    os.kill(first, signal.SIGUSR1)
    until((workers.modules / "slow.py.dying").exists)
    assert workers.call("slow:get") != first


def test_a_stopped_worker_does_not_hold_up_the_time_limit_of_a_large_call(workers: Workers) -> None:
    first = workers.pid()
    assert workers.call("app:run", "", "x" * 900_000) == first
    os.kill(first, signal.SIGSTOP)
    result = workers.attempt("app:run", "while True: pass", "x" * 900_000, timeout=0.05).result()
    assert (result.reason, alive(first)) == (Reason.TIMEOUT, False)


@pytest.mark.parametrize("why", ["half sent", "changed code"])
def test_a_call_that_has_not_begun_at_its_time_limit_does_not_succeed(
    workers: Workers, monkeypatch: pytest.MonkeyPatch, why: str
) -> None:
    first, dismiss = workers.pid(), Worker.dismiss

    def dismiss_and_stall(worker: Worker) -> None:
        dismiss(worker)
        os.kill(first, signal.SIGCONT)
        until(lambda: not alive(first))

    # Otherwise it could read a large call as fast as that is sent.
    os.kill(first, signal.SIGSTOP)
    until(lambda: psutil.Process(first).status() == psutil.STATUS_STOPPED)
    # A busy agent looks at the worker again only after it has ended, with the exit code of its last call.
    monkeypatch.setattr(Worker, "dismiss", dismiss_and_stall)
    if why == "changed code":
        workers.write("app", f"{APP}\nCHANGED = True")
    result = workers.attempt("app:run", "", "x" * (900_000 if why == "half sent" else 1), timeout=1e-9).result()
    assert result.reason is Reason.TIMEOUT


def test_a_worker_is_replaced_after_some_calls_and_runs_its_exit_handlers(workers: Workers, tmp_path: Path) -> None:
    workers.limit(calls=2)
    first = workers.pid(f"import atexit; atexit.register(os.mkdir, {str(tmp_path / 'ended')!r})")
    assert workers.pid() == first
    assert not alive(first)
    assert (tmp_path / "ended").exists()


@pytest.mark.parametrize("limit", [{"growth": ByteSize(8 << 20)}, {"task_memory": ByteSize(80 << 20)}], ids=str)
def test_only_memory_that_grows_after_the_first_call_counts(workers: Workers, limit: dict[str, int]) -> None:
    workers.limit(**limit)
    first = workers.pid("model = b'x' * (20 << 20)")
    assert workers.pid("leak = b'x' * (20 << 20)") == first
    assert not alive(first)


def test_the_worker_that_has_been_idle_longest_makes_room_for_a_new_one(workers: Workers) -> None:
    workers.limit(workers=2)
    one, two, _, three = (workers.pid(env={"N": number}) for number in "1213")
    assert [alive(pid) for pid in (one, two, three)] == [True, False, True]


def test_an_idle_worker_ends_and_leaves_nothing(workers: Workers) -> None:
    workers.limit(idle=0.01)
    workers.pid()
    until(lambda: not list(workers.context.work_dir.iterdir()), what="the end of the worker")
    before, pid = open_descriptors(), workers.pid()
    until(lambda: not list(workers.context.work_dir.iterdir()), what="the end of the worker")
    assert not alive(pid)
    until(lambda: open_descriptors() <= before)


def test_an_idle_worker_does_not_count_as_a_running_task(workers: Workers) -> None:
    # Processes of an unknown task are only killed when no task runs.
    workers.pid()
    process_groups: Any = workers.context.enclosures
    assert not (
        process_groups._running_attempts if isinstance(process_groups, ControlGroups) else process_groups.active_trees
    )


def test_the_path_of_a_secret_file_stays_valid_and_another_value_gets_another_worker(
    workers: Workers, tmp_path: Path
) -> None:
    workers.write(
        "keys", "import os\nPATH = os.environ['KEY']\ndef get():\n    return [os.getpid(), open(PATH).read()]"
    )
    seen = []
    for number, value in enumerate(["old", "old", "new"]):
        file = tmp_path / f"secret{number}"
        file.write_text(value)
        task = task_of("keys:get", type="CALL", reuse=True, secret_files={"KEY": "db"})
        given = replace(task, spec=task.spec.model_copy(update={"env": {"KEY": str(file)}}))
        seen.append(Attempt(workers.executor, given).result().returned)
        file.unlink()
    assert [value for _, value in seen] == ["old", "old", "new"]
    assert seen[0][0] == seen[1][0] != seen[2][0]
