"""`dts launcher install` compiles the library that agents load."""

import json
import os
from pathlib import Path

import pytest
from click.testing import CliRunner, Result

from common.executors.launch.compiled import compiled_file, load_compiled
from dts_tools.cli.root import root
from dts_tools.output.exit_codes import ExitCode


@pytest.fixture(autouse=True)
def _empty_cache(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))


def install(*options: str) -> Result:
    return CliRunner().invoke(root, ["launcher", "install", *options], prog_name="dts")


def test_without_a_compiler_nothing_is_installed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", os.devnull)
    shown = install()
    assert (shown.exit_code, shown.stdout) == (ExitCode.FAILED, "")
    assert "no C compiler" in shown.stderr or "x86-64 only" in shown.stderr
    assert list(tmp_path.iterdir()) == []


@pytest.mark.needs("cc")
def test_an_installed_launcher_is_loaded_without_a_compiler(monkeypatch: pytest.MonkeyPatch) -> None:
    assert json.loads(install("--json").stdout) == {"path": str(compiled_file())}
    monkeypatch.setenv("PATH", os.devnull)
    assert load_compiled().run
    assert f"is installed in {compiled_file()}" in install().stdout
