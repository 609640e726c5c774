"""Measures the lists and pages of a small project: alone, and beside a project with many jobs and runs.

python -m benchmarks.projects
"""

import statistics
from threading import Event

import click

from benchmarks.jobs import Api, add_jobs, server_api
from dts_tools.lab.until import until
from stage5_ops.history.archive.keys import ArchiveKeys
from tests.stage5.console.login import log_in

LISTS = ("jobs", "jobs?failing=true", "schedules", "tasks", "workflows", "secrets", "approvals", "late-runs")
PATHS = (*(f"/api/v1/{name}" for name in LISTS), "/", "/jobs", "/jobs/small-0", "/tasks", "/calendars", "/problems")
PAUSE = 2.1
"""Seconds between two turns, so that the console's cache does not answer."""


@click.command(help=__doc__)
@click.option("--jobs", default=2000, show_default=True, help="Of the large project. The small one has 10.")
@click.option("--runs", default=10, show_default=True, help="Ended runs of each job.")
@click.option("--turns", default=15, show_default=True)
def main(jobs: int, runs: int, turns: int) -> None:
    with server_api() as api, api.site.store() as store, api.site.client() as client:
        client.add_project("small")
        client.add_project("large")
        token = client.create_token("lead", "admin", projects=["small"])["token"]
        api.headers |= {
            "Authorization": f"Bearer {token}",
            "Cookie": log_in(api.site.url.removeprefix("http://"), token),
        }
        medians = []
        for project, count in (("small", 10), ("large", jobs)):
            add_jobs(store, count, runs, project)
            # Archiving so many runs at once would be measured too.
            until(lambda: not store.redis.exists(ArchiveKeys(store.keys).queue), within=600)
            medians.append(_medians(api, turns))
    click.echo(f"{'median, in ms':28}{'alone':>8}{'beside':>8}")
    for path, alone, beside in zip(PATHS, *medians, strict=True):
        click.echo(f"{path:28}{alone:8.1f}{beside:8.1f}")


def _medians(api: Api, turns: int) -> list[float]:
    api.reconnect()
    times = []
    for _ in range(turns):
        times.append([api.milliseconds("GET", path) for path in PATHS])
        Event().wait(PAUSE)
    return [statistics.median(of_path) for of_path in zip(*times, strict=True)]


if __name__ == "__main__":
    main()
