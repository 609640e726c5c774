"""The lesson plans in docs/teaching.md fill their time, and show the same steps in both languages."""

import re
from itertools import pairwise

import pytest

from dts_tools.course.course import STAGES
from dts_tools.demo.engine.texts import LANGUAGES, load
from dts_tools.lab.stages import stage as load_stage
from tests.support.doc_pages import ROOT

PAGES = {"en": "teaching.md", "zh-CN": "teaching.zh-CN.md"}
ROW = re.compile(r"^\| (\d+)–(\d+) \| (.+?) \| .+? \| (.+) \|$", re.MULTILINE)
each_stage = pytest.mark.parametrize("stage", STAGES)


@each_stage
def test_a_plan_fills_45_minutes(stage: int) -> None:
    rows = _rows(stage, "en")
    assert (rows[0][0], rows[-1][1]) == ("0", "45")
    assert all(before[1] == after[0] for before, after in pairwise(rows))


@each_stage
def test_both_languages_have_the_same_minutes_and_numbers(stage: int) -> None:
    english, chinese = ([re.findall(r"\d+", " ".join(row[:3])) for row in _rows(stage, one)] for one in LANGUAGES)
    assert english == chinese


@pytest.mark.parametrize(("language", "session"), [("en", "session ends"), ("zh-CN", "会话结束")])
def test_stage_2_begins_with_zookeeper_where_a_node_ends_with_its_session(language: str, session: str) -> None:
    assert session in _rows(2, language)[0][-1]


@each_stage
@pytest.mark.parametrize("language", LANGUAGES)
def test_a_lesson_uses_the_projector_and_the_real_servers(stage: int, language: str) -> None:
    assert f"dts demo {stage} --web --profile real" in _rows(stage, language)[0][2]


@pytest.mark.parametrize(
    ("stage", "action", "step", "title"),
    [
        (1, "steps 3 to 6", 6, "The same task twice"),
        (1, "steps 7 to 10", 8, "Kill the agent"),
        (2, "steps 4 and 5", 4, "Kill the leader"),
        (2, "steps 6 to 8", 8, "Cut off an agent"),
        (2, "step 9", 9, "Freeze the leader"),
        (3, "steps 3 to 6", 6, "Stop all task-managers"),
        (3, "step 7", 7, "Send every message twice"),
        (4, "steps 1 to 3", 3, "Invalid requests"),
        (4, "steps 4 to 6", 6, "Send a request fifty times"),
        (4, "steps 7 and 8", 8, "Stop all task-managers"),
        (4, "steps 9 and 10", 10, "No metrics yet"),
        (5, "step 4", 4, "Open the console"),
        (5, "steps 5 and 6", 6, "Kill the leader, then its successor"),
        (5, "steps 7 to 11", 11, "Stop Redis"),
    ],
)
def test_a_question_is_asked_at_the_step_that_answers_it(stage: int, action: str, step: int, title: str) -> None:
    assert any(action in row[2] for row in _rows(stage, "en"))
    assert _titles(stage)[step - 1] == title


def _rows(stage: int, language: str) -> list[tuple[str, str, str, str]]:
    """Return the first minute, the last minute, the action and the answer of each row of a plan."""
    sections = (ROOT / "docs" / PAGES[language]).read_text().split("\n## ")
    return [rows for section in sections if (rows := ROW.findall(section))][stage - 1]


def _titles(stage: int) -> list[str]:
    """Return the English titles of the steps of a demo."""
    make = load_stage(str(stage)).scenario
    assert make
    scenario = make()
    return [load(scenario.texts, "en")(f"{beat.id}.title") for beat in scenario]
