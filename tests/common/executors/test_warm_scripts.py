"""PYTHON scripts that a copy of a warm interpreter runs: they behave as with a new Python."""

import os
import re
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from common.domain.result import Reason
from common.domain.status import Status
from common.executors.context import ExecutorContext
from common.executors.python_script import PythonScriptExecutor
from dts_tools.lab.until import until
from tests.common.executors.conftest import Attempt, alive, pid_in, task_of, with_each_group_kind

PARENT = "import os; print(os.getppid())"

LEFT_OPEN = """
class Last:
    def __del__(self):
        say("deleted")

def say(text):
    print(text)

last = Last()
file = open("/dev/stdout", "w")
file.write("written at the end\\n")
"""
CHAINED = """
def half(x):
    return 1 / x

try:
    half(0)
except Exception as error:
    raise ValueError("bad") from error
"""
AT_EXIT = """
import atexit, threading
atexit.register(print, "at exit")
done = threading.Event()
threading.Thread(target=lambda: (done.wait(), print("thread"))).start()
print("main")
done.set()
"""

Run = Callable[..., Attempt]


@pytest.fixture
def warm(context: ExecutorContext) -> Iterator[PythonScriptExecutor]:
    """An executor whose warm interpreter is ready."""
    executor = PythonScriptExecutor(replace(context, boot="boot-1", warm_scripts=True))
    assert Attempt(executor, task_of("pass")).result().status is Status.SUCCESS
    until(lambda: executor._warm and executor._warm._ready, what="a warm interpreter")
    yield executor
    executor.close()


def is_warm(executor: PythonScriptExecutor, text: str = PARENT, **spec: Any) -> bool:
    """Return whether a script that prints the pid of its parent was started by another process than this one."""
    attempt = Attempt(executor, task_of(text, **spec))
    assert attempt.result().status is Status.SUCCESS, attempt.log
    return int(attempt.log) != os.getpid()


SCRIPTS: list[tuple[str, dict[str, Any]]] = [
    ("import sys\nprint(__name__, sys.argv, sys.orig_argv, sys.path, sys.flags)", {"args": ["a b", "--flag"]}),
    ("'doc'\nprint(sorted(globals()), __doc__, __file__, __spec__)\nimport __main__\nprint(__main__.__doc__)", {}),
    ("import os, sys\nprint(os.getcwd(), os.listdir(), sorted(os.environ), sys.stdin.read())", {"env": {"A": "1"}}),
    ("import os\nprint(os.getcwd(), os.listdir('/proc/self/fd'), os.getsid(0) == os.getpid())", {"cwd": "/usr"}),
    (CHAINED, {}),
    ("import sys\nsys.excepthook = lambda *error: print('hook', error[2].tb_lineno)\n1 / 0", {}),
    ("print(", {}),
    ("import sys\nsys.exit('žluťoučký €')", {}),
    ("raise SystemExit(-1)", {}),
    ("raise KeyboardInterrupt", {}),
    ("import os\nos.abort()", {}),
    (LEFT_OPEN, {}),
    (AT_EXIT, {}),
    ("import time\nprint(time.tzname, time.timezone, time.localtime(0))", {"env": {"TZ": "ABC-3"}}),
    ("#!/usr/bin/env python3\nimport os\nprint(os.access(__file__, os.X_OK) or 1 / 0)", {}),
]


@pytest.mark.long
@with_each_group_kind
def test_a_script_behaves_as_with_a_new_python(context: ExecutorContext, warm: PythonScriptExecutor) -> None:
    def seen(executor: PythonScriptExecutor, script: str, spec: dict[str, Any]) -> tuple[object, ...]:
        attempt = Attempt(executor, task_of(script, **spec))
        result = attempt.result()
        log = re.sub(r"\w+\.3\b|script\.?\w{8}\b", "DIRECTORY", attempt.log)
        return result.status, result.reason, result.exit_code, result.error, log

    for script, spec in SCRIPTS:
        assert seen(warm, script, spec) == seen(PythonScriptExecutor(context), script, spec), script


def test_only_scripts_that_leave_python_open_get_a_copy(
    warm: PythonScriptExecutor, context: ExecutorContext, tmp_path: Path
) -> None:
    assert is_warm(warm)
    assert is_warm(warm, f"#!/usr/bin/env python3\n{PARENT}")
    assert not is_warm(warm, env={"PYTHONPATH": "/mine"})
    # The first line of a script can't name a path with a space.
    (python := tmp_path / "python").symlink_to(context.python)
    assert not is_warm(warm, f"#!{python}\n{PARENT}")


def test_scripts_share_nothing(warm: PythonScriptExecutor) -> None:
    names = "import builtins, json, os, sys\n"
    leaves = "builtins.left = json.left = 1\nsys.path.append('left')\nos.environ['LEFT'] = '1'"
    finds = "print(hasattr(builtins, 'left') or hasattr(json, 'left') or 'left' in sys.path or 'LEFT' in os.environ)"
    assert Attempt(warm, task_of(names + leaves)).result().status is Status.SUCCESS
    attempt = Attempt(warm, task_of(names + finds))
    attempt.result()
    assert attempt.log == "False\n"


@with_each_group_kind
def test_a_stopped_script_leaves_no_process(warm: PythonScriptExecutor, tmp_path: Path) -> None:
    sleeps = (
        f"import subprocess\nsubprocess.run('echo $$ > {tmp_path}/pid; sleep 60', shell=True, start_new_session=True)"
    )
    attempt = Attempt(warm, task_of(sleeps))
    child = pid_in(tmp_path / "pid")
    attempt.cancel()
    assert attempt.result().reason is Reason.CANCELLED
    assert not alive(child)


def test_a_killed_interpreter_is_replaced(warm: PythonScriptExecutor) -> None:
    assert warm._warm
    os.kill(warm._warm._interpreters.current()._process.pid, 9)
    assert is_warm(warm)
