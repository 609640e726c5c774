"""The advice of `dts schedule import` for a password, followed word for word."""

import re
from pathlib import Path

import pytest

from dts_tools.lab.until import until
from tests.stage5.agents.joined.servers import Site
from tests.stage5.processes import open_shell

CRONTAB = """0 2 1 1 * sleep 3000
PGPASSWORD=hunter2-hunter2
0 3 29 2 * printenv PGPASSWORD
"""


@pytest.mark.long
def test_only_its_own_line_gets_the_password(own_site: Site, tmp_path: Path) -> None:
    own_site.join("db1")
    (tmp_path / "crontab").write_text(CRONTAB)
    with open_shell(tmp_path, own_site.server.env) as shell, own_site.client() as client:
        advice = shell.run("dts schedule import crontab --user --max-runs 1 2>&1 | cat")
        # The jobs take over the schedules that an earlier release has imported.
        shell.run("dts schedule import crontab --user --max-runs 1 --not-secret PGPASSWORD")
        shell.run("dts schedule pause printenv")
        for command in re.findall(r"^  (dts [^#\n]*)", advice, re.MULTILINE):
            printed = shell.run(f"echo hunter2-hunter2 | {command} && echo done")
            assert printed.endswith("done\n"), printed

        run = client.run_schedule("printenv")
        until(lambda: own_site.dts("logs", run).stdout == "***\n", within=60)
        assert own_site.request("GET", "/api/v1/schedules/printenv").json()["paused"]
        assert "hunter2" not in shell.run("cat *.yaml; dts schedule list --json; dts job get printenv --json")
        assert "is not for tasks outside of jobs" in shell.run("dts submit --secret A=cron-pgpassword true")
        assert "is now defined in" in shell.run("dts schedule import crontab --user --replace")

        shell.run("sed -i 's/cron: 0 2 .*/every: 1s/' *.yaml; dts apply *.yaml")
        with own_site.store() as store:
            until(lambda: any("limit" in entry.get("reason", "") for entry in store.schedule_history("sleep", 20)))
