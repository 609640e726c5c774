"""`dts artifacts` with patterns, workflows and programs."""

import json
import os
from pathlib import Path

import pytest
from click.testing import CliRunner, Result

from common.features.workflows.workflow import Workflow
from dts_tools.cli.connection import Connection
from stage5_ops.history.artifacts.commands import artifacts
from tests.stage5.history.artifacts.conftest import CLOCK, System, files, tree


def dts_artifacts(system: System, *words: object) -> Result:
    return CliRunner().invoke(artifacts, list(map(str, words)), obj=Connection(system.service, CLOCK))


def build(folder: Path) -> None:
    (folder / "eu").mkdir()
    files(**dict.fromkeys(("a1.csv", "a[1].csv", "eu/b.csv", "tool"), b"1"))(folder)
    (folder / "tool").chmod(0o4755)


@pytest.mark.long
def test_a_path_is_a_pattern_unless_a_file_has_that_name(system: System) -> None:
    machine, tables = system.machine(), ["a1.csv", "a[1].csv", "eu/b.csv"]
    machine.ran("a", build)
    machine.upload()
    chosen = {"*.csv": tables, "**/*.csv": tables, "a[1].csv": ["a[1].csv"], "e?": ["eu/b.csv"], "./tool": ["tool"]}
    for pattern, paths in chosen.items():
        assert dts_artifacts(system, "a", pattern).stdout.split()[::3] == paths
    assert dts_artifacts(system, "a", "*.cs").exit_code == 3


def test_each_task_of_a_workflow_is_a_folder(system: System, tmp_path: Path) -> None:
    machine, out = system.machine(), tmp_path / "out"
    system.service.submit_workflow("w", Workflow.of({"tasks": {name: {"content": "true"} for name in "abc"}}), "test")
    for name in "ab":
        machine.ran(f"w.{name}", files(log=name.encode()))
    machine.upload()
    assert [task["taskId"] for task in json.loads(dts_artifacts(system, "w", "--json").stdout)["tasks"]] == [
        "w.a",
        "w.b",
    ]
    assert (dts_artifacts(system, "w", "b", "-o", out).exit_code, tree(out)) == (0, {"b/log": b"b"})
    (out / "b/log").write_text("mine")
    assert "nothing was written" in str(dts_artifacts(system, "w", "-o", out).exception)
    assert tree(out) == {"b/log": b"mine"}
    dts_artifacts(system, "w", "-o", out, "--overwrite")
    assert tree(out) == {"a/log": b"a", "b/log": b"b"}


@pytest.mark.long
def test_a_program_stays_executable_but_not_setuid(system: System, tmp_path: Path) -> None:
    machine = system.machine()
    machine.ran("a", build)
    machine.upload()
    machine.needs("b", "a")
    dts_artifacts(system, "a", "-o", tmp_path / "out")
    for folder in (tmp_path / "out", machine.home / "needs-b/a/artifacts"):
        assert [path for path in tree(folder) if os.access(folder / path, os.X_OK)] == ["tool"]
        assert not (folder / "tool").stat().st_mode & 0o7000
