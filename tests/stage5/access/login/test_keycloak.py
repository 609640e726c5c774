"""The one test with a real Keycloak, which takes as long to start as a hundred other tests."""

import json
from pathlib import Path

import pytest

from dts_client import Client
from dts_client.errors import NotAllowed
from dts_client.login import login_file
from dts_tools.lab.until import until
from tests.stage5.access.login.keycloak import PATIENCE, running

RELEASE = {
    "params": {"version": {"pattern": "[0-9.]+"}},
    "approval": {"role": "operator", "within": "4h"},
    "task": {"content": 'echo "released $PARAM_VERSION"'},
}


@pytest.mark.long
@pytest.mark.timeout(1800)
def test_a_team_releases_with_keycloak_and_tokens_outlive_it(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("tests.stage5.console.page.PATIENCE", PATIENCE)
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    with running(tmp_path) as site, site.server.client() as admin:
        page, dts = site.page, site.server.run
        admin.put_job("release", **RELEASE)

        site.log_in("alice", "/jobs/release")
        assert site.chrome.current_url == f"{site.url}/jobs/release"
        site.sees("/jobs/release", "#run", "version")
        page.type("#run input[name$=version]", "1.4.2")
        page.click("#start")
        (run,) = until(lambda: list(admin.job_runs("release")), PATIENCE)
        review = f"/approvals/{run.run_id}"
        site.sees(review, "#refusal", "You can't decide on this")
        assert page.text("#approve") == ""

        # In a terminal she is the same person.
        exit_code, output = site.log_in_on_the_command_line("alice")
        assert (exit_code, "with the role operator" in output) == (0, True), output
        me = json.loads(dts("whoami", "--json").stdout)
        assert (me["name"][:6], me["session"]["groups"]) == ("alice~", ["developers"])
        refused = dts("approve", run.run_id)
        assert (refused.returncode, "started" in refused.stderr) == (4, True), refused.stderr
        assert admin.task(run.run_id).status == "PENDING"

        site.log_in("eve")
        page.shows("#groups", "visitors")
        site.sees("/jobs", "#sso", "Log in")

        site.log_in("bob", review)
        site.sees(review, "main", "1.4.2")
        page.click("#approve")
        assert admin.wait(run.run_id, PATIENCE).status == "SUCCESS"
        site.sees(review, "#decision", "bob")
        site.sees(f"/tasks/{run.run_id}", "main", "released 1.4.2")

        def audited() -> bool:
            entries = {(entry["verb"], (entry["user"] or "").partition("~")[0]) for entry in admin.audit()}
            assert entries >= {("job.run", "alice"), ("task.approve", "bob"), ("refused", "eve")}
            return True

        until(audited, PATIENCE, 0.5)

        site.keycloak.down()
        site.new_person()
        page.open("/login")
        page.type("#token", site.server.token, "\n")
        page.shows(".who .name", "admin")
        session = json.loads(login_file().read_text())["token"]
        assert dts("list").returncode == 0, "her session needs no provider"
        assert dts("logout").stdout == "Logged out. The session has ended.\n"
        with Client(site.server.url, session) as ended, pytest.raises(NotAllowed, match="session has ended"):
            ended.agents()
        down = dts("login", site.server.url, "--sso")
        assert (down.returncode, "tokens still work" in down.stderr) == (5, True), down.stderr
        assert dts("login", site.server.url, given=site.server.token).returncode == 0
        assert dts("submit", "--wait", "true").returncode == 0
