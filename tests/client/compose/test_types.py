"""Strict mypy and pyright accept the examples, and refuse each wrong argument, option and use of a result."""

import json
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.client.compose.manual import ROOT, write_programs
from tests.client.test_application import BLOCK, FLASK
from tests.support.needs import require

pytestmark = pytest.mark.long


@pytest.mark.parametrize(
    "checker",
    [["mypy", "--strict"], ["pyright", "--pythonpath", sys.executable]],
    ids=lambda words: words[0],
)
def test_exactly_the_wrong_lines_are_refused(checker: list[str], tmp_path: Path) -> None:
    if checker[0] == "pyright":
        require("node")
    write_programs(tmp_path)
    for name in ("app.py", "test_app.py"):
        (tmp_path / name).write_text("".join(code for file, code in BLOCK.findall(FLASK) if file == name))
    program = Path(shutil.copy(Path(__file__).with_name("typed_program.py"), tmp_path))
    settings = {"typeCheckingMode": "strict", "enableTypeIgnoreComments": False}
    (tmp_path / "pyrightconfig.json").write_text(json.dumps(settings))
    # Without the second variable, pyright asks PyPI for a newer version.
    env = {**os.environ, "PYTHONPATH": str(ROOT), "PYRIGHT_PYTHON_IGNORE_WARNINGS": "1"}
    command = [sys.executable, "-m", *checker, "."]
    done = subprocess.run(command, cwd=tmp_path, env=env, capture_output=True, text=True, check=False)
    lines = enumerate(program.read_text().splitlines(), 1)
    wrong = {f"{program.name}:{number}" for number, line in lines if line.endswith("# wrong")}
    assert set(re.findall(r"(\w+\.py:\d+):(?:\d+ -)? error", done.stdout)) == wrong, done.stdout + done.stderr
