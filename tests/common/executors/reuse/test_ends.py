"""With `reuse`, a call ends as it does in a process of its own, and leaves nothing running."""

from pathlib import Path
from typing import Any

import pytest

from common.domain.result import Reason, Result
from common.domain.status import Status
from tests.common.executors.reuse.calls import PID, Caller, Family
from tests.stage1.processes import gone

ENDS = {
    "exception": "raise ValueError('no such order')",
    "sys.exit": "sys.exit(3)",
    "sys.exit without an error": "sys.exit()",
    "sys.exit with a text": "sys.exit('why')",
    "os._exit": "os._exit(7)",
    "os._exit without an error": "os._exit(0)",
    "crash": "import ctypes, resource; resource.setrlimit(resource.RLIMIT_CORE, (0, 0)); ctypes.string_at(0)",
    "SIGKILL": "os.kill(os.getpid(), signal.SIGKILL)",
    "SIGINT": "signal.raise_signal(signal.SIGINT)",
    "SIGTERM to its group": "os.killpg(0, signal.SIGTERM)",
    "exec": "os.execlp('sh', 'sh', '-c', 'echo replaced; exit 4')",
    "fork that returns twice": "value = 1\nif os.fork(): os.wait()",
    "value that is not JSON": "value = object()",
    "value with a mark": "value = {1}",
    "value that is too large": "value = 'x' * 70_000",
    "value like an answer": r"value = 'ready\t\t\t\t1\n\u2028' * 2000",
    "closed descriptors": "os.closerange(3, 1024)",
    "closed descriptors and a value": "os.closerange(3, 1024); value = 1",
    "closed output": "os.close(1); os.close(2); value = 1",
    "closed input": "os.close(0); value = 1",
    "closed sys.stdout": "sys.stdout.close(); value = 1",
    "no sys.stdout": "sys.stdout = None; value = 1",
    "cleared variables": "os.environ.clear()",
    "new variable": "os.environ['LEFT'] = '1'",
    "removed directory": "os.rmdir(os.environ['TMPDIR'])",
    "non-blocking output": "os.set_blocking(1, False)",
    "ignored SIGCHLD": "signal.signal(signal.SIGCHLD, signal.SIG_IGN)",
    "blocked signals": "signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])",
    "umask": "os.umask(0o777)",
    "signal handler": "signal.signal(signal.SIGTERM, print)",
}
PROBE = """
print(os.environ['TASK_ID'], sys.stdin.read(), file=sys.stderr)
os.umask(umask := os.umask(0))
child = subprocess.run('echo $TASK_ID $LEFT; exit 3', shell=True)
value = [child.returncode, umask, os.listdir(), 'PATH' in os.environ, os.get_blocking(1)]
value += [[*signal.pthread_sigmask(signal.SIG_BLOCK, [])], repr(signal.getsignal(signal.SIGTERM))]
"""


@pytest.fixture(scope="module", params=["auto", pytest.param("off", marks=pytest.mark.long)])
def cgroups(request: pytest.FixtureRequest) -> str:
    return str(request.param)


def seen(result: Result, output: str) -> tuple[Any, ...]:
    # A worker has other frames below the function.
    lines = [line for line in output.splitlines() if not line.startswith(" ")]
    return result.status, result.reason, result.exit_code, result.error, result.returned, result.background_ended, lines


def proved(caller: Caller) -> bool:
    """Return whether the history has a certain proof for the end of the last call."""
    (proof,) = [entry["proof"] for entry in caller.store.history(caller.last) if "proof" in entry]
    return bool(proof.get("certain", True))


@pytest.fixture(scope="module")
def untouched(caller: Caller) -> Any:
    """What PROBE finds in a process of its own."""
    return caller.value(PROBE, reuse=False)


@pytest.mark.parametrize("cgroups", ["auto"], indirect=True)
@pytest.mark.parametrize(
    "code",
    [pytest.param(code, id=name, marks=() if name == "umask" else pytest.mark.long) for name, code in ENDS.items()],
)
def test_a_call_ends_as_without_reuse_and_the_next_one_notices_nothing(
    caller: Caller, untouched: Any, code: str
) -> None:
    code = f"print('begun')\n{code}"
    alone, _, reused, probe = (
        caller.start(code, reuse=False),
        caller.start(PID),
        caller.start(code),
        caller.start(PROBE),
    )
    assert seen(*caller.outcome(reused)) == seen(*caller.outcome(alone))
    result, output = caller.outcome(probe)
    assert (result.returned, output.split()) == (untouched, [probe, probe])


def test_a_cancel_ends_the_worker_with_all_its_processes(caller: Caller, tmp_path: Path) -> None:
    worker, family = caller.worker(), Family(tmp_path)
    task_id = caller.start(family.code)
    pids = family.pids()
    caller.cancel(task_id)
    result, _ = caller.outcome(task_id)
    assert (result.status, proved(caller), pids[-1]) == (Status.CANCELLED, True, worker)
    assert all(map(gone, pids))


def test_the_time_limit_is_that_of_the_call_and_holds_against_signal_handlers(caller: Caller) -> None:
    worker = caller.worker(timeout=3600)
    result, _ = caller.call("signal.signal(signal.SIGTERM, signal.SIG_IGN)\nwhile True: time.sleep(1)", timeout=0.2)
    assert (result.reason, proved(caller), gone(worker)) == (Reason.TIMEOUT, True, True)


def test_a_call_that_catches_sigterm_can_clean_up_and_stays_cancelled(caller: Caller) -> None:
    worker = caller.worker()
    task_id = caller.start(
        "signal.signal(signal.SIGTERM, signal.default_int_handler)\n"
        "try:\n    print('begun'); time.sleep(600)\nexcept KeyboardInterrupt:\n    print('cleaned up')"
    )
    caller.printed(task_id, "begun")
    caller.cancel(task_id)
    result, output = caller.outcome(task_id)
    assert (result.status, output, gone(worker)) == (Status.CANCELLED, "begun\ncleaned up\n", True)


@pytest.mark.parametrize(
    "code",
    [
        "value = subprocess.Popen(['sleep', '600']).pid",
        "value = int(subprocess.check_output('sleep 600 > /dev/null & echo $!', shell=True))",
        """value = int(subprocess.check_output("env -i setsid sh -c 'sleep 600 > /dev/null & echo $!'", shell=True))""",
    ],
    ids=["child", "orphan", "daemon"],
)
def test_a_process_that_a_call_leaves_behind_ends_before_the_call(caller: Caller, code: str) -> None:
    worker = caller.worker()
    result, output = caller.call(f"{code}; print(value)")
    assert (result.status, result.background_ended, proved(caller)) == (Status.FAILED, 1, True)
    assert (gone(int(output)), gone(worker)) == (True, True)
    assert "were killed: sleep. " in result.error


@pytest.mark.long
def test_the_end_of_a_call_is_proved_while_its_worker_lives_on(caller: Caller) -> None:
    result, _ = caller.call(PID)
    assert proved(caller)
    # Without control groups, the end of this one makes the agent look for processes without a task.
    assert caller.ran(content="setsid env -i sleep 600 &  # dts: ignore[background]").status is Status.SUCCESS
    assert caller.worker() == result.returned


@pytest.mark.long
def test_a_thread_that_never_ends_runs_into_the_time_limit(caller: Caller) -> None:
    worker = caller.worker()
    result, _ = caller.call("threading.Thread(target=time.sleep, args=[600]).start()", timeout=0.2)
    assert (result.reason, gone(worker)) == (Reason.TIMEOUT, True)
