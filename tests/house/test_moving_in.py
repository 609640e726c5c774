"""The manual's advice for people who bring their jobs from Rundeck or cron gives the right results."""

import re
from pathlib import Path

import pytest

from tests.stage5.agents.joined.servers import Site
from tests.stage5.processes import open_shell
from tests.support.doc_pages import ROOT
from tests.support.doc_shell import Shell

pytestmark = pytest.mark.long


def blocks(page: str, heading: str) -> list[str]:
    text = (ROOT / f"docs/{page}.md").read_text().partition(f"# {heading}\n")[2]
    return re.findall(r"```\w+\n(.*?)```", text, re.DOTALL)


def run(shell: Shell, commands: str, code: int = 0) -> str:
    printed = shell.run(f'(set -e\n{commands}); echo "exit code $?"', within=180)
    assert printed.endswith(f"exit code {code}\n"), printed
    return printed


def test_the_rundeck_example_goes_machine_by_machine_and_stops_at_a_failure(tmp_path: Path, own_site: Site) -> None:
    jobs, commands = re.findall(r"```\w+\n(.*?)```", (ROOT / "examples/rundeck/README.md").read_text(), re.DOTALL)
    (tmp_path / "restart.yaml").write_text(jobs.replace("/var/tmp", str(tmp_path)))
    log = tmp_path / "restart.log"
    for name in ("web1", "web2"):
        own_site.join(name, "role=web")
    with open_shell(tmp_path, own_site.server.env) as shell, own_site.client() as client:
        assert "warning: restart.yaml" not in run(shell, commands)
        assert log.read_text().splitlines() == [
            "web1 stops shop",
            "web1 stops search",
            "web1 starts again after a new certificate",
            "web2 stops shop",
            "web2 stops search",
            "web2 starts again after a new certificate",
        ]

        log.unlink()
        log.mkdir()
        run(shell, commands, code=1)
        newest, _ = client.job_runs("restart")
        machines = client.wait_for_workflow(newest.run_id, 60)["tasks"]
    assert [machine["status"] for machine in machines] == ["FAILED", "CANCELLED"]


def test_a_cron_line_keeps_its_fields_through_an_edit_and_the_move_to_git(tmp_path: Path, own_site: Site) -> None:
    first, again, to_git = blocks("crontab", "Import a crontab")
    with open_shell(tmp_path, own_site.server.env) as shell, own_site.client() as client:
        run(shell, "crontab() { echo '30 2 1 1 * backup'; echo '0 4 1 1 * rotate'; }\n" + first)
        imported = client.schedule("backup")
        assert imported
        assert imported["task"]["labels"] == {"dts.agent": "db1"}

        (tmp_path / "db1.cron").write_text("45 2 1 1 * backup\n")
        run(shell, again + to_git)
        (applied,) = client.schedules()
    assert applied["source"].endswith("jobs/db1.yaml")
    assert (applied["cron"], applied["task"], applied["startByNext"]) == ("45 2 1 1 *", imported["task"], True)
