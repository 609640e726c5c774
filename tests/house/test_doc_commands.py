"""Runs every command in the documentation, and compares the output."""

import os
import re
import subprocess
import sys
from collections.abc import Callable
from contextlib import closing, suppress
from pathlib import Path

import pytest

from dts_tools.lab.cluster.cluster import Cluster
from dts_tools.lab.ports import LOOPBACK, free_ports
from dts_tools.lab.until import WaitTimeout, until
from tests.support.doc_pages import ROOT
from tests.support.doc_shell import DocumentedCommand, Shell, commands_on
from tests.support.forks import DTS
from tests.support.patience import SETTINGS

pytestmark = [pytest.mark.long, pytest.mark.needs("redis-cli")]

IN_A_NEW_PYTHON = ("stage1_mvp/README.md",)
"""On other pages, `dts` is a fork of a process that has loaded its modules."""
WITH_SHORT_LEASES = (
    *(f"{stage}/README.md" for stage in ("stage1_mvp", "stage2_zk", "stage3_kafka", "stage4_api", "stage5_ops")),
)
OTHERS = ("docs/logging.md",)


@pytest.mark.parametrize("name", [*OTHERS, *(pytest.param(one, marks=pytest.mark.timed) for one in WITH_SHORT_LEASES)])
def test_documented_commands_print_the_documented_output(
    name: str, tmp_path: Path, tmp_path_factory: pytest.TempPathFactory, binary_of: Callable[[str], Path]
) -> None:
    binary_of("real")
    programs = tmp_path_factory.mktemp("programs")
    forks = [] if name in IN_A_NEW_PYTHON else [DTS.install(programs)]
    with Shell(tmp_path, _environment(programs), forks) as shell:
        # On a terminal, redis-cli shows types. It checks its input, which is not a terminal here.
        shell.run('redis-cli() { command redis-cli --no-raw "$@"; }')
        try:
            for typed in commands_on(ROOT / name):
                _check(shell, typed)
                if typed.command.startswith("dts fault start"):
                    _await_agents(Cluster.at(tmp_path / ".dts"))
        finally:
            shell.run("dts down")


@pytest.mark.needs("curl")
@pytest.mark.usefixtures("kafka")
def test_the_readme_runs_a_task_on_real_servers(tmp_path: Path) -> None:
    """The fixture `kafka` only declares the need for Java and the jars."""
    block = (ROOT / "README.md").read_text().split("```\nmake up\n")[1].split("```")[0]
    script = f"""trap '.venv/bin/dts down' EXIT; make --old-file=.venv/.ready-to-run up
        {block.rstrip()} | tee "$DTS_HOME/answer"
        curl --silent --fail --output /dev/null "$DTS_API_URL/healthz"
        dts logs -f "$(sed -E 's/.*"taskId": ?"([^"]+)".*/\\1/' "$DTS_HOME/answer")" """
    env = _environment(tmp_path) | SETTINGS | {"DTS_HOME": str(tmp_path), "MAKEFLAGS": "", "ARGS": "--agents 1"}
    env |= {"http_proxy": f"http://{LOOPBACK}:{next(free_ports())}", "no_proxy": "", "NO_PROXY": ""}

    ran = subprocess.run(["bash", "-ec", script], cwd=ROOT, env=env, capture_output=True, text=True, check=False)

    assert ran.returncode == 0, ran.stdout + ran.stderr
    assert len(re.findall(r"^(?:API and console|Redis|ZooKeeper|Kafka) +\S+:\d+", ran.stdout, re.MULTILINE)) == 4
    assert '"PENDING"' in ran.stdout
    assert ran.stdout.endswith("hi\n")


def _check(shell: Shell, typed: DocumentedCommand) -> None:
    seen = shell.run(typed.command)
    if not typed.fits(seen) and typed.only_looks:

        def looks_right() -> bool:
            nonlocal seen
            seen = shell.run(typed.command)
            return typed.fits(seen)

        with suppress(WaitTimeout):
            until(looks_right, within=60, every=0.5)
    assert typed.fits(seen), f"$ {typed.command}\n--- the page says\n{typed.printed}\n--- it printed\n{seen}"


def _await_agents(cluster: Cluster) -> None:
    """A new agent registers a moment after it has its lease. A reader could not submit a task so soon."""
    agents = {one.pid for one in cluster.members() if one.role == "agent" and one.state == "running"}
    if registry := cluster.registry():
        with closing(registry):
            until(lambda: agents <= {info.get("pid") for info in registry.members("live-agents").values()})


def _environment(programs: Path) -> dict[str, str]:
    # Ignore the width that parallel test runs set.
    kept = {name: value for name, value in os.environ.items() if not name.startswith("DTS_") and name != "COLUMNS"}
    return {**kept, "PATH": f"{programs}:{Path(sys.executable).parent}:{kept['PATH']}"}
