"""Secrets on a real joined agent: what the task gets, what is stored, and what a crash leaves."""

from pathlib import Path

import pytest

from dts_tools.lab.until import until
from tests.stage5.agents.joined.servers import Site
from tests.support.live_files import files_with

VALUE = "Zq7-correct/horse+battery"
OWN_MEMORY = ("unshare", "--mount", "sh", "-c", 'mount --bind "$0" /dev/shm && exec "$@"')
"""Runs a command with a folder as its /dev/shm. In the real one, the agents of other tests remove abandoned files."""


@pytest.mark.needs("root")
@pytest.mark.long
def test_live_output_is_masked_and_the_next_boot_removes_the_files_of_a_crash(own_site: Site) -> None:
    site = own_site
    agent, memory = site.agent("db1"), site.home / "memory"
    memory.mkdir()
    agent.wrapper = [*OWN_MEMORY, str(memory)]
    site.wait_for(agent.join(site.url, site.token()))
    assert site.request("PUT", "/api/v1/secrets/db", {"value": VALUE, "anyTask": True}).status == 201
    script = 'echo "$PASSWORD" | base64; cat "$KEY"; printf " $KEY "; sleep 600'
    task = {"taskId": "t", "content": script, "secrets": {"PASSWORD": "db"}, "secretFiles": {"KEY": "db"}}
    assert site.request("POST", "/api/v1/tasks", task | {"onAgentLost": "fail"}).status == 201

    def printed() -> list[str]:
        log = site.dts("logs", "t").stdout
        return log.split() if "/KEY " in log else []

    *masked, path = until(printed, within=60, what="the output of a running task")
    assert masked == ["***", "***"]
    file = memory / Path(path).relative_to("/dev/shm")
    agent.kill()
    site.end_lease(agent)
    assert file.read_text() == VALUE
    site.wait_for(agent.run())

    assert not file.parent.exists()
    assert files_with("correct/horse", site.home) == []
