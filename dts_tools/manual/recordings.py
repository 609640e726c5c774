"""Records the demos for the site. A demo that fails is left out with a warning."""

import contextlib
import shlex
import subprocess
import sys
import time
from collections.abc import Iterable, Sequence
from pathlib import Path

import click

STAGES = (1, 2, 3, 4, 5)
TIME_LIMIT = 600.0
"""Seconds for each demo. It only ends a demo that hangs: on an idle machine, the longest takes 45 s."""
DTS = (str(Path(sys.executable).with_name("dts")),)
SOURCES = ("common/**/*", "dts_tools/demo/**/*", "stage*_*/**/*")
SOURCE_SUFFIXES = {".py", ".lua", ".toml", ".js", ".css", ".html"}


def record_demos(root: Path, folder: Path, limit: float = TIME_LIMIT, dts: Sequence[str] = DTS) -> dict[int, Path]:
    """Return the recordings in `folder` by stage. Records those that are missing, or older than the code in `root`."""
    folder.mkdir(parents=True, exist_ok=True)
    recordings = {stage: folder / f"demo-{stage}.html" for stage in STAGES}

    def command(stage: int) -> list[str]:
        return [*dts, "demo", str(stage), "--lang", "en", "--record", str(recordings[stage])]

    def record(stage: int) -> None:
        file, started = recordings[stage], time.monotonic()
        click.echo(f"Recording demo {stage}")
        _run(command(stage), file.with_suffix(".log"), limit)
        # The time may have ended while the demo wrote the file, or afterwards while it stopped its processes.
        if not (file.exists() and file.read_bytes().endswith(b"</html>\n")):
            file.unlink(missing_ok=True)
        click.echo(f"Demo {stage} {'recorded' if file.exists() else 'failed'} after {time.monotonic() - started:.0f} s")

    def missing() -> list[int]:
        return [stage for stage, file in recordings.items() if not file.exists()]

    _delete_stale(recordings.values(), root)
    # One at a time, because each starts many processes, whose short leases need a free core.
    for stage in missing():
        record(stage)
    for stage in missing():
        click.echo(
            f"Warning: the site lacks demo {stage}, which failed; see {recordings[stage].with_suffix('.log')}.\n"
            f"To add it, run: {shlex.join(command(stage))} && make docs",
            err=True,
        )
    return {stage: file for stage, file in recordings.items() if file.exists()}


def _delete_stale(recordings: Iterable[Path], root: Path) -> None:
    sources = (file for pattern in SOURCES for file in root.glob(pattern) if file.suffix in SOURCE_SUFFIXES)
    changed = max(file.stat().st_mtime for file in sources)
    for file in recordings:
        if file.exists() and file.stat().st_mtime < changed:
            file.unlink()


def _run(command: Sequence[str], log: Path, seconds: float) -> None:
    # When a demo is killed, its ClusterGuard stops its processes.
    with log.open("wb") as output, contextlib.suppress(subprocess.TimeoutExpired):
        subprocess.run(command, stdin=subprocess.DEVNULL, stdout=output, stderr=output, timeout=seconds, check=False)
