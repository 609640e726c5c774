"""Measures what `files` add to a run when the agent has cached them, with a real `dts server` and a joined agent.

python -m benchmarks.files --files 100
"""

import os
import statistics
import tempfile
import time
from contextlib import chdir
from pathlib import Path
from typing import Any

import click

from dts_client import Client
from tests.stage5.agents.joined.servers import Site

KINDS: dict[str, dict[str, Any]] = {
    "command": {"content": "true"},
    "script": {"content": "pass", "type": "PYTHON"},
    "function": {"content": "os:getpid", "type": "CALL"},
    "function with reuse": {"content": "os:getpid", "type": "CALL", "reuse": True},
}
WARM_UP = 5


def upload(client: Client, root: Path, count: int) -> str:
    """Upload files of 2 KiB, ten in each folder. Returns the id of their bundle."""
    for number in range(count):
        file = root / "shop" / f"package{number // 10}" / f"module{number}.py"
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(f"# {os.urandom(1024).hex()}\n")
    with chdir(root):
        return client.bundles.upload(["shop/"])


def milliseconds(client: Client, **task: Any) -> float:
    """Return the time from the submission of a task to its result."""
    # Otherwise the deletion of the previous copy would slow down a run without files.
    time.sleep(0.02)  # noqa: TID251
    begun = time.perf_counter()
    ended = client.run(**task)
    if ended.status != "SUCCESS":
        raise click.ClickException(f"a task has failed: {ended}")
    return 1000 * (time.perf_counter() - begun)


@click.command()
@click.option("--files", default=100, show_default=True, help="How many files the bundle has.")
@click.option("--runs", default=100, show_default=True, help="How often each task runs.")
def main(files: int, runs: int) -> None:
    """Print the median time of a run without and with files. The aim is that 100 files add at most 15 ms."""
    with tempfile.TemporaryDirectory() as folder, Site(Path(folder)) as site:
        site.start().join("db1")
        with site.client() as client:
            bundle = upload(client, Path(folder), files)
            click.echo(f"{'ms':<20}{'without':>9}{'with':>9}{'added':>9}")
            for name, task in KINDS.items():
                # In turns, so that other load affects both alike.
                pairs = [
                    (milliseconds(client, **task), milliseconds(client, **task, files=bundle))
                    for _ in range(WARM_UP + runs)
                ]
                without, with_files = map(statistics.median, zip(*pairs[WARM_UP:], strict=True))
                click.echo(f"{name:<20}{without:9.1f}{with_files:9.1f}{with_files - without:9.1f}")


if __name__ == "__main__":
    main()
