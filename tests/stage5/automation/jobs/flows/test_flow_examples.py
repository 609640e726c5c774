"""The jobs in examples/flows, with the commands of their README, a real server and five joined agents."""

import os
import shlex
import shutil
from collections.abc import Iterator
from itertools import accumulate

import pytest

from dts_tools.lab.until import until
from tests.stage5.agents.joined.servers import Site
from tests.support.doc_pages import ROOT

pytestmark = pytest.mark.long

FOLDER = ROOT / "examples" / "flows"
APPLY, ROLLOUT, COUNT, LOAD, HISTORY = (
    line for line in (FOLDER / "README.md").read_text().splitlines() if line.startswith("dts ")
)
HOSTS = [f"web{number}" for number in range(1, 6)]
BLOCKS = int(os.environ.get("PRIME_BLOCKS", "250"))
"""By default, just more items than one script creates and one answer lists. 10,000 take minutes."""
PRIMES = {250: 2762, 1000: 9592, 10_000: 78_498}
INSTALL = """#!/bin/sh
cd "$(dirname "$0")"
echo "start $DTS_AGENT $1" >> installs
until [ -s "$DTS_AGENT.exit" ]; do sleep 0.05; done
echo "end $DTS_AGENT $1" >> installs
exit "$(cat "$DTS_AGENT.exit")"
"""
"""It runs until the test gives its machine an exit code."""


class Shop:
    """A copy of the folder, with a directory of the test in place of /srv/shop."""

    def __init__(self, site: Site) -> None:
        self.site, self.app = site, site.home / "shop"
        self.app.mkdir()
        (self.app / "installs").touch()
        (self.app / "install").write_text(INSTALL)
        (self.app / "install").chmod(0o755)
        for file in shutil.copytree(FOLDER, site.server.home / "examples" / "flows").glob("*.yaml"):
            file.write_text(file.read_text().replace("/srv/shop", str(self.app)))

    def type(self, line: str, exit_code: int = 0) -> str:
        done = self.site.dts(*shlex.split(line)[1:])
        assert done.returncode == exit_code, done.stdout + done.stderr
        return done.stdout

    def finish(self, *hosts: str, exit_code: int = 0) -> None:
        for host in hosts:
            (self.app / f"{host}.exit").write_text(str(exit_code))

    def installs(self) -> list[list[str]]:
        return [line.split() for line in (self.app / "installs").read_text().splitlines()]

    def started(self) -> list[str]:
        return sorted(host for event, host, _ in self.installs() if event == "start")


@pytest.fixture(scope="module")
def shop(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Shop]:
    with Site(tmp_path_factory.mktemp("site")) as site:
        shop = Shop(site.start())
        for agent in [site.agent(host).join(site.url, site.token("role=web")) for host in HOSTS]:
            site.wait_for(agent)
        shop.type(APPLY)
        yield shop


def test_a_release_stops_at_the_first_failure_and_goes_on_after_a_retry(shop: Shop) -> None:
    run = shop.type(ROLLOUT.removesuffix(" --wait")).strip()
    with shop.site.client() as client:
        until(lambda: shop.started() == HOSTS[:2], within=60, what="the first two machines")
        shop.finish("web1")
        until(lambda: shop.started() == HOSTS[:3], within=60, what="the third machine")
        shop.finish("web3", exit_code=1)
        assert client.wait(f"{run}.install.2", 60).status == "FAILED"
        shop.finish("web2", "web4", "web5")
        assert client.wait_for_run(run, 60).status == "FAILED"
        assert (shop.started(), client.task(f"{run}.announce").status) == (HOSTS[:3], "CANCELLED")

        shop.finish("web3")
        shop.type(f"dts retry {run}")
        assert client.wait_for_run(run, 60).status == "SUCCESS"
    assert shop.started() == sorted([*HOSTS, "web3"])
    assert max(accumulate(1 if event == "start" else -1 for event, _, _ in shop.installs())) == 2
    assert {tag for _, _, tag in shop.installs()} == {"shop-1.4.2"}
    assert shop.type(f"dts logs {run}.announce") == "released 1.4.2\n"


def test_a_listing_fans_out_and_its_results_are_added_up(shop: Shop) -> None:
    shop.type(COUNT)
    with shop.site.client() as client:
        run = next(iter(client.job_runs("count-primes")))
        assert client.result_of(f"{run.run_id}.total") == {"below": 1000, "primes": 168}
        empty = client.wait_for_run(client.run_job("count-primes", {"blocks": 0}), 60)
        assert client.result_of(f"{empty.run_id}.total") == {"below": 0, "primes": 0}


@pytest.mark.timeout(300 + BLOCKS)
def test_a_long_listing_counts_each_item_once(shop: Shop) -> None:
    with shop.site.client() as client:
        run, counts = client.run_job("count-primes", {"blocks": BLOCKS}).run_id, None
        # A busy machine takes many times as long, so only a standstill is a failure.
        while not (workflow := client.wait_for_workflow(run, 60))["finishedAt"]:
            assert workflow["counts"] != counts
            counts = workflow["counts"]
        assert workflow["counts"] == {"SUCCESS": BLOCKS + 3}
        assert client.result_of(f"{run}.total") == {"below": 100 * BLOCKS, "primes": PRIMES[BLOCKS]}


def test_a_report_follows_each_successful_load(shop: Shop) -> None:
    shop.type(LOAD, exit_code=1)
    (shop.app / "orders-2027-01-03.csv").write_text("tea\ncake\n")
    (shop.app / "orders-2027-01-04.csv").write_text("tea\n" * 3)
    shop.type(LOAD)
    with shop.site.client() as client:
        client.run_job("load", {"day": "2027-01-04"})
        until(lambda: len(list(client.job_runs("load-report"))) >= 2, within=60, what="two reports")
        reports = [client.wait_for_run(run, 60).run_id for run in client.job_runs("load-report")]
    printed = sorted(shop.type(f"dts logs {report}") for report in reports)
    assert printed == ["2 orders on 2027-01-03\n", "3 orders on 2027-01-04\n"]
    assert shop.type(HISTORY).count("SUCCESS") == 2
