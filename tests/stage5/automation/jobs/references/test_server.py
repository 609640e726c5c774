"""Schedules and workflows that name a job, with the commands and the client on a real server."""

import json

import pytest

from dts_client import Refused
from dts_tools.lab.until import until
from tests.stage5.agents.joined.servers import Site


@pytest.mark.long
def test_a_job_runs_by_its_own_schedule_by_another_and_in_a_workflow(site: Site) -> None:
    params = {"day": {"type": "date"}, "n": {"type": "integer", "default": 1}, "tag": {"default": "none"}}
    task = {"content": 'echo "$PARAM_N $PARAM_TAG"'}
    with site.client() as client:
        client.put_job("report", params=params, task=task, schedule={"every": "1s", "params": {"day": "today"}})
        until(lambda: any(run.status == "SUCCESS" for run in client.job_runs("report")), 60)
        assert site.dts("schedule", "pause", "report").returncode == 0
        refused = site.dts("schedule", "delete", "report")
        assert (refused.returncode, "belongs to the job 'report'" in refused.stderr) == (2, True), refused.stderr

        add = ("schedule", "add", "yearly", "--cron", "@yearly", "--job", "report", "-p", "day=yesterday")
        wrong = site.dts(*add, "-p", "n=x")
        assert (wrong.returncode, "'n' takes a whole number" in wrong.stderr) == (2, True), wrong.stderr
        for word in ("created", "unchanged"):
            added = site.dts(*add, "-p", "n=7", "-p", "tag=007")
            assert word in added.stdout, added.stderr
        assert json.loads(site.dts("schedule", "show", "yearly", "--json").stdout)["params"]["tag"] == "007"
        run = client.wait_for_run(client.run_schedule("yearly"), 60)
        assert (run.status, run.started_by, run.params["n"]) == ("SUCCESS", "schedule:yearly", 7)
        with pytest.raises(Refused, match="schedule 'yearly'"):
            client.delete_job("report")

        client.apply_schedule("third", every="1d", job="report", params={"day": "today"})
        tasks = {"a": {"job": "report", "params": {"day": "today"}}}
        assert client.wait_for_workflow(client.submit_workflow(tasks), 60)["status"] == "SUCCESS"
    assert "job report day=yesterday n=7 tag=007" in site.dts("schedule", "list").stdout
