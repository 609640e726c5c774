"""`dts status` and `dts doctor` name the agents whose release is older than the server's."""

import json

import pytest
from click.testing import CliRunner, Result

from common.clock import SystemClock
from common.settings import Settings
from dts_tools.cli.connection import Backend
from dts_tools.cli.root import root
from stage5_ops.system.problems.doctor import checks
from stage5_ops.system.problems.older_agents import find_older_agents
from stage5_ops.system.problems.scan import ProblemScan
from tests.stage5.console.conftest import ConsoleBackend, MakeApi

pytestmark = pytest.mark.long


def dts(backend: ConsoleBackend, *words: str) -> Result:
    return CliRunner().invoke(root, words, obj=Backend(backend.store, backend.redis, SystemClock()))


def server(backend: ConsoleBackend, name: str, version: str, seconds: float = 600) -> None:
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("common.features.upgrades.store.release", lambda: version)
        backend.store.announce(f"manager {name}", [], seconds)


def agents(backend: ConsoleBackend, **versions: str) -> None:
    for name, version in versions.items():
        assert backend.leases.take(name, "b", 600, {"version": version})


def older(backend: ConsoleBackend, projects: frozenset[str] | None = None) -> list[str]:
    return [agent["agent"] for agent in find_older_agents(backend.store, projects)]


@pytest.fixture
def site(backend: ConsoleBackend, monkeypatch: pytest.MonkeyPatch) -> ConsoleBackend:
    # Commands use the stored scan, because no task-manager would answer their request for a new one.
    monkeypatch.setattr("stage5_ops.system.problems.operations.RECENT", 600.0)
    backend.service.scan = ProblemScan(backend.store, lambda *_: [], Settings.load({}), SystemClock(), "m")
    backend.service.scan.scan()
    backend.redis.delete(backend.store.keys.announced_features)
    server(backend, "m1", "0.26.0")
    agents(backend, db1="0.9.0", web1="0.25.0", same="0.26.0", newer="0.100.0")
    return backend


def test_status_names_them_and_reports_no_problem(site: ConsoleBackend, make_api: MakeApi) -> None:
    for shown in (dts(site, "status"), CliRunner().invoke(root, ["status"], env=make_api().environment())):
        assert (shown.exit_code, shown.stdout, "No problems." in shown.stderr) == (0, "", True)
        assert "older than the server (0.26.0): db1 (0.9.0), web1 (0.25.0). Upgrade them" in shown.stderr
    first, _ = json.loads(dts(site, "status", "--json").stdout)["olderAgents"]
    assert first == {"agent": "db1", "version": "0.9.0", "serverVersion": "0.26.0"}


def test_status_counts_the_rest_of_a_large_fleet(site: ConsoleBackend) -> None:
    agents(site, **{f"a{number:02}": "0.25.0" for number in range(20)})
    assert "a19 (0.25.0) and 2 more. Upgrade" in dts(site, "status").stderr


def test_doctor_names_them_in_a_warning(site: ConsoleBackend) -> None:
    (found,) = [check for check in checks(site.store, Settings()) if check.name == "older agents"]
    assert (found.verdict, found.seen) == ("warn", "older than the server (0.26.0): db1 (0.9.0), web1 (0.25.0)")


def test_agents_that_are_off_or_have_no_known_release_are_not_named(site: ConsoleBackend) -> None:
    agents(site, source="0", custom="my agent", silent="")
    site.redis.delete(site.store.keys.agent("db1"))
    assert older(site) == ["web1"]


def test_the_oldest_running_server_counts(site: ConsoleBackend) -> None:
    server(site, "m2", "0.25.0")
    assert older(site) == ["db1"]
    server(site, "m2", "0.25.0", seconds=-60)
    assert older(site) == ["db1", "web1"]
    server(site, "m1", "0.26.0", seconds=0)
    assert older(site) == []


def test_a_project_does_not_see_the_agents_of_another(site: ConsoleBackend) -> None:
    assert older(site, frozenset({"default"})) == ["db1", "web1"]
    assert older(site, frozenset({"billing"})) == []
