"""Measures how fast the files of a task travel, with a real `dts server` and a joined agent.

python -m benchmarks.artifacts --mib 500
"""

import tempfile
import time
from collections.abc import Callable
from pathlib import Path

import click

from dts_tools.lab.until import until
from tests.stage5.agents.joined.servers import Site


@click.command()
@click.option("--mib", default=500, show_default=True, help="The size of the file.")
def main(mib: int) -> None:
    """Print the speed of an upload, of a download to a task that needs the file, and of one to a client."""

    def timed(what: str, act: Callable[[], object]) -> None:
        begun = time.monotonic()
        act()
        seconds = time.monotonic() - begun
        click.echo(f"{what:<28}{seconds:6.1f} s {mib / seconds:7.1f} MiB/s")

    with tempfile.TemporaryDirectory() as folder, Site(Path(folder)) as site:
        site.start().join("db1")
        with site.client() as client:
            write = f"head -c {mib}M /dev/urandom > $TASK_ARTIFACTS/file"
            timed("write and spool", lambda: client.run(write, task_id="a"))
            timed("upload", lambda: until(lambda: client.artifacts("a")["state"] == "complete", within=3600))
            timed("download to $TASK_NEEDS", lambda: client.run("true", needs=["a"]))
            timed("download to a client", lambda: client.download_artifacts("a", Path(folder, "out")))


if __name__ == "__main__":
    main()
