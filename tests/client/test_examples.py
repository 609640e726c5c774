"""People copy the first example into programs whose types are checked."""

import re
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.doc_pages import ROOT


@pytest.mark.long
def test_the_first_examples_of_the_client_pass_mypy(tmp_path: Path) -> None:
    (tmp_path / "dts_client").symlink_to(ROOT / "dts_client")
    pages = {"functions.py": "docs/functions.md", "client.py": "dts_client/README.md"}
    for name, page in pages.items():
        (tmp_path / name).write_text(re.findall(r"```python\n(.*?)```", (ROOT / page).read_text(), re.DOTALL)[0])
    command = [sys.executable, "-m", "mypy", "--strict", "--follow-imports=silent", "--no-site-packages", *pages]
    checked = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert checked.returncode == 0, checked.stdout
