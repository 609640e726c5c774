"""The jobs in examples/ and the commands of the manual, with a real server, joined agents and PostgreSQL."""

import json
import os
import re
import shlex
import shutil
import subprocess
import tarfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.stage5.agents.joined.servers import Site
from tests.stage5.processes import open_shell
from tests.support import postgres as databases
from tests.support.doc_pages import ROOT
from tests.support.doc_shell import commands_in
from tests.support.postgres import Postgres
from tests.support.quiet_schedules import postponed

pytestmark = pytest.mark.long
postgres = databases.postgres

README = (ROOT / "examples" / "README.md").read_text()
BLOCKS = re.findall(r"^```sh\n(.*?)^```", README, flags=re.MULTILINE | re.DOTALL)
SET_UP, RUNS, TOKEN = map(str.splitlines, BLOCKS)
PASSWORDS = {
    "backup-password": "correct horse's $taple",
    "reports-password": "battery-7f3a9c",
    "build-hook": "b9c1-40e7",
    "settle-token": "5e77c0de",
}
SHOP = """
CREATE TABLE orders (day date, region text, product text, amount int);
INSERT INTO orders VALUES ('2027-01-03', 'us', 'tea', 5), ('2027-01-03', 'us', 'tea', 7),
    ('2027-01-03', 'us', 'cake', 3), ('2027-01-03', 'eu', 'tea', 100), ('2027-01-04', 'us', 'tea', 100);
CREATE USER backup PASSWORD $$correct horse's $taple$$ IN ROLE pg_read_all_data;
CREATE USER reports PASSWORD 'battery-7f3a9c' IN ROLE pg_read_all_data;
"""


class Examples:
    """A copy of the folder, in which only the addresses and paths are changed, as its README asks."""

    def __init__(self, site: Site, postgres: Postgres) -> None:
        self.site, self.home = site, site.server.home
        self.dumps, self.app, self.downloads = (self.home / name for name in ("dumps", "app", "downloads"))
        for folder in (self.dumps, self.app, self.downloads):
            folder.mkdir()
        self._changes = {
            "PGHOST: localhost, PGPORT: 5432": f"PGHOST: {postgres.host}, PGPORT: {postgres.port}",
            "/var/backups/postgres": str(self.dumps),
            "/srv/shop": str(self.app),
            "/tmp/warehouse": str(self.home / "warehouse"),
            "https://shop.example.com": f"{site.url}/healthz",
            "https://downloads.example.com/shop": self.downloads.as_uri(),
        }
        copy = shutil.copytree(ROOT / "examples", self.home / "examples")
        files = [*copy.rglob("*.yaml"), copy / "warehouse" / "warehouse.py"]
        # If one were missed, a job would use this machine's own database or folders.
        assert all(any(old in file.read_text() for file in files) for old in self._changes)
        for file in files:
            file.write_text(postponed(self._changed(file.read_text())))
            assert not re.search(r"PGPORT: 5432\b|https:", file.read_text())

    def type(self, line: str, given: str = "") -> subprocess.CompletedProcess[str]:
        return self.site.server.run(*shlex.split(self._changed(line))[1:], given=given)

    def run(self, job: str) -> str:
        """Type the README's command for this job, and return its output."""
        (line,) = (line for line in RUNS if line.startswith(f"dts run {job} "))
        done = self.type(line)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    def _changed(self, text: str) -> str:
        for old, new in self._changes.items():
            text = text.replace(old, new)
        return text


@pytest.fixture(scope="module")
def examples(tmp_path_factory: pytest.TempPathFactory, postgres: Postgres) -> Iterator[Examples]:
    postgres.sql("CREATE DATABASE shop")
    postgres.sql(SHOP, "shop")
    with Site(tmp_path_factory.mktemp("site")) as site:
        examples = Examples(site.start(), postgres)
        labels = {"db1": "role=db", "web1": "role=web", "web2": "role=web"}
        for agent in [site.agent(name).join(site.url, site.token(label)) for name, label in labels.items()]:
            site.wait_for(agent)
        for line in SET_UP:
            done = examples.type(line, PASSWORDS.get(line.split()[3], ""))
            assert done.returncode == 0, done.stderr
        yield examples


def test_the_readme_runs_each_job(examples: Examples) -> None:
    with examples.site.client() as client:
        assert {job["jobId"] for job in client.jobs() if job["source"]} >= {line.split()[2] for line in RUNS}
    assert len(RUNS) == len([*ROOT.glob("examples/*.yaml"), *ROOT.glob("examples/*/job.yaml")])


