"""On a terminal, `dts diff` shows on one screen what a stage adds, and its facts are those of the real stages."""

import re
from itertools import product
from pathlib import Path

import pytest
from click.testing import CliRunner
from rich.cells import cell_len

from dts_tools.cli.root import root
from dts_tools.demo.engine.texts import LANGUAGES, load
from dts_tools.lab.stages import BUILT_IN, stage
from dts_tools.lab.until import until
from dts_tools.learning_path.overview.facts import FIRST_FILES, design_of, guarantees_of
from dts_tools.learning_path.overview.screen import TEXTS
from dts_tools.learning_path.reading import reading_guide
from dts_tools.testing.stage import StageFactory
from tests.support.doc_pages import ROOT

pytestmark = pytest.mark.long


@pytest.fixture(autouse=True)
def terminal(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("dts_tools.cli.commands.diff.on_terminal", lambda: True)
    monkeypatch.setenv("COLUMNS", "80")


def diff(*words: str, language: str = "en") -> str:
    ended = CliRunner().invoke(root, ["diff", *words, "--lang", language])
    assert ended.exit_code == 0, ended.output
    return ended.stdout


@pytest.mark.parametrize("language", LANGUAGES)
def test_each_pair_of_stages_fits_one_screen_with_the_command_and_the_next_prompt(language: str) -> None:
    for pair in product(BUILT_IN, repeat=2):
        lines = diff(*pair, language=language).splitlines()
        assert len(lines) <= 22, pair
        assert max(map(cell_len, lines)) <= 80, pair


def test_stage_3_adds_kafka_and_gives_up_the_start_gate() -> None:
    shown = diff("2", "3")
    assert re.search("queue +a Redis list for each agent +Kafka", shown)
    assert re.search("grants a start +Redis, in one atomic step +nobody", shown)
    assert "decoupling costs the atomic start" in shown


def test_the_faults_are_those_of_the_stages_in_between() -> None:
    assert re.search("now survives +a dead leader", diff("1", "4"))
    assert re.search("stops handling +a dead leader", diff("4", "1"))
    assert "leader" not in diff("2", "4")
    assert re.search("\nsurvives +the same faults", diff("5", "4"))


@pytest.mark.parametrize("option", ["--details", "--json"])
def test_an_option_shows_the_source_on_a_terminal(option: str) -> None:
    assert "+++ stage2_zk/__main__.py" in diff("1", "2", option)


@pytest.mark.parametrize("language", LANGUAGES)
def test_each_fault_is_a_guarantee_that_one_demo_checks(language: str) -> None:
    checked = [f"fault.{name}" for number in BUILT_IN for name in guarantees_of(stage(number)).holds]
    texts = dict(load(TEXTS, language).items())
    assert texts.keys() == dict(load(TEXTS, "en").items()).keys()
    assert {checked.count(name) for name in texts if name.startswith("fault.")} == {1}


def test_the_files_are_those_that_the_readmes_and_the_guide_recommend() -> None:
    for number in range(1, 6):
        readme = (ROOT / BUILT_IN[str(number)] / "README.md").read_text()
        section = readme.partition("### The files")[2].partition("\n#")[0]
        assert list(FIRST_FILES[number]) == re.findall(r"^\| \[`(.+?)`", section, re.MULTILINE)
    assert set(FIRST_FILES[5]) < set(reading_guide(5, "en").files)


@pytest.mark.parametrize("number", ["2", "3", "4"])
def test_a_running_stage_starts_and_ends_a_task_as_shown(dts_stage: StageFactory, number: str, tmp_path: Path) -> None:
    design = design_of(stage(number))
    running = dts_stage(int(number), agents=1, settings={"DTS_LEASE": "60", "DTS_SESSION": "60"})
    first = running.submit("true")
    running.wait(first)
    assert running.history(first)[-1]["by"].startswith(design["results"])

    for name in running.members():
        if name.startswith("manager"):
            running.stop(name)
    task = running.submit(f"touch {tmp_path}/started")
    if design["start"] == "rpc":
        running.wait(task, "DISPATCHED")
        until(lambda: "task-manager" in running.log("agent-1"), 60)
        assert not (tmp_path / "started").exists()
        running.start("manager-1")
    until((tmp_path / "started").exists, 60)
    was_granted = "startedAt" in running.task(task)
    assert was_granted == (design["start"] != "nobody")
