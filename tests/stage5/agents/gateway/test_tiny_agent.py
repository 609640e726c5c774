"""An agent that knows only stage5_ops/agents/gateway/README.md works with a real server."""

import subprocess
import sys
from pathlib import Path

import pytest

from dts_tools.lab.until import until
from tests.stage5.agents.joined.servers import Site


@pytest.mark.long
def test_an_agent_written_from_the_page_runs_cancels_and_is_revoked(own_site: Site) -> None:
    site = own_site
    token = site.request("POST", "/api/v1/join-tokens", {"labels": {"role": "tiny"}}).json()["token"]
    # Without site-packages, it can't use anything of dts.
    command = [sys.executable, "-I", "-S", Path(__file__).with_name("tiny_agent.py"), site.url, token, "tiny"]

    def task(task_id: str, status: str) -> dict[str, object]:
        def read() -> dict[str, object]:
            return dict(site.request("GET", f"/api/v1/tasks/{task_id}").json())

        until(lambda: read()["status"] == status, within=30, what=f"{task_id} to be {status}")
        return read()

    def submit(task_id: str, content: str) -> None:
        body = {"taskId": task_id, "content": content, "env": {"WHO": "you"}, "labels": {"role": "tiny"}}
        assert site.request("POST", "/api/v1/tasks", body).status == 201

    def metrics() -> str:
        return site.request("GET", "/metrics").data.decode()

    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True, env={"PATH": "/usr/bin:/bin"}) as agent:
        try:
            submit("hello", "echo hello $WHO")
            assert task("hello", "SUCCESS")["result"] == "hello you\n"

            submit("much", "seq 200000; exit 3")
            assert task("much", "FAILED")["exitCode"] == 3
            assert site.dts("logs", "much").stdout.split() == [str(number) for number in range(1, 200_001)]

            submit("endless", "sleep 600")
            task("endless", "RUNNING")
            site.request("DELETE", "/api/v1/tasks/endless")
            assert task("endless", "CANCELLED")["attempt"] == 1

            # A report is counted after it is stored.
            reports = 'dts_api_requests_total{code="200",method="POST",route="/agent/v1/report"} 3.0'
            until(lambda: reports in metrics(), what=reports)
            assert "tiny" not in metrics()

            assert site.request("POST", "/api/v1/agents/tiny/revoke").status == 200
            site.server.wake("tiny")
            assert "agent 'tiny' was revoked" in agent.communicate(timeout=30)[1]
        finally:
            agent.kill()
