"""CALL tasks: Python functions, each in a process that a warm interpreter forks."""

import os
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from common.domain.result import LARGEST_VALUE, Reason
from common.domain.status import Status
from common.executors.call import CallExecutor
from common.executors.context import ExecutorContext
from dts_tools.lab.until import until
from tests.common.executors.conftest import Attempt, alive, pid_in, task_of, with_each_group_kind

BILLING = """
import logging
import os
import signal
import subprocess
import sys
import tempfile
import threading

FORKS = []
os.register_at_fork(after_in_child=lambda: FORKS.append(os.environ["TASK_ID"]))

LOADED_BY = os.getpid()

def charge(amount, currency="EUR"):
    print("charging", amount, currency)
    return {"charged": amount, "in": currency}

def loaded_here():
    return LOADED_BY == os.getpid()

def place():
    return [os.getcwd(), tempfile.gettempdir(), os.environ["TASK_ID"], os.environ.get("WHO"), sys.argv]

def shown():
    with open("/proc/self/environ") as variables:
        return variables.read().split("\\0")

def fail():
    raise RuntimeError("card declined")

def fail_oddly():
    raise RuntimeError("\\udcff")

def leave(code):
    sys.exit(code)

def crash():
    os.abort()

def echo(value):
    return value

def sleep(file):
    child = subprocess.Popen(["sleep", "600"], start_new_session=True)
    with open(file, "w") as pids:
        pids.write(str(child.pid))
    child.wait()

def daemon(file):
    if os.fork() == 0:
        os.setsid()
        if os.fork() == 0:
            with open(file, "w") as pids:
                pids.write(str(os.getpid()))
            os.closerange(0, 20)
            while True:
                signal.pause()
        os._exit(0)
    os.wait()
    while not os.path.exists(file) or not os.path.getsize(file):
        pass

def handlers_ran():
    return FORKS == [os.environ["TASK_ID"]]

def threads_after_a_fork():
    over = threading.Event()
    threading.Thread(target=over.wait).start()
    if (pid := os.fork()) == 0:
        os._exit(threading.active_count())
    over.set()
    return os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])

def leave_a_thread():
    def write():
        threading.main_thread().join()
        logging.warning("written last")
    threading.Thread(target=write).start()

def zone():
    import time
    return time.strftime("%Z", time.localtime(0))

async def later():
    return "later"

class Shop:
    @staticmethod
    def open():
        return "open"

PRICE = 3
"""

Call = Callable[..., Attempt]


@pytest.fixture
def shop(tmp_path: Path) -> Path:
    (tmp_path / "code" / "shop").mkdir(parents=True)
    module = tmp_path / "code" / "shop" / "billing.py"
    module.write_text(BILLING)
    return module


@pytest.fixture
def calls(context: ExecutorContext, shop: Path) -> Iterator[CallExecutor]:
    environ = {**context.environ, "PYTHONPATH": str(shop.parent.parent)}
    executor = CallExecutor(replace(context, environ=environ, boot="boot-1", preload=("shop.billing",)))
    yield executor
    executor.close()


@pytest.fixture
def call(calls: CallExecutor) -> Iterator[Call]:
    """Starts a call of a function in shop.billing. It is ended after the test."""
    attempts: list[Attempt] = []

    def begin(function: str, *args: Any, spec: dict[str, Any] | None = None, **kwargs: Any) -> Attempt:
        name = function if ":" in function else f"shop.billing:{function}"
        task = task_of(name, type="CALL", args=list(args), kwargs=kwargs, **spec or {})
        attempts.append(Attempt(calls, task))
        return attempts[-1]

    yield begin
    for attempt in attempts:
        attempt.cancel()
        attempt.result()


@with_each_group_kind
def test_a_function_gets_its_arguments_and_returns_json(call: Call) -> None:
    attempt = call("charge", 17, currency="USD")
    result = attempt.result()
    assert (result.status, result.exit_code) == (Status.SUCCESS, 0), result.error
    assert result.returned == {"charged": 17, "in": "USD"}
    assert attempt.log == "charging 17 USD\n"


