"""The examples of docs/values.md with a real `dts server`."""

import re
from pathlib import Path

import pytest

from tests.stage5.agents.joined.servers import Site
from tests.support.doc_pages import ROOT

pytestmark = pytest.mark.long


def submit_example(site: Site, folder: Path, name: str, word: str) -> None:
    """Run the first example that has this word, as a workflow with this id."""
    blocks = re.findall(r"```yaml\n(.*?)```", (ROOT / "docs" / "values.md").read_text(), re.DOTALL)
    (folder / "flow.yaml").write_text(f"workflowId: {name}\n" + next(block for block in blocks if word in block))
    done = site.dts("workflow", "submit", folder / "flow.yaml", "--wait")
    assert done.returncode == 0, done.stdout + done.stderr


def test_a_step_gets_a_value_and_another_is_skipped(site: Site, tmp_path: Path) -> None:
    submit_example(site, tmp_path, "manual-value", "PARAM_TAG")
    submit_example(site, tmp_path, "manual-skip", "equals: beta")
    with site.client() as client:
        result = client.task("manual-value.install").result
        assert result
        assert result.output == "installing v1.4\n"
        assert [client.task(f"manual-skip.{name}").status for name in ("install", "announce")] == [
            "CANCELLED",
            "SUCCESS",
        ]


def test_a_step_gets_the_value_of_the_branch_that_ran(site: Site, tmp_path: Path) -> None:
    submit_example(site, tmp_path, "manual-default", "default: unknown")
    assert site.request("GET", "/api/v1/tasks/manual-default.report").json()["result"] == "the version is v1.4\n"
