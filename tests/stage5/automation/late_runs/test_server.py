"""Late runs with a real `dts server`."""

import json
from pathlib import Path

import pytest

from dts_tools.lab.until import until
from tests.stage5.agents.joined.servers import Site
from tests.stage5.automation.notifications.receiver import receiving
from tests.support.doc_pages import ROOT

pytestmark = pytest.mark.long


def test_a_kill_between_the_mark_and_its_notification_loses_and_repeats_nothing(own_site: Site, tmp_path: Path) -> None:
    killed = tmp_path / "killed"
    (own_site.server.home / "failpoint").write_text(f"run-marked-late:kill:{killed}")
    with receiving() as receiver, own_site.client() as client:
        # Its answer may be lost in the kill.
        own_site.dts("submit", "--task-id", "backup", "--late-after", "1s", "--notify", receiver.url, "true")
        until(killed.exists, within=60)
        until(lambda: receiver.got and own_site.request("GET", "/api/v1/jobs").status == 200, within=120)
        # Notes are read in order, so a second one about `backup` would come before this.
        client.submit("true", task_id="later", late_after=0.1, notify=receiver.url)
        until(lambda: "later" in [one["data"]["taskId"] for one in receiver.said], within=60)

        assert [one["about"] for one in client.notifications()] == ["later", "backup"]
        assert [one["verb"] for one in client.history("backup")].count("late") == 1
        assert (client.task("backup").late, len(set(receiver.ids))) == (True, 2)
        assert "lateSince" in own_site.dts("get", "backup", "--explain").stdout
        assert "task\tbackup\t" in own_site.dts("late").stdout
        assert own_site.dts("doctor", "--history", "--data", own_site.server.data).returncode == 0


def test_the_example_is_late_if_no_agent_can_run_it(own_site: Site, tmp_path: Path) -> None:
    with receiving() as receiver, own_site.client() as client:
        text = (ROOT / "examples" / "clean-up.yaml").read_text()
        text = text.replace("lateAfter: 2h", f"lateAfter: 1s\nnotify: {receiver.url}")
        # Its schedule must not start a run during the test.
        text = text.replace("  timezone:", "  paused: true\n  timezone:")
        (tmp_path / "clean-up.yaml").write_text(text)
        assert own_site.dts("apply", tmp_path).returncode == 0
        run = client.run_job("clean-up")
        until(lambda: receiver.got, within=60)

        assert (receiver.said[0]["type"], receiver.said[0]["data"]["job"]) == ("task.late", "clean-up")
        assert run.run_id in [one["id"] for one in client.late_runs(job="clean-up")]
        client.cancel(run.run_id)
        until(lambda: run.run_id not in [one["id"] for one in client.late_runs()], within=60)
        assert run.run_id in [one["id"] for one in json.loads(own_site.dts("late", "--all", "--json").stdout)["runs"]]
