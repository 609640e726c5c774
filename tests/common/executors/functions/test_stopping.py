"""A function that is stopped can clean up, but can't change its result."""

import pytest

from common.domain.result import Reason, exit_result, stopped_result
from tests.common.executors.conftest import Attempt, Start
from tests.common.executors.functions.conftest import django_task

pytestmark = pytest.mark.long

HELPERS = """
import os, sys, threading, time

def wait():
    print("ready")
    while True:
        time.sleep(0.05)

def term():
    os.kill(os.getpid(), 15)
"""
ASYNC = """
import asyncio

async def work(body):
    try:
        await body()
    except asyncio.CancelledError:
        term()
        await asyncio.sleep(0.01)
        print("cleaned")
        raise

async def idle():
    asyncio.get_running_loop().call_soon(print, "ready")
    while True:
        await asyncio.sleep(0.05)
"""


def app(body: str = "wait()", clean_up: str = "pass") -> str:
    return f"{HELPERS}\ndef run():\n try:\n  {body}\n finally:\n  {clean_up}\n  print('cleaned')\n"


def stopped(attempt: Attempt, reason: Reason = Reason.CANCELLED) -> str:
    """Stop the attempt, check that SIGTERM has ended it, and return what it has printed since."""
    attempt.printed("ready\n")
    attempt.cancel(reason)
    result, expected = attempt.result(), stopped_result(reason, -15, attempt.task.spec.timeout)
    assert (result.status, result.reason, result.error) == (expected.status, reason, expected.error)
    assert (result.exit_code, result.retryable, result.returned_json) == (143, True, "")
    return attempt.log.removeprefix("ready\n")


CLEAN_UPS = {
    "second signal": app(clean_up="term()"),
    "thread": app("threading.Thread(target=time.sleep, args=[600]).start(); wait()"),
    "fork": app("wait() if os.fork() else time.sleep(600)", "os.wait()"),
    "new child": app(clean_up="assert os.system('exit 3') == 3 << 8"),
    "by name": f"{HELPERS}import dts_client\ndef run():\n try: wait()\n except Exception: pass\n"
    " except dts_client.TaskStopped: print('cleaned')",
    "async": f"{HELPERS}{ASYNC}async def run(): await work(idle)",
    "async that blocks": f"{HELPERS}{ASYNC}async def run(): await work(wait)",
    "gather": f"{HELPERS}{ASYNC}async def run(): await asyncio.gather(work(idle), asyncio.sleep(600))",
    "own loop": f"{HELPERS}{ASYNC}def run(): asyncio.run(work(lambda: asyncio.get_running_loop().call_soon(wait) "
    "and asyncio.sleep(600)))",
}


@pytest.mark.parametrize("name", CLEAN_UPS)
def test_a_cancelled_function_cleans_up_once(call: Start, name: str) -> None:
    assert stopped(call(CLEAN_UPS[name])) == "cleaned\n"


def test_an_error_of_the_clean_up_is_only_logged_and_the_next_call_is_not_affected(call: Start) -> None:
    for reason in (Reason.TIMEOUT, Reason.CANCELLED):
        assert "ZeroDivisionError" in stopped(call(app(clean_up="1 / 0"), retry_on=["OSError"]), reason)


@pytest.mark.parametrize("ending", ["return 1", "sys.exit(0)", "raise ValueError"])
def test_a_signal_from_elsewhere_fails_the_attempt_whatever_the_function_does(call: Start, ending: str) -> None:
    attempt = call(app("term()", f"print('caught'); {ending}"), retry_on=["OSError"])
    result = attempt.result()
    assert (result.reason, result.error, result.retryable) == (Reason.SIGNAL, exit_result(-15).error, True)
    # Python warns of a `return` in `finally` first.
    assert "caught" in attempt.log.splitlines()


def test_the_fence_does_not_wait_for_a_clean_up(call: Start) -> None:
    attempt = call(app(clean_up="time.sleep(600)"))
    attempt.printed("ready")
    attempt.cancel(Reason.FENCED)
    assert attempt.result().reason is Reason.FENCED


def test_the_handler_of_the_application_stays(call: Start) -> None:
    code = app("term()") + "import signal\nif not signal.getsignal(15): signal.signal(15, lambda *_: print('own'))"
    for _ in range(2):
        attempt = call(code)
        assert (attempt.result().exit_code, attempt.log) == (0, "own\ncleaned\n")


def test_a_child_that_is_terminated_right_after_its_fork_ends(call: Start) -> None:
    attempt = call(app("for _ in range(20): os.kill(os.fork() or time.sleep(600), 15); assert os.wait()[1] == 15"))
    assert (attempt.result().exit_code, attempt.log) == (0, "cleaned\n")


def test_an_async_task_of_django_can_call_sync_code_in_its_clean_up(call: Start) -> None:
    code = (
        f"{HELPERS}{ASYNC}from asgiref.sync import sync_to_async\nfrom dts_client.django import base\n"
        "@base.task\nasync def run():\n try: await idle()\n finally: await sync_to_async(print)('cleaned')"
    )
    # Django then logs the failure itself.
    assert stopped(call(code, **django_task("app.run"))).startswith("cleaned\n")


CHILD = f"""{HELPERS}import signal
def clean_up(*_):
    time.sleep(0.1)
    print("x" * 100_000)
    sys.exit("child cleaned")
signal.signal(15, clean_up)
os.write(2, b"ready\\n")
while True: time.sleep(0.05)
"""


@pytest.mark.parametrize("how", ["run({}, stdout=-1, input=b'x')", "check_output({})", "check_call({}, stdout=-3)"])
def test_a_child_of_subprocess_cleans_up_before_the_function(call: Start, how: str) -> None:
    body = "import subprocess; subprocess." + how.format(f"[sys.executable, '-c', {CHILD!r}]")
    assert stopped(call(app(body))) == "child cleaned\ncleaned\n"


def test_a_child_that_ignores_the_signal_leaves_time_for_the_function(call: Start) -> None:
    # Only the function's share is shortened, so a stall can't make the agent kill it.
    shorten = "import signal, subprocess; signal.getsignal(15).grace /= 1000"
    body = f"""{shorten}; subprocess.run("trap '' TERM; read x; echo ready; exec sleep 600", shell=True, input=b"x")"""
    assert stopped(call(app(body))) == "cleaned\n"
