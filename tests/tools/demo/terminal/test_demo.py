"""`dts demo` in a pipe, on a terminal, and with Ctrl-C."""

import contextlib
import re
import shutil
import signal
import subprocess
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest
from click.testing import CliRunner

from dts_tools.cli.root import root
from dts_tools.demo.engine.scenario import Beat, Claim, Scenario
from dts_tools.demo.probes.tasks import fields
from dts_tools.lab.stages import stage
from tests.support.doc_pages import ROOT
from tests.support.doc_shell import excerpts_on
from tests.tools.demo.terminal.conftest import DTS, Dts
from tests.tools.demo.terminal.screen import CONTROL, Screen

pytestmark = pytest.mark.long


@pytest.mark.timed
def test_in_a_pipe_it_prints_what_the_readme_shows_and_leaves_nothing(dts: Dts) -> None:
    ended = dts("demo", "1", COLUMNS="100")
    assert ended.returncode == 0, ended.stdout + ended.stderr
    assert ended.stderr == ""
    assert "\x1b" not in ended.stdout
    assert "✗" not in ended.stdout
    assert "dts up 1 -d" in ended.stdout
    assert ended.stdout.endswith("\n  dts learn start 1\n")
    scenario = _scenario()
    assert ended.stdout.count("  ✓ ") == len(scenario.ledger.holds)
    assert len(re.findall("^✓ ", ended.stdout, re.MULTILINE)) == sum(len(beat.claims) for beat in scenario)
    assert len(re.findall("^○ .* stage 2", ended.stdout, re.MULTILINE)) == len(scenario.ledger.lacks)
    (excerpt,) = excerpts_on(ROOT / "stage1_mvp/README.md")
    missing = excerpt.missing_from(ended.stdout)
    assert not missing, f"not there, or not in its place: {missing!r}\n{ended.stdout}"
    dts.leaves_nothing()


def test_an_unknown_stage_is_answered_with_the_existing_ones(dts: Dts) -> None:
    ended = dts("demo", "7")
    assert ended.returncode == 2
    assert "1 (a task pushed into Redis runs)" in ended.stderr


def test_without_a_terminal_it_does_not_wait_for_keys(dts: Dts) -> None:
    ended = dts("demo", "1", "--step")
    assert ended.returncode == 2
    assert "--auto" in ended.stderr


@pytest.mark.needs("redis-cli")
@pytest.mark.timed
def test_on_a_terminal_changes_and_working_commands_are_shown_any_key_continues_and_q_quits(dts: Dts) -> None:
    beats = _scenario().beats
    with Screen(["demo", "1", "--step"], dts.environment(), size=(40, 200)) as screen:
        screen.shows("PENDING → SCHEDULED → RUNNING ")
        screen.shows("PENDING → SCHEDULED → RUNNING → SUCCESS")
        (prepare,) = re.findall(r'export DTS_HOME=\S+; eval "\$\(dts env\)"', screen.raw)
        client = re.findall(r"redis-cli -p \d+", CONTROL.sub("", screen.raw))[0]
        script = f"PATH={Path(DTS).parent}:$PATH; {prepare}; {client} PING"
        typed = subprocess.run(["sh", "-c", script], env=dts.environment(), capture_output=True, text=True, check=False)
        assert (typed.stdout, typed.stderr) == ("PONG\n", "")
        for number in range(2, [beat.id for beat in beats].index("kill") + 2):
            screen.shows("any key: continue")
            screen.press(" ")
            screen.shows(f"{number}/{len(beats)} ")
        screen.shows("what will happen?")
        screen.press(" ")
        screen.shows("any key: continue")
        screen.press(" ")
        screen.shows("urgent")
        # The step waits for a lease to end, so it is too early for other keys.
        screen.press("q")
        screen.shows("The demo has ended")
        screen.shows("dts learn start 1")
        assert screen.ends() == 0
    dts.leaves_nothing()


@pytest.mark.timed
def test_one_step_can_be_repeated_and_changes_by_others_are_undone(dts: Dts) -> None:
    with Screen(["demo", "1", "--step", "--again", "2"], dts.environment()) as screen:
        screen.shows("preparing steps 1 to 1")
        screen.shows("2/13")
        screen.shows("any key: continue")
        (home,) = dts.tmp.glob("dts-*")
        assert dts("fault", "kill", "agent-1", DTS_HOME=str(home)).returncode == 0
        screen.press(" ")
        screen.shows("Another command changed agent-1")
        assert screen.ends() == 0


