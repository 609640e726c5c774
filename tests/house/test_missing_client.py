"""`pip uninstall dts-client` also deletes the client's files of dts. Then dts says how to repair the installation."""

import json
import shlex
import shutil
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from dts_start.repair import missing_client_message
from tests.support.doc_pages import ROOT

STAGES = ("stage1_mvp", "stage2_zk", "stage3_kafka", "stage4_api", "stage5_ops")
PIP = [sys.executable, "-m", "pip", "install", "--force-reinstall", "--no-deps"]
UV = ["uv", "pip", "install", "--python", sys.executable, "--reinstall", "--no-deps"]


@pytest.fixture
def damaged(tmp_path: Path) -> Path:
    """The files that run first, without the client."""
    shutil.copytree(ROOT / "dts_start", tmp_path / "dts_start", ignore=shutil.ignore_patterns("__pycache__"))
    for name in ("common/__init__.py", *(f"{stage}/__{name}__.py" for stage in STAGES for name in ("init", "main"))):
        (tmp_path / name).parent.mkdir(exist_ok=True)
        shutil.copy(ROOT / name, tmp_path / name)
    return tmp_path


@pytest.mark.parametrize("folder_remains", [False, True])
@pytest.mark.parametrize(
    "program", [("-c", "from dts_start import command; command()"), *(("-m", stage) for stage in STAGES)], ids=" ".join
)
def test_each_program_says_how_to_repair_it(damaged: Path, program: tuple[str, str], folder_remains: bool) -> None:
    if folder_remains:
        # That happens if dts has files that the uninstalled release of dts-client did not have.
        (damaged / "dts_client").mkdir()
    # With -S and -E, Python does not find the complete installation.
    done = subprocess.run([sys.executable, "-SE", *program], cwd=damaged, capture_output=True, text=True, check=False)
    assert done.returncode == 1
    assert done.stderr == missing_client_message(str(damaged)) + "\n"


@pytest.mark.parametrize(
    ("installer", "origin", "command"),
    [
        ("pip\n", {"url": "file:///home/ann/dts", "dir_info": {}}, [*PIP, "file:///home/ann/dts"]),
        ("uv", {"url": "file:///opt/dts.whl", "archive_info": {}}, [*UV, "file:///opt/dts.whl"]),
        (
            "pip\n",
            {"url": "ssh://git@git.example/dts", "vcs_info": {"vcs": "git", "commit_id": "1a2b"}},
            [*PIP, "git+ssh://git@git.example/dts@1a2b"],
        ),
        ("pip\n", None, [*PIP, "PATH_OF_YOUR_CLONE_OR_WHEEL"]),
    ],
    ids=["clone", "wheel", "git", "index"],
)
def test_the_advice_has_the_installer_and_the_source_of_the_installation(
    tmp_path: Path, installer: str, origin: dict[str, Any] | None, command: list[str]
) -> None:
    (metadata := tmp_path / "dts_scheduler-1.0.dist-info").mkdir()
    (metadata / "INSTALLER").write_text(installer)
    if origin:
        (metadata / "direct_url.json").write_text(json.dumps(origin))
    assert shlex.split(missing_client_message(str(tmp_path)).splitlines()[-1]) == command
