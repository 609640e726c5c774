"""`dts replay` fails if a guard is broken, and leaves nothing behind. ../replays/ plays each stage."""

import os
import shutil
import signal
import subprocess
import sys
from pathlib import Path

import pytest
from click.testing import CliRunner

from dts_tools.cli.root import root
from dts_tools.demo.engine.task_processes import task_processes
from dts_tools.lab.processes import find
from dts_tools.lab.until import until
from tests.stage1.guards import Guard
from tests.support.doc_pages import ROOT
from tests.tools.demo.replays.replaying import DTS, run_dts

BROKEN_GUARDS = [
    ("1", "long.lease", "common/store/scripts/lease.lua", "if holder and holder ~= boot or not", "if not"),
    (
        "2",
        "stale-leader.refused",
        "common/store/scripts/lib/leader.lua",
        "if callers_epoch < newest then",
        "if false then",
    ),
    ("3", "forged.refused", "common/store/scripts/report.lua", "elseif not is_own_attempt then", "elseif false then"),
    (
        "4",
        "stale.refused",
        "common/store/scripts/start.lua",
        " or task.boot ~= agent.boot or not has_lease",
        " and false",
    ),
    ("5", "count.counted", "stage5_ops/system/metrics/store.py", "self._whole.labels(status).observe(seconds)", "pass"),
]
"""For each stage: the claim that must fail, a file, its code, and what replaces that."""


@pytest.mark.long
@pytest.mark.timed
@pytest.mark.parametrize("broken", BROKEN_GUARDS, ids=lambda broken: broken[0])
def test_a_broken_guard_fails_the_replay_of_its_stage(broken: tuple[str, ...], tmp_path: Path) -> None:
    number, claim, file, code, replacement = broken
    for package in {"dts_start", "dts_client", "common", file.partition("/")[0]}:
        shutil.copytree(ROOT / package, tmp_path / package)
    # `common` links the Lua modules of the `stage5_ops` that is next to it.
    if not (tmp_path / "stage5_ops").exists():
        (tmp_path / "stage5_ops").symlink_to(ROOT / "stage5_ops")
    Guard(claim, file, ((code, replacement),), ()).switch_off(tmp_path)

    done = run_dts("replay", number, PYTHONPATH=f"{tmp_path}:{ROOT}")

    assert done.returncode == 1, done.stdout + done.stderr
    assert "    ✗ " in done.stdout
    assert done.stdout.splitlines()[-1].startswith(f"Stage {number} FAILED")
    assert f": {claim}: expected " in done.stdout.splitlines()[-1]


@pytest.mark.long
@pytest.mark.timed
def test_a_demo_on_fakeredis_names_no_second_terminal() -> None:
    done = run_dts("demo", "2", "--profile", "fake", "--again", "1")

    assert done.returncode == 0, done.stdout + done.stderr
    assert "✓ One of them leads." in done.stdout
    assert "DTS_HOME" not in done.stdout


@pytest.mark.long
@pytest.mark.parametrize("ending", [signal.SIGINT, signal.SIGTERM, signal.SIGKILL], ids=lambda number: number.name)
def test_an_interrupted_replay_leaves_nothing_behind(ending: signal.Signals, tmp_path: Path) -> None:
    environment = os.environ | {"TMPDIR": str(tmp_path)}
    with subprocess.Popen([DTS, "replay", "3"], env=environment, stdout=subprocess.DEVNULL) as replay:
        until(lambda: any(process.task_id == "quiet-1" for process in task_processes(tmp_path)), within=120)
        # Noted now, because they can't be found by their directory after it is deleted.
        tasks = [find(process.pid) for process in task_processes(tmp_path)]
        replay.send_signal(ending)

    assert replay.returncode != 0
    until(lambda: not any(task and task.alive() for task in tasks) and not list(tmp_path.iterdir()), within=60)


@pytest.mark.parametrize("words", [["replay"], ["demo", "1", "--profile", "fake"]], ids=" ".join)
@pytest.mark.parametrize("missing", ["fakeredis", "lupa"])
def test_a_missing_extra_is_named(words: list[str], missing: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(sys.modules, missing, None)

    done = CliRunner().invoke(root, words)

    assert (done.exit_code, done.stdout) == (5, "")
    assert "pip install 'dts-scheduler[fake]'" in done.stderr


def test_an_unknown_stage_is_refused_before_any_is_played() -> None:
    done = CliRunner().invoke(root, ["replay", "1", "6"])

    assert (done.exit_code, done.stdout) == (2, "")
    assert "there is no stage '6'" in done.stderr
