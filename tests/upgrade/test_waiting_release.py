"""A server of 0.13.2 is upgraded while a project's release waits for approval. Its agent stays old."""

from pathlib import Path

import pytest

from dts_client import Client
from dts_tools.lab.until import until
from tests.stage5.agents.joined.servers import Site
from tests.upgrade.conftest import SourceOf
from tests.upgrade.old_servers import start_run

RELEASE = {"tasks": {"deploy": {"job": "shop-install", "onEach": True, "approval": True}}}


@pytest.mark.long
def test_the_release_keeps_its_revision_and_its_turn_and_a_command_goes_on(source_of: SourceOf, tmp_path: Path) -> None:
    old, installed, starts = {"PYTHONPATH": str(source_of("0.13.2"))}, tmp_path / "installed", tmp_path / "starts"

    def store_jobs(client: Client, revision: int, **fields: bool) -> None:
        client.put_job("shop-install", workflow={"tasks": {"copy": {"content": f"echo {revision} >>{installed}"}}})
        client.put_job("shop-release", workflow=RELEASE, **fields)

    with Site(tmp_path, old) as site:
        site.start().join("web1", env=old)
        assert "dts 0.13.2 starts" in site.server.log
        site.server.succeeds("project", "add", "shop", "--agent", "web1", "--yes")
        with site.client() as admin:
            token = admin.create_token("lead", "admin", projects=["shop"])["token"]
        with Client(site.url, token) as lead:
            store_jobs(lead, 1)
            first = start_run(lead, "shop-release", requestId="first")
            command = f"echo started >>{starts}; until test -e {installed}; do sleep 0.1; done"
            running = lead.submit(command, on_agent_lost="wait").task_id
            until(lambda: starts.exists() and list(lead.approvals()), within=60)

        del site.server.env["PYTHONPATH"]
        site.restart()

        with Client(site.url, token) as lead, site.client() as admin:
            assert lead.run_job("shop-release", request_id="first").run_id == first
            store_jobs(lead, 2, one_at_a_time=True)
            second = lead.run_job("shop-release").run_id
            assert "waits for shop-release#1" in site.server.succeeds("get", second)
            for run in (first, second):
                (request,) = until(lambda: list(admin.approvals()), within=60)
                admin.approve(run, asked_at=request["askedAt"])
                assert lead.wait_for_run(run, 60).status == "SUCCESS"
            assert installed.read_text() == "1\n2\n"
            assert (lead.wait(running, 60).status, starts.read_text()) == ("SUCCESS", "started\n")
