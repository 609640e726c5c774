"""From a failure on a real `dts server` to its cause, by following the message."""

import shlex
from pathlib import Path

import pytest

from dts_tools.lab.until import until
from tests.stage5.agents.joined.servers import Site
from tests.stage5.automation.notifications.receiver import receiving

pytestmark = pytest.mark.long

INSTALL = {"content": 'seq 50000; echo "wrong key $KEY"; [ $TASK_SHARD = 0 ]', "shards": 2, "secrets": {"KEY": "key"}}
OUTER = {"build": {"content": "echo built", "shards": 2}, "deploy": {"job": "inner", "forEach": ["eu"]}}
REFUSED = "http://127.0.0.2:9/hunter2"
"""It is on this machine, but outside DTS_NOTIFY_NETWORKS."""


def test_the_message_its_link_and_its_command_lead_to_the_cause(tmp_path: Path) -> None:
    with receiving() as receiver:
        settings = {"DTS_NOTIFY_URL": f"mattermost+{receiver.url}", "DTS_NOTIFY_NETWORKS": "127.0.0.1"}
        with Site(tmp_path, settings) as site, site.start().client() as client:
            site.join("web1")
            assert (
                site.request("PUT", "/api/v1/secrets/key", {"value": "hunter2-hunter2", "anyTask": True}).status < 300
            )
            client.put_job("inner", params={"item": {"type": "text"}}, workflow={"tasks": {"install": INSTALL}})
            client.put_job("outer", workflow={"tasks": OUTER})
            run = client.run_job("outer").run_id
            until(lambda: receiver.got, within=120)

            *_, output, command, _, link = receiver.said[0]["text"].splitlines()
            assert (output, link) == ("output: wrong key ***", f"{site.url}/workflows/{run}")
            for words in (
                shlex.split(command)[2:],
                ["logs", "outer#1.deploy"],
                ["logs", f"{run}.deploy.0"],
                ["logs", "inner#1.install"],
            ):
                printed = site.dts(*words)
                assert printed.stdout.endswith("50000\nwrong key ***\n")
                assert printed.stderr.endswith(".install.1\n")
            assert "deploy.0 / install.1\twrong key ***\n" in site.dts("logs", "-f", "outer#1").stdout
            assert site.dts("logs", "outer#1.build").stdout == "built\n"
            assert site.dts("logs", "outer#1.nothing").returncode == 3
            assert site.dts("notify", "list").stdout.count("workflow.failed") == 1


def test_a_receiver_that_can_never_work_is_refused_where_it_is_written(tmp_path: Path) -> None:
    file = tmp_path / "backup.yaml"
    file.write_text(f"jobId: backup\ntask: {{content: 'true', notify: '{REFUSED}'}}\n")
    with Site(tmp_path, {"DTS_NOTIFY_URL": "secret:ops", "DTS_NOTIFY_NETWORKS": "127.0.0.1"}) as site:
        site.start()
        until(lambda: "receiver 1 of DTS_NOTIFY_URL will get no" in site.server.log, within=60)
        add = ("schedule", "add", "--every", "1h", "--notify")
        for words in (("apply", str(file)), (*add, REFUSED, "a", "true"), ("submit", "--notify", REFUSED, "true")):
            refused = site.dts(*words)
            assert refused.returncode == 2
            assert "can get no messages: 127.0.0.2 has a private address" in refused.stderr
            assert "hunter2" not in refused.stderr
        assert site.dts(*add, "http://127.0.0.1:9/", "b", "true").returncode == 0
