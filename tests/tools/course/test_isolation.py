"""Other programs on the machine, such as a second check with the same seed, change no verdict."""

import shlex
import socket
import subprocess
import sys
from collections.abc import Iterator
from contextlib import closing
from itertools import chain
from pathlib import Path

import pytest

from dts_tools.course import student_programs
from dts_tools.course.check_run import CheckRun
from dts_tools.course.course import solutions_of
from dts_tools.course.expectations import process_gone, sleeping
from dts_tools.course.servers import Servers
from dts_tools.course.stage4.requests import post
from dts_tools.lab.ports import LOOPBACK, free_ports
from dts_tools.lab.processes import find

pytestmark = pytest.mark.long


@pytest.fixture
def trial(redis_only: Servers, tmp_path: Path) -> Iterator[CheckRun]:
    """A check that has not begun."""
    commands = {"api": shlex.join([sys.executable, str(solutions_of(4, 1)["api"])])}
    with closing(CheckRun(redis_only, commands, tmp_path)) as made:
        yield made


def test_a_check_sees_no_commands_of_another_one(trial: CheckRun) -> None:
    with subprocess.Popen(["sleep", "54321"]) as other:
        try:
            assert sleeping(trial.run, "54321", 0).look() == (True, "")
            assert process_gone(trial.run, other.pid).look() == (True, "")
        finally:
            other.kill()


def test_commands_are_found_if_the_agent_clears_their_environment(trial: CheckRun) -> None:
    task = trial.task("import", "sleep 54321 & sleep 54321")
    with subprocess.Popen(["sh", "-c", task.content], env={}) as shell:
        trial.await_(sleeping(trial.run, "54321", 2))
        assert not process_gone(trial.run, shell.pid).look()[0]
        trial.close()
        assert sleeping(trial.run, "54321", 0).look()[0]


def test_a_process_of_dts_ends_with_its_check_although_it_shows_no_id(trial: CheckRun) -> None:
    with subprocess.Popen(["sleep", "60"], env={}) as agent:
        trial.of_dts += filter(None, [find(agent.pid)])
        trial.close()
        assert agent.wait() == -9


def test_an_api_gets_another_port_if_its_own_is_taken(trial: CheckRun, monkeypatch: pytest.MonkeyPatch) -> None:
    with socket.create_server((LOOPBACK, 0)) as stranger:
        taken = stranger.getsockname()[1]
        ports = chain([taken], free_ports())
        monkeypatch.setattr(student_programs, "free_ports", lambda: ports)
        assert trial.start("api-1").port != taken
        assert post(trial, {"content": "echo hi"}).status == 201
