"""Finds the hooks into stage 5 in the source."""

import re
from pathlib import Path


def hook_targets() -> set[str]:
    root = Path(__file__).parents[2]
    paths = [path for package in ("common", "dts_tools", "stage[1-4]_*") for path in root.glob(f"{package}/**/*.py")]
    return {name for path in paths for name in re.findall(r'= Hook\b.*?\(\s*"([\w.]+:\w+)"', path.read_text())}
