"""An admin declares an agent lost, and so releases the tasks that wait for it."""

import io
import json
from pathlib import Path

import click
import pytest

from common.features.audit.entry import AuditQuery
from common.service.store_service import StoreService
from dts_client import Client
from dts_client.errors import NotAllowed
from dts_client.http import Refused
from dts_tools.lab.until import until
from stage5_ops.agents.unreachable.operations import LostAgents
from stage5_ops.base.confirmation import confirm
from stage5_ops.hosting.backup.reports import awaited_agents
from tests.stage5.agents.joined.servers import Site
from tests.stage5.agents.unreachable.waiting import Outage


def test_it_is_refused_with_a_lease_and_audited_once_without(outage: Outage) -> None:
    service = LostAgents.on(StoreService(outage.store, outage.ids))
    (task,) = outage.run()
    assert service.declare_agent_lost("db2", "ann") is None
    assert service.declare_agent_lost("db1", "ann") == {
        "agent": "db1",
        "connected": True,
        "declared": False,
        "tasks": [],
    }
    outage.cut_off()
    outage.scan()
    assert outage.status(task) == "RUNNING"

    first, again = (service.declare_agent_lost("db1", "ann") or {} for _ in range(2))
    assert (first["declared"], again["declared"]) == (True, False)
    assert [one["taskId"] for one in first["tasks"]] == [one["taskId"] for one in again["tasks"]] == [task.task_id]
    assert not outage.leases.take("db1", "b", 60, {})
    outage.scan()
    assert (outage.status(task), outage.last_entry(task)["declaredLostBy"]) == ("PENDING", "ann")
    entries, _ = outage.store.audit_page(AuditQuery(), 10, "")
    assert [(one["verb"], one["ids"]) for one in entries] == [("agent.lost", ["db1"])]


def test_a_declaration_does_not_count_for_the_next_attempt(outage: Outage) -> None:
    (task,) = outage.run()
    outage.cut_off()
    LostAgents(outage.store).declare_agent_lost("db1", "ann")
    outage.scan()
    outage.boot("c")
    outage.start([task.task_id], "db1", "c")
    outage.cut_off()
    outage.scan()
    assert (outage.status(task), outage.task(task.task_id).attempt) == ("RUNNING", 2)


@pytest.mark.parametrize("connected", [True, False])
def test_the_new_boot_is_spared_even_if_it_is_cut_off_while_the_admin_decides(outage: Outage, connected: bool) -> None:
    service = LostAgents(outage.store)
    (old,) = outage.run()
    outage.cut_off()
    outage.boot("c")
    task_ids = outage.submit(1, on_agent_lost="wait")
    outage.store.promote("leader")
    (new,) = outage.start(task_ids, "db1", "c")
    preview = service.preview_agent_lost("db1")
    assert preview
    assert [task["taskId"] for task in preview["tasks"]] == [old.task_id]

    for not_the_new_boot in ("", "b"):
        service.declare_agent_lost("db1", "ann", not_the_new_boot)
    outage.scan()
    assert (outage.status(old), outage.status(new)) == ("RUNNING", "RUNNING")

    if not connected:
        outage.cut_off()
    service.declare_agent_lost("db1", "ann", preview["boot"])
    outage.scan()
    assert (outage.status(old), outage.status(new)) == ("PENDING", "RUNNING")
    assert outage.redis.zrange(outage.keys.evicted, 0, -1) == ["b"]


def test_a_resume_also_names_an_agent_that_has_started_again(outage: Outage) -> None:
    outage.run()
    assert awaited_agents(outage.store) == []
    outage.cut_off()
    outage.boot("c")
    (note,) = awaited_agents(outage.store)
    assert note.endswith("dts agent lost db1")


@pytest.mark.long
def test_a_machine_goes_off_is_revoked_and_restored_and_only_an_admin_releases_its_task(tmp_path: Path) -> None:
    with Site(tmp_path / "old") as old, Site(tmp_path / "new") as site:
        machine = old.start().join("db1")
        with old.client() as client:
            task_id = old.dts("submit", "--on-agent-lost", "wait", "-n", "backup", "sleep 600").stdout.strip()
            until(lambda: (task := client.get(task_id)) and task.wait_until, within=30)
            with pytest.raises(Refused, match="has a lease"):
                client.declare_agent_lost("db1")
            assert client.declare_agent_lost("db2") is None
            machine.kill()
            assert client.revoke_agent("db1")
            old.end_lease(machine)
            until(lambda: (task := client.get(task_id)) and task.unreachable_since, within=30)
        backup = tmp_path / "backup"
        assert old.dts("backup", backup, "--data", old.server.data).returncode == 0
        old.server.stop()
        assert site.dts("restore", backup, "--data", site.server.data).returncode == 0
        site.start()
        assert site.dts("server", "resume", "--data", site.server.data).returncode == 0
        site.join("db2")
        assert site.dts("submit", "--wait", "true").returncode == 0

        assert "dts agent lost db1" in site.dts("get", task_id, "--explain").stdout
        unconfirmed = site.dts("agent", "lost", "db1")
        assert (unconfirmed.returncode, task_id in unconfirmed.stdout) == (2, True)
        assert "run twice at once" in unconfirmed.stderr
        token = site.request("POST", "/api/v1/tokens", {"name": "bob", "role": "operator"}).json()["token"]
        with Client(site.url, token) as operator, pytest.raises(NotAllowed):
            operator.declare_agent_lost("db1")
        assert json.loads(site.dts("get", task_id, "--json").stdout)["attempt"] == 1

        assert json.loads(site.dts("agent", "lost", "db1", "--yes", "--json").stdout)["declared"]
        with site.client() as client:
            until(lambda: (task := client.get(task_id)) and task.agent == "db2", within=30)
        assert "agent.lost" in site.dts("audit").stdout


@pytest.mark.parametrize("typed", ["n\n", "\n"])
def test_only_yes_confirms(typed: str, monkeypatch: pytest.MonkeyPatch) -> None:
    terminal = io.StringIO(typed)
    monkeypatch.setattr(terminal, "isatty", lambda: True)
    monkeypatch.setattr("sys.stdin", terminal)
    with pytest.raises(click.UsageError, match=r"^Nothing was changed\.$"):
        confirm("Is db1 off?", "Nothing was changed.", "Add --yes.")
