"""dts works in a folder whose modules have the same names as those of dts or its libraries."""

import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

pytestmark = pytest.mark.long

DTS = Path(sys.executable).with_name("dts")


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    """A project with such modules."""
    (tmp_path / "common").mkdir()
    for name in ("common/__init__", "queue", "redis", "click", "logging"):
        (tmp_path / f"{name}.py").write_text("raise SystemExit(f'{__file__} was loaded')\n")
    (tmp_path / "mine.py").write_text("from common.executors.shell import ShellExecutor as Mine\n")
    return tmp_path


def run(folder: Path, *command: str | Path, **environ: str) -> subprocess.CompletedProcess[str]:
    own = {name: value for name, value in os.environ.items() if not name.startswith(("DTS_", "PYTHON"))}
    return subprocess.run(command, cwd=folder, env=own | environ, capture_output=True, text=True, check=False)


@pytest.fixture
def stage(folder: Path) -> Iterator[Path]:
    yield folder
    run(folder, DTS, "down")


def test_a_stage_starts_despite_modules_with_the_same_names(stage: Path) -> None:
    up = run(stage, DTS, "up", "2", "-d", DTS_EXECUTORS='{"MINE": "mine:Mine"}')
    assert up.returncode == 0, up.stderr
    done = run(stage, DTS, "submit", "--wait", "--type", "MINE", "echo from here")
    assert (done.stdout, done.returncode) == ("from here\n", 0), done.stderr


@pytest.mark.parametrize("package", ["stage1_mvp", "stage2_zk", "stage3_kafka", "stage4_api", "stage5_ops"])
def test_a_process_starts_despite_modules_with_the_same_names(folder: Path, package: str) -> None:
    done = run(folder, sys.executable, "-m", package, "--help")
    assert (done.returncode, done.stderr) == (0, "")
    assert f"python -m {package}" in done.stdout


def test_another_common_on_the_path_is_reported_or_ignored(folder: Path, tmp_path: Path) -> None:
    elsewhere, own = tmp_path / "elsewhere", tmp_path / "own"
    elsewhere.mkdir()
    own.mkdir()
    (folder / "common").rename(own / "common")
    done = run(elsewhere, DTS, "--version", PYTHONPATH=str(own))
    assert done.returncode == 1
    assert f"another module named 'common' hides that of dts: {own / 'common'}. Remove" in done.stderr
    assert run(elsewhere, sys.executable, "-m", "stage1_mvp", "--help", PYTHONPATH=str(own)).returncode == 0


def test_a_program_gets_its_own_folder_common_and_dts_keeps_its_own(tmp_path: Path) -> None:
    (tmp_path / "common").mkdir()
    (tmp_path / "common/prices.csv").touch()
    assert run(tmp_path, sys.executable, "-c", "import common.clock").returncode == 0
    (tmp_path / "common/settings.py").write_text("OWN = 1\n")
    assert run(tmp_path, sys.executable, "-c", "from common.settings import OWN").returncode == 0
    assert run(tmp_path, sys.executable, "-c", "import stage1_mvp, common.clock").returncode == 0
    clash = run(tmp_path, sys.executable, "-c", "import common.settings, stage1_mvp")
    assert f"hides that of dts: {tmp_path / 'common'}" in clash.stderr
