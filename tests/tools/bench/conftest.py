"""A small run of `dts bench`, shared by several tests."""

import functools
import json
import os
import tempfile
from collections.abc import Callable
from contextlib import nullcontext
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
from click.testing import CliRunner

from dts_tools.bench.measurements import Measurement, Series
from dts_tools.bench.server import start_server
from dts_tools.cli.root import root


@dataclass(frozen=True)
class BenchRun:
    """The output of the run, the files that it wrote, and the folder for its homes."""

    record: dict[str, Any]
    page: str
    folder: Path


@pytest.fixture(scope="module")
def bench_run(binary_of: Callable[[str], Path], tmp_path_factory: pytest.TempPathFactory) -> BenchRun:
    binary_of("embedded")
    folder, report = tmp_path_factory.mktemp("homes"), tmp_path_factory.mktemp("report") / "bench.html"
    # Use the first stage, because it starts fastest. All stages are measured in the same way.
    words = ["bench", "server", "engine", "--stage", "1", "--quick", "--tasks", "2", "--json", "--report", str(report)]
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(tempfile, "tempdir", str(folder))
        # The fixture sets all variables itself, whatever the environment has.
        patch.setenv("DTS_REDIS_URL", "redis://127.0.0.1:1/0")
        patch.setenv("DTS_SLOTS", "none")
        # Each section would start a server, which takes longer than its two tasks.
        with start_server() as server:
            patch.setattr("dts_tools.bench.server_speed.start_server", lambda: nullcontext(server))
            ended = CliRunner().invoke(root, words)
        assert os.environ["DTS_SLOTS"] == "none"
    assert ended.exit_code == 0, ended.output
    return BenchRun(json.loads(ended.stdout), report.read_text(), folder)


@pytest.fixture
def figure() -> Callable[..., Measurement]:
    """Create a figure with plain defaults."""

    return functools.partial(
        Measurement,
        id="drain",
        section="drain",
        title="tasks",
        floor_title="loop",
        unit="tasks/s",
        dts=Series((200.0, 300.0, 100.0)),
        floor=Series((400.0,)),
        others=0.0,
    )
