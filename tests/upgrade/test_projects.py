"""A data directory of 0.7.1 gets its first project. From then on, older versions refuse it and its backups."""

import json
from pathlib import Path

import pytest

from dts_client import Client, Status
from dts_tools.lab.until import until
from stage5_ops.base.data_directory import DataDirectory
from tests.stage5.agents.joined.servers import Site
from tests.stage5.hosting.server.running import ServerProcess
from tests.upgrade.conftest import SourceOf
from tests.upgrade.old_servers import start_run

JOBS = """
calendars: {days: {}}
jobs:
  billing-export:
    files: [export.sh]
    schedule: {cron: 0 0 1 1 *, calendar: days}
    task: {content: sh export.sh, labels: {role: db}, secrets: {PASSWORD: billing-db}}
  dump: {task: {content: date}}
"""


@pytest.mark.long
def test_jobs_of_0_7_1_work_unchanged_and_then_in_their_project(source_of: SourceOf, tmp_path: Path) -> None:
    old, files, backup = {"PYTHONPATH": str(source_of("0.7.1"))}, tmp_path / "jobs", tmp_path / "backup"
    files.mkdir()
    (files / "jobs.yaml").write_text(JOBS)
    (files / "export.sh").write_text('test "$PASSWORD" = not-a-real-one')

    def export(client: Client) -> str:
        run = client.wait_for_run(start_run(client, "billing-export"), 120)
        assert run.status == Status.SUCCESS
        return run.run_id

    with Site(tmp_path, old) as site:
        server, dts = site.start().server, site.server.succeeds
        assert "dts 0.7.1 starts" in server.log
        site.join("db1", "role=db", env=old)
        dts("secret", "set", "billing-db", "--job", "billing-*", given="not-a-real-one")
        dts("apply", files)
        with site.client() as admin:
            earlier = export(admin)
        del server.env["PYTHONPATH"]

        site.restart()
        with site.client() as admin:
            export(admin)
            assert "3 unchanged" in dts("apply", files, "--prune")
            assert "(now it has db1). Transfer one with --agent" in dts("project", "add", "billing", code=4)
            assert "adopts the secret billing-db" in dts("project", "add", "billing", "--agent", "db1", code=2)
            assert DataDirectory(server.data).state().format == 2
            dts("project", "add", "billing", "--agent", "db1", "--yes")
            token = admin.create_token("lead", "admin", projects=["billing"])["token"]
        assert "3 unchanged" in dts("apply", files, "--prune")
        with Client(site.url, token) as lead:
            later = export(lead)
            assert ([job["jobId"] for job in lead.jobs()], lead.get(earlier)) == (["billing-export"], None)
        assert ["project" in dts("get", run) for run in (earlier, later)] == [False, True]
        until(lambda: DataDirectory(server.data).state().format == 4)
        dts("backup", backup, "--data", server.data)
        server.stop()

    with ServerProcess(tmp_path / "older", server.data, old) as older:
        assert "has format 4" in older.refused()
        assert "has format 4" in older.succeeds("restore", backup, "--check", code=1)
        # As after a crash just before the directory got its format.
        state = server.data / "server.json"
        state.write_text(json.dumps(json.loads(state.read_text()) | {"format": 2}))
        assert "projects. Upgrade this process" in older.refused("--no-agent") + older.log

    with ServerProcess(tmp_path / "restored") as restored:
        restored.succeeds("restore", backup, "--data", restored.data)
        assert DataDirectory(restored.data).state().format == 4
        with Client(restored.start("--no-agent").url, token) as lead:
            assert [task.task_id for task in lead.tasks()] == [later]
            assert [agent["agent"] for agent in lead.agents()] == ["db1"]
