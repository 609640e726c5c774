"""`dts learn start STEP`, and what the page of a step prints."""

import re
from collections import Counter
from io import StringIO
from pathlib import Path

import pytest
from click.testing import CliRunner, Result
from rich.console import Console

from dts_tools.cli.commands.learn import learn
from dts_tools.cli.root import root
from dts_tools.course.course import Lesson, lesson, lessons
from dts_tools.course.folder import StudentFolder
from dts_tools.course.programs import Program
from dts_tools.course.terminal.page import StepPage
from dts_tools.demo.engine.texts import LANGUAGES


@pytest.fixture(autouse=True)
def _in_an_empty_folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


def test_a_starter_becomes_the_program_that_is_missing(tmp_path: Path) -> None:
    Path("learn.toml").write_text('agent = "node agent.js"')
    assert "Made scheduler.py" in _start("2.2").output
    assert StudentFolder(tmp_path).commands() == {"agent": "node agent.js", "scheduler": "python scheduler.py"}
    assert "KazooClient" in Path("scheduler.py").read_text()


def test_a_starter_becomes_the_program_that_learn_toml_names_already() -> None:
    Path("learn.toml").write_text('scheduler = "python scheduler.py"')
    assert "Made scheduler.py" in _start("2.2").output
    assert Path("learn.toml").read_text() == 'scheduler = "python scheduler.py"'


def test_a_starter_comes_with_its_assignment() -> None:
    printed = _start("3.3").output
    assert "task-status-update-topic" in printed
    assert "dts learn start 3.3" not in printed


def test_a_starter_changes_no_program_of_the_student() -> None:
    Path("agent.py").write_text("mine")
    assert "agent_2_1.py" in _start("2.1").output
    assert "KazooClient" in Path("agent_2_1.py").read_text()
    Path("agent_2_1.py").write_text("mine too")
    assert "is there already" in _start("2.1").output
    assert (Path("agent.py").read_text(), Path("agent_2_1.py").read_text()) == ("mine", "mine too")


def test_a_step_without_a_starter_names_those_that_have_one() -> None:
    ended = _start("2.3")
    assert ended.exit_code == 2
    assert "2.1, 2.2, 3.1" in ended.output


@pytest.mark.parametrize("language", LANGUAGES)
@pytest.mark.parametrize("words", ["6", "1.8", "start 6", "start go", "2 --show", "1.1 1.2", "5.1 label"])
def test_wrong_usage_names_a_command_in_the_language_of_the_student(words: str, language: str) -> None:
    ended = CliRunner().invoke(root, ["learn", *words.split(), "--lang", language])
    assert ended.exit_code == 2
    assert "`dts learn" in ended.output
    assert bool(re.search("[一-鿿]", ended.output)) == (language == "zh-CN")


def test_the_assignment_names_the_starter() -> None:
    output = StringIO()
    StepPage(Console(file=output, width=200), lesson("2.1"), "en").assignment()
    assert "dts learn start 2.1" in output.getvalue()


def test_a_claim_that_is_checked_several_times_is_printed_once() -> None:
    output = StringIO()
    page = StepPage(Console(file=output, width=200), lesson("2.4"), "en")
    for name in ("scheduler-1", "scheduler-1", "scheduler-2", "scheduler-1"):
        page.held("blink", {"name": name})
    assert len(output.getvalue().splitlines()) == 2


def test_a_line_that_a_program_repeats_is_printed_once(tmp_path: Path) -> None:
    log = tmp_path / "log"
    log.write_text("started\n" + "no agents\n" * 12)
    assert Program("scheduler-1", "", tmp_path, {}, log, lines=[]).printed() == ["started", "no agents  (12 ×)"]


@pytest.mark.parametrize("language", LANGUAGES)
@pytest.mark.parametrize("one", [*lessons(2), *lessons(3)], ids=str)
def test_no_two_claims_of_a_step_have_the_same_sentence(one: Lesson, language: str) -> None:
    texts = one.texts(language).items()
    own = Counter(text for name, text in texts if name.startswith(f"{one.step.name}.") and name.endswith(".right"))
    assert max(own.values()) == 1


def _start(step: str) -> Result:
    return CliRunner().invoke(learn, ["start", step, "--lang", "en"])
