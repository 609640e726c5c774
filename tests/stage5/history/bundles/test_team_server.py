"""A team's job with files, a secret, a calendar and an artifact, on a real server."""

from pathlib import Path

import pytest
import urllib3

from dts_client import Client
from tests.stage5.agents.joined.servers import Site
from tests.stage5.console.login import log_in

JOB = """
jobId: billing-export
files: [run.sh]
task: {content: sh run.sh, secrets: {DB: billing-db}}
schedule: {cron: "0 3 1 2 *", calendar: office}
"""


@pytest.mark.long
def test_a_team_runs_what_the_servers_admin_has_applied_and_others_see_none_of_it(tmp_path: Path) -> None:
    (folder := tmp_path / "jobs").mkdir()
    (folder / "export.yaml").write_text(JOB)
    (folder / "run.sh").write_text('test -n "$DB" && echo sums > "$TASK_ARTIFACTS/out"')
    with Site(tmp_path / "site") as site, site.start().client() as root, urllib3.PoolManager(timeout=60) as pool:
        tokens = {}
        for project in ("billing", "shop"):
            root.add_project(project)
            tokens[project] = root.create_token(project, "admin", projects=[project])["token"]

        def ask(project: str, method: str, path: str, body: object = None) -> urllib3.BaseHTTPResponse:
            headers = {"Authorization": f"Bearer {tokens[project]}"}
            return pool.request(method, f"{site.url}/api/v1/{path}", json=body, headers=headers)

        site.request("PUT", "/api/v1/calendars/office", {})
        assert ask("billing", "PUT", "secrets/billing-db", {"value": "correct-horse", "jobs": ["*"]}).status == 201
        site.wait_for(site.agent("db1").join(site.url, ask("billing", "POST", "join-tokens", {}).json()["token"]))
        root.apply(folder, source="billing")
        run = ask("billing", "POST", "jobs/billing-export/runs", {}).json()["taskId"]
        with Client(site.url, tokens["billing"]) as billing:
            assert billing.wait(run, timeout=120).status == "SUCCESS"
        bundle = "bundles/" + ask("billing", "GET", "jobs/billing-export").json()["files"]
        for path in (bundle, f"{bundle}/file?path=run.sh", f"tasks/{run}/artifacts", "jobs/billing-export/revisions"):
            assert [ask(project, "GET", path).status for project in tokens] == [200, 404]
        assert ask("shop", "DELETE", "calendars/office").status == 403

        for project, token in tokens.items():
            cookie = {"Cookie": log_in(site.url.removeprefix("http://"), token)}
            for page, text, shown in (
                ("jobs", "/jobs/billing-export/run", project == "billing"),
                ("secrets", "edit=billing-db", project == "billing"),
                (f"{bundle}?path=run.sh", "echo sums", project == "billing"),
                ("calendars/office", "billing-export", project == "billing"),
                ("calendars/office", 'action="/calendars/office', False),
            ):
                assert (text in pool.request("GET", f"{site.url}/{page}", headers=cookie).data.decode()) == shown, page
