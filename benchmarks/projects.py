"""Measures the lists and pages of a small project: alone, and beside a project with many jobs and runs.

The last line is the time from the submission of its task to the end: alone, and while the other project's machine works
through a backlog.

python -m benchmarks.projects
"""

import statistics
import time
from threading import Event

import click

from benchmarks.jobs import Api, add_jobs, server_api
from dts_client import Client
from dts_tools.lab.until import until
from stage5_ops.history.archive.keys import ArchiveKeys
from tests.stage5.agents.joined.servers import Site
from tests.stage5.console.login import log_in

LISTS = ("jobs", "jobs?failing=true", "schedules", "tasks", "workflows", "secrets", "approvals", "late-runs")
PATHS = (*(f"/api/v1/{name}" for name in LISTS), "/", "/jobs", "/jobs/small-0", "/tasks", "/calendars", "/problems")
PAUSE = 2.1
"""Seconds between two turns, so that the console's cache does not answer."""


@click.command(help=__doc__)
@click.option("--jobs", default=2000, show_default=True, help="Of the large project. The small one has 10.")
@click.option("--runs", default=10, show_default=True, help="Ended runs of each job.")
@click.option("--backlog", default=50_000, show_default=True, help="Waiting tasks of the large project.")
@click.option("--turns", default=15, show_default=True)
def main(jobs: int, runs: int, backlog: int, turns: int) -> None:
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
        rows = [*zip(PATHS, *medians, strict=True), ("task, from submit to end", *_tasks(api.site, backlog, turns))]
    click.echo(f"{'median, in ms':28}{'alone':>8}{'beside':>8}")
    for path, alone, beside in rows:
        click.echo(f"{path:28}{alone:8.1f}{beside:8.1f}")


def _medians(api: Api, turns: int) -> list[float]:
    api.reconnect()
    times = []
    for _ in range(turns):
        times.append([api.milliseconds("GET", path) for path in PATHS])
        Event().wait(PAUSE)
    return [statistics.median(of_path) for of_path in zip(*times, strict=True)]


def _tasks(site: Site, backlog: int, turns: int) -> tuple[float, float]:
    """Return the median time of the small project's task: alone, and beside the backlog. Each project has a machine."""
    with _team(site, "small") as small, _team(site, "large") as large:
        alone = statistics.median(_task_milliseconds(small) for _ in range(turns))
        last = large.submit_all([{"content": "sleep 0.1"}] * backlog)[-1]
        beside = statistics.median(_task_milliseconds(small) for _ in range(turns))
        if not last.answer.done or large.wait(last.task_id, 0).status != "PENDING":
            raise click.ClickException("the backlog was refused, or ended too early; choose another --backlog")
    return alone, beside


def _team(site: Site, project: str) -> Client:
    """Join a machine for the project, and return a client of its admin."""
    with site.client() as admin:
        client = Client(site.url, admin.create_token(project, "admin", projects=[project])["token"])
    site.wait_for(site.agent(project).join(site.url, client.create_join_token()["token"]))
    return client


def _task_milliseconds(client: Client) -> float:
    Event().wait(0.2)
    began = time.perf_counter()
    if (task := client.run("true")).status != "SUCCESS":
        raise click.ClickException(f"the task {task.task_id} ended as {task.status}")
    return 1000 * (time.perf_counter() - began)


if __name__ == "__main__":
    main()
