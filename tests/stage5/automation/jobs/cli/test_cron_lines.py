"""The commands on jobs lead to those on schedules, and an import leads to jobs."""

from pathlib import Path

import pytest

from tests.stage5.agents.joined.servers import Site


@pytest.mark.long
def test_an_imported_line_runs_as_advised_and_can_become_a_job(site: Site, tmp_path: Path) -> None:
    (tmp_path / "crontab").write_text("# dts-id: cron-line\n@yearly echo from cron\n")
    importing = ("schedule", "import", str(tmp_path / "crontab"), "--user", "--timezone", "UTC")
    assert "--dry-run --jobs" in site.dts(*importing).stderr
    for command, verb in {"run": "run", "job show": "get", "job history": "get", "job remove": "remove"}.items():
        refused = site.dts(*command.split(), "cron-line")
        assert (refused.returncode, f"`dts schedule {verb} cron-line`" in refused.stderr) == (3, True), command
    assert site.dts("schedule", "run", "cron-line").returncode == 0

    (tmp_path / "jobs.yaml").write_text(site.dts(*importing, "--dry-run", "--jobs").stdout)

    assert site.dts("apply", tmp_path / "jobs.yaml", "--take-over").returncode == 0
    assert "from cron" in site.dts("run", "cron-line", "--wait").stdout
