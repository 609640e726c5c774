"""A process of simulator.py for the tests of a file."""

import json
import subprocess
import sys
from collections.abc import Iterator
from contextlib import suppress

import psutil
import pytest

from dts_simulation.worker_pool import environment


class Simulator:
    def __init__(self, process: subprocess.Popen[str]) -> None:
        self._process = process

    def run(self, program: str, without: str = "") -> str:
        """Run a program in a `with simulation()` block, and return its output. `without` is the name of a guard."""
        print(json.dumps({"program": program, "without": without}), file=self._process.stdin, flush=True)
        assert self._process.stdout
        line = self._process.stdout.readline()
        assert line, "the simulator has crashed"
        answer: dict[str, str] = json.loads(line)
        assert "error" not in answer, answer["error"]
        return answer["output"]


@pytest.fixture(scope="module")
def simulator() -> Iterator[Simulator]:
    command = [sys.executable, "-P", "-m", "tests.simulation.simulator"]
    pipe = subprocess.PIPE
    with subprocess.Popen(command, env=environment(), stdin=pipe, stdout=pipe, text=True) as process:
        yield Simulator(process)
        # The last fork may just be ending. That of a test that has run out of time would go on.
        for fork in psutil.Process(process.pid).children():
            with suppress(psutil.NoSuchProcess):
                fork.kill()
        process.kill()
