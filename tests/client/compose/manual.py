"""The programs of docs/functions.md."""

import re
from pathlib import Path

from tests.support.quiet_schedules import distant_cron, postponed

ROOT = Path(__file__).parents[3]


def write_programs(folder: Path) -> None:
    blocks = re.findall(r"```python\n(.*?)```", (ROOT / "docs/functions.md").read_text(), re.DOTALL)
    programs = [block for block in blocks if block.startswith("from ")]
    for name, code in zip(("pages", "total", "deploy"), programs[1:4], strict=True):
        (folder / f"{name}.py").write_text(postponed(code).replace('every="1h"', f'cron="{distant_cron()}"'))
