"""Measures features of a real `dts server` through the command, the API, the Python client and the console.

\b
python -m benchmarks.features removals --size 100000     waiting tasks
python -m benchmarks.features days --size 90             days of an hourly job and its follower
python -m benchmarks.features jobs --size 1000           jobs

It prints the processor time of the client and the whole server, which includes the server's background work.
"""

import tempfile
import time
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from pathlib import Path
from urllib.error import HTTPError

import click

from benchmarks.apply import JOB
from benchmarks.many_schedules import logged_in
from benchmarks.server_usage import children_seconds, processor_seconds
from common.clock import SystemClock
from common.domain.ids import IdGenerator
from common.domain.task import Submission
from tests.stage5.agents.joined.servers import Site

SETTINGS = {"PYTHONDONTWRITEBYTECODE": "", "DTS_RPC_TIMEOUT": "300"}
"""On a busy machine, a request would time out and be repeated. With the default, it has 5 seconds."""


class Meter:
    """Prints what requests cost, and how they have ended."""

    def __init__(self, site: Site) -> None:
        self._site = site
        self._browser = logged_in(site.server)

    def command(self, *words: str) -> None:
        def run() -> str:
            done = self._site.dts(*words)
            return f"exit code {done.returncode} {done.stderr[-150:]!r}" if done.returncode else "ok"

        self._measure(f"dts {' '.join(words)}", run)

    def api(self, method: str, path: str, body: object = None) -> None:
        self._measure(f"{method} {path}", lambda: self._site.request(method, f"/api/v1/{path}", body).status)

    def page(self, path: str) -> None:
        def visit() -> int:
            try:
                with self._browser.open(self._site.url + path) as answer:
                    answer.read()
                    return int(answer.status)
            except HTTPError as error:
                return error.code

        self._measure(f"page {path}", visit)

    def python(self, name: str, call: Callable[[], object]) -> None:
        self._measure(f"Python {name}", lambda: call() and "ok")

    def _measure(self, name: str, act: Callable[[], object]) -> None:
        began = time.monotonic()
        before = self._used()
        outcome = act()
        click.echo(f"{name[:70]:70}{self._used() - before:7.2f} s ({time.monotonic() - began:.1f} s wall) {outcome}")

    def _used(self) -> float:
        return time.process_time() + children_seconds() + sum(processor_seconds(self._site.server).values())


def removals(site: Site, meter: Meter, count: int) -> None:
    agent = site.join("db1")
    agent.stop()
    with site.client() as client:
        client.put_secret("unused", "a long value")
        client.put_secret("used", "a long value")
        client.put_job("report", task={"content": "true", "secrets": {"KEY": "used"}})
        with site.store() as store:
            waiting = Submission.of(content="true", labels={"gpu": "yes"}, delay=86_400)
            store.submit([waiting] * (count // 2), "bench", IdGenerator(SystemClock()))
            waiting = Submission.of(content="true", labels={"gpu": "yes"})
            store.submit([waiting] * (count // 2), "bench", IdGenerator(SystemClock()))
        meter.command("status")
        meter.command("job", "remove", "report", "--dry-run")
        meter.command("secret", "remove", "used", "--dry-run")
        meter.command("agent", "revoke", "db1", "--dry-run")
        meter.python("remove_secret, dry run", lambda: client.remove_secret("unused", dry_run=True))
        meter.page("/secrets/used/remove")
        meter.page("/agents/db1/revoke")
        meter.command("list", "-p", "day=2027-01-01")
        meter.api("DELETE", "jobs/report")
        meter.api("DELETE", "secrets/used")
        meter.api("POST", "agents/db1/revoke")


def days(site: Site, meter: Meter, count: int) -> None:
    last = datetime.now(UTC).date() - timedelta(2)
    first = last - timedelta(count - 1)
    span = f"{first}..{last}"
    with site.client() as client:
        hour = {"hour": {"type": "hour", "default": "last-hour"}}
        day = {"day": {"type": "date", "default": "yesterday"}}
        client.put_job("load", params=hour, task={"content": "false"}, schedule={"cron": "5 * * * *"})
        client.put_job("sum", params=day, task={"content": "true"}, after="load")
        meter.command("backfill", "load", "--days", span, "--dry-run")
        meter.api("POST", "jobs/load/backfill/plan", {"days": span})
        meter.page(f"/jobs/load/backfill?from={first}&until={last}")
        meter.python("backfill_job", lambda: client.backfill_job("load", span))
        meter.command("job", "days")
        meter.api("GET", "days")
        meter.page("/days")
        meter.page("/")
        meter.command("retry", "--open")
        meter.page("/repairs/new")
        meter.command("job", "history", "load", "-p", f"hour={first}T00")
        meter.command("status")


def jobs(site: Site, meter: Meter, count: int) -> None:
    folder = site.home / "jobs"
    folder.mkdir()
    for number in range(count):
        (folder / f"{number}.yaml").write_text(JOB.format(number=number, minute=number % 60))
    meter.command("apply", str(folder))
    with site.client() as client:
        meter.python("apply again", lambda: client.apply(folder))
    meter.command("status")
    meter.command("job", "days")
    meter.command("retry", "--open")
    meter.page("/days")
    for number in range(1, count):
        (folder / f"{number}.yaml").unlink()
    meter.command("apply", "--prune", "--dry-run", str(folder))


PARTS = {part.__name__: part for part in (removals, days, jobs)}


@click.command(help=__doc__)
@click.argument("part", type=click.Choice(list(PARTS)))
@click.option("--size", type=click.IntRange(2), required=True)
def main(part: str, size: int) -> None:
    with tempfile.TemporaryDirectory() as home, Site(Path(home), SETTINGS) as site:
        site.start()
        PARTS[part](site, Meter(site), size)
        with site.store() as store:
            slowest = max((int(entry["duration"]) for entry in store.redis.slowlog_get(128)), default=0)
        click.echo(f"the store's slowest command, if over 10 ms: {slowest / 1000:.0f} ms wall")


if __name__ == "__main__":
    main()
