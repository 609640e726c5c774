"""A job whose workflow has `defaults`, with a real server."""

from pathlib import Path

import pytest

from common.text.yaml_files import yaml_text
from stage5_ops.automation.jobs.console.definition import file_fields
from stage5_ops.automation.jobs.model import Job
from stage5_ops.base.hidden_passwords import without_passwords
from tests.stage5.agents.joined.servers import Site

JOB = """\
jobId: with-defaults
params: {region: {default: eu}}
workflow:
  defaults: {env: {REGION: {from: region}}, timeout: 5m}
  tasks:
    load: {content: 'echo "$REGION"'}
    check: {content: 'true', timeout: 1h}
"""


@pytest.mark.long
def test_steps_run_with_the_defaults_and_a_change_is_one_line_of_the_diff(site: Site, tmp_path: Path) -> None:
    (tmp_path / "job.yaml").write_text(JOB)
    with site.client() as client:
        client.apply(tmp_path)
        run = client.run_job("with-defaults")
        load, check = (site.request("GET", f"/api/v1/tasks/{run.run_id}.{step}").json() for step in ("load", "check"))
        assert (load["env"]["REGION"], load["timeout"], check["timeout"]) == ("eu", 300, 3600)

        in_editor = yaml_text([file_fields(client.job("with-defaults") or {})])
        assert in_editor.count("REGION:") == in_editor.count("timeout: 5m") == 1
        (tmp_path / "job.yaml").write_text(in_editor.replace("5m", "10m"))
        (change,) = client.apply(tmp_path, dry_run=True)["changes"]
        assert [field["field"] for field in change["fields"]] == ["workflow.defaults.timeout"]


def test_a_secret_in_the_defaults_needs_an_admin() -> None:
    job = Job.of({"workflow": {"defaults": {"secrets": {"PW": "db"}}, "tasks": {"load": {"content": "true"}}}})
    assert job.needs_admin


def test_a_password_that_a_step_hides_is_hidden_in_the_defaults_too() -> None:
    steps = {"load": {"content": 'curl -u "ann:$X" https://example.com'}}
    job = Job.of({"workflow": {"defaults": {"env": {"X": "hunter22"}}, "tasks": steps}})
    assert "hunter22" not in str(without_passwords(job.document()))