def test_an_unknown_step_is_refused(dts: Dts) -> None:
    ended = dts("demo", "1", "--from", "14")
    assert ended.returncode == 2
    assert "1 to 13" in ended.stderr


@pytest.mark.timed
def test_repeated_ctrl_c_leaves_nothing(dts: Dts) -> None:
    with _started(dts) as demo:
        _read_up_to("task:hello", demo)
        while demo.poll() is None:
            demo.send_signal(signal.SIGINT)
            with contextlib.suppress(subprocess.TimeoutExpired):
                demo.wait(0.05)
    dts.leaves_nothing()


@pytest.mark.timed
def test_a_demo_uses_the_language_of_the_environment_ignores_other_settings_and_leaves_nothing_if_killed(
    dts: Dts,
) -> None:
    foreign = {"DTS_NAMESPACE": "mine:", "DTS_REDIS_URL": "redis://127.0.0.1:1/0", "DTS_LEASE": "300"}
    with _started(dts, LANG="zh_CN.UTF-8", **foreign) as demo:
        printed = _read_up_to("✓ 命令执行成功", demo)
    assert printed.startswith("第 1 阶段：")
    assert "mine:" not in printed
    dts.leaves_nothing()


@pytest.mark.timed
def test_a_false_claim_stops_the_demo_and_shows_expected_and_actual_values(
    dts: Dts, monkeypatch: pytest.MonkeyPatch
) -> None:
    wrong = Claim("succeeds", fields("hello", status="FAILED"), within=2.0)
    first, *others = _scenario().beats
    broken = replace(_scenario(), beats=[Beat("push", *first.steps[:-1], wrong, look=first.look), *others])
    spec = replace(stage("1"), scenario=lambda: broken)
    monkeypatch.setattr("dts_tools.lab.stages.load_stages", lambda: {"1": spec})
    monkeypatch.setattr("tempfile.tempdir", str(dts.tmp))
    ended = CliRunner().invoke(root, ["demo", "1", "--lang", "en"])
    assert ended.exit_code == 1
    assert re.search(
        r"✗ The command ran and ended well\.\n    expected  status=FAILED\n    actual    status=", ended.output
    )
    assert re.search(r"^    redis-cli -p \d+ HMGET task:hello status$", ended.output, re.MULTILINE)
    assert "2/13" not in ended.output
    assert ended.output.endswith("\n  dts demo 1 --step --profile embedded --lang en --from 1\n")
    (logs,) = dts.tmp.iterdir()
    assert f"saved in {logs}\n" in ended.output
    assert sorted(log.name for log in logs.iterdir() if log.read_text()) == ["agent-1.log", "redis.log"]


@pytest.mark.timed
@pytest.mark.needs("redis-cli")
def test_after_a_failure_on_a_terminal_the_system_runs_until_q_and_only_the_logs_stay(dts: Dts) -> None:
    with Screen(["demo", "1", "--step", "--from", "2"], dts.environment(), size=(40, 200)) as screen:
        screen.shows("any key: continue")
        (home,) = dts.tmp.glob("dts-*")
        client = re.findall(r"redis-cli -p \d+", CONTROL.sub("", screen.raw))[0]
        # The next step can't push its task.
        script = f'eval "$({DTS} env)"; {client} CONFIG SET min-replicas-to-write 1'
        subprocess.run(["sh", "-c", script], env=dts.environment(DTS_HOME=str(home)), check=True)
        screen.press(" ")
        screen.shows("The system still runs")
        screen.shows(f"export DTS_HOME={home};")
        screen.press(" ")
        assert "SUCCESS" in dts("get", "hello", DTS_HOME=str(home)).stdout
        screen.press("q")
        assert screen.ends() == 1
    (logs,) = dts.tmp.glob("dts-demo-logs-*")
    shutil.rmtree(logs)
    dts.leaves_nothing()


@contextlib.contextmanager
def _started(dts: Dts, **env: str) -> Iterator[subprocess.Popen[str]]:
    """Start a demo, and kill it at the end of the block."""
    demo = dts.start("demo", "1", "--auto", **env)
    try:
        yield demo
    finally:
        demo.kill()
        demo.communicate()


def _read_up_to(text: str, demo: subprocess.Popen[str]) -> str:
    assert demo.stdout
    printed = ""
    while text not in printed:
        line = demo.stdout.readline()
        assert line, f"it ended without saying {text!r}: {printed}"
        printed += line
    return printed


def _scenario() -> Scenario:
    scenario = stage("1").scenario
    assert scenario
    return scenario()
