"""On macOS, the owner of a connection is found by a search through processes, while its client waits."""

import os
import socket
import subprocess
from typing import Literal

import psutil
import pytest

from dts_tools.course.same_user import from_same_user
from dts_tools.lab.ports import LOOPBACK


def test_the_programs_of_the_student_are_searched_before_others(monkeypatch: pytest.MonkeyPatch) -> None:
    searched: list[int] = []
    connections = psutil.Process.net_connections

    def recording(process: psutil.Process, kind: Literal["tcp"]) -> object:
        searched.append(process.pid)
        return connections(process, kind)

    monkeypatch.setattr("dts_tools.course.same_user.is_linux", lambda: False)
    monkeypatch.setattr(psutil.Process, "net_connections", recording)
    with (
        socket.create_server((LOOPBACK, 0)) as server,
        socket.create_connection(server.getsockname()) as client,
        server.accept()[0] as accepted,
        subprocess.Popen(["cat"], stdin=subprocess.PIPE, pass_fds=[client.fileno()]) as program,
    ):
        # After the pids have wrapped around, the newest process is not the last one in the list.
        monkeypatch.setattr(psutil, "pids", lambda: [program.pid, os.getpid()])
        assert from_same_user(accepted)
    assert searched == [program.pid]
