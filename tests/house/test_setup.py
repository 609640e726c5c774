"""`.ci/setup` reports missing requirements."""

import subprocess
from pathlib import Path

import pytest

from tests.support.doc_pages import ROOT


def test_an_old_python_is_reported_with_the_required_version(tmp_path: Path) -> None:
    _program(tmp_path / "python3", "echo 3.9.2")
    _program(tmp_path / "python", "echo 2.7.18")
    ended = _set_up(tmp_path)
    assert ended.returncode != 0
    assert "needs Python 3.11 or newer; found: python3 is 3.9.2, python is 2.7.18." in ended.stderr


def test_a_missing_python_is_reported(tmp_path: Path) -> None:
    ended = _set_up(tmp_path)
    assert ended.returncode != 0
    assert "needs Python 3.11 or newer; found: no python3 that runs." in ended.stderr


def test_an_explicitly_selected_old_python_is_not_replaced(tmp_path: Path) -> None:
    _program(tmp_path / "python3", "echo 3.12.1")
    _program(tmp_path / "old", "echo 3.10.13")
    ended = _set_up(tmp_path, PYTHON="old")
    assert ended.returncode != 0
    assert "found: old is 3.10.13." in ended.stderr


def test_a_python_without_venv_is_reported_with_the_missing_package(tmp_path: Path) -> None:
    _program(tmp_path / "python3", 'case "$2" in *version_info*) echo 3.11.2 ;; *) exit 1 ;; esac')
    ended = _set_up(tmp_path)
    assert ended.returncode != 0
    assert "python3 (3.11.2) has neither pip nor the ensurepip module" in ended.stderr
    assert "apt install python3-venv" in ended.stderr


def test_a_newer_python_with_another_name_is_found(tmp_path: Path) -> None:
    _program(tmp_path / "python3", "echo 3.9.2")
    _program(tmp_path / "python3.13", 'case "$2" in *version_info*) echo 3.13.0 ;; *) exit 1 ;; esac')
    assert "python3.13 (3.13.0) has neither pip" in _set_up(tmp_path).stderr


@pytest.mark.parametrize("want", ["replay", "dev", "docs"])
def test_adding_tools_with_uv_leaves_the_installed_dts_alone(want: str, tmp_path: Path) -> None:
    _program(tmp_path / "uv", 'echo "$@" >>calls')
    assert _set_up(tmp_path, want, UV="uv").returncode == 0
    _, sync = (tmp_path / "calls").read_text().splitlines()
    assert {"sync", "--inexact", "--no-install-project", want} <= set(sync.split())


def _program(path: Path, body: str) -> None:
    path.write_text(f"#!/bin/sh\n{body}\n")
    path.chmod(0o755)


def _set_up(path: Path, want: str = "run", **environment: str) -> subprocess.CompletedProcess[str]:
    """Run it in an empty folder. PATH contains only the files in `path`."""
    command = ["/bin/sh", str(ROOT / ".ci" / "setup"), want]
    environment = {"PATH": str(path), "UV": ""} | environment
    return subprocess.run(command, cwd=path, env=environment, capture_output=True, text=True, check=False)
