"""The data directory of release 0.3.0, whose server had a direct agent."""

import signal
import socket
from contextlib import suppress
from pathlib import Path

import psutil
import pytest

from dts_client import Status
from dts_tools.lab.until import until
from tests.stage5.hosting.server.running import QUICK, ServerProcess
from tests.upgrade.conftest import SourceOf


@pytest.mark.long
@pytest.mark.timed
def test_after_a_power_cut_its_result_on_disk_is_stored_and_its_running_task_runs_again(
    source_of: SourceOf, tmp_path: Path
) -> None:
    frozen, runs = tmp_path / "frozen", tmp_path / "runs"
    old = {"PYTHONPATH": str(source_of("0.3.0")), "DTS_FAILPOINT": f"end-spooled:freeze:{frozen}"}
    with ServerProcess(tmp_path, env=QUICK | old) as server:
        with server.start().client() as client:
            running = client.submit('test "$TASK_ATTEMPT" -gt 1 || exec sleep 1000')
            server.part("sleep")
            spooled = client.submit(f"echo once | tee -a {runs}")
        assert "dts 0.3.0 starts" in server.log
        until(frozen.exists)
        assert server.process
        server.process.send_signal(signal.SIGSTOP)
        for process in server.descendants():
            with suppress(psutil.NoSuchProcess):
                process.kill()
    # Nothing says who wrote the tasks of that release, so they are untrusted.
    with ServerProcess(tmp_path, env=QUICK | {"DTS_UNTRUSTED": "run"}) as server, server.start().client() as client:
        ends = [client.wait(task.task_id, 60) for task in (spooled, running)]
        assert [(task.status, task.attempt) for task in ends] == [(Status.SUCCESS, 1), (Status.SUCCESS, 2)]
        assert client.log(spooled.task_id) == runs.read_text() == "once\n"
        assert [agent["agent"] for agent in client.agents()] == [socket.gethostname()]
