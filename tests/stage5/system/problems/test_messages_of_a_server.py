"""Messages about problems from a real `dts server`."""

from pathlib import Path

import pytest

from dts_tools.lab.until import until
from tests.stage5.agents.joined.servers import Site
from tests.stage5.automation.notifications.receiver import receiving

pytestmark = pytest.mark.long


def test_a_kill_loses_and_repeats_no_message_to_the_secret_receiver_of_a_job(tmp_path: Path) -> None:
    settings = {"DTS_NOTIFY_NETWORKS": "127.0.0.1", "DTS_PROBLEM_AFTER": "1"}
    with receiving() as receiver, Site(tmp_path, settings) as site, site.start().client() as client:
        task = {"content": "true", "labels": {"role": "db"}, "notify": "secret:ops"}
        assert site.request("PUT", "/api/v1/secrets/ops", {"value": receiver.url, "jobs": ["dump"]}).status < 300
        assert site.request("PUT", "/api/v1/jobs/dump", {"task": task}).status < 300
        (site.server.home / "failpoint").write_text(f"problem-messages-stored:kill:{tmp_path / 'killed'}")
        run = client.run_job("dump")
        until((tmp_path / "killed").exists, within=120)
        until(lambda: receiver.got and site.request("GET", "/api/v1/jobs").status == 200, within=120)
        client.cancel(run.run_id)

        def messages() -> list[tuple[str, list[str]]]:
            bodies = dict(zip(receiver.ids, receiver.said, strict=False)).values()
            return [(body["type"], body["data"]["jobs"]) for body in bodies if body["data"]["kind"] == "no-agent-fits"]

        until(lambda: len(messages()) > 1, within=120)
        assert messages() == [("system.problem", ["dump"]), ("system.resolved", [])]
