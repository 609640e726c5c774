"""Every claim of a step has its texts, in every language, and no text is left over."""

import ast
import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from dts_tools.course import course
from dts_tools.course.course import lessons
from dts_tools.course.source import excerpt
from dts_tools.demo.engine.texts import LANGUAGES, Texts, load

PACKAGES = ["dts_tools.course", *(f"dts_tools.course.stage{number}" for number in course.STAGES)]
PLACEHOLDER = re.compile(r"\{(\w+)\}")
ALWAYS = {"title", "why", "write", "hint", "read", "source", "show.ask", "show.end"}
MOST_LINES = 25
CALLS = {"expect", "held", "CheckFailed"}
CLAIMS_OF = {"agent_of": "by", "submitted": "accepted"}
"""What functions that several steps share expect."""


@pytest.mark.parametrize("package", PACKAGES)
@pytest.mark.parametrize("language", LANGUAGES)
def test_each_language_has_the_same_texts_with_the_same_values(package: str, language: str) -> None:
    assert _shape(load(package, language)) == _shape(load(package, "en"))


@pytest.mark.parametrize("stage", course.STAGES)
def test_each_step_has_the_texts_that_it_needs_and_no_others(stage: int) -> None:
    found = {text_id for text_id, _ in load(f"dts_tools.course.stage{stage}", "en").items()} - {"title"}
    for lesson in lessons(stage):
        name = lesson.step.name
        claims = set(_claims(lesson.step.check.__module__))
        own = {text_id.removeprefix(f"{name}.") for text_id in found if text_id.startswith(f"{name}.")}
        assert own >= ALWAYS, name
        spoken = {text_id.partition(".")[0] for text_id in own - ALWAYS}
        assert spoken <= claims, f"{name}: texts that nobody uses"
        assert claims <= spoken, f"{name}: claims without a text"


@pytest.mark.parametrize("lesson", lessons(), ids=str)
def test_a_step_points_at_a_few_plain_lines_of_dts(lesson: course.Lesson) -> None:
    [place] = lesson.step.source
    found = excerpt(place)
    assert found
    assert len(found.text.splitlines()) <= MOST_LINES, found
    assert "/tuning/" not in found.path
    for language in LANGUAGES:
        quoted = re.findall(r"`(\w+)`", lesson.texts(language)(f"{lesson.step.name}.source"))
        assert [name for name in quoted if name not in found.text] == []


def _claims(module: str) -> Iterator[str]:
    """What a step's module expects, by name: the first text in each call that judges."""
    path = Path(__import__(module, fromlist=["x"]).__file__ or "")
    for node in ast.walk(ast.parse(path.read_text())):
        if not isinstance(node, ast.Call):
            continue
        called = getattr(node.func, "attr", getattr(node.func, "id", ""))
        first = node.args[0] if node.args else None
        if called in CALLS and isinstance(first, ast.Constant) and first.value:
            yield str(first.value)
        elif called in CLAIMS_OF:
            yield CLAIMS_OF[called]


def _shape(texts: Texts) -> dict[str, set[str]]:
    return {
        text_id: set(PLACEHOLDER.findall(text.replace("{{", "").replace("}}", ""))) for text_id, text in texts.items()
    }
