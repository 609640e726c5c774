"""Measures jobs through the API of a real `dts server` without agents.

python -m benchmarks.jobs runs    a run of a job and a plain submission of the same task, in turns
python -m benchmarks.jobs list    the list of jobs with their last runs, in the API and in the console
"""

import json
import statistics
import tempfile
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from http.client import HTTPConnection
from pathlib import Path
from typing import Any

import click

from common.store.tasks import TaskStore
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.jobs.operations import StoreJobs
from tests.stage5.agents.joined.servers import Site
from tests.stage5.console.login import log_in

COMMAND = './report --day "$PARAM_DAY" --region "$PARAM_REGION"'
JOB = {
    "description": "Sales of one day, as CSV",
    "params": {"day": {"type": "date"}, "region": {"type": "choice", "choices": ["eu", "us"], "default": "eu"}},
    "task": {"content": COMMAND},
}
RUN = {"params": {"day": "2027-01-03"}}
TASK = {"content": COMMAND, "env": {"PARAM_DAY": "2027-01-03", "PARAM_REGION": "eu"}}


class Api:
    """One connection to the server, as an admin."""

    def __init__(self, site: Site, connection: HTTPConnection) -> None:
        self.site, self._connection = site, connection
        self.headers = {"Authorization": f"Bearer {site.server.token}", "Content-Type": "application/json"}

    def reconnect(self) -> None:
        """Let the next request open a new connection, because the server closes an idle one."""
        self._connection.close()

    def milliseconds(self, method: str, path: str, body: Any = None) -> float:
        """Send a request, and return how long its answer took."""
        sent, began = body and json.dumps(body).encode(), time.perf_counter()
        self._connection.request(method, path, sent, self.headers)
        answer = self._connection.getresponse()
        text = answer.read()
        if answer.status not in (200, 201):
            raise click.ClickException(f"{method} {path}: {answer.status} {text[:300]!r}")
        return 1000 * (time.perf_counter() - began)


@contextmanager
def server_api() -> Iterator[Api]:
    with (
        tempfile.TemporaryDirectory() as home,
        Site(Path(home)) as site,
        closing(HTTPConnection(site.start().url.removeprefix("http://"), timeout=60)) as connection,
    ):
        yield Api(site, connection)


@click.group(help=__doc__)
def main() -> None:
    pass


@main.command()
@click.option("--requests", default=3000, show_default=True, help="Of each kind.")
def runs(requests: int) -> None:
    """Compare a run with a plain submission."""
    kinds = {"plain": ("/api/v1/tasks", TASK), "run": ("/api/v1/jobs/report/runs", RUN)}
    times: dict[str, list[float]] = {kind: [] for kind in kinds}
    with server_api() as api:
        api.milliseconds("PUT", "/api/v1/jobs/report", JOB)
        for _ in range(requests):
            for kind, (path, body) in kinds.items():
                times[kind].append(api.milliseconds("POST", path, body))
    medians = {kind: statistics.median(found) for kind, found in times.items()}
    for kind, median in medians.items():
        click.echo(f"{kind}: {median:.2f} ms (median)")
    click.echo(f"run / plain: {medians['run'] / medians['plain']:.2f} (aim 1.2)")


@main.command("list")
@click.option("--jobs", default=2000, show_default=True)
@click.option("--runs", "each", default=10, show_default=True, help="Ended runs of each job.")
@click.option("--turns", default=9, show_default=True)
def list_(jobs: int, each: int, turns: int) -> None:
    """Open the list of many jobs. Each has a schedule, and every tenth is failing."""
    with server_api() as api:
        with api.site.store() as store:
            add_jobs(store, jobs, each)
        api.headers["Cookie"] = log_in(api.site.url.removeprefix("http://"), api.site.server.token)
        for path in ("/api/v1/jobs", "/api/v1/jobs?search=sales", "/api/v1/jobs?failing=true", "/jobs"):
            # Another cursor each time, so that no cache answers.
            paths = (f"{path}{'&' if '?' in path else '?'}cursor={turn}" for turn in range(turns))
            click.echo(f"{path}: {statistics.median(api.milliseconds('GET', one) for one in paths):.0f} ms (median)")
    click.echo("aim: 200 ms with 2,000 jobs")


def add_jobs(store: TaskStore, count: int, each: int, prefix: str = "report") -> None:
    """Store jobs with a schedule and `each` ended runs."""
    jobs = StoreJobs(store)
    job = Job.of(JOB | {"schedule": {"cron": "0 3 29 2 *", "params": {"day": "yesterday"}}})
    for number in range(count):
        jobs.put_job(f"{prefix}-{number}", job, "bench")
        ids = [jobs.run_job(f"{prefix}-{number}", RUN["params"], "bench")["taskId"] for _ in range(each)]
        # The list reads ended runs alike, whatever their status, and an agent would take much longer.
        store.cancel(ids, "bench")
        if ids and number % 10 == 0:
            _fail(store, ids[-1])


def _fail(store: TaskStore, task_id: str) -> None:
    store.redis.hset(store.keys.task(task_id), mapping={"status": "FAILED", "reason": "EXIT_CODE", "exitCode": 1})


if __name__ == "__main__":
    main()
