"""A script stops at its first failure also on a joined agent whose release runs text without `#!` in `sh`."""

import subprocess
from pathlib import Path

import pytest

from common.process.release import release
from tests.stage5.agents.gateway.rig import INFO, Rig


def granted_content(rig: Rig, version: str, **fields: object) -> str:
    agent = rig.agent("db1", leased=False)
    agent.ask("lease", info=INFO | {"version": version})
    (grant,) = agent.ask("start", attempts=[agent.assigned("a", **fields)])["grants"]
    return str(grant["task"]["content"])


@pytest.mark.parametrize("failing", ["cd /no/such/dir", "false | cat", "here=$(cd /no/such/dir; pwd)"])
def test_an_older_agent_gets_a_script_that_names_a_strict_bash(rig: Rig, tmp_path: Path, failing: str) -> None:
    written = f"\ufeff[[ a == a ]] && echo before >> ledger\r\n{failing}\r\necho after >> ledger\r\n"
    script = tmp_path / "script"
    script.write_text(granted_content(rig, "0.25.0", content=written))
    script.chmod(0o700)
    assert subprocess.run([script], cwd=tmp_path, check=False).returncode == 1
    assert (tmp_path / "ledger").read_text() == "before\n"
    assert rig.task("a").spec.content == written


def test_a_call_of_a_url_gets_no_script(rig: Rig) -> None:
    assert granted_content(rig, "0.25.0", content="", http={"url": "https://shop.example/report"}) == ""


@pytest.mark.parametrize(
    ("version", "content", "kind"),
    [
        (release(), "false; true", "SHELL"),
        ("", "false; true", "SHELL"),
        ("0.25.0", "#!/bin/sh\nfalse; true", "SHELL"),
        ("0.25.0", "print(1)", "PYTHON"),
    ],
)
def test_other_agents_and_commands_get_the_text_as_written(rig: Rig, version: str, content: str, kind: str) -> None:
    assert granted_content(rig, version, content=content, type=kind) == content
