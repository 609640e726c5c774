"""The steps of docs/upgrade.md for a new store format: a busy system of the previous release is upgraded."""

import json
import shutil
from pathlib import Path

import pytest

from common.features.upgrades.formats import FORMAT
from common.process.release import release
from dts_tools.lab.until import until
from tests.stage5.agents.joined.servers import Site
from tests.stage5.hosting.server.running import ServerProcess
from tests.stage5.roles import WITHIN, Roles
from tests.support.journal import Journal
from tests.upgrade.busy import MEMBERS, assert_ran_once, goes_on, load, versions
from tests.upgrade.conftest import SourceOf
from tests.upgrade.releases import PREVIOUS

pytestmark = pytest.mark.long


@pytest.mark.parametrize("system", ["ZooKeeper and Kafka", "Redis alone"], indirect=True)
def test_separate_processes_lose_nothing_and_the_old_release_stays_out(
    system: Roles, source_of: SourceOf, tmp_path: Path
) -> None:
    old, journal = source_of(PREVIOUS), Journal(tmp_path)
    system.start(*MEMBERS, source=old)
    until(lambda: system.ask("GET", "/agents")[0] == 200, WITHIN)
    assert system.ask("PUT", "/schedules/often", {"every": "2s", "task": {"content": journal.task()}})[0] == 201
    with load(system, journal) as confirmed:
        goes_on(system, confirmed)
        for name in ("agent-1", "scheduler-1", "scheduler-2", "manager-1"):
            system.stop(name)
        system.start("manager-1", logs="are running: agent agent-2, api api-1, manager manager-2. Stop them")
        for name in ("agent-2", "api-1", "manager-2"):
            system.stop(name)

        system.start(*MEMBERS)
        assert sum(f"migrated the store to format {FORMAT}" in system.log(name) for name in MEMBERS) == 1
        goes_on(system, confirmed)
        assert versions(system) == [release(), release()]

        system.start("scheduler-3", source=old, logs="lacks: format-of-0.26.0. Upgrade this process")
        system.start("agent-3", source=old)
        until(lambda: "unready" in [agent["state"] for agent in system.ask("GET", "/agents")[1]["agents"]], WITHIN)
        labels = {"dts.agent": "agent-3"}
        assert system.ask("POST", "/tasks", {"taskId": "old", "content": "true", "labels": labels})[0] == 201
        until(lambda: "older than the store" in json.dumps(system.ask("GET", "/tasks/old/explain")[1]), WITHIN)
        goes_on(system, confirmed)
    fired = system.ask("GET", "/schedules/often")[1]["fired"]
    until(lambda: system.ask("GET", "/schedules/often")[1]["fired"] > fired, WITHIN, what="the schedule to go on")
    assert system.ask("POST", "/schedules/often/pause", {})[0] == 200

    until(lambda: all(map(system.ended_well, confirmed)), WITHIN, every=0.5, what="all tasks to succeed")
    assert_ran_once(system, journal, confirmed)
    checked = system.dts("doctor", "--history", "--json")
    assert checked.returncode == 0, json.loads(checked.stdout)


def test_a_busy_server_keeps_its_old_agent_and_can_go_back(source_of: SourceOf, tmp_path: Path) -> None:
    old, journal = {"PYTHONPATH": str(source_of(PREVIOUS))}, Journal(tmp_path)
    with Site(tmp_path, old) as site:
        server = site.start().server
        site.join("web1", env=old | {"DTS_SLOTS": "3"})
        server.succeeds("secret", "set", "shop", "--job", "report", given="the key of the shop")
        with site.client() as client:
            client.put_job("report", task={"content": 'printf %s "$KEY" | wc -c', "secrets": {"KEY": "shop"}})
            first = client.wait_for_run(client.run_job("report"), 60).run_id
            running = [client.submit(journal.task(meanwhile=journal.gate), on_agent_lost="wait").task_id]
            running.append(client.submit(journal.task(meanwhile=journal.gate)).task_id)
            until(lambda: len(journal.starts()) == 2, within=60)
            waiting = [client.submit(journal.task(0.5)).task_id for _ in range(20)]

        del server.env["PYTHONPATH"]
        site.restart()

        backup = server.data / f"before-{release()}.backup"
        assert f"without the archive, in {backup}" in server.log
        journal.open_gate()
        with site.client() as client:
            assert {client.wait(task_id, 90).status for task_id in running + waiting} == {"SUCCESS"}
            assert client.log(client.wait_for_run(client.run_job("report"), 60).run_id) == client.log(first) == "19\n"
        assert sorted(journal.starts()) == sorted(running + waiting)
        assert "web1" in server.succeeds("status").partition("older")[2]
        server.succeeds("backup", tmp_path / "new.backup", "--data", server.data)
        server.stop()

    with ServerProcess(tmp_path / "older", server.data, old) as older:
        assert "lacks: format-of-0.26.0" in older.refused("--no-agent") + older.log
        assert "has format 4" in older.succeeds("restore", tmp_path / "new.backup", "--check", code=1)

    with ServerProcess(tmp_path / "back", env=old) as back:
        back.succeeds("restore", backup, "--data", back.data)
        shutil.copytree(server.data / "archive", back.data / "archive", dirs_exist_ok=True)
        back.start().succeeds("server", "resume", "--data", back.data)
        with back.client() as client:
            assert client.log(first) == "19\n"
            back.env |= {"DTS_API_URL": back.url, "DTS_API_TOKEN": back.token}
            assert "shop" in back.succeeds("secret", "list")
            assert [job["jobId"] for job in client.jobs()] == ["report"]
