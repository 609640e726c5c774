"""`dts status` and the console on a real server."""

from pathlib import Path
from typing import Any

import pytest

from dts_tools.lab.until import until
from tests.stage5.agents.joined.servers import Site


@pytest.mark.long
def test_a_job_is_stuck_until_its_machine_joins(own_site: Site, tmp_path: Path) -> None:
    dts, data = own_site.dts, own_site.server.data
    (tmp_path / "job.yaml").write_text("{jobId: dump, task: {content: date, labels: {role: db}}}")
    assert dts("apply", tmp_path / "job.yaml").returncode == dts("run", "dump").returncode == 0
    with own_site.client() as client:

        def stuck() -> bool:
            return any(problem["kind"] == "no-agent-fits" for problem in client.problems())

        until(stuck, within=60)
        # The stored list may be two seconds older than that of the API.
        until(lambda: "no-agent-fits" in dts("status", "--data", data).stdout, within=60)
        for shown in (dts("status"), dts("status", "--data", data)):
            assert (shown.returncode, "no-agent-fits:role=db\t" in shown.stdout) == (1, True)
        job = dts("job", "show", "dump").stdout
        assert "stuck\tNo agent has the label role=db." in job
        assert "stuck:" not in job
        assert "stuck: No agent has the label role=db." in dts("job", "list").stderr
        assert [job["jobId"] for job in client._http.ask("GET", "/api/v1/jobs?failing=true")["jobs"]] == ["dump"]
        checked = dts("doctor", "--data", data).stdout.splitlines()
        assert sum(line.startswith("warn") and "role=db" in line for line in checked) == 1
        secret = client.create_token("sales", "runner", jobs="dump")["token"]
        with pytest.MonkeyPatch.context() as runner:
            runner.setitem(own_site.server.env, "DTS_API_TOKEN", secret)
            until(lambda: dts("job", "list").returncode == 0, within=60)
            assert (dts("job", "list").stderr, dts("status").returncode) == ("", 4)
        own_site.join("db1", "role=db")
        until(lambda: not stuck(), within=60)
    assert "\nstuck\t" not in dts("job", "show", "dump").stdout
    own_site.server.stop()
    assert dts("status", "--data", data).returncode == 5


@pytest.mark.long
def test_the_console_silences_a_healthy_agent_and_shows_the_disks(own_site: Site, chrome: Any) -> None:
    agent = own_site.join("db1")
    chrome.get(f"{own_site.url}/problems")
    chrome.find_element("name", "token").send_keys(own_site.server.token + "\n")
    (field,) = until(lambda: chrome.find_elements("css selector", "[name=subject]"), within=60)
    field.send_keys("db1\n")
    until(lambda: "agent-lost:db1 is silenced until" in own_site.dts("status").stderr, within=60)

    def shows(page: str, path: Path) -> bool:
        chrome.get(own_site.url + page)
        return str(path) in chrome.page_source

    until(lambda: shows("/agents/db1", agent.data) and shows("/system", own_site.server.data), within=60)


@pytest.mark.long
def test_status_says_what_to_do_about_a_frozen_task_manager(tmp_path: Path) -> None:
    with Site(tmp_path, {"DTS_RPC_TIMEOUT": "6"}) as site:
        manager = site.start().server.part("dts-manager")
        manager.suspend()
        try:
            shown = site.dts("status")
        finally:
            manager.resume()
    assert shown.returncode == 5
    assert "If one of its processes is frozen, restart `dts server`" in shown.stderr.splitlines()[-1]