def test_a_module_that_a_function_imports_late_is_loaded_once(call: Call, calls: CallExecutor) -> None:
    assert call("later").result().returned == "later"
    until(lambda: "asyncio" in calls._interpreters.current().modules, what="an interpreter with asyncio")


def test_a_changed_module_is_loaded_again(call: Call, shop: Path) -> None:
    until(lambda: call("loaded_here").result().returned is False, what="a call with its module loaded")
    shop.write_text(BILLING + "\n\ndef new():\n    return 'new'\n")
    assert call("new").result().returned == "new"


def test_a_preloaded_module_is_loaded_before_its_first_call(context: ExecutorContext, shop: Path) -> None:
    environ = {**context.environ, "PYTHONPATH": str(shop.parent.parent)}
    calls = CallExecutor(replace(context, environ=environ, preload=("shop.billing", "no.such.module")))
    calls.open()
    until(lambda: calls._interpreters._current, what="an interpreter with the module")
    attempt = Attempt(calls, task_of("shop.billing:loaded_here", type="CALL"))
    assert attempt.result().returned is False
    calls.close()


def test_a_module_that_starts_a_thread_is_loaded_by_each_call(
    call: Call, shop: Path, caplog: pytest.LogCaptureFixture
) -> None:
    shop.write_text(BILLING + "\nimport threading\nthreading.Thread(target=signal.pause, daemon=True).start()\n")
    assert call("loaded_here").result().returned is True
    until(lambda: "it starts a thread" in caplog.text, what="a warning about the thread")
    assert call("loaded_here").result().returned is True


@with_each_group_kind
def test_a_call_has_the_directory_and_environment_of_its_task(call: Call) -> None:
    attempt = call("place", spec={"env": {"WHO": "me"}})
    directory, temporary, *others = attempt.result().returned
    assert Path(directory).name == Path(temporary).name
    assert others == [attempt.task.task_id, "me", ["shop.billing:place"]]
    assert not Path(directory).exists()
    assert call("place").result().returned[3] is None


@with_each_group_kind
def test_the_agent_can_find_the_process_of_a_call_by_its_mark(call: Call) -> None:
    for _ in range(2):
        attempt = call("shown")
        variables = attempt.result().returned
        assert [one for one in variables if one.startswith("TASK_ID=")] == [f"TASK_ID={attempt.task.task_id}"]
        assert "DTS_BOOT=boot-1" in variables


def test_forks_and_threads_work_as_in_any_program(call: Call) -> None:
    until(lambda: call("loaded_here").result().returned is False, what="the module to be loaded before the fork")
    assert call("handlers_ran").result().returned is True
    assert call("threads_after_a_fork").result().returned == 1
    attempt = call("leave_a_thread")
    attempt.result()
    assert attempt.log == "WARNING:root:written last\n"


def test_a_call_has_the_time_zone_of_its_task(call: Call) -> None:
    assert call("zone", spec={"env": {"TZ": "ABC-3"}}).result().returned == "ABC"
    assert call("zone").result().returned != "ABC"


def test_calls_get_different_random_numbers(call: Call) -> None:
    until(lambda: call("loaded_here").result().returned is False, what="an interpreter that has loaded random")
    assert call("random:random").result().returned != call("random:random").result().returned


def test_an_exception_fails_the_task_and_its_traceback_is_in_the_output(call: Call) -> None:
    attempt = call("fail")
    result = attempt.result()
    assert (result.reason, result.exit_code) == (Reason.EXIT_CODE, 1)
    assert result.error == "shop.billing:fail raised RuntimeError: card declined; the output has the traceback"
    assert attempt.log.startswith("Traceback (most recent call last):\n")
    assert "executors/warm" not in attempt.log


