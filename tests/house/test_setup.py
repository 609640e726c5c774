"""`.ci/setup` reports missing requirements, and works behind a mirror and in a clone for Windows."""

import os
import shutil
import subprocess
import sys
import zipfile
from pathlib import Path

import pytest
from uv import find_uv_bin

from tests.support.doc_pages import ROOT

pytestmark = pytest.mark.long


def test_an_old_python_is_reported_with_the_required_version(tmp_path: Path) -> None:
    _program(tmp_path / "python3", "echo 3.9.2")
    _program(tmp_path / "python", "echo 2.7.18")
    ended = _set_up(tmp_path)
    assert ended.returncode != 0
    assert "needs Python 3.15 or newer; found: python3 is 3.9.2, python is 2.7.18." in ended.stderr


def test_a_missing_python_is_reported(tmp_path: Path) -> None:
    ended = _set_up(tmp_path)
    assert ended.returncode != 0
    assert "needs Python 3.15 or newer; found: no python3 that runs." in ended.stderr


def test_an_explicitly_selected_old_python_is_not_replaced(tmp_path: Path) -> None:
    _program(tmp_path / "python3", "echo 3.15.1")
    _program(tmp_path / "old", "echo 3.10.13")
    ended = _set_up(tmp_path, PYTHON="old")
    assert ended.returncode != 0
    assert "found: old is 3.10.13." in ended.stderr


def test_a_python_without_venv_is_reported_with_the_missing_package(tmp_path: Path) -> None:
    _program(tmp_path / "python3", 'case "$2" in *version_info*) echo 3.15.1 ;; *) exit 1 ;; esac')
    ended = _set_up(tmp_path)
    assert ended.returncode != 0
    assert "python3 (3.15.1) has neither pip nor the ensurepip module" in ended.stderr
    assert "apt install python3-venv" in ended.stderr


def test_a_newer_python_with_another_name_is_found(tmp_path: Path) -> None:
    _program(tmp_path / "python3", "echo 3.9.2")
    _program(tmp_path / "python3.15", 'case "$2" in *version_info*) echo 3.15.0 ;; *) exit 1 ;; esac')
    assert "python3.15 (3.15.0) has neither pip" in _set_up(tmp_path).stderr


def test_uv_adds_the_locked_version_from_a_mirror_and_leaves_dts_alone(tmp_path: Path) -> None:
    # Installing the project itself would fail, because no index has its build system.
    (tmp_path / "pyproject.toml").write_text(
        'project = {name = "dts", version = "1", requires-python = ">=3.11"}\n'
        'build-system = {requires = ["missing"]}\n'
        'dependency-groups = {dev = ["tool"]}\n'
    )
    uv = {"UV": find_uv_bin(), "UV_CACHE_DIR": str(tmp_path / "cache"), "UV_OFFLINE": "1", "UV_NO_CONFIG": "1"}
    index = _index(tmp_path / "index", "1")
    lock = [uv["UV"], "lock", "--python", sys.executable, "--default-index", index]
    subprocess.run(lock, cwd=tmp_path, env=uv, check=True)
    locked = (tmp_path / "uv.lock").read_text()
    shutil.rmtree(tmp_path / "index")

    mirror = _index(tmp_path / "mirror", "1", "2")
    ended = _set_up(tmp_path, "dev", PYTHON=sys.executable, UV_DEFAULT_INDEX=mirror, **uv)

    assert ended.returncode == 0, ended.stderr
    assert [path.name for path in tmp_path.glob(".venv/lib/*/site-packages/*.dist-info")] == ["tool-1.dist-info"]
    assert (tmp_path / "uv.lock").read_text() == locked


def test_an_installation_prints_one_line(tmp_path: Path) -> None:
    _fake_pip(tmp_path, "echo Collecting redis; printf 'Installed redis' >&2")
    ended = _set_up(tmp_path)
    assert (ended.returncode, ended.stdout) == (0, "")
    assert ended.stderr == "set-up: installing dts into .venv with pip; this can take a few minutes\n"


