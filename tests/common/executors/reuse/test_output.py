"""Output, variables and code belong to the right call, though calls share a process."""

import json
from pathlib import Path
from typing import Any

import pytest

from common.domain.status import Status
from common.features.schedules.runs import SCHEDULED_AT
from common.features.workflows.expansion import SHARD
from tests.common.executors.reuse.calls import PID, Caller, call_of

SLOW_LISTENER = """
import atexit, queue
records, slow = queue.SimpleQueue(), logging.StreamHandler()
slow.addFilter(lambda _: time.sleep(0.02) or True)
logging.root.addHandler(logging.handlers.QueueHandler(records))
listener = logging.handlers.QueueListener(records, slow)
listener.start()
atexit.register(listener.stop)
"""
WRITERS = {
    "print": ("", "print(ID, end='')"),
    "descriptor": ("", "os.write(2, ID.encode())"),
    "child": ("", "os.system('printf $TASK_ID')"),
    "C": (
        "import ctypes; c = ctypes.CDLL(None); c.getenv.restype = ctypes.c_char_p",
        "c.printf(b'%s', c.getenv(b'TASK_ID'))",
    ),
    "buffer of C": (
        "from ctypes import *; c = CDLL(None); c.fdopen.restype = c_void_p; file = c_void_p(c.fdopen(1, b'w'))",
        "c.fputs(ID.encode(), file)",
    ),
    "buffered sys.stdout": ("sys.stdout = open(1, 'w', closefd=False)", "print(ID, end='')"),
    "logging": ("logging.basicConfig(format='%(message)s')", "logging.warning(ID)"),
    "MemoryHandler": (
        "logging.root.addHandler(logging.handlers.MemoryHandler(100, target=logging.StreamHandler()))",
        "logging.warning(ID)",
    ),
    "QueueHandler": (SLOW_LISTENER, "logging.warning(ID)"),
}


def module(directory: Path, text: str) -> dict[str, Any]:
    """Write a module with the function `run`, and return a task that calls it."""
    (directory / "app.py").write_text(text)
    return {"type": "CALL", "content": "app:run", "reuse": True, "env": {"PYTHONPATH": str(directory)}}


@pytest.mark.parametrize(("setup", "write"), WRITERS.values(), ids=list(WRITERS))
def test_each_call_of_a_worker_has_its_own_output(caller: Caller, tmp_path: Path, setup: str, write: str) -> None:
    imports = "import logging.handlers, os, sys, time"
    task = module(
        tmp_path, f"{imports}\n{setup}\ndef run():\n ID = os.environ['TASK_ID']\n {write}\n return os.getpid()"
    )
    ids = [caller.push(**task) for _ in range(3)]
    results, outputs = zip(*map(caller.outcome, ids), strict=True)
    assert [output.strip() for output in outputs] == ids
    assert len({result.returned for result in results}) == 1


def test_a_thread_that_prints_after_the_function_has_returned_prints_for_its_call(caller: Caller) -> None:
    late = caller.start("threading.Timer(0.05, lambda: print(os.environ['TASK_ID'])).start()")
    following = caller.start("time.sleep(0.1)")
    assert [caller.outcome(one)[1] for one in (late, following)] == [f"{late}\n", ""]


def test_much_output_arrives_whole_and_the_limit_is_that_of_each_call(caller: Caller) -> None:
    cut, whole = (caller.start("print('x' * 300_000)", outputLimit=limit) for limit in (2048, 1 << 20))
    quiet = caller.start(PID)
    assert caller.outcome(cut)[0].output_bytes == 300_001
    assert len(caller.outcome(cut)[1]) < 3000
    assert [caller.outcome(one)[1] for one in (whole, quiet)] == ["x" * 300_000 + "\n", ""]


def test_a_retry_in_the_same_worker_knows_its_attempt(caller: Caller) -> None:
    worker = caller.worker()
    code = f"print(os.environ['TASK_NAME'], n := os.environ['TASK_ATTEMPT']); assert n == '2'; {PID}"
    task_id = caller.start(code, name="结算", retries=1, retryDelay=0)
    result, output = caller.outcome(task_id)
    assert (result.status, result.returned, output) == (Status.SUCCESS, worker, "结算 2\n")


def test_calls_with_another_env_or_cwd_share_no_memory(caller: Caller, tmp_path: Path) -> None:
    count = "value = sys.calls = getattr(sys, 'calls', 0) + 1"
    fields = {"env": {"A": "1"}, "cwd": str(tmp_path)}
    assert [caller.value(count, **fields) for _ in range(2)] == [1, 2]
    assert caller.value(count, **fields | {"env": {"A": "2"}}) == 1
    assert caller.value(count, **fields | {"cwd": "/"}) == 1


@pytest.mark.parametrize("name", [SCHEDULED_AT, SHARD])
def test_the_runs_of_a_schedule_and_the_shards_of_a_task_share_a_worker(caller: Caller, name: str) -> None:
    code, worker = f"value = [os.getpid(), os.getenv({name!r})]", caller.worker()
    seen = [caller.value(code, env=env) for env in ({name: "1"}, {name: "2"}, {})]
    assert seen == [[worker, "1"], [worker, "2"], [worker, None]]


def test_a_cwd_that_is_a_link_is_followed_for_each_call(caller: Caller, tmp_path: Path) -> None:
    link = tmp_path / "current"
    for release in (tmp_path / "1", tmp_path / "2"):
        release.mkdir()
        link.unlink(missing_ok=True)
        link.symlink_to(release)
        assert caller.value("value = os.getcwd()", cwd=str(link)) == str(release)


def test_the_call_after_a_change_runs_the_new_code(caller: Caller, tmp_path: Path) -> None:
    task = module(tmp_path, "def run():\n import prices\n return prices.PRICE")
    for price in ("1", "22", "1 / 0", "333"):
        (tmp_path / "prices.py").write_text(f"PRICE = {price}")
        assert json.dumps(caller.outcome(caller.push(**task))[0].returned) == price.replace("1 / 0", "null")


def test_a_module_that_a_function_imports_late_does_not_keep_the_id_of_a_task(caller: Caller, tmp_path: Path) -> None:
    (tmp_path / "context.py").write_text("import os; ID = os.environ['TASK_ID']")
    task = module(tmp_path, "def run():\n import context\n return context.ID")
    ids = [caller.push(**task) for _ in range(2)]
    assert [caller.outcome(one)[0].returned for one in ids] == ids


@pytest.mark.long
def test_a_call_without_reuse_still_has_a_process_of_its_own(caller: Caller) -> None:
    tasks = caller.succeeded(*(caller.push(**call_of(PID, reuse=reuse)) for reuse in (True, False, False, True)))
    first, one, other, last = (task.result.returned for task in tasks if task.result)
    assert first == last
    assert len({first, one, other}) == 3