@pytest.mark.parametrize(
    ("function", "args", "reason", "message"),
    [
        ("chrage", [], Reason.SPAWN_ERROR, "shop.billing has no function chrage; did you mean charge?"),
        ("PRICE", [], Reason.SPAWN_ERROR, "shop.billing:PRICE is not a function"),
        ("charge", [], Reason.SPAWN_ERROR, "charge(amount, currency='EUR'): missing a required argument: 'amount'"),
        ("os:getpid", [1], Reason.SPAWN_ERROR, "args and kwargs don't fit getpid(): too many positional arguments"),
        ("operator:add", [1, "a"], Reason.EXIT_CODE, "operator:add raised TypeError: unsupported operand type(s)"),
        ("shoop.x:y", [], Reason.SPAWN_ERROR, "the agent has no module shoop. It looks in its working directory"),
        ("shop:charge; rm", [], Reason.SPAWN_ERROR, "names a function as module:function, like shop.billing:charge"),
        ("echo", ["x" * LARGEST_VALUE], Reason.EXIT_CODE, "it is 65,538 bytes of JSON, and at most 65,536 are allowed"),
        ("fail_oddly", [], Reason.EXIT_CODE, "raised RuntimeError: ?; the output has the traceback"),
        ("crash", [], Reason.SIGNAL, "ended by SIGABRT"),
        ("leave", [3], Reason.EXIT_CODE, "exit code 3"),
    ],
)
def test_a_failure_names_its_cause(call: Call, function: str, args: list[Any], reason: Reason, message: str) -> None:
    result = call(function, *args).result()
    assert result.reason is reason
    assert message in result.error


@pytest.mark.parametrize(("function", "value"), [("later", "later"), ("Shop.open", "open"), ("os:getpid", None)])
def test_async_functions_methods_and_those_in_c_can_be_called(call: Call, function: str, value: str | None) -> None:
    returned = call(function).result().returned
    assert returned == value or (value is None and returned > 1)


def test_a_module_that_fails_to_import_is_shown(call: Call, shop: Path) -> None:
    shop.write_text("import no_such_library\n")
    attempt = call("charge")
    assert attempt.result().error.startswith("can't import shop.billing: ModuleNotFoundError: No module named")
    assert "import no_such_library" in attempt.log


@with_each_group_kind
def test_a_cancelled_call_leaves_no_process(call: Call, tmp_path: Path) -> None:
    attempt = call("sleep", str(tmp_path / "pid"))
    child = pid_in(tmp_path / "pid")
    attempt.cancel()
    result = attempt.result()
    assert (result.status, result.reason) == (Status.CANCELLED, Reason.CANCELLED)
    assert not alive(child)


@with_each_group_kind
def test_a_call_that_takes_too_long_is_stopped(call: Call, tmp_path: Path) -> None:
    timeout, file = 0.25, tmp_path / "pid"
    # On a busy machine, it may have been stopped before it started its process.
    while not (file.exists() and file.read_text()):
        timeout *= 2
        assert call("sleep", str(file), spec={"timeout": timeout}).result().reason is Reason.TIMEOUT
    assert not alive(int(file.read_text()))


@with_each_group_kind
def test_a_background_process_is_ended_with_its_call(call: Call, tmp_path: Path) -> None:
    result = call("daemon", str(tmp_path / "pid")).result()
    assert (result.status, "were killed: python" in result.error) == (Status.FAILED, True)
    assert not alive(pid_in(tmp_path / "pid"))


@with_each_group_kind
def test_a_killed_interpreter_is_replaced_and_its_running_call_goes_on(
    call: Call, calls: CallExecutor, tmp_path: Path
) -> None:
    running = call("sleep", str(tmp_path / "pid"))
    child = pid_in(tmp_path / "pid")
    os.kill(calls._interpreters.current()._process.pid, 9)
    assert call("echo", 1).result().returned == 1
    os.kill(child, 9)
    assert running.result().status is Status.SUCCESS
