"""New servers with agents of earlier releases, which would ignore fields that they do not know."""

from pathlib import Path

import pytest

from dts_tools.lab.until import until
from tests.stage5.roles import WITHIN, Roles
from tests.upgrade.conftest import SourceOf

pytestmark = pytest.mark.long


def test_a_task_with_a_directory_waits_for_an_agent_that_knows_the_field(
    system: Roles, source_of: SourceOf, tmp_path: Path
) -> None:
    system.start("manager-1", "scheduler-1")
    system.start("agent-1", source=source_of("0.1.0"))
    assert system.dts("submit", "--wait", "echo plain").stdout.endswith("plain\n")
    assert system.dts("agent", "list").stdout.endswith("\t0.1.0\n")

    submitted = system.dts("submit", "--task-id", "here", "--cwd", str(tmp_path), "pwd")
    assert "the agents are too old for cwd; upgrade one" in submitted.stderr
    until(lambda: "too old for cwd; upgrade it" in system.dts("get", "here", "--explain").stdout, WITHIN)

    system.start("agent-2")
    assert system.dts("logs", "here", "--follow").stdout == f"{tmp_path}\n"


def test_a_call_with_reuse_waits_for_an_agent_of_0_5(system: Roles, source_of: SourceOf) -> None:
    system.start("manager-1", "scheduler-1")
    system.start("agent-1", source=source_of("0.4.0"))
    submitted = system.dts("submit", "--task-id", "reused", "--reuse", "os:getenv", "--arg", "DTS_AGENT")
    assert "the agents are too old for reuse; upgrade one" in submitted.stderr
    assert system.dts("submit", "--wait", "--type", "CALL", "os:getpid").returncode == 0
    until(lambda: "too old for reuse; upgrade it" in system.dts("get", "reused", "--explain").stdout, WITHIN)

    system.start("agent-2")
    until(lambda: '"returned": "agent-2"' in system.dts("get", "reused", "--json").stdout, WITHIN)
