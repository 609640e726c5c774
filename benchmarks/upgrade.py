"""Times the first start of `dts server` on the data of the previous release, with its backup and migration.

The previous release stores the tasks, of which half are cancelled and half wait, and daily jobs that each have a run.
"""

import re
import tempfile
import time
from pathlib import Path

import click

from dts_client import Client
from tests.stage5.hosting.server.running import ServerProcess
from tests.upgrade.releases import PREVIOUS, unpack

BATCH = 500
DAILY = {
    "params": {"day": {"type": "date", "default": "yesterday"}},
    "schedule": {"cron": "0 2 * * *", "timezone": "UTC"},
    "task": {"content": './export.sh "$PARAM_DAY"'},
}


@click.command(help=__doc__)
@click.option("--tasks", default=100_000, show_default=True)
@click.option("--jobs", default=1000, show_default=True)
def main(tasks: int, jobs: int) -> None:
    with tempfile.TemporaryDirectory() as folder:
        old = {"PYTHONPATH": str(unpack(PREVIOUS, Path(folder)))}
        with ServerProcess(Path(folder, "home"), env=old) as server:
            with server.start("--no-agent").client() as client:
                fill(client, tasks, jobs)
            server.stop()
            del server.env["PYTHONPATH"]
            first = seconds_until_ready(server)
            migration = re.search(r"migrated the store .* in (\S+) s", server.log)
            assert migration, server.log
            (backup,) = server.data.glob("*.backup")
            click.echo(f"first start: {first:.1f} s, with {migration[1]} s for the migrations")
            click.echo(f"backup: {backup.stat().st_size / 2**20:.1f} MiB")
            server.stop()
            click.echo(f"next start: {seconds_until_ready(server):.1f} s")


def fill(client: Client, tasks: int, jobs: int) -> None:
    for number in range(jobs):
        client.put_job(f"export-{number}", **DAILY)
        client.run_job(f"export-{number}")
    for number in range(tasks // BATCH):
        task_ids = [f"task-{number}-{at}" for at in range(BATCH)]
        client.submit_all([{"taskId": task_id, "content": "true"} for task_id in task_ids])
        if number % 2:
            client.cancel(task_ids)


def seconds_until_ready(server: ServerProcess) -> float:
    began = time.monotonic()
    server.start("--no-agent")
    return time.monotonic() - began


if __name__ == "__main__":
    main()
