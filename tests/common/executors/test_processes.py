"""Finding the descendants of a process, and its mark, in /proc."""

import os
import signal
import subprocess
import threading
from subprocess import PIPE

import pytest

from common.executors.containment.processes import descendants, has_variables, read_process
from dts_tools.lab.until import until


def test_all_descendants_are_found_whichever_thread_started_them() -> None:
    started: list[subprocess.Popen[str]] = []
    over = threading.Event()

    def start() -> None:
        command = ["sh", "-c", "sleep 60 & echo $!; wait"]
        started.append(subprocess.Popen(command, stdout=subprocess.PIPE, text=True, start_new_session=True))
        # A child belongs to its thread as long as that lives.
        over.wait(60)

    thread = threading.Thread(target=start)
    thread.start()
    (child,) = until(lambda: started)
    try:
        assert child.stdout
        grandchild = int(child.stdout.readline())
        assert {child.pid, grandchild} <= set(descendants(os.getpid()))
        assert descendants(child.pid) == [grandchild]
    finally:
        over.set()
        os.killpg(child.pid, signal.SIGKILL)
        child.communicate()
        thread.join()


def test_an_ended_process_has_no_descendants() -> None:
    gone = subprocess.Popen(["true"])
    gone.wait()
    assert descendants(gone.pid) == []


def test_a_process_carries_its_mark_also_while_it_starts_another_program(monkeypatch: pytest.MonkeyPatch) -> None:
    # On a busy machine, one start can take long.
    monkeypatch.setattr("common.executors.containment.processes._EXEC_TIMEOUT", 30)
    again = 'exec /bin/sh -c "$0" "$0"'
    with subprocess.Popen(["/bin/sh", "-c", again, again], env={"KEPT": "yes"}) as process:
        try:
            assert all(has_variables(process.pid, {"KEPT": "yes"}) for _ in range(5000))
        finally:
            process.kill()


def test_nobody_waits_for_the_mark_of_a_process_without_variables(monkeypatch: pytest.MonkeyPatch) -> None:
    with subprocess.Popen(["/bin/sh", "-c", "echo; read line"], env={}, stdin=PIPE, stdout=PIPE) as process:
        assert process.stdout
        process.stdout.readline()
        monkeypatch.setattr("common.executors.containment.processes.select", None)
        assert not has_variables(process.pid, {"KEPT": "yes"})
        process.kill()
        until(lambda: read_process(process.pid) is None)
        assert not has_variables(process.pid, {"KEPT": "yes"})
