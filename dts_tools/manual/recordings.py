"""Internal. Records the demos for the site. A demo that fails or stalls is left out, and never fails the build."""

import contextlib
import shlex
import subprocess
import sys
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import click

STAGES = (1, 2, 3, 4, 5)
TIME_LIMIT = 60.0
"""Seconds for all demos together."""
AT_ONCE = 3
"""Demos mostly wait, but each starts many processes, whose short leases need a free core."""
DTS = (str(Path(sys.executable).with_name("dts")),)
SOURCES = ("common/**/*", "dts_tools/demo/**/*", "stage*_*/**/*")
SOURCE_SUFFIXES = {".py", ".lua", ".toml", ".js", ".css", ".html"}


def record_demos(root: Path, folder: Path, limit: float = TIME_LIMIT, dts: Sequence[str] = DTS) -> dict[int, Path]:
    """Return the recordings in `folder` by stage. Records those that are missing, or older than the code in `root`."""
    folder.mkdir(parents=True, exist_ok=True)
    sources = (file for pattern in SOURCES for file in root.glob(pattern) if file.suffix in SOURCE_SUFFIXES)
    changed = max(file.stat().st_mtime for file in sources)
    recordings = {stage: folder / f"demo-{stage}.html" for stage in STAGES}
    deadline = time.monotonic() + limit

    def record(stage: int) -> None:
        file, log = recordings[stage], recordings[stage].with_suffix(".log")
        if file.exists() and file.stat().st_mtime >= changed:
            return
        file.unlink(missing_ok=True)
        click.echo(f"Recording demo {stage}")
        command = [*dts, "demo", str(stage), "--lang", "en", "--record", str(file)]
        _run(command, log, deadline - time.monotonic())
        # The time may have ended while the demo wrote the file, or afterwards while it stopped its processes.
        if not (file.exists() and file.read_bytes().endswith(b"</html>\n")):
            file.unlink(missing_ok=True)
            click.echo(
                f"Warning: the site lacks demo {stage}, which failed or did not end in time; see {log}.\n"
                f"To add it, run: {shlex.join(command)} && make docs",
                err=True,
            )

    with ThreadPoolExecutor(AT_ONCE) as pool:
        # Learners need the first two most, and the last takes longest.
        list(pool.map(record, [*STAGES[:2], *reversed(STAGES[2:])]))
    return {stage: file for stage, file in recordings.items() if file.exists()}


def _run(command: Sequence[str], log: Path, seconds: float) -> None:
    # When a demo is killed, its ClusterGuard stops its processes.
    with log.open("wb") as output, contextlib.suppress(subprocess.TimeoutExpired):
        subprocess.run(command, stdin=subprocess.DEVNULL, stdout=output, stderr=output, timeout=seconds, check=False)
