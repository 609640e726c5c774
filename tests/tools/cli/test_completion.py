"""`dts completion`: the scripts for shells, and the completions that they offer."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from click.shell_completion import ShellComplete
from click.testing import CliRunner

from dts_tools.cli.commands.completion import SHELLS
from dts_tools.cli.root import root
from tests.tools.cli.conftest import Dts

pytestmark = pytest.mark.long

DTS = Path(sys.executable).with_name("dts")


def completed(line: str) -> list[str]:
    """Return the completions that bash would offer for `line`."""
    words = line.split(" ")
    environ = {"_DTS_COMPLETE": "bash_complete", "COMP_WORDS": line, "COMP_CWORD": str(len(words) - 1)}
    done = subprocess.run([DTS], env={**os.environ, **environ}, capture_output=True, text=True, check=True)
    return [offer.partition(",")[2] for offer in done.stdout.splitlines()]


@pytest.mark.parametrize("shell", SHELLS)
def test_there_is_a_script_for_each_shell(shell: str) -> None:
    result = CliRunner().invoke(root, ["completion", shell], prog_name="dts")
    assert result.exit_code == 0
    assert f"_DTS_COMPLETE={shell}_complete" in result.stdout


def test_the_script_for_bash_is_valid() -> None:
    bash = shutil.which("bash")
    assert bash
    script = CliRunner().invoke(root, ["completion", "bash"], prog_name="dts").stdout
    subprocess.run([bash, "-n"], input=script, text=True, check=True)


def test_commands_options_and_values_are_completed() -> None:
    assert completed("dts su") == ["submit"]
    assert "--retries" in completed("dts submit --re")
    assert [offer.upper() for offer in completed("dts list --status CAN")] == ["CANCELLED"]
    assert completed("dts completion f") == ["fish"]


def test_an_unknown_shell_is_refused_with_the_known_ones() -> None:
    result = CliRunner().invoke(root, ["completion", "csh"], prog_name="dts")
    assert result.exit_code == 2
    assert "'bash', 'zsh', 'fish'" in result.stderr


@pytest.mark.parametrize("command", ["get", "logs", "cancel", "retry", "trace"])
def test_task_ids_are_completed(dts: Dts, command: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("dts_tools.cli.shell_completion.WITHIN", 60)
    for name in ("backup-1", "backup-2", "other"):
        dts("submit", "true", "--task-id", name)
    asks = ShellComplete(root, {"obj": dts.asked or dts.place}, "dts", "_DTS_COMPLETE")
    assert sorted(item.value for item in asks.get_completions([command], "backup")) == ["backup-1", "backup-2"]
    assert "PENDING" in asks.get_completions([command], "other")[0].help


def test_without_a_server_nothing_is_offered() -> None:
    assert not any(completed("dts get --redis-url redis://127.0.0.1:1/0 a"))