def test_the_build_also_runs_without_a_push(examples: Examples) -> None:
    assert examples.run("build") == "building 4f2a9c1 for somebody\n"


def test_the_dump_can_be_restored(examples: Examples, postgres: Postgres) -> None:
    dump = Path(examples.run("db-dump").strip())
    postgres.sql("CREATE DATABASE restored")
    postgres.run("pg_restore", "--dbname=restored", dump)
    assert postgres.sql("SELECT count(*), sum(amount) FROM orders", "restored") == "5|215"


def test_a_dump_with_a_wrong_password_fails_and_leaves_no_file(examples: Examples, postgres: Postgres) -> None:
    before = set(examples.dumps.iterdir())
    postgres.sql("ALTER USER backup PASSWORD 'changed'")
    failed = examples.type("dts run db-dump -p database=shop --wait")
    postgres.sql(f"ALTER USER backup PASSWORD $${PASSWORDS['backup-password']}$$")
    assert (failed.returncode, "password authentication failed" in failed.stdout) == (1, True)
    assert set(examples.dumps.iterdir()) == before


def test_a_runner_gets_the_report_and_sees_no_other_job(examples: Examples, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(examples.site.server.env, "DTS_API_TOKEN", examples.type(TOKEN[0]).stdout.strip())
    assert examples.run("sales-report") == "product,orders,amount\ntea,2,12\ncake,1,3\n"
    assert [job["jobId"] for job in json.loads(examples.type("dts job list --json").stdout)["jobs"]] == ["sales-report"]
    assert "maria\t1\t" in examples.type("dts job history sales-report").stdout
    (run,) = json.loads(examples.type("dts list --job sales-report --json").stdout)["tasks"]
    assert examples.type(f"dts artifacts {run['taskId']} -o {examples.home}/saved").returncode == 0
    assert (examples.home / "saved/sales-us-2027-01-03.csv").read_text().endswith("tea,2,12\ncake,1,3\n")
    shown = examples.type("dts job get sales-report").stdout
    assert ("param\tday" in shown, "psql" in shown) == (True, False)
    foreign = examples.type("dts run db-dump")
    assert (foreign.returncode, "Did you mean" in foreign.stderr) == (3, False)
    assert examples.type("dts job remove sales-report").returncode == 4


def test_the_release_reaches_all_web_machines_or_none(examples: Examples) -> None:
    restart = examples.home / "restart"
    restart.write_text("#!/bin/sh\necho restarted\n")
    restart.chmod(0o755)
    with tarfile.open(examples.downloads / "shop-1.4.2.tar.gz", "w:gz") as archive:
        archive.add(restart, "restart")
    printed = [line.partition("\t")[2] for line in examples.run("release").splitlines()]
    assert sorted(printed[2:]) == ["restarted", "restarted", "web1 runs 1.4.2", "web2 runs 1.4.2"]
    assert examples.type("dts run release -p version=9.9.9 --wait").returncode == 1
    assert (examples.app / "current").readlink() == Path("1.4.2")


def test_the_clean_up_lists_by_hand_and_deletes_by_its_schedule(examples: Examples) -> None:
    old, new = examples.dumps / "old.dump", examples.dumps / "new.dump"
    old.touch()
    new.touch()
    os.utime(old, (0, 0))
    assert (examples.run("clean-up"), old.exists()) == (f"{old}\n", True)
    with examples.site.client() as client:
        assert client.wait_for_run(client.run_schedule("clean-up"), 60).status == "SUCCESS"
    assert (old.exists(), new.exists()) == (False, True)


def test_the_payroll_gets_its_day(examples: Examples) -> None:
    assert examples.run("payroll") == "closing the month on 2027-01-29\n"


def test_the_function_returns_the_largest_file(examples: Examples) -> None:
    (examples.dumps / "small").write_text("x")
    (examples.dumps / "large").write_bytes(bytes(1_000_000))
    assert json.loads(examples.run("largest-files")) == {str(examples.dumps / "large"): 1_000_000}


def test_the_commands_of_the_manual_print_what_it_shows(examples: Examples, tmp_path: Path) -> None:
    manual = (ROOT / "docs" / "jobs.md").read_text().partition("## Schedules and workflows")[0]
    env = {name: value for name, value in examples.site.server.env.items() if name != "COLUMNS"}
    with open_shell(tmp_path, env) as shell:
        for typed in commands_in(manual):
            seen = shell.run(typed.command)
            assert typed.fits(seen), f"$ {typed.command}\n--- the page says\n{typed.printed}\n--- it printed\n{seen}"