def test_pip_goes_on_installing_after_the_environment_with_its_own_uv_is_activated(tmp_path: Path) -> None:
    _fake_pip(tmp_path, "true")
    programs = tmp_path / ".venv/bin"
    _program(programs / "pip", "true")
    _program(programs / "uv", "true")
    ended = _set_up(tmp_path, "java", UV="uv", PATH=f"{programs}:{tmp_path}")
    assert ended.stderr == "set-up: installing Java into .venv with pip; this can take a few minutes\n"


def test_a_failed_installation_prints_all_output_of_pip(tmp_path: Path) -> None:
    _fake_pip(tmp_path, "echo Collecting redis; printf 'No such version' >&2; exit 1")
    ended = _set_up(tmp_path)
    assert ended.returncode == 1
    assert "Collecting redis\nNo such version\nset-up: pip could not install dts" in ended.stderr


def test_a_terminal_shows_the_newest_line_of_pip_in_one_place(tmp_path: Path) -> None:
    _fake_pip(tmp_path, "echo Collecting redis; echo Collecting flask")
    screen, terminal = os.openpty()
    environment = {"PATH": str(tmp_path), "UV": "", "TERM": "xterm"}
    subprocess.run(["/bin/sh", ROOT / ".ci/setup", "run"], cwd=tmp_path, env=environment, stderr=terminal, check=True)
    os.write(terminal, b"END\n")
    with open(screen, newline="\n") as shown, open(terminal):  # noqa: PTH123
        _, progress = shown.readline(), shown.readline()
    assert progress.split("\r\033[K") == ["", "Collecting redis", "Collecting flask", "", "END\r\n"]


@pytest.mark.needs("git")
def test_a_checkout_with_autocrlf_changes_no_file(tmp_path: Path) -> None:
    files = {"setup": b"set -eu\n", "windows.txt": b"a\r\nb\r\n", "picture.webp": b"\0\n\r\n"}
    for name, content in files.items():
        (tmp_path / name).write_bytes(content)
    script = """git init --quiet; git -c core.autocrlf=false add .; cp "$0" .
        git config core.autocrlf true; touch *; git add .; git checkout-index --all --prefix=clone/"""
    subprocess.run(["sh", "-ec", script, ROOT / ".gitattributes"], cwd=tmp_path, check=True)
    assert {name: (tmp_path / "clone" / name).read_bytes() for name in files} == files


def _index(folder: Path, *versions: str) -> str:
    """Write a package index with these versions of `tool`, and return its URL."""
    (folder / "tool").mkdir(parents=True)
    links = []
    for version in versions:
        name = f"tool-{version}-py3-none-any.whl"
        files = {
            "METADATA": f"Metadata-Version: 2.1\nName: tool\nVersion: {version}\n",
            "WHEEL": "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n",
            "RECORD": "",
        }
        with zipfile.ZipFile(folder / "tool" / name, "w") as wheel:
            for file, text in files.items():
                wheel.writestr(zipfile.ZipInfo(f"tool-{version}.dist-info/{file}"), text)
        links.append(f'<a href="{name}">{name}</a>')
    (folder / "tool/index.html").write_text("\n".join(links))
    return folder.as_uri()


def _fake_pip(folder: Path, installation: str) -> None:
    """Create a .venv whose pip runs these shell commands instead of installing dts."""
    (folder / ".venv/bin").mkdir(parents=True)
    _program(folder / ".venv/bin/python", f'case "$*" in *--editable*) {installation} ;; esac')


def _program(path: Path, body: str) -> None:
    path.write_text(f"#!/bin/sh\n{body}\n")
    path.chmod(0o755)


def _set_up(path: Path, want: str = "run", **environment: str) -> subprocess.CompletedProcess[str]:
    """Run it in an empty folder. PATH contains only the files in `path`."""
    command = ["/bin/sh", str(ROOT / ".ci" / "setup"), want]
    environment = {"PATH": str(path), "UV": ""} | environment
    return subprocess.run(command, cwd=path, env=environment, capture_output=True, text=True, check=False)
