"""After an upgrade, imported crontab lines go on after a failure, and other commands stop, even on an old agent."""

from pathlib import Path

import pytest

from tests.stage5.agents.joined.servers import Site
from tests.upgrade.releases import unpack

pytestmark = pytest.mark.long


def test_an_old_agent_runs_imported_lines_as_cron_does_and_other_commands_strictly(tmp_path: Path) -> None:
    old = {"PYTHONPATH": str(unpack("0.25.0", tmp_path))}
    ledger, crontab = tmp_path / "ledger", tmp_path / "crontab"
    crontab.write_text(f"# dts-id: report\n0 3 1 1 * /bin/false; echo cron >> {ledger}\n")
    import_crontab = ("schedule", "import", str(crontab), "--user", "--timezone", "UTC", "--label", "dts.agent=web1")
    with Site(tmp_path, old) as site:
        server = site.start().server
        site.join("web1", env=old)
        server.succeeds(*import_crontab)
        del server.env["PYTHONPATH"]
        site.restart()

        server.succeeds("schedule", "run", "report", "--wait")
        with site.client() as client:
            command = f"[[ a == a ]] && echo before >> {ledger}; false | cat; echo after >> {ledger}"
            task_id = client.submit(command, labels={"dts.agent": "web1"}).task_id
            assert client.wait(task_id, 60).status == "FAILED"
        assert "report\tunchanged" in server.succeeds(*import_crontab)
    assert ledger.read_text().split() == ["cron", "before"]
