"""Late runs with a real `dts server`."""

import json
from collections.abc import Iterator
from pathlib import Path

import pytest

from dts_tools.lab.until import until
from tests.house.pages import ROOT
from tests.joined.servers import Site
from tests.notifications.receiver import receiving

pytestmark = pytest.mark.long


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    home = tmp_path_factory.mktemp("site")
    with Site(home, {"DTS_FAILPOINT": f"@{home / 'failpoint'}", "DTS_NOTIFY_NETWORKS": "127.0.0.1"}) as started:
        yield started.start()


def test_a_kill_between_the_mark_and_its_notification_loses_and_repeats_nothing(site: Site, tmp_path: Path) -> None:
    killed = tmp_path / "killed"
    (site.home / "failpoint").write_text(f"run-marked-late:kill:{killed}")
    with receiving() as receiver, site.client() as client:
        # Its answer may be lost in the kill.
        site.dts("submit", "--task-id", "backup", "--late-after", "1s", "--notify", receiver.url, "true")
        until(killed.exists, within=60)
        until(lambda: receiver.got and site.request("GET", "/api/v1/jobs").status == 200, within=120)
        # Notes are read in order, so a second one about `backup` would come before this.
        client.submit("true", task_id="later", late_after=0.1, notify=receiver.url)
        until(lambda: "later" in [one["data"]["taskId"] for one in receiver.said], within=60)

        assert [one["about"] for one in client.notifications()] == ["later", "backup"]
        assert [one["verb"] for one in client.history("backup")].count("late") == 1
        assert (client.task("backup").late, len(set(receiver.ids))) == (True, 2)
        assert "lateSince" in site.dts("get", "backup", "--explain").stdout
        assert "task\tbackup\t" in site.dts("late").stdout
        assert site.dts("doctor", "--history", "--data", site.server.data).returncode == 0


def test_the_example_is_late_if_no_agent_can_run_it(site: Site, tmp_path: Path) -> None:
    with receiving() as receiver, site.client() as client:
        text = (ROOT / "examples" / "clean-up.yaml").read_text()
        text = text.replace("lateAfter: 2h", "lateAfter: 1s").replace("mailto:ops@example.com", receiver.url)
        # Its schedule must not start a run during the test.
        text = text.replace("  timezone:", "  paused: true\n  timezone:")
        (tmp_path / "clean-up.yaml").write_text(text)
        assert site.dts("apply", tmp_path).returncode == 0
        run = client.run_job("clean-up")
        until(lambda: receiver.got, within=60)

        assert (receiver.said[0]["type"], receiver.said[0]["data"]["job"]) == ("task.late", "clean-up")
        assert run.run_id in [one["id"] for one in client.late_runs(job="clean-up")]
        client.cancel(run.run_id)
        until(lambda: run.run_id not in [one["id"] for one in client.late_runs()], within=60)
        assert run.run_id in [one["id"] for one in json.loads(site.dts("late", "--all", "--json").stdout)["runs"]]
